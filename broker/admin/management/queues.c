// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for queues. A queue is the subscription "default" of a mailbox, a stream
 * with its readers, or a subscription STREAM/NAME. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/management/inquiry.h"
#include "admin/management/mirror.h"
#include "admin/router/router.h"
#include "base/xalloc.h"
#include "client/json/arguments.h"
#include "client/json/declared.h"
#include "client/json/json.h"
#include "client/json/policy.h"
#include "client/lib/admin/admin.h"
#include "model/policies.h"
#include "model/status/states.h"

enum {
    COUNT_ATTEMPTS = 3,   /* for a slow leader; the gateway waits at least a second each time */
    NAMES_CALL_MS = 1000, /* for the subscriptions of a stream without a leader */
    NAMED_MAX = 500,      /* instead of more mailboxes, all are fetched */
    COUNT_CALL_MS = 5000  /* more than the gateway gives a slow leader */
};

/* ---- numbers ---- */

/* A silent leader matters only to the virtual hosts whose queues it has. */
static bool has_all_numbers(const struct inquiry *q, const struct status_list *stats) {
    bool names_silent = false;
    for (size_t i = 0; !stats->complete && i < stats->count; i++) {
        const struct mailbox_status *m = stats->mailboxes[i];
        if (m->unanswered && inquiry_covers(q, m->name))
            return false;
        names_silent |= m->unanswered > 0;
    }
    return stats->complete || names_silent;
}

void stats_free(struct inquiry *q, const struct status_list *stats) {
    mirror_release(q->all->mirror, stats);
}

bool stats_get(struct inquiry *q, const struct status_list **stats) {
    mr_client *client = q->by.client;
    bool sees_all = client == q->all->client || access_allows(client, MAY_SEE_ALL, "");
    for (int attempt = 1; attempt <= COUNT_ATTEMPTS; attempt++) {
        int code = sees_all ? mirror_get(q->all->mirror, client, list_budget_queues_ms(), stats, &q->by.error)
                            : internal_status(client, list_budget_queues_ms(), stats, &q->by.error);
        if (code != MR_OK)
            return false;
        if (has_all_numbers(q, *stats))
            return true;
        stats_free(q, *stats);
        *stats = NULL;
    }
    error_of(&q->by.error, MR_EUNAVAILABLE, "a node has not reported the numbers of its queues in time");
    return false;
}

bool is_listed_queue(const char *mailbox, const char *declared_name) {
    return !bytes_start_with(bytes_text(route_queue_declared(mailbox, declared_name)), QUEUE_REPLY_TO);
}

static bool is_declared_as(const mr_mailbox_list *all, const char *mailbox, const char *queue) {
    const mr_mailbox_info *found = internal_mailbox_in(all, mailbox);
    return found && strcmp(found->settings->declared_name, queue) == 0;
}

/* Writes STREAM/NAME, and the mailboxes that an ordinary queue of that name may have. False: too long. */
static bool name_subscription(const char *stream, const char *subscription, char name[ROUTE_NAME_BYTES],
                              struct queue_names *names) {
    char prefix[ROUTE_PREFIX_BYTES], address[ROUTE_ADDRESS_BYTES];
    size_t prefix_size = route_prefix_size(stream);
    if (snprintf(name, ROUTE_NAME_BYTES, "%s/%s", stream + prefix_size, subscription) >= ROUTE_NAME_BYTES)
        return false;
    snprintf(prefix, sizeof prefix, "%.*s", (int)prefix_size, stream);
    route_address(prefix, name, address);
    return route_candidates(address, names);
}

bool subscription_queue_name(const mr_mailbox_list *all, const char *stream, const char *subscription,
                             char name[ROUTE_NAME_BYTES]) {
    struct queue_names names;
    return name_subscription(stream, subscription, name, &names) &&
           !is_declared_as(all, names.escaped, name) && !is_declared_as(all, names.hashed, name);
}

