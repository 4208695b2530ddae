// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/mailbox_metrics.h"

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>
#include <utlist.h>

#include "admin/metrics/metrics.h"
#include "base/states.h"
#include "base/utf8.h"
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
    X(oldest_message_age_seconds, "age of the oldest unsettled message; 0: there is none", 0 /* see age */)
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

enum { WORD_BYTES = 24 }; /* of a state or reason */
enum mailbox_gauge { SCHEDULED, RETAINED, READERS, READER_LAG, REFUSING, MAILBOX_GAUGES };
enum stream_count { APPENDED, READ, SKIPPED, STREAM_COUNTS };

struct subscription_counters {
    uint64_t seen[COUNTS_COUNT]; /* in the last complete statistics */
    uint64_t exported[COUNTS_COUNT];
    bool known; /* was counted at least once */
};

struct metered_subscription {
    struct metered_subscription *prev, *next;
    bool listed; /* otherwise no leader has replied, and only the counters are kept */
    bool needs_no_consumer;
    int level;
    int64_t oldest_us;
    uint64_t unsettled, traffic;
    uint64_t gauges[GAUGES_COUNT];
    char state[WORD_BYTES], reason[WORD_BYTES];
    struct subscription_counters counters;
    char name[];
};

struct metered_mailbox {
    struct metered_subscription *subscriptions;
    unsigned look; /* the last one that listed the mailbox */
    uint32_t without_leader;
    uint64_t gauges[MAILBOX_GAUGES];
    struct shown_traffic seen; /* the last known one */
    uint64_t exported[STREAM_COUNTS];
    char reason[WORD_BYTES];
    char *declared; /* NULL: none */
    UT_hash_handle hh;
    char name[];
};

/* ---- updates ---- */

