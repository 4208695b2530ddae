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
#include "base/utf8.h"
#include "base/xalloc.h"
#include "client/json/json.h"
#include "model/queue_names.h"
#include "model/status/growth.h"
#include "model/status/states.h"

struct metric {
    enum counter_kind kind;
    const char *name, *help;
};

#define PREFIX "mailroom_mailbox_"
#define METRIC(name, type, sum, kind, metric, help) {COUNTER_KIND_##kind, PREFIX metric, help},
#define VALUE(name, ...) in->name,

static const struct metric of_subscription[] = {SUBSCRIPTION_COUNTERS(METRIC)};
static const struct metric of_traffic[] = {TRAFFIC_COUNTERS(METRIC)};
/* The values of a whole mailbox. Only the gauges among them are exported from this table. */
static const struct metric of_mailbox[] = {
    MAILBOX_COUNTERS(METRIC) TRAFFIC_COUNTERS(METRIC)
    {COUNTER_KIND_GAUGE, PREFIX "refusing", "1 while publishes fail, with the reason"}};

#define X(name, ...) TRAFFIC_##name,
enum { TRAFFIC_COUNTERS(X) TRAFFIC_VALUES };
#undef X
#define X(name, ...) MAILBOX_##name,
enum { MAILBOX_COUNTERS(X) TRAFFIC_COUNTERS(X) MAILBOX_refusing, MAILBOX_VALUES };
#undef X
enum { SUBSCRIPTION_VALUES = sizeof of_subscription / sizeof *of_subscription };

enum { WORD_BYTES = 24 }; /* of a state or reason */

struct metered_value {
    uint64_t seen; /* in the last complete statistics */
    uint64_t exported;
};

struct metered_subscription {
    struct metered_subscription *prev, *next;
    bool listed; /* otherwise no leader has replied, and only the counters are kept */
    bool has_totals; /* complete statistics have listed it */
    bool needs_no_consumer;
    int level;
    int64_t oldest_us, stalled_since_us;
    int64_t held_since_us, ack_timeout_us;
    uint64_t unsettled, traffic;
    char state[WORD_BYTES], reason[WORD_BYTES];
    struct metered_value values[SUBSCRIPTION_VALUES];
    char name[];
};

struct metered_mailbox {
    struct metered_subscription *subscriptions;
    unsigned look; /* the last one that listed the mailbox */
    uint32_t without_leader;
    uint64_t gauges[MAILBOX_VALUES];
    bool has_traffic, has_lifetime;
    struct metered_value traffic[TRAFFIC_VALUES];
    char reason[WORD_BYTES];
    char *declared; /* NULL: none */
    UT_hash_handle hh;
    char name[];
};

/* ---- updates ---- */

/* Returns the growth. What an earlier leader has counted stays in the exported value. */
static uint64_t meter(struct metered_value *v, enum counter_kind kind, uint64_t now, uint32_t partitions) {
    uint64_t growth = (uint64_t)growth_or_zero(growth_at_leaders(now, v->seen, partitions));
    v->exported = kind == COUNTER_KIND_LEADER_TOTAL ? v->exported + growth : now;
    v->seen = now;
    return growth;
}