static struct totals totals_of_subscription(const struct subscription_status *s, struct rate rate) {
    return (struct totals){.counts = {.messages = s->ready + s->delayed,
                                      .unacked = s->leased,
                                      .dying = s->dying,
                                      .published = s->published,
                                      .delivered = s->delivered,
                                      .acked = s->acked,
                                      .consumers = s->consumer_count},
                           .rate = rate,
                           .redelivered = s->redelivered};
}

/* A reader's message counts as delivered and acknowledged when the reader settles it. */
static void count_traffic(struct queue_counts *n, const struct traffic_status *traffic) {
    n->published = traffic->appended;
    n->delivered = n->acked = traffic->read;
}

static struct totals totals_of_mailbox(struct management *m, const struct mailbox_status *stats) {
    const struct subscription_status *s = queue_stats_of(stats);
    struct totals t = {.rate = rates_get(m->rates, stats->name)};
    if (stats->stream) {
        t.counts.messages = stats->messages + stats->retained;
        t.counts.consumers = (uint32_t)stats->reader_count;
        count_traffic(&t.counts, &stats->traffic);
    } else if (s) {
        t = totals_of_subscription(s, t.rate);
    }
    t.counts.scheduled = stats->scheduled;
    t.counts.incomplete = stats->without_leader > 0;
    return t;
}

static void add_queue(struct totals *t, const struct totals *queue) {
    t->queues++;
    t->redelivered += queue->redelivered;
    t->rate.published += queue->rate.published;
    t->rate.delivered += queue->rate.delivered;
    t->rate.acked += queue->rate.acked;
    t->rate.redelivered += queue->rate.redelivered;
    t->rate.ready += queue->rate.ready;
    t->rate.unacked += queue->rate.unacked;
    t->rate.dying += queue->rate.dying;
    t->counts.incomplete |= queue->counts.incomplete;
    t->counts.messages += queue->counts.messages;
    t->counts.unacked += queue->counts.unacked;
    t->counts.dying += queue->counts.dying;
    t->counts.scheduled += queue->counts.scheduled;
    t->counts.published += queue->counts.published;
    t->counts.delivered += queue->counts.delivered;
    t->counts.acked += queue->counts.acked;
    t->counts.consumers += queue->counts.consumers;
}

void totals_add(struct totals *t, struct management *m, const struct mailbox_status *stats) {
    struct totals queue = totals_of_mailbox(m, stats);
    add_queue(t, &queue);
    for (size_t i = 0; stats->stream && i < stats->subscriptions_count; i++) {
        const struct subscription_status *s = stats->subscriptions[i];
        queue = totals_of_subscription(s, rates_of_subscription(m->rates, stats->name, s->name));
        /* The stream has counted these messages. */
        queue.counts.published = queue.counts.messages = queue.counts.unacked = 0;
        queue.rate.published = queue.rate.ready = queue.rate.unacked = 0;
        add_queue(t, &queue);
    }
}

/* The details of a single queue. */
struct figures {
    struct totals totals;
    const char *node; /* "": none */
    uint64_t bytes, memory_bytes;
    int64_t oldest_us;             /* 0: it is empty */
    bool starved;                  /* messages wait for the credit of its consumers */
    bool of_subscription;          /* the queue is STREAM/NAME */
    struct traffic_status traffic; /* of a stream */
};

static struct figures figures_in_list(struct management *m, const struct mailbox_status *stats) {
    const struct subscription_status *s = queue_stats_of(stats);
    struct figures f = {.node = stats->leader,
                        .bytes = stats->bytes,
                        .memory_bytes = stats->memory_bytes,
                        .oldest_us = s ? s->oldest_us : 0,
                        .starved = s && waits_for_credit(s->reason)};
    f.totals = totals_of_mailbox(m, stats);
    if (stats->stream) {
        f.traffic = stats->traffic;
        f.bytes = stats->disk_bytes;
    }
    return f;
}

