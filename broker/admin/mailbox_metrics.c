// SPDX-License-Identifier: Apache-2.0
#include "admin/mailbox_metrics.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "admin/metrics.h"
#include "base/states.h"
#include "base/xalloc.h"
#include "client/json/json.h"
#include "client/lib/show_private.h"
#include "model/queue_names.h"

/* name, help, value. `s` is the mr_subscription_stats. */
#define GAUGES(X)                                                                                            \
    X(waiting_messages, "messages that wait for a consumer", s->ready)                                       \
    X(leased_messages, "messages that consumers hold", s->leased)                                            \
    X(delayed_messages, "messages that wait for their next attempt", s->delayed)                             \
    X(dying_messages, "dead letters that their target has not stored yet", s->dying)                         \
    X(overdue_messages, "unsettled messages that have outlasted the ack timeout more than once", s->overdue) \
    X(paused, "1 while deliveries are paused", s->paused != 0)                                               \
    X(consumers, "connected consumers", s->consumers)                                                        \
    X(hung_consumers, "consumers that have settled nothing since a lease ran out", shown_hung_consumers(s))  \
    X(exceeds_retention, "1 while it keeps a stream above its retention", shown_exceeds_retention(s))        \
    X(oldest_message_age_seconds, "age of the oldest unsettled message; 0: there is none", age(s, now_us))
#define COUNTS(X)                                                                                            \
    X(published, "messages published since the subscription was created")                                    \
    X(acked, "messages acknowledged")                                                                        \
    X(dead, "messages moved to the dead-letter mailbox")                                                     \
    X(expired, "messages that were not settled within their ttl")                                            \
    X(dropped, "messages removed by a limit, or rejected without a dead-letter mailbox")                     \
    X(purged, "messages removed by a purge")                                                                 \
    X(delivered, "messages sent to consumers")                                                               \
    X(redelivered, "messages sent to consumers again")                                                       \
    X(timed_out, "deliveries that were not settled within the ack timeout")

enum {
#define X(name, help, value) GAUGE_##name,
    GAUGES(X)
#undef X
        GAUGES_COUNT
};
enum {
#define X(name, help) COUNT_##name,
    COUNTS(X)
#undef X
        COUNTS_COUNT,
    COUNT_REPLICATED = COUNT_delivered /* those before it survive a change of the leader */
};

struct subscription_counters {
    char key[2 * (MR_NAME_BYTES_MAX + 1)]; /* "mailbox/subscription" */
    uint64_t seen[COUNTS_COUNT];           /* in the last complete statistics */
    uint64_t exported[COUNTS_COUNT];
    unsigned look;
    bool known; /* was counted at least once */
    UT_hash_handle hh;
};

struct row {
    const char *mailbox, *subscription, *reason;
    const mr_verdict *verdict;                    /* NULL: the sum of the others */
    const char *declared;                         /* NULL or "": none */
    struct text labels;                           /* only of rows that are written */
    const struct subscription_counters *counters; /* NULL: unknown, or the sum of the others */
    uint64_t gauges[GAUGES_COUNT];
    uint64_t unsettled, traffic; /* for the order */
};

static uint64_t age(const mr_subscription_stats *s, int64_t now_us) {
    return s->oldest_us && now_us > s->oldest_us ? (uint64_t)(now_us - s->oldest_us) / 1000000 : 0;
}

/* A counter may decrease. If it is replicated, the mailbox was recreated. Others restart at 0 with each
 * leader; the earlier value has been exported already. */
static uint64_t count(struct subscription_counters *c, const mr_mailbox_stats *m,
                      const mr_subscription_stats *s) {
#define X(name, help) s->name,
    const uint64_t now[COUNTS_COUNT] = {COUNTS(X)};
#undef X
    uint64_t traffic = 0;
    c->known = true;
    for (int i = 0; i < COUNTS_COUNT; i++) {
        bool fell = now[i] < c->seen[i];
        uint64_t more = !fell ? now[i] - c->seen[i] : m->partitions == 1 ? now[i] : 0;
        c->exported[i] = i < COUNT_REPLICATED ? now[i] : c->exported[i] + more;
        c->seen[i] = now[i];
        traffic += more;
    }
    return traffic;
}

/* Its messages wait by design. */
static bool needs_no_consumer(const mr_verdict *v) {
    return state_is(v->state, STATE_DEAD_LETTERS) || state_is(v->state, STATE_EXPIRING);
}