/* Totals wait for statistics that cover all partitions. */
static void update_values(struct metered_subscription *to, const struct subscription_status *in, uint32_t partitions,
                          bool covers_all) {
    const uint64_t now[] = {SUBSCRIPTION_COUNTERS(VALUE)};
    to->has_totals |= covers_all;
    to->traffic = 0;
    for (int k = 0; k < SUBSCRIPTION_VALUES; k++) {
        if (of_subscription[k].kind == COUNTER_KIND_GAUGE)
            to->values[k].exported = now[k];
        else if (covers_all)
            to->traffic += meter(&to->values[k], of_subscription[k].kind, now[k], partitions);
    }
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

static void update_subscription(struct metered_subscription *to, const struct mailbox_status *box,
                                const struct subscription_status *s, bool complete) {
    const mr_verdict *verdict = box->verdict->subscription[0] ? s->verdict : box->verdict;
    to->listed = true;
    to->needs_no_consumer = needs_no_consumer(verdict);
    to->level = verdict->level;
    to->oldest_us = s->oldest_us;
    to->stalled_since_us = s->stalled_since_us;
    to->held_since_us = s->held_since_us;
    to->ack_timeout_us = box->ack_timeout_us;
    to->unsettled = s->ready + s->leased + s->delayed + s->dying;
    update_values(to, s, box->partitions, complete && !box->without_leader);
    utf8_copy(to->state, sizeof to->state, verdict->state);
    utf8_copy(to->reason, sizeof to->reason, needs_no_consumer(s->verdict) ? "" : s->reason);
}

static void drop_first_subscription(struct metered_mailbox *box) {
    struct metered_subscription *s = box->subscriptions;
    DL_DELETE(box->subscriptions, s);
    free(s);
}

static void update_traffic(struct metered_mailbox *to, const struct mailbox_status *box) {
    const struct traffic_status *in = &box->traffic;
    const uint64_t now[] = {TRAFFIC_COUNTERS(VALUE)};
    if (!in->known) {
        to->has_traffic &= box->without_leader || box->unanswered; /* otherwise its retention has ended */
        return;
    }
    to->has_traffic = true;
    for (int k = 0; k < TRAFFIC_VALUES; k++)
        meter(&to->traffic[k], of_traffic[k].kind, now[k], box->partitions);
}

static void update_mailbox(struct metered_mailbox *to, const struct mailbox_status *box, bool complete) {
    free(to->declared);
    to->declared = box->declared_name && box->declared_name[0] ? xstrdup(box->declared_name) : NULL;
    utf8_copy(to->reason, sizeof to->reason, box->reason ? box->reason : "");
    to->without_leader = box->without_leader;
    to->has_lifetime = box->has_lifetime;
#define X(name, ...) to->gauges[MAILBOX_##name] = box->name;
    MAILBOX_COUNTERS(X)
#undef X
#define X(name, ...) to->gauges[MAILBOX_##name] = box->traffic.name;
    TRAFFIC_COUNTERS(X)
#undef X
    to->gauges[MAILBOX_refusing] = to->reason[0] != 0;
    update_traffic(to, box);
    for (struct metered_subscription *s = to->subscriptions; s; s = s->next)
        s->listed = false;
    for (size_t i = 0; i < box->subscriptions_count; i++)
        update_subscription(subscription_of(to, box->subscriptions[i]->name), box, box->subscriptions[i], complete);
    /* a mailbox without any reply lists no subscriptions */
    while (complete && to->subscriptions && !to->subscriptions->listed)
        drop_first_subscription(to);
}

void mailbox_metrics_update(struct mailbox_metrics *m, const struct status_list *stats) {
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

/* ---- choosing the rows that are listed by name ---- */

struct row {
    const struct metered_mailbox *box;
    const struct metered_subscription *subscription; /* NULL: the row is for the whole mailbox */
    bool stuck;
    uint64_t unsettled, traffic;
    bool is_surplus; /* see share_of_temporaries */
};

/* The best MAILBOX_METRICS_MAX of any number of rows, without sorting all of them. */
struct best_rows {
    size_t count;
    bool has_dropped;
    struct row rows[2 * MAILBOX_METRICS_MAX];
};

static int by_rank(const void *a, const void *b) {
    const struct row *x = a, *y = b;
    if (x->is_surplus != y->is_surplus)
        return x->is_surplus ? 1 : -1;
    if (x->stuck != y->stuck)
        return x->stuck ? -1 : 1;
    if (x->unsettled != y->unsettled)
        return x->unsettled > y->unsettled ? -1 : 1;
    if (x->traffic != y->traffic)
        return x->traffic > y->traffic ? -1 : 1;
    if (x->box->has_lifetime != y->box->has_lifetime)
        return x->box->has_lifetime ? 1 : -1;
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

/* Reply queues come in thousands, and all may be busy or stuck at once. So the subscriptions of mailboxes with a
 * lifetime compete for half of the rows, and get more only if others leave them. Returns the last one that
 * competes, or a row without a mailbox if all do. */
static struct row share_of_temporaries(const struct mailbox_metrics *m) {
    enum { SHARE = MAILBOX_METRICS_MAX / 2 };
    struct best_rows *best = xcalloc(1, sizeof *best);
    for (const struct metered_mailbox *box = m->mailboxes; box; box = box->hh.next)
        for (const struct metered_subscription *s = box->subscriptions; s && box->has_lifetime; s = s->next)
            if (s->listed)
                best_offer(best, row_of(m, box, s));
    best_sort(best);
    const struct row last = best->count > SHARE ? best->rows[SHARE - 1] : (struct row){0};
    free(best);
    return last;
}

static struct row mark_surplus(struct row r, const struct row *last) {
    r.is_surplus = r.box->has_lifetime && last->box && by_rank(&r, last) > 0;
    return r;
}

static bool has_long_job(const struct metered_subscription *s, int64_t now_us) {
    return s->held_since_us && now_us - s->held_since_us > s->ack_timeout_us;
}

/* The age of a sum is that of the oldest message that is not meant to wait. */
static void add_to_sum(struct metered_subscription *sum, const struct metered_subscription *s, int64_t now_us) {
    for (int k = 0; k < SUBSCRIPTION_VALUES; k++)
        sum->values[k].exported += s->values[k].exported;
    if (s->stalled_since_us && (!sum->stalled_since_us || s->stalled_since_us < sum->stalled_since_us))
        sum->stalled_since_us = s->stalled_since_us;
    if (has_long_job(s, now_us) && (!sum->held_since_us || s->held_since_us < sum->held_since_us))
        sum->held_since_us = s->held_since_us;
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

static uint64_t age(int64_t since_us, int64_t now_us) {
    return since_us && now_us > since_us ? (uint64_t)(now_us - since_us) / 1000000 : 0;
}

static void add_head(struct text *out, const struct metric *metric) {
    metrics_head(out, metric->name, metric->kind == COUNTER_KIND_GAUGE ? "gauge" : "counter", metric->help);
}

static void add_value(struct text *out, const struct metric *metric, const struct line *l, uint64_t value) {
    text_add(out, "%s{%s} %" PRIu64 "\n", metric->name, l->labels.data, value);
}

static void add_lines(struct text *out, struct line *lines, size_t count, int64_t now_us) {
    static const struct metric oldest = {COUNTER_KIND_GAUGE, PREFIX "oldest_message_age_seconds",
                                         "longest wait of an unsettled message, without back-offs; 0: none"};
    static const struct metric stalled = {COUNTER_KIND_GAUGE, PREFIX "stalled_key_age_seconds",
                                          "longest time for which all places of a key have waited for retries"};
    static const struct metric long_job = {COUNTER_KIND_GAUGE, PREFIX "long_job_age_seconds",
                                           "longest time for which a message is held, if beyond the ack timeout"};
    for (int k = 0; k < SUBSCRIPTION_VALUES; k++) {
        const struct metric *metric = &of_subscription[k];
        add_head(out, metric);
        for (size_t i = 0; i < count; i++)
            if (metric->kind == COUNTER_KIND_GAUGE || lines[i].values->has_totals)
                add_value(out, metric, &lines[i], lines[i].values->values[k].exported);
    }
    add_head(out, &oldest);
    for (size_t i = 0; i < count; i++)
        add_value(out, &oldest, &lines[i], age(lines[i].values->oldest_us, now_us));
    add_head(out, &stalled);
    for (size_t i = 0; i < count; i++)
        if (lines[i].values->stalled_since_us)
            add_value(out, &stalled, &lines[i], age(lines[i].values->stalled_since_us, now_us));
    add_head(out, &long_job);
    for (size_t i = 0; i < count; i++)
        if (has_long_job(lines[i].values, now_us))
            add_value(out, &long_job, &lines[i], age(lines[i].values->held_since_us, now_us));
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

static void add_subscriptions(struct text *out, const struct mailbox_metrics *m, int64_t now_us) {
    struct line lines[MAILBOX_METRICS_MAX + 1] = {0};
    struct metered_subscription others = {0};
    struct best_rows *best = xcalloc(1, sizeof *best);
    const struct row last = share_of_temporaries(m);
    for (const struct metered_mailbox *box = m->mailboxes; box; box = box->hh.next)
        for (const struct metered_subscription *s = box->subscriptions; s; s = s->next)
            if (s->listed)
                best_offer(best, mark_surplus(row_of(m, box, s), &last));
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
                if (s->listed && best_excludes(best, mark_surplus(row_of(m, box, s), &last)))
                    add_to_sum(&others, s, now_us);
        lines[best->count].values = &others;
        text_add(&lines[best->count].labels, "mailbox=\"(others)\",subscription=\"\"");
    }
    add_lines(out, lines, best->count + best->has_dropped, now_us);
    free(best);
}

static void add_totals(struct text *out, unsigned mailboxes, uint64_t without_leader) {
    metrics_head(out, "mailroom_mailboxes", "gauge", "mailboxes of the cluster");
    text_add(out, "mailroom_mailboxes %u\n", mailboxes);
    metrics_head(out, "mailroom_partitions_without_leader", "gauge",
                 "partitions that accept and deliver nothing");
    text_add(out, "mailroom_partitions_without_leader %" PRIu64 "\n", without_leader);
}

static bool is_exported_gauge(const struct metric *metric) {
    return metric->kind == COUNTER_KIND_GAUGE && metric->name[strlen(PREFIX)];
}

/* Values of whole mailboxes. Only those that are not 0 have a series. */
static void add_gauge(struct text *out, int gauge, struct best_rows *best, uint64_t sum) {
    const char *name = of_mailbox[gauge].name;
    add_head(out, &of_mailbox[gauge]);
    best_sort(best);
    for (size_t i = 0; i < best->count; i++) {
        const struct metered_mailbox *box = best->rows[i].box;
        text_add(out, "%s{mailbox=\"%s\"", name, box->name);
        add_declared(out, box->name, box->declared);
        if (gauge == MAILBOX_refusing)
            text_add(out, ",reason=\"%s\"", box->reason);
        text_add(out, "} %" PRIu64 "\n", box->gauges[gauge]);
        sum -= box->gauges[gauge];
    }
    if (sum && gauge != MAILBOX_refusing && gauge != MAILBOX_lag)
        text_add(out, "%s{mailbox=\"(others)\"} %" PRIu64 "\n", name, sum);
}

/* The counters of mailboxes with retention. Those whose readers skip or lag come first. */
static void add_stream_counts(struct text *out, const struct mailbox_metrics *m) {
    struct best_rows *best = xcalloc(1, sizeof *best);
    for (const struct metered_mailbox *box = m->mailboxes; box; box = box->hh.next)
        if (box->has_traffic)
            best_offer(best, (struct row){box, NULL, box->traffic[TRAFFIC_skipped].exported > 0,
                                          box->traffic[TRAFFIC_lag].seen, box->traffic[TRAFFIC_appended].seen});
    best_sort(best);
    for (int k = 0; k < TRAFFIC_VALUES; k++) {
        if (of_traffic[k].kind == COUNTER_KIND_GAUGE)
            continue;
        add_head(out, &of_traffic[k]);
        for (size_t i = 0; i < best->count; i++) {
            const struct metered_mailbox *box = best->rows[i].box;
            text_add(out, "%s{mailbox=\"%s\"", of_traffic[k].name, box->name);
            add_declared(out, box->name, box->declared);
            text_add(out, "} %" PRIu64 "\n", box->traffic[k].exported);
        }
    }
    free(best);
}

void mailbox_metrics_write(const struct mailbox_metrics *m, int64_t now_us, struct text *out) {
    struct best_rows *mailboxes = xcalloc(MAILBOX_VALUES, sizeof *mailboxes);
    uint64_t sums[MAILBOX_VALUES] = {0}, without_leader = 0;
    for (const struct metered_mailbox *box = m->mailboxes; box; box = box->hh.next) {
        without_leader += box->without_leader;
        for (int k = 0; k < MAILBOX_VALUES; k++) {
            sums[k] += box->gauges[k];
            if (box->gauges[k] && is_exported_gauge(&of_mailbox[k]))
                best_offer(&mailboxes[k], (struct row){.box = box, .unsettled = k == MAILBOX_lag ? box->gauges[k] : 0});
        }
    }
    add_totals(out, HASH_COUNT(m->mailboxes), without_leader);
    for (int k = 0; k < MAILBOX_VALUES; k++)
        if (is_exported_gauge(&of_mailbox[k]))
            add_gauge(out, k, &mailboxes[k], sums[k]);
    add_stream_counts(out, m);
    add_subscriptions(out, m, now_us);
    free(mailboxes);
}