static struct figures figures_of_subscription(struct management *m, const struct mailbox_status *stream,
                                              const struct subscription_status *s) {
    struct rate rate = rates_of_subscription(m->rates, stream->name, s->name);
    struct totals totals = totals_of_subscription(s, rate);
    totals.counts.scheduled = stream->scheduled;
    return (struct figures){.totals = totals,
                            .node = stream->leader,
                            .bytes = stream->bytes,
                            .memory_bytes = stream->memory_bytes,
                            .oldest_us = s->oldest_us,
                            .starved = waits_for_credit(s->reason),
                            .of_subscription = true};
}

static struct figures figures_of(struct management *m, const mr_mailbox_info *info,
                                 const struct queue_mailbox *queue) {
    struct figures f = {{queue_counts_of(info, queue), rates_get(m->rates, info->name)}, ""};
    for (size_t i = 0; i < info->partitions_count; i++) {
        const struct partition_status *p = internal_partition(info, i);
        f.node = i ? f.node : p->leader;
        f.bytes += p->bytes;
        f.memory_bytes += p->memory_bytes;
        for (size_t k = 0; k < p->subscriptions_count; k++) {
            const struct subscription_status *s = p->subscriptions[k];
            if (strcmp(s->name, queue->subscription[0] ? queue->subscription : "default") != 0)
                continue;
            f.totals.redelivered += s->redelivered;
            f.starved |= waits_for_credit(s->reason);
            if (s->oldest_us && (!f.oldest_us || s->oldest_us < f.oldest_us))
                f.oldest_us = s->oldest_us;
        }
    }
    if (!internal_is_stream(info->declared))
        return f;
    f.of_subscription = queue->subscription[0];
    if (f.of_subscription) {
        f.totals.rate = rates_of_subscription(m->rates, info->name, queue->subscription);
    } else if (info->partitions_count) {
        f.traffic = internal_partition(info, 0)->traffic;
        f.bytes = internal_partition(info, 0)->disk_bytes;
        count_traffic(&f.totals.counts, &f.traffic);
    }
    return f;
}

/* The share of the recent samples, with the present one, at which its consumers could take messages. */
static double utilisation_of(const struct figures *f) {
    const struct rate *r = &f->totals.rate;
    return f->totals.counts.consumers ? 1 - (r->starved * r->samples + f->starved) / (r->samples + 1) : 0;
}

static void set_count(json_t *object, const char *name, uint64_t count) {
    json_object_set_new(object, name, json_integer((json_int_t)count));
}

void set_count_and_rate(json_t *object, const char *name, uint64_t count, double per_s) {
    char details[ROUTE_NAME_BYTES];
    snprintf(details, sizeof details, "%s_details", name);
    set_count(object, name, count);
    json_object_set_new(object, details, json_pack("{s:f}", "rate", per_s));
}

void totals_set_messages(json_t *object, const struct totals *t) {
    /* without the scheduled ones, for which an autoscaler would start idle workers */
    uint64_t all = t->counts.messages + t->counts.unacked + t->counts.dying;
    set_count_and_rate(object, "messages", all, t->rate.ready + t->rate.unacked + t->rate.dying);
    set_count(object, "messages_delayed", t->counts.scheduled);
    set_count_and_rate(object, "messages_ready", t->counts.messages, t->rate.ready);
    set_count_and_rate(object, "messages_unacknowledged", t->counts.unacked, t->rate.unacked);
}

json_t *totals_message_stats(const struct totals *t) {
    json_t *json = json_object();
    set_count_and_rate(json, "publish", t->counts.published, t->rate.published);
    set_count_and_rate(json, "deliver", t->counts.delivered, t->rate.delivered);
    set_count_and_rate(json, "deliver_get", t->counts.delivered, t->rate.delivered);
    set_count_and_rate(json, "redeliver", t->redelivered, t->rate.redelivered);
    set_count_and_rate(json, "ack", t->counts.acked, t->rate.acked);
    return json;
}

/* ---- policies ---- */

enum { POLICY_KEY_BYTES = 2 * ROUTE_ADDRESS_BYTES };

static const char *policy_key(const char *stored, bool of_operator, const char *name,
                              char out[POLICY_KEY_BYTES]) {
    snprintf(out, POLICY_KEY_BYTES, "%.*s %d %s", (int)route_prefix_size(stored), stored, of_operator, name);
    return out;
}