static struct row row_of(struct mailbox_metrics *m, const mr_mailbox_stats *box,
                         const mr_subscription_stats *s, bool complete, int64_t now_us) {
    struct subscription_counters *c;
    char key[sizeof c->key];
    snprintf(key, sizeof key, "%s/%s", box->name, s->name);
    HASH_FIND_STR(m->counters, key, c);
    if (!c) {
        c = xcalloc(1, sizeof *c);
        memcpy(c->key, key, sizeof key);
        HASH_ADD_STR(m->counters, key, c);
    }
    c->look = m->looks;
    struct row r = {.mailbox = box->name,
                    .declared = box->declared_name,
                    .subscription = s->name,
                    .reason = needs_no_consumer(s->verdict) ? "" : s->reason,
                    .verdict = box->verdict->subscription[0] ? s->verdict : box->verdict,
                    .unsettled = s->ready + s->leased + s->delayed + s->dying};
    if (complete && !box->without_leader)
        r.traffic = count(c, box, s);
    if (c->known)
        r.counters = c;
#define X(name, help, value) r.gauges[GAUGE_##name] = value;
    GAUGES(X)
#undef X
    return r;
}

static bool is_stuck(const struct row *r) {
    return r->verdict->level == MR_LEVEL_ATTENTION;
}

static int by_rank(const void *a, const void *b) {
    const struct row *x = a, *y = b;
    if (is_stuck(x) != is_stuck(y))
        return is_stuck(x) ? -1 : 1;
    if (x->unsettled != y->unsettled)
        return x->unsettled > y->unsettled ? -1 : 1;
    if (x->traffic != y->traffic)
        return x->traffic > y->traffic ? -1 : 1;
    int order = strcmp(x->mailbox, y->mailbox);
    return order ? order : strcmp(x->subscription, y->subscription);
}

/* Sum up the remaining rows; the age is that of the oldest message that is not meant to wait. */
static struct row sum_of(const struct row *rows, size_t count) {
    struct row sum = {.mailbox = "(others)", .subscription = "", .reason = ""};
    for (size_t i = 0; i < count; i++)
        for (int k = 0; k < GAUGES_COUNT; k++) {
            uint64_t value = rows[i].gauges[k];
            if (k != GAUGE_oldest_message_age_seconds)
                sum.gauges[k] += value;
            else if (value > sum.gauges[k] && !needs_no_consumer(rows[i].verdict))
                sum.gauges[k] = value;
        }
    return sum;
}

/* The format has escapes only for the backslash, the quote and the line feed. Other controls become the text
 * \xNN, like bytes that are not UTF-8. */
void metrics_label(struct text *out, const char *name, const char *value) {
    json_t *valid = json_name(value);
    text_add(out, "%s=\"", name);
    for (const char *at = json_string_value(valid); *at; at++) {
        unsigned char c = (unsigned char)*at;
        if (c == '\\' || c == '"' || c == '\n')
            text_add(out, "\\%c", c == '\n' ? 'n' : c);
        else if (c < ' ' || c == 0x7f)
            text_add(out, "\\\\x%02x", c);
        else
            text_add_bytes(out, at, 1);
    }
    text_add(out, "\"");
    json_decref(valid);
}

/* Further labels for a queue that was declared, or is in a virtual host other than the default one. */
static void add_declared(struct text *out, const char *mailbox, const char *declared) {
    char vhost[ROUTE_NAME_BYTES];
    if (!(declared && declared[0]) && !route_prefix_size(mailbox))
        return;
    route_vhost(mailbox, vhost);
    metrics_label(out, ",vhost", vhost);
    metrics_label(out, ",queue", route_queue_declared(mailbox, declared));
}

static void add_value(struct text *out, const char *name, const char *suffix, const struct row *r,
                      uint64_t value) {
    text_add(out, "mailroom_mailbox_%s%s{%s} %" PRIu64 "\n", name, suffix, r->labels.data, value);
}

