// SPDX-License-Identifier: Apache-2.0
#include "admin/collector.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>
#include <time.h>

#include "admin/api.h"
#include "admin/exchange_metrics.h"
#include "admin/metrics.h"
#include "admin/vhost_metrics.h"
#include "base/now.h"
#include "client/json/tally.h"
#include "client/lib/proxy.h"

enum { COUNT_MS = 1000 };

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

static void write_metrics(struct collector *c, const mr_stats *stats) {
    struct text t = {0};
    mailbox_metrics_add(&c->mailboxes, stats, (int64_t)time(NULL) * 1000000, &t);
    const mr_connection_count_list *counts;
    const mr_vhost_list *vhosts;
    const mr_traffic_list *traffic;
    if (mr_connection_counts(c->client, NULL, NULL, COUNT_MS, &counts, NULL) == MR_OK)
        add_users(counts, &t);
    if (proxy_vhosts_known(c->client, NULL, API_CALL_MS, &vhosts, NULL) == MR_OK) {
        mr_vhosts_add_counts(vhosts, counts);
        list_budget_count_bindings(vhosts);
        vhost_metrics_add(vhosts, &t);
    }
    if (mr_exchange_traffic(c->client, NULL, COUNT_MS, &traffic, NULL) == MR_OK)
        exchange_metrics_add(traffic, &t);
    mr_info_free(traffic);
    mr_info_free(counts);
    mr_info_free(vhosts);
    pthread_mutex_lock(&c->lock);
    struct text old = c->metrics;
    c->metrics = t;
    c->metrics_ms = now_ms();
    pthread_mutex_unlock(&c->lock);
    text_free(&old);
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

/* The reader learns that mailboxes are left out, but not which or how many. */
static void add_visible(const struct text *all, mr_client *reader, struct text *out) {
    bool sees_all = access_allows(reader, MAY_SEE_ALL, "");
    bool lacks_rights = false;
    for (size_t at = 0, size; at < all->size; at += size) {
        size = sees_all ? all->size : strcspn(all->data + at, "\n") + 1;
        if (sees_all || is_visible(all->data + at, reader))
            text_add_bytes(out, all->data + at, size);
        else if (is_of_mailbox(all->data + at))
            lacks_rights = true;
    }
    metrics_head(out, "mailroom_scrape_lacks_rights", "gauge",
                 "1 if this page leaves out mailboxes that its user may not see");
    text_add(out, "mailroom_scrape_lacks_rights %d\n", lacks_rights);
}

void collector_metrics(struct collector *c, mr_client *reader, struct text *out) {
    pthread_mutex_lock(&c->lock);
    if (c->metrics.size && now_ms() - c->metrics_ms < API_METRICS_MS)
        add_visible(&c->metrics, reader, out);
    pthread_mutex_unlock(&c->lock);
}

void collector_set_latencies(struct collector *c, const struct latencies *l) {
    pthread_mutex_lock(&c->lock);
    c->latencies = *l;
    pthread_mutex_unlock(&c->lock);
}

void collector_run(struct collector *c) {
    double values[HISTORY_SERIES_COUNT] = {NAN, NAN, NAN, NAN};
    pthread_mutex_lock(&c->lock);
    memcpy(&values[HISTORY_receipt_p50_s], &c->latencies, sizeof c->latencies);
    pthread_mutex_unlock(&c->lock);
    const struct collected *before = &c->collected[0];
    const mr_stats *stats = NULL;
    int code = mr_stats_get(c->client, NULL, list_budget_ms(), &stats, NULL);
    if (code == MR_OK)
        write_metrics(c, stats);
    if (stats || (code != MR_ESITE && mr_client_wait(c->client, 0, NULL) == MR_OK))
        list_budget_adapt(stats);
    if (stats && stats->complete) {
        struct tally t = tally_of(stats, before->marks, (double)(now_ms() - before->at_ms) / 1000);
        for (int i = HISTORY_published_per_s; i < HISTORY_ready && before->marks; i++)
            values[i] = 0;
        values[HISTORY_ready] = 0;
        for (size_t i = 0; i < t.count; i++) {
            const struct tally_mailbox *m = &t.mailboxes[i];
            values[HISTORY_published_per_s] += isnan(m->published_per_s) ? 0 : m->published_per_s;
            values[HISTORY_delivered_per_s] += isnan(m->delivered_per_s) ? 0 : m->delivered_per_s;
            values[HISTORY_acked_per_s] += isnan(m->acked_per_s) ? 0 : m->acked_per_s;
            values[HISTORY_ready] +=
                m->stats->without_leader ? NAN : (double)m->ready; /* only a leader knows */
        }
        rates_set(c->rates, &t);
        mailbox_history_add(&c->mailbox_history, time(NULL), &t);
        tally_free(&t);
    } else {
        rates_set(c->rates, NULL);
        mailbox_history_add(&c->mailbox_history, time(NULL), NULL);
    }
    history_add(&c->history, time(NULL), values);
    free(c->collected[1].marks);
    c->collected[1] = *before;
    c->collected[0] = (struct collected){tally_mark(stats), now_ms()};
    mr_info_free(stats);
}