/* The node reads them, because whoever sees a queue may learn the policies that apply to it. */
static void read_policies(struct inquiry *q) {
    const struct policy_list *list;
    char key[POLICY_KEY_BYTES];
    q->policies = json_object();
    if (internal_policies(q->all->client, q->vhost, MANAGEMENT_CALL_MS, &list, NULL) != MR_OK)
        return;
    for (size_t i = 0; i < list->count; i++) {
        const struct policy *p = list->policies[i];
        json_object_set_new_nocheck(q->policies,
                                    policy_key(p->prefix, p->flags & POLICY_OPERATOR, p->name, key),
                                    json_policy_definition(p));
    }
    mr_info_free(list);
}

/* Where a lower limit goes before a key of the policies, shows that limit in its place. */
static void show_retention(json_t *definition, const mr_settings *stream) {
    const char *age = json_string_value(json_object_get(definition, POLICY_KEY_AGE));
    json_int_t bytes = json_integer_value(json_object_get(definition, POLICY_KEY_SIZE));
    usec_t age_us = 0;
    if (age && queue_age_parse(age, strlen(age), &age_us) &&
        limit_is_lower((uint64_t)duration_ms(age_us), (uint64_t)stream->retain_ms))
        json_object_set_new(definition, POLICY_KEY_AGE,
                            json_sprintf("%llds", (long long)(stream->retain_ms + 999) / 1000));
    if (bytes && limit_is_lower((uint64_t)bytes, stream->retain_bytes))
        json_object_set_new(definition, POLICY_KEY_SIZE, json_integer((json_int_t)stream->retain_bytes));
}

/* Of two numbers, the lower one counts; otherwise the operator's value. NULL: a policy cannot be read now. */
static json_t *effective_definition(struct inquiry *q, const mr_mailbox_info *m) {
    const char *names[] = {m->declared->policy, m->declared->operator_policy}, *field;
    char key[POLICY_KEY_BYTES];
    json_t *merged = json_object(), *value;
    for (size_t i = 0; i < 2; i++) {
        if (!names[i][0])
            continue;
        if (!q->policies)
            read_policies(q);
        json_t *definition = json_object_get(q->policies, policy_key(m->name, i == 1, names[i], key));
        if (!definition) {
            json_decref(merged);
            return NULL;
        }
        json_object_foreach(definition, field, value) {
            const json_t *own = json_object_get(merged, field);
            double limit = json_number_value(own), other = json_number_value(value); /* negative: no limit */
            bool is_stricter = json_is_number(own) && limit >= 0 && (limit < other || other < 0);
            if (!is_stricter)
                json_object_set(merged, field, value);
        }
    }
    if (internal_is_stream(m->declared))
        show_retention(merged, m->settings);
    return merged;
}

/* ---- descriptions ---- */

static json_t *arguments_of(const mr_declared *declared) {
    struct encoder e = {0};
    json_t *json = json_loads(declared->arguments, JSON_ALLOW_NUL, NULL);
    if (!json)
        json = json_arguments(arguments_shown(declared, &e));
    encoder_free(&e);
    return json;
}

static void set_numbers(json_t *json, const struct figures *f) {
    const struct totals *t = &f->totals;
    set_count(json, "message_bytes", f->bytes);
    set_count(json, "memory", f->memory_bytes);
    json_object_set_new(json, "consumer_utilisation", json_real(utilisation_of(f)));
    json_object_set_new(json, "consumer_capacity", json_real(utilisation_of(f)));
    json_object_set_new(json, "head_message_timestamp",
                        f->oldest_us ? json_integer(f->oldest_us / USEC_S) : json_null());
    set_count(json, "consumers", t->counts.consumers);
    totals_set_messages(json, t);
    json_object_set_new(json, "message_stats", totals_message_stats(t));
    json_object_set_new(json, "idle_since", json_time(t->rate.idle_since_us));
    if (f->traffic.known) {
        set_count(json, "mailroom_reader_lag", f->traffic.lag);
        set_count(json, "mailroom_skipped", f->traffic.skipped);
    }
}