static void add_rows(struct text *out, struct row *rows, size_t count) {
    for (size_t i = 0; i < count; i++) {
        text_add(&rows[i].labels, "mailbox=\"%s\",subscription=\"%s\"", rows[i].mailbox,
                 rows[i].subscription);
        add_declared(&rows[i].labels, rows[i].mailbox, rows[i].declared);
    }
#define X(name, help, value)                                                                                 \
    metrics_head(out, "mailroom_mailbox_" #name, "gauge", help);                                             \
    for (size_t i = 0; i < count; i++)                                                                       \
        add_value(out, #name, "", &rows[i], rows[i].gauges[GAUGE_##name]);
    GAUGES(X)
#undef X
#define X(name, help)                                                                                        \
    metrics_head(out, "mailroom_mailbox_" #name "_messages_total", "counter", help);                         \
    for (size_t i = 0; i < count; i++)                                                                       \
        if (rows[i].counters)                                                                                \
            add_value(out, #name, "_messages_total", &rows[i], rows[i].counters->exported[COUNT_##name]);
    COUNTS(X)
#undef X
    metrics_head(out, "mailroom_mailbox_state", "gauge", "1, with the state and its level");
    for (size_t i = 0; i < count; i++)
        if (rows[i].verdict)
            text_add(out, "mailroom_mailbox_state{%s,state=\"%s\",level=\"%s\"} 1\n", rows[i].labels.data,
                     rows[i].verdict->state, mr_level_name(rows[i].verdict->level));
    metrics_head(out, "mailroom_mailbox_blocked", "gauge",
                 "1 while messages are not delivered, with the reason");
    for (size_t i = 0; i < count; i++) {
        if (rows[i].reason[0])
            text_add(out, "mailroom_mailbox_blocked{%s,reason=\"%s\"} 1\n", rows[i].labels.data,
                     rows[i].reason);
        text_free(&rows[i].labels);
    }
}

static void add_totals(struct text *out, const mr_stats *stats) {
    uint64_t without_leader = 0;
    for (size_t i = 0; i < stats->count; i++)
        without_leader += stats->mailboxes[i]->without_leader;
    metrics_head(out, "mailroom_mailboxes", "gauge", "mailboxes of the cluster");
    text_add(out, "mailroom_mailboxes %zu\n", stats->count);
    metrics_head(out, "mailroom_partitions_without_leader", "gauge",
                 "partitions that accept and deliver nothing");
    text_add(out, "mailroom_partitions_without_leader %" PRIu64 "\n", without_leader);
}

/* Values of whole mailboxes. Only those that are not 0 have a series. */
static void add_gauge(struct text *out, const mr_stats *stats, const char *name, const char *help,
                      uint64_t (*value)(const mr_mailbox_stats *m)) {
    uint64_t others = 0;
    metrics_head(out, name, "gauge", help);
    for (size_t i = 0, listed = 0; i < stats->count; i++) {
        const mr_mailbox_stats *m = stats->mailboxes[i];
        if (value(m) && listed++ < MAILBOX_METRICS_MAX) {
            text_add(out, "%s{mailbox=\"%s\"", name, m->name);
            add_declared(out, m->name, m->declared_name);
            text_add(out, "} %" PRIu64 "\n", value(m));
        } else {
            others += value(m);
        }
    }
    if (others)
        text_add(out, "%s{mailbox=\"(others)\"} %" PRIu64 "\n", name, others);
}

static uint64_t scheduled_of(const mr_mailbox_stats *m) {
    return m->scheduled;
}

static uint64_t retained_of(const mr_mailbox_stats *m) {
    return m->retained;
}

static uint64_t readers_of(const mr_mailbox_stats *m) {
    return m->readers_count;
}

static void add_mailboxes(struct text *out, const mr_stats *stats) {
    add_gauge(out, stats, "mailroom_mailbox_scheduled_messages", "messages whose delay is not over",
              scheduled_of);
    add_gauge(out, stats, "mailroom_mailbox_retained_messages", "messages that only retention keeps",
              retained_of);
    add_gauge(out, stats, "mailroom_mailbox_readers", "consumers without a subscription", readers_of);
    metrics_head(out, "mailroom_mailbox_refusing", "gauge", "1 while publishes fail, with the reason");
    for (size_t i = 0, listed = 0; i < stats->count; i++) {
        const mr_mailbox_stats *m = stats->mailboxes[i];
        if (m->reason && m->reason[0] && listed++ < MAILBOX_METRICS_MAX) {
            text_add(out, "mailroom_mailbox_refusing{mailbox=\"%s\"", m->name);
            add_declared(out, m->name, m->declared_name);
            text_add(out, ",reason=\"%s\"} 1\n", m->reason);
        }
    }
}

static void forget_deleted(struct mailbox_metrics *m) {
    struct subscription_counters *c, *next;
    HASH_ITER(hh, m->counters, c, next) {
        if (c->look == m->looks)
            continue;
        HASH_DEL(m->counters, c);
        free(c);
    }
}

void mailbox_metrics_add(struct mailbox_metrics *m, const mr_stats *stats, int64_t now_us, struct text *out) {
    struct row *rows = NULL;
    size_t count = 0, capacity = 0;
    m->looks++;
    for (size_t i = 0; i < stats->count; i++) {
        const mr_mailbox_stats *box = stats->mailboxes[i];
        xgrow(&rows, &capacity, count + box->subscriptions_count + 1, sizeof *rows);
        for (size_t k = 0; k < box->subscriptions_count; k++)
            rows[count++] = row_of(m, box, box->subscriptions[k], stats->complete, now_us);
    }
    if (stats->complete) /* a mailbox without any reply lists no subscriptions */
        forget_deleted(m);
    if (count)
        qsort(rows, count, sizeof *rows, by_rank);
    if (count > MAILBOX_METRICS_MAX) {
        rows[MAILBOX_METRICS_MAX] = sum_of(rows + MAILBOX_METRICS_MAX, count - MAILBOX_METRICS_MAX);
        count = MAILBOX_METRICS_MAX + 1;
    }
    add_totals(out, stats);
    add_mailboxes(out, stats);
    add_rows(out, rows, count);
    free(rows);
}

void mailbox_metrics_free(struct mailbox_metrics *m) {
    m->looks++;
    forget_deleted(m);
}
