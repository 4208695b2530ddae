// SPDX-License-Identifier: Apache-2.0
#include "client/json/tally.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "base/expression.h"
#include "base/xalloc.h"
#include "client/json/declared.h"
#include "client/json/json.h"
#include "model/status/growth.h"
#include "model/status/states.h"

/* ---- counters and rates ---- */

struct tally_sums tally_sums_of(const struct mailbox_status *m) {
    struct tally_sums s = {
        .partitions = m->partitions, .without_leader = m->without_leader, .unanswered = m->unanswered};
    for (size_t i = 0; i < m->subscriptions_count; i++) {
        const struct subscription_status *k = m->subscriptions[i];
        s.published = k->published > s.published
                          ? k->published
                          : s.published; /* every subscription gets all messages since it was created */
        s.delivered += k->delivered;
        s.acked += k->acked;
        s.leased += k->leased;
    }
    const struct traffic_status *traffic = &m->traffic;
    if (traffic->known) {
        s.of_partitions = true;
        s.published = traffic->appended;
        s.read = traffic->read;
    }
    return s;
}

struct tally_marks *tally_mark(const struct status_list *stats) {
    if (!stats)
        return NULL;
    struct tally_marks *all = xmalloc(sizeof *all + stats->count * sizeof all->items[0]);
    all->count = stats->count;
    for (size_t i = 0; i < stats->count; i++) {
        const struct mailbox_status *m = stats->mailboxes[i];
        all->items[i] = (struct tally_mark){.sums = tally_sums_of(m)};
        name_copy(all->items[i].name, m->name);
    }
    return all;
}

static int by_name(const void *name, const void *mark) {
    return strcmp(name, ((const struct tally_mark *)mark)->name);
}

static double rate(uint64_t now, uint64_t before, double seconds) {
    return growth_of(now, before) / seconds;
}

/* When a missing partition returns, all that it has ever counted would look like new traffic. */
static bool cover_same_partitions(struct tally_sums a, struct tally_sums b) {
    if (a.unanswered || b.unanswered)
        return false;
    return a.partitions == b.partitions && a.without_leader == b.without_leader;
}

static void add_stream_rates(struct tally_mailbox *m, struct tally_sums now, struct tally_sums then,
                             double seconds) {
    if (now.of_partitions != then.of_partitions)
        m->published_per_s = NAN;
    if (!now.of_partitions || !then.of_partitions) {
        if (m->stats->stream && !m->stats->subscriptions_count) /* nothing has counted its traffic */
            m->published_per_s = m->delivered_per_s = m->acked_per_s = NAN;
        return;
    }
    uint64_t stored = m->stats->messages + m->stats->retained;
    if (!then.published && stored && now.published > stored) /* a restored history begins above offset 0 */
        m->published_per_s = rate(stored, 0, seconds);
    m->read_per_s = growth_or_zero(growth_at_leaders(now.read, then.read, m->stats->partitions)) / seconds;
    m->delivered_per_s += m->read_per_s;
    m->acked_per_s += m->read_per_s;
}

static struct tally_mailbox mailbox_of(const struct mailbox_status *stats, const struct tally_marks *before,
                                       double seconds) {
    struct tally_mailbox m = {
        .stats = stats, .published_per_s = NAN, .delivered_per_s = NAN, .acked_per_s = NAN};
    m.consumers = stats->reader_count;
    const struct traffic_status *traffic = &stats->traffic;
    m.reader_lag = stats->reader_count && !traffic->known ? NAN : (double)traffic->lag;
    for (size_t i = 0; i < stats->subscriptions_count; i++) {
        const struct subscription_status *s = stats->subscriptions[i];
        m.ready += s->ready;
        m.unacked += s->leased;
        m.consumers += s->consumer_count;
        if (s->oldest_us && (!m.oldest_us || s->oldest_us < m.oldest_us))
            m.oldest_us = s->oldest_us;
    }
    const struct tally_mark *found =
        before ? bsearch(stats->name, before->items, before->count, sizeof *found, by_name) : NULL;
    struct tally_sums now = tally_sums_of(stats);
    if (found && seconds > 0 && cover_same_partitions(now, found->sums)) {
        struct tally_sums then = found->sums;
        m.published_per_s = rate(now.published, then.published, seconds);
        m.delivered_per_s = rate(now.delivered, then.delivered, seconds);
        m.acked_per_s = rate(now.acked, then.acked, seconds);
        /* A new leader counts deliveries from 0. Acks are replicated, and give a lower bound. */
        double least = rate(now.acked + now.leased, then.acked + then.leased, seconds);
        if (isnan(m.delivered_per_s) || least > m.delivered_per_s)
            m.delivered_per_s = least;
        add_stream_rates(&m, now, then, seconds);
    }
    return m;
}

struct tally tally_of(const struct status_list *stats, const struct tally_marks *before, double seconds) {
    struct tally t = {.count = stats->count, .complete = stats->complete};
    t.mailboxes = xcalloc(t.count + 1, sizeof *t.mailboxes);
    for (size_t i = 0; i < t.count; i++)
        t.mailboxes[i] = mailbox_of(stats->mailboxes[i], before, seconds);
    return t;
}

void tally_keep(struct tally *t, const char *vhost) {
    size_t all = t->count;
    t->count = 0;
    for (size_t i = 0; i < all; i++)
        if (declared_in_vhost(vhost, t->mailboxes[i].stats->name))
            t->mailboxes[t->count++] = t->mailboxes[i];
}

void tally_free(struct tally *t) {
    free(t->mailboxes);
    *t = (struct tally){0};
}

/* ---- order: the most important first, equal ones by name ---- */

static bool has_losses(const struct tally_mailbox *m) {
    return m->stats->exhausted || m->stats->emptied;
}