/* Numbers that no leader has given are left out, as RabbitMQ does for a queue that is down. */
static json_t *describe(struct inquiry *q, const mr_mailbox_info *m, const char *name,
                        const struct figures *f) {
    const struct totals *t = &f->totals;
    const mr_settings *s = m->settings;
    json_t *json = json_pack(
        "{s:o, s:o, s:s, s:b, s:b, s:b, s:o, s:o, s:o, s:s}", "name", json_name(name), "vhost",
        inquiry_vhost(q, m->name), "type", queue_type_name(internal_is_stream(m->declared), s->quorum),
        "durable", s->durability == MR_SYNCED, "auto_delete", s->auto_delete, "exclusive", s->owner[0] != 0,
        "arguments", arguments_of(m->declared), "policy", json_name_or_null(m->declared->policy),
        "operator_policy", json_name_or_null(m->declared->operator_policy), "state",
        t->counts.incomplete ? "down" : "running");
    if (f->of_subscription) /* as a client declares it */
        json_object_update_new(json, json_pack("{s:s, s:{}}", "type", "classic", "arguments"));
    json_object_set_new(json, "effective_policy_definition", effective_definition(q, m));
    if (s->dispatch == MR_DISPATCH_LEAST_LOADED)
        json_object_set_new(json, "mailroom_dispatch", json_string(mr_dispatch_name(s->dispatch)));
    if (s->max_deliveries)
        set_count(json, "delivery_limit", s->max_deliveries - 1);
    else if (s->quorum)
        json_object_set_new(json, "delivery_limit", json_string("unlimited"));
    if (f->node[0])
        json_object_set_new(json, "node", json_name(f->node));
    if (t->counts.incomplete)
        return json;
    set_numbers(json, f);
    if (s->quorum)
        set_count(json, "messages_dlx", t->counts.dying);
    return json;
}

static void add_member(json_t *queue, const char *node, bool online) {
    if (!json_object_get(queue, "members"))
        json_object_update_new(queue, json_pack("{s:O*, s:[], s:[]}", "leader",
                                                json_object_get(queue, "node"), "members", "online"));
    json_array_append_new(json_object_get(queue, "members"), json_name(node));
    if (online)
        json_array_append_new(json_object_get(queue, "online"), json_name(node));
}

static void set_listed_members(json_t *queue, const struct mailbox_status *m) {
    for (size_t i = 0; i < m->members_count; i++)
        add_member(queue, m->members[i], i < m->online_count);
}

/* Adds the members of a single stream or quorum queue, and the readers of a stream. */
static void set_details(json_t *queue, const mr_mailbox_info *m) {
    bool is_stream = internal_is_stream(m->declared);
    if (!m->partitions_count || !(is_stream || m->settings->quorum))
        return;
    const struct partition_status *p = internal_partition(m, 0);
    for (size_t i = 0; i < p->copies_count; i++) {
        const struct copy_status *copy = p->copies[i];
        if (!state_is(copy->state, STATE_LEARNER))
            add_member(queue, copy->node, !state_is(copy->state, STATE_UNREACHABLE));
    }
    if (is_stream)
        json_object_set_new(queue, "mailroom_readers", json_readers(p));
}

/* ---- routes ---- */

static bool is_counted_as(const struct status_list *all, const char *mailbox, const char *queue) {
    const struct mailbox_status *found = internal_status_in(all, mailbox);
    return found && strcmp(found->declared_name, queue) == 0;
}

/* A queue that the list has reserved. */
struct row {
    const struct mailbox_status *mailbox;
    const struct subscription_status *subscription; /* of a stream that has a leader; otherwise NULL */
    char *subscription_queue;                       /* STREAM/NAME; NULL: the queue is the mailbox */
};

struct rows {
    const struct status_list *stats;
    struct row *items;
    size_t count, capacity;
};

static const char *name_of_row(const struct row *r) {
    return r->subscription_queue ? r->subscription_queue
                                 : route_queue_declared(r->mailbox->name, r->mailbox->declared_name);
}

