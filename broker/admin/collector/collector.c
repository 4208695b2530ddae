// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/collector.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>
#include <time.h>

#include "admin/budget/budget.h"
#include "admin/collector/exchange_metrics.h"
#include "admin/collector/state.h"
#include "admin/collector/vhost_metrics.h"
#include "admin/metrics/metrics.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "client/json/tally.h"
#include "client/lib/proxy/proxy.h"
#include "front/access.h"

enum {
    COUNT_MS = 1000,       /* deadline of a request for counts */
    CALL_MS = 2000,        /* deadline of other requests */
    RATE_MS_MIN = 2000,    /* rates over a shorter time would jump */
    METRICS_MS = 15000,    /* older metrics are left out */
    BUSY_PERCENT = 1,      /* at most this share of the time is spent on collecting, */
    PERIOD_MS_MAX = 12000, /* but collections are at most this far apart */
};

_Static_assert(PERIOD_MS_MAX + CALL_MS < METRICS_MS, "metrics are replaced before they are too old");
_Static_assert((int)COLLECTOR_STEP_S == HISTORY_STEP_S, "a collection gives one step of the history");

static const struct series {
    int kind;
    bool of_limit;
    const char *name, *help;
} series[] = {
    {MR_COUNT_USER_CONNECTIONS, false, "mailroom_user_connections", "open connections of a user"},
    {MR_COUNT_USER_CONNECTIONS, true, "mailroom_user_connections_limit", "a user's max-connections"},
    {MR_COUNT_USER_CHANNELS, false, "mailroom_user_channels", "open AMQP channels and sessions of a user"},
    {MR_COUNT_USER_CHANNELS, true, "mailroom_user_channels_limit", "a user's max-channels"},
};

static void add_users(const mr_connection_count_list *list, struct text *out) {
    for (const struct series *s = series; s < series + sizeof series / sizeof *series; s++) {
        metrics_head(out, s->name, "gauge", s->help);
        for (size_t i = 0; i < list->count; i++) {
            const mr_connection_count *n = list->counts[i];
            if (n->kind != s->kind || (s->of_limit && n->limit < 0))
                continue;
            text_add(out, "%s{", s->name);
            metrics_label(out, "user", n->name);
            text_add(out, "} %" PRIu64 "\n", s->of_limit ? (uint64_t)n->limit : n->open);
        }
    }
}

static struct text other_metrics(const struct collector *c) {
    struct text t = {0};
    const mr_connection_count_list *counts;
    const mr_vhost_list *vhosts;
    const mr_traffic_list *traffic;
    if (mr_connection_counts(c->client, NULL, NULL, COUNT_MS, &counts, NULL) == MR_OK)
        add_users(counts, &t);
    if (proxy_vhosts_known(c->client, NULL, CALL_MS, &vhosts, NULL) == MR_OK) {
        mr_vhosts_add_counts(vhosts, counts);
        list_budget_count_bindings(vhosts);
        vhost_metrics_add(vhosts, &t);
    }
    if (mr_exchange_traffic(c->client, NULL, COUNT_MS, &traffic, NULL) == MR_OK)
        exchange_metrics_add(traffic, &t);
    mr_info_free(traffic);
    mr_info_free(counts);
    mr_info_free(vhosts);
    return t;
}

/* A series of a mailbox has its stored name, which needs no escapes, as the first label. */
static const char mailbox_label[] = "{mailbox=\"";

static bool is_of_mailbox(const char *line) {
    return strncmp(line + strcspn(line, "{ "), mailbox_label, strlen(mailbox_label)) == 0;
}

static bool is_visible(const char *line, mr_client *reader) {
    char name[MR_NAME_BYTES_MAX + 1];
    const char *at = line + strcspn(line, "{ ");
    if (!is_of_mailbox(line))
        return !vhost_metrics_hidden(at, reader) && !exchange_metrics_hidden(at, reader);
    at += strlen(mailbox_label);
    snprintf(name, sizeof name, "%.*s", (int)strcspn(at, "\""), at);
    return name_valid(name) && access_sees(reader, name);
}

/* Returns whether mailboxes were left out. */
static bool add_visible(const struct text *all, mr_client *reader, struct text *out) {
    bool sees_all = access_allows(reader, MAY_SEE_ALL, "");
    bool lacks_rights = false;
    for (size_t at = 0, size; at < all->size; at += size) {
        size = sees_all ? all->size : strcspn(all->data + at, "\n") + 1;
        if (sees_all || is_visible(all->data + at, reader))
            text_add_bytes(out, all->data + at, size);
        else if (is_of_mailbox(all->data + at))
            lacks_rights = true;
    }
    return lacks_rights;
}

/* The reader learns that mailboxes are left out, but not which or how many. */
static void add_metrics(struct collector *c, mr_client *reader, struct text *out) {
    if (!c->mailbox_text.size)
        mailbox_metrics_write(&c->mailboxes, c->metrics_us, &c->mailbox_text);
    bool lacks_rights = add_visible(&c->mailbox_text, reader, out);
    lacks_rights |= add_visible(&c->other_text, reader, out);
    metrics_head(out, "mailroom_scrape_lacks_rights", "gauge",
                 "1 if this page leaves out mailboxes that its user may not see");
    text_add(out, "mailroom_scrape_lacks_rights %d\n", lacks_rights);
}

