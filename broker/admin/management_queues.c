// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for queues. A queue is the subscription "default" of a mailbox. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/errors.h"
#include "admin/management.h"
#include "client/json/arguments.h"
#include "client/json/json.h"

/* ---- numbers ---- */

bool stats_get(struct inquiry *q, const mr_stats **stats) {
    if (mr_stats_get(q->by.client, NULL, list_budget_ms(), stats, &q->by.error) == MR_OK &&
        !(*stats)->complete)
        error_of(&q->by.error, MR_EUNAVAILABLE, "a node has not reported the numbers of its queues in time");
    return !q->by.error.code;
}

bool is_listed_queue(const char *mailbox, const char *declared_name) {
    return !bytes_start_with(bytes_text(route_queue_declared(mailbox, declared_name)), QUEUE_REPLY_TO);
}

void totals_add(struct totals *t, struct management *m, const mr_mailbox_stats *stats) {
    struct rate rate = rates_get(&m->rates, stats->name);
    struct queue_counts *n = &t->counts;
    t->queues++;
    t->rate.published += rate.published;
    t->rate.delivered += rate.delivered;
    t->rate.acked += rate.acked;
    t->rate.idle_since_us = rate.idle_since_us;
    n->incomplete |= stats->without_leader > 0;
    for (size_t i = 0; i < stats->subscriptions_count; i++) {
        const mr_subscription_stats *s = stats->subscriptions[i];
        if (strcmp(s->name, "default") != 0)
            continue;
        n->messages += s->ready + s->delayed;
        n->unacked += s->leased;
        n->published += s->published;
        n->delivered += s->delivered;
        n->acked += s->acked;
        n->consumers += s->consumers;
    }
}

static void set_count(json_t *object, const char *name, uint64_t count) {
    json_object_set_new(object, name, json_integer((json_int_t)count));
}

void totals_set_messages(json_t *object, const struct totals *t) {
    set_count(object, "messages", t->counts.messages + t->counts.unacked);
    set_count(object, "messages_ready", t->counts.messages);
    set_count(object, "messages_unacknowledged", t->counts.unacked);
}

json_t *totals_message_stats(const struct totals *t) {
    json_t *json =
        json_pack("{s:{s:f}, s:{s:f}, s:{s:f}}", "publish_details", "rate", t->rate.published,
                  "deliver_get_details", "rate", t->rate.delivered, "ack_details", "rate", t->rate.acked);
    set_count(json, "publish", t->counts.published);
    set_count(json, "deliver_get", t->counts.delivered);
    set_count(json, "ack", t->counts.acked);
    return json;
}

/* ---- descriptions ---- */

static json_t *arguments_of(const mr_declared *declared) {
    struct encoder e = {0};
    json_t *json = json_loads(declared->arguments, JSON_ALLOW_NUL, NULL);
    if (!json)
        json = json_arguments(arguments_shown("", declared->own, &e));
    encoder_free(&e);
    return json;
}

static json_t *name_or_null(const char *name) {
    return name[0] ? json_name(name) : json_null();
}

/* Numbers that no leader has given are left out, as RabbitMQ does for a queue that is down. */
static json_t *describe(const struct inquiry *q, const mr_mailbox_info *m, const char *name,
                        const struct totals *t) {
    const mr_settings *s = m->settings;
    json_t *json = json_pack(
        "{s:o, s:o, s:s, s:b, s:b, s:b, s:o, s:o, s:o, s:s}", "name", json_name(name), "vhost",
        inquiry_vhost(q, m->name), "type", s->quorum ? "quorum" : "classic", "durable",
        s->durability == MR_SYNCED, "auto_delete", s->auto_delete, "exclusive", s->owner[0] != 0, "arguments",
        arguments_of(m->declared), "policy", name_or_null(m->declared->policy), "operator_policy",
        name_or_null(m->declared->operator_policy), "state", t->counts.incomplete ? "down" : "running");
    if (t->counts.incomplete)
        return json;
    set_count(json, "consumers", t->counts.consumers);
    totals_set_messages(json, t);
    json_object_set_new(json, "message_stats", totals_message_stats(t));
    json_object_set_new(json, "idle_since", json_time(t->rate.idle_since_us));
    return json;
}

/* ---- routes ---- */

static int by_name(const void *name, const void *stats) {
    return strcmp(name, (*(const mr_mailbox_stats *const *)stats)->name);
}

bool queues_list(struct inquiry *q) {
    const mr_mailbox_list *list = NULL;
    const mr_stats *stats = NULL;
    bool done =
        mr_mailboxes(q->by.client, list_budget_ms(), &list, &q->by.error) == MR_OK && stats_get(q, &stats);
    for (size_t i = 0; done && stats->count && i < list->count; i++) {
        const mr_mailbox_info *m = list->mailboxes[i];
        const mr_mailbox_stats *const *found =
            bsearch(m->name, stats->mailboxes, stats->count, sizeof *stats->mailboxes, by_name);
        struct totals t = {0};
        if (!found || !inquiry_covers(q, m->name) || !is_listed_queue(m->name, m->settings->declared_name))
            continue;
        const char *name = route_queue_declared(m->name, m->settings->declared_name);
        json_t *shown = json_name(name);
        if (listing_wants(q, json_string_value(shown))) {
            totals_add(&t, q->all, *found);
            listing_keep(q, describe(q, m, name, &t));
        }
        json_decref(shown);
    }
    mr_info_free(list);
    mr_info_free(stats);
    return done;
}

static struct queue_request request_of(const struct inquiry *q) {
    struct queue_request r = {.if_empty = inquiry_flag(q, "if-empty"),
                              .if_unused = inquiry_flag(q, "if-unused")};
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
    if (mr_mailbox_show(q->by.client, queue.mailbox, MANAGEMENT_CALL_MS, &m, &q->by.error) != MR_OK)
        return false;
    struct totals t = {queue_counts_of(m, &queue), rates_get(&q->all->rates, m->name)};
    if (t.counts.incomplete)
        error_of(&q->by.error, MR_EUNAVAILABLE, "the queue has no leader that could count its messages");
    else if (queue.subscription[0] && !t.counts.subscribed)
        inquiry_not_found(q);
    else
        q->object = describe(q, m, queue.name, &t);
    if (q->object)
        json_object_set_new(q->object, "node", json_name(m->partitions[0]->leader));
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