static struct figures figures_of_row(struct management *m, const struct row *r) {
    if (r->subscription)
        return figures_of_subscription(m, r->mailbox, r->subscription);
    if (r->subscription_queue)
        return (struct figures){.totals.counts.incomplete = true, .node = "", .of_subscription = true};
    return figures_in_list(m, r->mailbox);
}

static json_t *numbers_of_row(struct management *m, const struct row *r) {
    struct figures f = figures_of_row(m, r);
    json_t *numbers = json_object();
    if (!f.totals.counts.incomplete)
        set_numbers(numbers, &f);
    return numbers;
}

static void reserve(struct inquiry *q, struct rows *rows, struct row r) {
    json_t *name = json_name(name_of_row(&r));
    if (listing_wants(q, json_string_value(name))) {
        json_t *vhost = inquiry_vhost(q, r.mailbox->name);
        json_t *numbers = listing_needs_numbers(q) ? numbers_of_row(q->all, &r) : NULL;
        listing_reserve(q, json_string_value(vhost), json_string_value(name), numbers);
        json_decref(numbers);
        json_decref(vhost);
        r.subscription_queue = r.subscription_queue ? xstrdup(r.subscription_queue) : NULL;
        xgrow(&rows->items, &rows->capacity, rows->count + 1, sizeof *rows->items);
        rows->items[rows->count++] = r;
    }
    json_decref(name);
}

static void reserve_subscription(struct inquiry *q, struct rows *rows, const struct mailbox_status *stream,
                                 const char *subscription, const struct subscription_status *stats) {
    char name[ROUTE_NAME_BYTES];
    struct queue_names names;
    if (name_subscription(stream->name, subscription, name, &names) &&
        !is_counted_as(rows->stats, names.escaped, name) && !is_counted_as(rows->stats, names.hashed, name))
        reserve(q, rows, (struct row){stream, stats, name});
}

/* Without a leader, only the controller knows the subscriptions. False: the controller has not told them. */
static bool reserve_subscriptions_as_down(struct inquiry *q, struct rows *rows,
                                          const struct mailbox_status *stream) {
    const mr_subscription_list *list;
    if (mr_subscriptions(q->all->client, stream->name, NAMES_CALL_MS, &list, NULL) != MR_OK)
        return false;
    for (size_t i = 0; i < list->count; i++)
        reserve_subscription(q, rows, stream, list->subscriptions[i]->name, NULL);
    mr_info_free(list);
    return true;
}

static void reserve_all(struct inquiry *q, struct rows *rows) {
    bool controller_answers = true;
    for (size_t i = 0; i < rows->stats->count; i++) {
        const struct mailbox_status *m = rows->stats->mailboxes[i];
        if (!inquiry_covers(q, m->name) || !is_listed_queue(m->name, m->declared_name))
            continue;
        reserve(q, rows, (struct row){m});
        if (m->stream && m->without_leader && controller_answers)
            controller_answers = reserve_subscriptions_as_down(q, rows, m);
        for (size_t k = 0; m->stream && !m->without_leader && k < m->subscriptions_count; k++)
            reserve_subscription(q, rows, m, m->subscriptions[k]->name, m->subscriptions[k]);
    }
}

/* Fetches the settings of only those queues that the reply needs. */
static void fill_needed(struct inquiry *q, const struct rows *rows) {
    const mr_mailbox_list *list = NULL;
    const char **names = xcalloc(rows->count + 1, sizeof *names);
    bool *needed = listing_needs(q);
    size_t count = 0;
    for (size_t i = 0; i < rows->count; i++)
        if (needed[i] && (!count || names[count - 1] != rows->items[i].mailbox->name))
            names[count++] = rows->items[i].mailbox->name;
    if (count > NAMED_MAX)
        mr_mailboxes_in(q->by.client, q->vhost, list_budget_queues_ms(), &list, &q->by.error);
    else if (count)
        internal_mailboxes_named(q->by.client, names, count, list_budget_queues_ms(), &list, &q->by.error);
    for (size_t i = 0; list && i < rows->count && listing_goes_on(q); i++) {
        const struct row *r = &rows->items[i];
        const mr_mailbox_info *m = needed[i] ? internal_mailbox_in(list, r->mailbox->name) : NULL;
        if (!m)
            continue;
        struct figures f = figures_of_row(q->all, r);
        json_t *queue = describe(q, m, name_of_row(r), &f);
        if (!f.of_subscription)
            set_listed_members(queue, r->mailbox);
        listing_fill(q, i, queue);
    }
    mr_info_free(list);
    free(needed);
    free(names);
}