void collector_metrics(struct collector *c, mr_client *reader, struct text *out) {
    pthread_mutex_lock(&c->lock);
    if (c->metrics_ms && now_ms() - c->metrics_ms < METRICS_MS)
        add_metrics(c, reader, out);
    pthread_mutex_unlock(&c->lock);
}

void collector_set_latencies(struct collector *c, const struct latencies *l) {
    pthread_mutex_lock(&c->lock);
    c->latencies = *l;
    pthread_mutex_unlock(&c->lock);
}

/* With the lock. */
static void on_deleted(void *collector, const char *mailbox) {
    struct collector *c = collector;
    mailbox_metrics_forget(&c->mailboxes, mailbox);
    mailbox_history_forget(&c->mailbox_history, mailbox);
    rates_forget(&c->rates, mailbox);
}

struct collector *collector_new(mr_client *client) {
    struct collector *c = xcalloc(1, sizeof *c);
    c->client = client;
    c->watched = (struct watched){on_deleted, c};
    pthread_mutex_init(&c->lock, NULL);
    pthread_mutex_init(&c->rates.lock, NULL);
    return c;
}

struct rates *collector_rates(struct collector *c) {
    return &c->rates;
}

json_t *collector_history(const struct collector *c) {
    return history_json(&c->history);
}

json_t *collector_mailbox_history(const struct collector *c, const char *mailbox) {
    return mailbox_history_json(&c->mailbox_history, mailbox);
}

static struct tally_marks *marks_of(const struct collector *c, const struct status_list *stats,
                                    bool before_last) {
    return c->collected[before_last].known ? watched_marks(&c->watched, stats, before_last) : NULL;
}

struct tally_marks *collector_marks(const struct collector *c, const struct status_list *stats, int64_t at_ms,
                                    double *seconds) {
    bool before_last = at_ms - c->collected[0].at_ms < RATE_MS_MIN && c->collected[1].known;
    *seconds = (double)(at_ms - c->collected[before_last].at_ms) / 1000;
    return marks_of(c, stats, before_last);
}

/* Sets the rates of the listed mailboxes, and their sums in `values`. */
static void take_rates(struct collector *c, const struct status_list *stats, int64_t at_ms, double *values) {
    if (!stats || !stats->complete) {
        rates_set(&c->rates, NULL);
        mailbox_history_add(&c->mailbox_history, time(NULL), NULL);
        return;
    }
    struct tally_marks *marks = marks_of(c, stats, false);
    struct tally t = tally_of(stats, marks, (double)(at_ms - c->collected[0].at_ms) / 1000);
    for (int i = HISTORY_published_per_s; i < HISTORY_ready && marks; i++)
        values[i] = 0;
    for (size_t i = 0; i < t.count; i++) {
        const struct tally_mailbox *m = &t.mailboxes[i];
        values[HISTORY_published_per_s] += isnan(m->published_per_s) ? 0 : m->published_per_s;
        values[HISTORY_delivered_per_s] += isnan(m->delivered_per_s) ? 0 : m->delivered_per_s;
        values[HISTORY_acked_per_s] += isnan(m->acked_per_s) ? 0 : m->acked_per_s;
    }
    rates_set(&c->rates, &t);
    mailbox_history_add(&c->mailbox_history, time(NULL), &t);
    tally_free(&t);
    free(marks);
}

static void take_news(struct collector *c, const struct proxy_stats *news) {
    struct text other = news->stats ? other_metrics(c) : (struct text){0};
    pthread_mutex_lock(&c->lock);
    if (news->stats) {
        mailbox_metrics_update(&c->mailboxes, news->stats);
        text_free(&c->mailbox_text);
        text_free(&c->other_text);
        c->other_text = other;
        c->metrics_ms = now_ms();
        c->metrics_us = (int64_t)time(NULL) * 1000000;
    }
    watched_update(&c->watched, news);
    pthread_mutex_unlock(&c->lock);
}

static void collect(struct collector *c) {
    double values[HISTORY_SERIES_COUNT] = {NAN, NAN, NAN, NAN};
    pthread_mutex_lock(&c->lock);
    memcpy(&values[HISTORY_receipt_p50_s], &c->latencies, sizeof c->latencies);
    pthread_mutex_unlock(&c->lock);
    struct proxy_stats news;
    int code = watched_ask(&c->watched, c->client, list_budget_ms(), &news);
    int64_t at_ms = now_ms();
    take_rates(c, news.stats, at_ms, values);
    take_news(c, &news);
    if (news.stats)
        list_budget_adapt(watched_count(&c->watched));
    else if (code != MR_ESITE && mr_client_wait(c->client, 0, NULL) == MR_OK)
        list_budget_extend();
    if (c->watched.in_step && !c->watched.without_leader) /* only a leader knows */
        values[HISTORY_ready] = (double)c->watched.ready;
    history_add(&c->history, time(NULL), values);
    c->collected[1] = c->collected[0];
    c->collected[0] = (struct collected){news.stats != NULL, at_ms};
    mr_info_free(news.stats);
}

int64_t collector_run(struct collector *c) {
    int64_t start = now_ms();
    collect(c);
    int64_t period = (now_ms() - start) * 100 / BUSY_PERCENT;
    period = MIN(period, PERIOD_MS_MAX);
    return start + MAX(period, COLLECTOR_STEP_S * 1000);
}