/* Recent losses and failed jobs come right after the mailboxes that need attention. */
static int urgency(const struct tally_mailbox *m) {
    int level = m->stats->verdict->level;
    if (level == MR_LEVEL_ATTENTION)
        return level + 1;
    return has_losses(m) || m->stats->aside_letters ? MR_LEVEL_ATTENTION : level;
}

static bool is_generated(const struct tally_mailbox *m) {
    const char *name = m->stats->name;
    return strncmp(name + route_prefix_size(name), "amq.", strlen("amq.")) == 0;
}

#define COMPARE(a, b) (((a) > (b)) - ((a) < (b)))
#define COMPARISON(function, compare)                                                                        \
    static int function(const void *left, const void *right) {                                               \
        const struct tally_mailbox *a = left, *b = right;                                                    \
        int order = (compare);                                                                               \
        return order ? order : strcmp(a->stats->name, b->stats->name);                                       \
    }

static double known(double rate) {
    return isnan(rate) ? -1 : rate;
}

static int64_t age_order(int64_t oldest_us) {
    return oldest_us ? oldest_us : INT64_MAX;
}

/* Generated names, such as those of reply mailboxes, come after the others. */
static int attention_order(const struct tally_mailbox *a, const struct tally_mailbox *b) {
    if (urgency(a) != urgency(b))
        return urgency(b) - urgency(a);
    if (a->ready != b->ready)
        return COMPARE(b->ready, a->ready);
    return COMPARE(is_generated(a), is_generated(b));
}

COMPARISON(compare_name, 0)
COMPARISON(compare_ready, COMPARE(b->ready, a->ready))
COMPARISON(compare_unacked, COMPARE(b->unacked, a->unacked))
COMPARISON(compare_consumers, COMPARE(b->consumers, a->consumers))
COMPARISON(compare_attention, attention_order(a, b))
COMPARISON(compare_oldest, COMPARE(age_order(a->oldest_us), age_order(b->oldest_us)))
COMPARISON(compare_published, COMPARE(known(b->published_per_s), known(a->published_per_s)))
COMPARISON(compare_delivered, COMPARE(known(b->delivered_per_s), known(a->delivered_per_s)))

static const struct sort {
    const char *name;
    int (*compare)(const void *, const void *);
    const char *natural; /* direction if `order` is not given */
} sorts[] = {{"attention", compare_attention, "desc"},
             {"name", compare_name, "asc"},
             {"ready", compare_ready, "desc"},
             {"unacked", compare_unacked, "desc"},
             {"consumers", compare_consumers, "desc"},
             {"oldest", compare_oldest, "desc"},
             {"published_per_s", compare_published, "desc"},
             {"delivered_per_s", compare_delivered, "desc"}};

bool tally_sort(struct tally *t, const char *sort, const char *order) {
    size_t i = 0;
    while (sort && i < sizeof sorts / sizeof *sorts && strcmp(sorts[i].name, sort) != 0)
        i++;
    if (i == sizeof sorts / sizeof *sorts ||
        (order && strcmp(order, "asc") != 0 && strcmp(order, "desc") != 0))
        return false;
    if (t->count)
        qsort(t->mailboxes, t->count, sizeof *t->mailboxes, sorts[i].compare);
    for (size_t k = 0; order && strcmp(order, sorts[i].natural) != 0 && k < t->count / 2; k++) {
        struct tally_mailbox first = t->mailboxes[k];
        t->mailboxes[k] = t->mailboxes[t->count - 1 - k];
        t->mailboxes[t->count - 1 - k] = first;
    }
    return true;
}

/* ---- JSON ---- */

static json_t *rate_json(double rate) {
    return isnan(rate) ? json_null() : json_real(rate);
}

static bool contains(const struct mailbox_status *m, const char *text) {
    char vhost[ROUTE_NAME_BYTES] = "";
    if (route_prefix_size(m->name))
        route_vhost(m->name, vhost);
    return strcasestr(m->name, text) || contains_in_any_case(vhost, text) ||
           contains_in_any_case(route_queue_declared(m->name, m->declared_name), text);
}

json_t *tally_text(struct tally *t, const struct tally_query *query) {
    if (!tally_sort(t, query->sort, query->order))
        return NULL;
    struct encoder rows = {0};
    size_t total = 0, attention = 0, dead_letters = 0, losses = 0;
    for (size_t i = 0; i < t->count; i++) {
        const struct tally_mailbox *m = &t->mailboxes[i];
        const mr_verdict *v = m->stats->verdict;
        attention += v->level == MR_LEVEL_ATTENTION;
        dead_letters += state_is(v->state, STATE_DEAD_LETTERS);
        losses += has_losses(m);
        if (query->search && !contains(m->stats, query->search))
            continue;
        if (total++ >= query->limit)
            continue;
        json_t *one = json_mailbox_stats(m->stats);
        json_object_set_new(one, "trouble", json_string(v->level == MR_LEVEL_ATTENTION ? v->state : ""));
        json_object_set_new(one, "published_per_s", rate_json(m->published_per_s));
        json_object_set_new(one, "delivered_per_s", rate_json(m->delivered_per_s));
        json_object_set_new(one, "acked_per_s", rate_json(m->acked_per_s));
        char *row = json_line(one);
        if (rows.size)
            encode_raw(&rows, ",", 1);
        encode_raw(&rows, row, strlen(row));
        free(row);
    }
    encode_raw(&rows, "", 1);
    json_t *text =
        json_sprintf("{\"total\":%zu,\"attention\":%zu,\"dead_letters\":%zu,\"losses\":%zu,\"complete\":%s,"
                     "\"mailboxes\":[%s]}",
                     total, attention, dead_letters, losses, t->complete ? "true" : "false", (const char *)rows.data);
    encoder_free(&rows);
    return text;
}