/* Any list of mailboxes makes the gateway catch up, so that it knows the queues created on other nodes. */
static bool catch_up(struct inquiry *q) {
    const mr_mailbox_list *none = NULL;
    internal_mailboxes_named(q->by.client, (const char *[]){""}, 1, list_budget_queues_ms(), &none,
                             &q->by.error);
    mr_info_free(none);
    return !q->by.error.code;
}

bool queues_list(struct inquiry *q) {
    struct rows rows = {0};
    if (!catch_up(q) || !stats_get(q, &rows.stats))
        return false;
    reserve_all(q, &rows);
    if (!q->by.error.code)
        fill_needed(q, &rows);
    for (size_t i = 0; i < rows.count; i++)
        free(rows.items[i].subscription_queue);
    free(rows.items);
    stats_free(q, rows.stats);
    return !q->by.error.code;
}

/* All queues, unless the user has a virtual host that is called like this route. */
bool queues_detailed(struct inquiry *q) {
    const mr_vhost_list *list = NULL;
    if (mr_vhosts(q->by.client, q->path.parts[1], list_budget_ms(), &list, NULL) == MR_OK && list->count) {
        q->vhost = q->path.parts[1];
        route_prefix(q->vhost, q->prefix);
    }
    mr_info_free(list);
    return queues_list(q);
}

static struct queue_request request_of(const struct inquiry *q) {
    struct queue_request r = {.if_empty = q->if_empty, .if_unused = q->if_unused};
    memcpy(r.queue.name, q->path.parts[2], sizeof r.queue.name);
    return r;
}

/* Without its numbers, an autoscaler would take it for empty. */
bool queue_get(struct inquiry *q) {
    struct queue_mailbox queue = request_of(q).queue;
    const mr_mailbox_info *m;
    if (!queue_resolve(&q->by, &queue))
        return false;
    if (!queue.exists)
        return inquiry_not_found(q);
    m = queue_show(&q->by, &queue, COUNT_CALL_MS);
    if (!m)
        return false;
    struct figures f = figures_of(q->all, m, &queue);
    if (f.totals.counts.incomplete)
        error_of(&q->by.error, MR_EUNAVAILABLE, "the queue has no leader that could count its messages");
    else if (queue.subscription[0] && !f.totals.counts.subscribed)
        inquiry_not_found(q);
    else
        q->object = describe(q, m, queue.name, &f);
    if (q->object && !f.of_subscription)
        set_details(q->object, m);
    mr_info_free(m);
    return q->object;
}

bool queue_put(struct inquiry *q) {
    struct queue_request r = request_of(q);
    amqp_queue_declare_t m = {.durable = json_is_true(json_object_get(q->input, "durable")),
                              .auto_delete = json_is_true(json_object_get(q->input, "auto_delete")),
                              .arguments = q->arguments};
    if (!r.queue.name[0])
        return declare_fail(&q->by, AMQP_PRECONDITION_FAILED, "the queue has no name");
    bool done = queue_read(&q->by, &m, &q->pool, &r) && declare_queue(&q->by, &r);
    q->answer.status = r.created ? 201 : 204;
    return done;
}

bool queue_remove(struct inquiry *q) {
    struct queue_request r = request_of(q);
    q->answer.status = 204;
    return delete_queue(&q->by, &r) && (r.deleted || inquiry_not_found(q));
}

bool queue_empty(struct inquiry *q) {
    struct queue_request r = request_of(q);
    q->answer.status = 204;
    return purge_queue(&q->by, &r);
}