static uint64_t increase(const mr_mailbox_stats *m, uint64_t now, uint64_t seen) {
    if (now >= seen)
        return now - seen;
    return m->partitions == 1 ? now : 0;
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
        uint64_t more = increase(m, now[i], c->seen[i]);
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

/* Moves the subscription to the end of the list. So each is found at once while their order stays. */
static struct metered_subscription *subscription_of(struct metered_mailbox *box, const char *name) {
    struct metered_subscription *s = box->subscriptions;
    while (s && strcmp(s->name, name) != 0)
        s = s->next;
    if (s) {
        DL_DELETE(box->subscriptions, s);
    } else {
        s = xcalloc(1, sizeof *s + strlen(name) + 1);
        memcpy(s->name, name, strlen(name) + 1);
    }
    DL_APPEND(box->subscriptions, s);
    return s;
}

static void update_subscription(struct metered_subscription *to, const mr_mailbox_stats *box,
                                const mr_subscription_stats *s, bool complete) {
    const mr_verdict *verdict = box->verdict->subscription[0] ? s->verdict : box->verdict;
    to->listed = true;
    to->needs_no_consumer = needs_no_consumer(verdict);
    to->level = verdict->level;
    to->oldest_us = s->oldest_us;
    to->unsettled = s->ready + s->leased + s->delayed + s->dying;
    to->traffic = complete && !box->without_leader ? count(&to->counters, box, s) : 0;
    utf8_copy(to->state, sizeof to->state, verdict->state);
    utf8_copy(to->reason, sizeof to->reason, needs_no_consumer(s->verdict) ? "" : s->reason);
#define X(name, help, value) to->gauges[GAUGE_##name] = value;
    GAUGES(X)
#undef X
}

static void drop_first_subscription(struct metered_mailbox *box) {
    struct metered_subscription *s = box->subscriptions;
    DL_DELETE(box->subscriptions, s);
    free(s);
}

static void update_traffic(struct metered_mailbox *to, const mr_mailbox_stats *box) {
    const struct shown_traffic *now = &shown_mailbox_of(box)->traffic;
    to->gauges[READER_LAG] = now->lag;
    if (!now->known) {
        to->seen.known &= box->without_leader || box->unanswered; /* otherwise its retention has ended */
        return;
    }
    to->exported[APPENDED] = now->appended;
    to->exported[READ] += increase(box, now->read, to->seen.read);
    to->exported[SKIPPED] += increase(box, now->skipped, to->seen.skipped);
    to->seen = *now;
}

static void update_mailbox(struct metered_mailbox *to, const mr_mailbox_stats *box, bool complete) {
    free(to->declared);
    to->declared = box->declared_name && box->declared_name[0] ? xstrdup(box->declared_name) : NULL;
    utf8_copy(to->reason, sizeof to->reason, box->reason ? box->reason : "");
    to->without_leader = box->without_leader;
    to->gauges[SCHEDULED] = box->scheduled;
    to->gauges[RETAINED] = box->retained;
    to->gauges[READERS] = box->readers_count;
    to->gauges[REFUSING] = to->reason[0] != 0;
    update_traffic(to, box);
    for (struct metered_subscription *s = to->subscriptions; s; s = s->next)
        s->listed = false;
    for (size_t i = 0; i < box->subscriptions_count; i++)
        update_subscription(subscription_of(to, box->subscriptions[i]->name), box, box->subscriptions[i], complete);
    /* a mailbox without any reply lists no subscriptions */
    while (complete && to->subscriptions && !to->subscriptions->listed)
        drop_first_subscription(to);
}

void mailbox_metrics_update(struct mailbox_metrics *m, const mr_stats *stats) {
    m->looks++;
    for (size_t i = 0; i < stats->count; i++) {
        const char *name = stats->mailboxes[i]->name;
        struct metered_mailbox *box;
        HASH_FIND_STR(m->mailboxes, name, box);
        if (!box) {
            box = xcalloc(1, sizeof *box + strlen(name) + 1);
            memcpy(box->name, name, strlen(name) + 1);
            HASH_ADD_KEYPTR(hh, m->mailboxes, box->name, strlen(name), box);
        }
        box->look = m->looks;
        update_mailbox(box, stats->mailboxes[i], stats->complete);
    }
}

void mailbox_metrics_forget(struct mailbox_metrics *m, const char *mailbox) {
    struct metered_mailbox *box;
    HASH_FIND_STR(m->mailboxes, mailbox, box);
    if (!box)
        return;
    while (box->subscriptions)
        drop_first_subscription(box);
    HASH_DEL(m->mailboxes, box);
    free(box->declared);
    free(box);
}

void mailbox_metrics_free(struct mailbox_metrics *m) {
    while (m->mailboxes)
        mailbox_metrics_forget(m, m->mailboxes->name);
}

/* ---- choosing the rows that are listed by name ---- */

struct row {
    const struct metered_mailbox *box;
    const struct metered_subscription *subscription; /* NULL: the row is for the whole mailbox */
    bool stuck;
    uint64_t unsettled, traffic;
};

/* The best MAILBOX_METRICS_MAX of any number of rows, without sorting all of them. */
struct best_rows {
    size_t count;
    bool has_dropped;
    struct row rows[2 * MAILBOX_METRICS_MAX];
};

static int by_rank(const void *a, const void *b) {
    const struct row *x = a, *y = b;
    if (x->stuck != y->stuck)
        return x->stuck ? -1 : 1;
    if (x->unsettled != y->unsettled)
        return x->unsettled > y->unsettled ? -1 : 1;
    if (x->traffic != y->traffic)
        return x->traffic > y->traffic ? -1 : 1;
    int order = strcmp(x->box->name, y->box->name);
    return order || !x->subscription ? order : strcmp(x->subscription->name, y->subscription->name);
}

static void best_sort(struct best_rows *best) {
    qsort(best->rows, best->count, sizeof *best->rows, by_rank);
    if (best->count > MAILBOX_METRICS_MAX) {
        best->count = MAILBOX_METRICS_MAX;
        best->has_dropped = true;
    }
}

static bool best_excludes(const struct best_rows *best, struct row r) {
    return best->has_dropped && by_rank(&r, &best->rows[MAILBOX_METRICS_MAX - 1]) > 0;
}

static void best_offer(struct best_rows *best, struct row r) {
    if (best_excludes(best, r))
        return;
    best->rows[best->count++] = r;
    if (best->count == sizeof best->rows / sizeof *best->rows)
        best_sort(best);
}

static struct row row_of(const struct mailbox_metrics *m, const struct metered_mailbox *box,
                         const struct metered_subscription *s) {
    return (struct row){box, s, s->level == MR_LEVEL_ATTENTION, s->unsettled, box->look == m->looks ? s->traffic : 0};
}

/* The age of a sum is that of the oldest message that is not meant to wait. */
static void add_to_sum(struct metered_subscription *sum, const struct metered_subscription *s) {
    for (int k = 0; k < GAUGES_COUNT; k++)
        sum->gauges[k] += s->gauges[k];
    if (!s->oldest_us || s->needs_no_consumer)
        return;
    if (!sum->oldest_us || s->oldest_us < sum->oldest_us)
        sum->oldest_us = s->oldest_us;
}

/* ---- text ---- */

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

struct line {
    const struct metered_subscription *values;
    struct text labels;
};

static uint64_t age(const struct metered_subscription *s, int64_t now_us) {
    return s->oldest_us && now_us > s->oldest_us ? (uint64_t)(now_us - s->oldest_us) / 1000000 : 0;
}

static uint64_t gauge_of(const struct metered_subscription *s, int gauge, int64_t now_us) {
    return gauge == GAUGE_oldest_message_age_seconds ? age(s, now_us) : s->gauges[gauge];
}

static void add_value(struct text *out, const char *name, const char *suffix, const struct line *l,
                      uint64_t value) {
    text_add(out, "mailroom_mailbox_%s%s{%s} %" PRIu64 "\n", name, suffix, l->labels.data, value);
}

static void add_lines(struct text *out, struct line *lines, size_t count, int64_t now_us) {
#define X(name, help, value)                                                                                 \
    metrics_head(out, "mailroom_mailbox_" #name, "gauge", help);                                             \
    for (size_t i = 0; i < count; i++)                                                                       \
        add_value(out, #name, "", &lines[i], gauge_of(lines[i].values, GAUGE_##name, now_us));
    GAUGES(X)
#undef X
#define X(name, help)                                                                                        \
    metrics_head(out, "mailroom_mailbox_" #name "_messages_total", "counter", help);                         \
    for (size_t i = 0; i < count; i++)                                                                       \
        if (lines[i].values->counters.known)                                                                 \
            add_value(out, #name, "_messages_total", &lines[i], lines[i].values->counters.exported[COUNT_##name]);
    COUNTS(X)
#undef X
    metrics_head(out, "mailroom_mailbox_state", "gauge", "1, with the state and its level");
    for (size_t i = 0; i < count; i++)
        if (lines[i].values->state[0])
            text_add(out, "mailroom_mailbox_state{%s,state=\"%s\",level=\"%s\"} 1\n", lines[i].labels.data,
                     lines[i].values->state, mr_level_name(lines[i].values->level));
    metrics_head(out, "mailroom_mailbox_blocked", "gauge",
                 "1 while messages are not delivered, with the reason");
    for (size_t i = 0; i < count; i++) {
        if (lines[i].values->reason[0])
            text_add(out, "mailroom_mailbox_blocked{%s,reason=\"%s\"} 1\n", lines[i].labels.data,
                     lines[i].values->reason);
        text_free(&lines[i].labels);
    }
}

static void add_subscriptions(struct text *out, const struct mailbox_metrics *m, struct best_rows *best,
                              int64_t now_us) {
    struct line lines[MAILBOX_METRICS_MAX + 1] = {0};
    struct metered_subscription others = {0};
    best_sort(best);
    for (size_t i = 0; i < best->count; i++) {
        const struct row *r = &best->rows[i];
        lines[i].values = r->subscription;
        text_add(&lines[i].labels, "mailbox=\"%s\",subscription=\"%s\"", r->box->name, r->subscription->name);
        add_declared(&lines[i].labels, r->box->name, r->box->declared);
    }
    if (best->has_dropped) {
        for (const struct metered_mailbox *box = m->mailboxes; box; box = box->hh.next)
            for (const struct metered_subscription *s = box->subscriptions; s; s = s->next)
                if (s->listed && best_excludes(best, row_of(m, box, s)))
                    add_to_sum(&others, s);
        lines[best->count].values = &others;
        text_add(&lines[best->count].labels, "mailbox=\"(others)\",subscription=\"\"");
    }
    add_lines(out, lines, best->count + best->has_dropped, now_us);
}

static void add_totals(struct text *out, unsigned mailboxes, uint64_t without_leader) {
    metrics_head(out, "mailroom_mailboxes", "gauge", "mailboxes of the cluster");
    text_add(out, "mailroom_mailboxes %u\n", mailboxes);
    metrics_head(out, "mailroom_partitions_without_leader", "gauge",
                 "partitions that accept and deliver nothing");
    text_add(out, "mailroom_partitions_without_leader %" PRIu64 "\n", without_leader);
}

/* Values of whole mailboxes. Only those that are not 0 have a series. */
static void add_gauge(struct text *out, enum mailbox_gauge gauge, struct best_rows *best, uint64_t sum) {
    static const struct {
        const char *name, *help;
    } gauges[] = {[SCHEDULED] = {"mailroom_mailbox_scheduled_messages", "messages whose delay is not over"},
                  [RETAINED] = {"mailroom_mailbox_retained_messages", "messages that only retention keeps"},
                  [READERS] = {"mailroom_mailbox_readers", "consumers without a subscription"},
                  [READER_LAG] = {"mailroom_mailbox_reader_lag_messages", "the greatest lag of a reader"},
                  [REFUSING] = {"mailroom_mailbox_refusing", "1 while publishes fail, with the reason"}};
    const char *name = gauges[gauge].name;
    metrics_head(out, name, "gauge", gauges[gauge].help);
    best_sort(best);
    for (size_t i = 0; i < best->count; i++) {
        const struct metered_mailbox *box = best->rows[i].box;
        text_add(out, "%s{mailbox=\"%s\"", name, box->name);
        add_declared(out, box->name, box->declared);
        if (gauge == REFUSING)
            text_add(out, ",reason=\"%s\"", box->reason);
        text_add(out, "} %" PRIu64 "\n", box->gauges[gauge]);
        sum -= box->gauges[gauge];
    }
    if (sum && gauge != REFUSING && gauge != READER_LAG)
        text_add(out, "%s{mailbox=\"(others)\"} %" PRIu64 "\n", name, sum);
}

/* The counters of mailboxes with retention. Those whose readers skip or lag come first. */
static void add_stream_counts(struct text *out, const struct mailbox_metrics *m) {
    static const struct {
        const char *name, *help;
    } counts[] = {[APPENDED] = {"mailroom_mailbox_appended_messages_total", "messages published to a history"},
                  [READ] = {"mailroom_mailbox_read_messages_total", "messages that readers have settled"},
                  [SKIPPED] = {"mailroom_mailbox_skipped_messages_total", "messages that readers lost to retention"}};
    struct best_rows *best = xcalloc(1, sizeof *best);
    for (const struct metered_mailbox *box = m->mailboxes; box; box = box->hh.next)
        if (box->seen.known)
            best_offer(best, (struct row){box, NULL, box->exported[SKIPPED] > 0, box->seen.lag, box->seen.appended});
    best_sort(best);
    for (enum stream_count k = 0; k < STREAM_COUNTS; k++) {
        metrics_head(out, counts[k].name, "counter", counts[k].help);
        for (size_t i = 0; i < best->count; i++) {
            const struct metered_mailbox *box = best->rows[i].box;
            text_add(out, "%s{mailbox=\"%s\"", counts[k].name, box->name);
            add_declared(out, box->name, box->declared);
            text_add(out, "} %" PRIu64 "\n", box->exported[k]);
        }
    }
    free(best);
}

void mailbox_metrics_write(const struct mailbox_metrics *m, int64_t now_us, struct text *out) {
    struct best_rows *mailboxes = xcalloc(MAILBOX_GAUGES, sizeof *mailboxes);
    struct best_rows *subscriptions = xcalloc(1, sizeof *subscriptions);
    uint64_t sums[MAILBOX_GAUGES] = {0}, without_leader = 0;
    for (const struct metered_mailbox *box = m->mailboxes; box; box = box->hh.next) {
        without_leader += box->without_leader;
        for (enum mailbox_gauge k = 0; k < MAILBOX_GAUGES; k++) {
            sums[k] += box->gauges[k];
            if (box->gauges[k])
                best_offer(&mailboxes[k], (struct row){.box = box, .unsettled = k == READER_LAG ? box->gauges[k] : 0});
        }
        for (const struct metered_subscription *s = box->subscriptions; s; s = s->next)
            if (s->listed)
                best_offer(subscriptions, row_of(m, box, s));
    }
    add_totals(out, HASH_COUNT(m->mailboxes), without_leader);
    for (enum mailbox_gauge k = 0; k < MAILBOX_GAUGES; k++)
        add_gauge(out, k, &mailboxes[k], sums[k]);
    add_stream_counts(out, m);
    add_subscriptions(out, m, subscriptions, now_us);
    free(subscriptions);
    free(mailboxes);
}
