// SPDX-License-Identifier: Apache-2.0
/*
 * Converts responses into the public structs. Each result is one `info`: the received message, whose
 * strings are used in place, and the structs. mr_info_free frees all of it.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/now.h"
#include "base/states.h"
#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/verdict/verdict.h"
#include "client/lib/show_private.h"
#include "wire/shown_times.h"
#include "wire/unreadable.h"

/* --- mailboxes -------------------------------------------------------------- */

static char *hex(struct info *info, const ProtobufCBinaryData *data) {
    char *text = info_piece(info, 2 * data->len + 1);
    for (size_t i = 0; i < data->len; i++)
        sprintf(text + 2 * i, "%02x", data->data[i]);
    return text;
}

/* common to mr_subscription_state and mr_subscription_stats */
#define SUBSCRIPTION_FIELDS(in)                                                                              \
    .name = (in)->name, .reason = (in)->reason, .published = (in)->published, .ready = (in)->ready,          \
    .leased = (in)->leased, .delayed = (in)->delayed, .dying = (in)->dying, .acked = (in)->acked,            \
    .dead = (in)->dead, .expired = (in)->expired, .dropped = (in)->dropped, .purged = (in)->purged,          \
    .delivered = (in)->delivered, .redelivered = (in)->redelivered, .oldest_us = (in)->oldest,               \
    .paused = (in)->paused, .timed_out = (in)->timed_out, .overdue = (in)->overdue

static mr_consumer_info consumer_read(struct info *info, const Mr__ConsumerShow *k) {
    return (mr_consumer_info){hex(info, &k->id), k->client, k->credit,      k->leased,
                              k->delivered,      k->host,   k->holds_since, k->user};
}

static struct shown_traffic stream_traffic_read(const Mr__StreamTraffic *in, uint32_t partitions) {
    if (!in || in->partitions != partitions)
        return (struct shown_traffic){0};
    return (struct shown_traffic){true, in->appended, in->read, in->skipped, in->lag};
}

static void partition_readers_read(struct info *info, const Mr__PartitionShow *in, struct shown_partition *p) {
    struct shown_reader *list = info_piece(info, in->n_readers * sizeof *list);
    for (size_t i = 0; i < in->n_readers; i++) {
        const Mr__ConsumerShow *k = in->readers[i];
        list[i] = (struct shown_reader){consumer_read(info, k), k->position, k->lag, k->skipped};
    }
    p->traffic = stream_traffic_read(in->traffic, 1);
    p->listed_readers = in->n_readers;
    p->readers = list;
}

static void subscription_read(struct info *info, const Mr__SubscriptionShow *in, mr_subscription_state *s) {
    *s = (mr_subscription_state){SUBSCRIPTION_FIELDS(in), .consumers_count = in->n_consumers,
                                 .delayed_until_us = in->delayed_until, .dying_reason = in->dying_reason};
    mr_consumer_info **list = info_list(info, in->n_consumers, sizeof(struct shown_consumer));
    for (size_t i = 0; i < in->n_consumers; i++) {
        const Mr__ConsumerShow *k = in->consumers[i];
        *list[i] = consumer_read(info, k);
        ((struct shown_consumer *)list[i])->hung = k->hung;
    }
    s->consumers = (const mr_consumer_info *const *)list;
}

static const mr_replica_info *replica_read(const Mr__ReplicaShow *in, mr_replica_info *r) {
    *r = (mr_replica_info){in->node, in->state, in->lag_known ? (int64_t)in->lag : -1};
    ((struct shown_replica *)r)->waits = in->waits;
    ((struct shown_replica *)r)->awaited = in->awaited;
    ((struct shown_replica *)r)->lacks_bytes = in->lacks_bytes;
    return r;
}

static struct shown_unreadable unreadable_read(struct info *info, const Mr__Unreadable *in) {
    if (!in)
        return (struct shown_unreadable){0};
    return (struct shown_unreadable){unreadable_text(in, info_piece(info, UNREADABLE_TEXT_BYTES)), in->messages,
                                     in->first_offset, in->last_offset, in->scheduled};
}

static void partition_read(struct info *info, const Mr__PartitionShow *in, mr_partition_info *p) {
    *p = (mr_partition_info){.partition = in->partition,
                             .leader = in->leader,
                             .state = in->state,
                             .reason = in->reason,
                             .epoch = in->epoch,
                             .messages = in->messages,
                             .bytes = in->bytes,
                             .replicas_count = in->n_replicas,
                             .replicas = (const char *const *)in->replicas,
                             .subscriptions_count = in->n_subscriptions,
                             .copies_count = in->n_copies,
                             .no_reply = in->no_reply,
                             .scheduled = in->scheduled,
                             .next_due_us = in->next_due,
                             .memory_bytes = in->memory_bytes,
                             .retained = in->retained,
                             .readers_count = in->reader_count,
                             .first_offset = in->first_offset,
                             .next_offset = in->next_offset,
                             .disk_bytes = in->disk_bytes,
                             .uncounted_bytes = in->uncounted_bytes,
                             .ids = in->ids};
    mr_replica_info **copies = info_list(info, in->n_copies, sizeof(struct shown_replica));
    for (size_t i = 0; i < in->n_copies; i++)
        replica_read(in->copies[i], copies[i]);
    if (in->standby)
        p->standby = replica_read(in->standby, info_piece(info, sizeof(struct shown_replica)));
    p->copies = (const mr_replica_info *const *)copies;
    mr_subscription_state **list = info_list(info, in->n_subscriptions, sizeof **list);
    for (size_t i = 0; i < in->n_subscriptions; i++)
        subscription_read(info, in->subscriptions[i], list[i]);
    p->subscriptions = (const mr_subscription_state *const *)list;
    partition_readers_read(info, in, (struct shown_partition *)p);
    ((struct shown_partition *)p)->unreadable = unreadable_read(info, in->unreadable);
}

static bool mailbox_show_read(struct info *info, const Mr__Response *response, void *out) {
    if (!response->mailbox_show)
        return false;
    const Mr__MailboxShow *in = response->mailbox_show;
    mr_partition_info **list = info_list(info, in->n_partitions, sizeof(struct shown_partition));
    for (size_t i = 0; i < in->n_partitions; i++) {
        shown_partition_move(in->partitions[i], wall_us());
        partition_read(info, in->partitions[i], list[i]);
    }
    const mr_settings *settings;
    const mr_declared *declared = declared_read(info, in->settings, in->declaration, &settings);
    *(mr_mailbox_info *)out = (mr_mailbox_info){in->name, settings, in->n_partitions,
                                                (const mr_partition_info *const *)list, declared,
                                                in->mailbox_id, in->cluster_id};
    return true;
}

static void mailbox_stats_read(struct info *info, const Mr__MailboxStats *in, mr_mailbox_stats *m) {
    mr_subscription_stats **list = info_list(info, in->n_subscriptions, sizeof(struct shown_subscription));
    int64_t now = wall_us();
    shown_subscriptions_move(in->subscriptions, in->n_subscriptions, in->wall, now);
    for (size_t i = 0; i < in->n_subscriptions; i++) {
        *list[i] = (mr_subscription_stats){SUBSCRIPTION_FIELDS(in->subscriptions[i]),
                                           .consumers = in->subscriptions[i]->consumer_count,
                                           .active = in->subscriptions[i]->active.len ? hex(info, &in->subscriptions[i]->active) : "",
                                           .verdict = verdict_of_subscription(info, in, in->subscriptions[i], now)};
        ((struct shown_subscription *)list[i])->hung_consumers = in->subscriptions[i]->hung_consumers;
        ((struct shown_subscription *)list[i])->exceeds_retention = in->subscriptions[i]->exceeds_retention;
    }
    *m = (mr_mailbox_stats){.name = in->name,
                            .partitions = in->partitions,
                            .declared_name = in->declared_name,
                            .scheduled = in->scheduled,
                            .leader = in->leader,
                            .memory_bytes = in->memory_bytes,
                            .retained = in->retained,
                            .readers_count = in->reader_count,
                            .stream = in->stream,
                            .unanswered = in->unanswered,
                            .verdict = verdict_of_mailbox(info, in, now),
                            .without_leader = in->without_leader,
                            .state = in->state,
                            .reason = in->reason,
                            .messages = in->messages,
                            .bytes = in->bytes,
                            .subscriptions_count = in->n_subscriptions,
                            .subscriptions = (const mr_subscription_stats *const *)list};
    struct shown_mailbox *shown = (struct shown_mailbox *)m;
    shown->traffic = stream_traffic_read(in->traffic, in->partitions);
    shown->disk_bytes = in->disk_bytes;
    shown->members = (const char *const *)in->members;
    shown->members_count = in->n_members;
    shown->online_count = in->online;
}

/* for structs whose first field is their name */
static int by_name(const void *a, const void *b) {
    const char *const *const *x = a, *const *const *y = b;
    return strcmp(**x, **y);
}

static void peeked_read(struct info *info, const Mr__PeekedMessage *in, mr_peeked *m) {
    mr_header *headers = info_piece(info, in->n_headers * sizeof *headers);
    for (size_t i = 0; i < in->n_headers; i++) {
        const Mr__PeekedHeader *h = in->headers[i];
        char *name = info_piece(info, h->name.len + 1);
        if (h->name.len)
            memcpy(name, h->name.data, h->name.len);
        headers[i] = (mr_header){name, h->value.data, h->value.len};
    }
    *m = (mr_peeked){.partition = in->partition,
                     .offset = in->offset,
                     .time_us = in->stamp,
                     .attempts = in->attempts,
                     .state = in->state,
                     .key = in->key.data,
                     .key_size = in->key.len,
                     .payload = in->body.data,
                     .payload_shown = in->body.len,
                     .payload_size = in->body_size,
                     .headers_count = in->n_headers,
                     .headers = headers,
                     .unverified = in->unverified,
                     .settled_count = in->n_settled,
                     .settled = (const char *const *)in->settled};
    peeked_attributes(info, in, m);
}

static bool peeked_list_read(struct info *info, const Mr__Response *response, void *out) {
    mr_peeked **list = info_list(info, response->n_peeked, sizeof **list);
    for (size_t i = 0; i < response->n_peeked; i++)
        peeked_read(info, response->peeked[i], list[i]);
    *(mr_peeked_list *)out = (mr_peeked_list){response->n_peeked, (const mr_peeked *const *)list};
    return true;
}

static bool stats_read(struct info *info, const Mr__Response *response, void *out) {
    mr_mailbox_stats **list = info_list(info, response->n_stats, sizeof(struct shown_mailbox));
    for (size_t i = 0; i < response->n_stats; i++)
        mailbox_stats_read(info, response->stats[i], list[i]);
    if (response->n_stats)
        qsort(list, response->n_stats, sizeof *list, by_name);
    *(mr_stats *)out =
        (mr_stats){response->n_stats, (const mr_mailbox_stats *const *)list, !response->incomplete};
    return true;
}

static bool mailbox_list_read(struct info *info, const Mr__Response *response, void *out) {
    if (!response->mailbox_list)
        return false;
    const Mr__MailboxList *in = response->mailbox_list;
    mr_mailbox_info **list = info_list(info, in->n_mailboxes, sizeof **list);
    for (size_t i = 0; i < in->n_mailboxes; i++) {
        list[i]->name = in->mailboxes[i]->name;
        list[i]->declared =
            declared_read(info, in->mailboxes[i]->settings, in->mailboxes[i]->declaration, &list[i]->settings);
    }
    if (in->n_mailboxes)
        qsort(list, in->n_mailboxes, sizeof *list, by_name);
    *(mr_mailbox_list *)out = (mr_mailbox_list){in->n_mailboxes, (const mr_mailbox_info *const *)list};
    return true;
}

static bool subscription_list_read(struct info *info, const Mr__Response *response, void *out) {
    if (response->what_case != MR__RESPONSE__WHAT_SUBSCRIPTION_LIST)
        return false;
    const Mr__SubscriptionList *in = response->subscription_list;
    mr_subscription_info **list = info_list(info, in->n_subscriptions, sizeof **list);
    for (size_t i = 0; i < in->n_subscriptions; i++) {
        const Mr__SubscriptionBrief *s = in->subscriptions[i];
        *list[i] = (mr_subscription_info){s->name, (int)s->from, s->value, s->paused};
    }
    *(mr_subscription_list *)out =
        (mr_subscription_list){in->n_subscriptions, (const mr_subscription_info *const *)list};
    return true;
}

/* --- the cluster ------------------------------------------------------------ */

static void node_read(struct info *info, const Mr__NodeStatus *in, mr_node_info *n) {
    *n = (mr_node_info){.name = in->name,
                        .state = in->state,
                        .address = in->address,
                        .leaders = in->leaders,
                        .replicas = in->replicas,
                        .processes_count = in->n_processes,
                        .certificate_s = (int64_t)in->certificate_s,
                        .insecure = in->insecure,
                        .plain_ports = in->plain_ports,
                        .zone = in->zone,
                        .site = in->site,
                        .stands_by = in->stands_by,
                        .load = in->load,
                        .disk_free_bytes = in->disk_free_bytes,
                        .disk_used_bytes = in->disk_used_bytes,
                        .memory_bytes = in->memory_bytes,
                        .memory_limit_bytes = in->memory_limit_bytes,
                        .clock_offset_us = in->clock_offset_us,
                        .uptime_ms = (int64_t)in->uptime_ms,
                        .descriptors = in->descriptors,
                        .pid = in->pid,
                        .processors = in->processors,
                        .descriptors_limit = in->descriptors_limit,
                        .disk_reserve_bytes = in->disk_reserve_bytes,
                        .disk_full = in->disk_full,
                        .memory_full = in->memory_full,
                        .may_go = in->may_go,
                        .why_not = in->why_not};
    if (in->drained)
        n->state = state_word(STATE_DRAINED);
    if (!in->may_go && !in->why_not[0])
        n->why_not = "the node that answers runs an earlier release and cannot tell";
    mr_process_info **list = info_list(info, in->n_processes, sizeof **list);
    for (size_t i = 0; i < in->n_processes; i++) {
        const Mr__ProcessStatus *p = in->processes[i];
        *list[i] = (mr_process_info){p->role, p->state, p->version, p->pid, p->restarts, p->connections};
    }
    n->processes = (const mr_process_info *const *)list;
}

static bool operation_read(struct info *info, const Mr__Response *response, void *out) {
    if (response->what_case != MR__RESPONSE__WHAT_OPERATION_SHOW)
        return false;
    const Mr__OperationInfo *in = response->operation_show;
    *(mr_operation_info *)out = (mr_operation_info){in->id, in->state, in->text};
    return true;
}

static const mr_site_info *sites_read(struct info *info, const Mr__SiteStatus *in) {
    if (!in)
        return NULL;
    mr_site_info *s = info_piece(info, sizeof *s);
    *s = (mr_site_info){.own = in->own,
                        .active = in->active,
                        .standby = in->standby,
                        .state = in->state,
                        .generation = in->generation,
                        .safe_point_us = in->safe_point_us,
                        .safe_age_us = in->safe_age_us,
                        .behind_bytes = in->behind_bytes,
                        .incomplete = in->incomplete};
    return s;
}

static bool promotion_read(struct info *info, const Mr__Response *response, void *out) {
    if (response->what_case != MR__RESPONSE__WHAT_SITE_PROMOTION)
        return false;
    const Mr__SitePromotion *in = response->site_promotion;
    *(mr_promotion *)out = (mr_promotion){.promoted = in->promoted,
                                          .generation = in->generation,
                                          .safe_point_us = in->safe_point_us,
                                          .safe_age_us = in->safe_age_us,
                                          .mailboxes = in->mailboxes,
                                          .affected_count = in->n_affected,
                                          .affected = (const char *const *)in->affected,
                                          .empty_count = in->n_empty,
                                          .empty = (const char *const *)in->empty,
                                          .waiting_count = in->n_waiting,
                                          .waiting = (const char *const *)in->waiting,
                                          .unlisted = in->unlisted,
                                          .missing_count = in->n_missing,
                                          .missing = (const char *const *)in->missing};
    return true;
}

static bool cluster_read(struct info *info, const Mr__Response *response, void *out) {
    if (response->what_case != MR__RESPONSE__WHAT_CLUSTER_STATUS)
        return false;
    const Mr__ClusterStatus *in = response->cluster_status;
    mr_node_info **list = info_list(info, in->n_nodes, sizeof **list);
    for (size_t i = 0; i < in->n_nodes; i++)
        node_read(info, in->nodes[i], list[i]);
    mr_operation_info **operations = info_list(info, in->n_operations, sizeof **operations);
    for (size_t i = 0; i < in->n_operations; i++)
        *operations[i] =
            (mr_operation_info){in->operations[i]->id, in->operations[i]->state, in->operations[i]->text};
    mr_waiting_info **waiting = info_list(info, in->n_waiting_for, sizeof **waiting);
    for (size_t i = 0; i < in->n_waiting_for; i++)
        *waiting[i] = (mr_waiting_info){in->waiting_for[i]->name, in->waiting_for[i]->reason};
    mr_warning **warnings = info_list(info, in->n_warnings, sizeof **warnings);
    for (size_t i = 0; i < in->n_warnings; i++)
        *warnings[i] = (mr_warning){in->warnings[i]->kind, in->warnings[i]->subject, in->warnings[i]->text};
    *(mr_cluster_info *)out = (mr_cluster_info){.cluster = in->cluster,
                                                .controller = in->controller,
                                                .nodes_count = in->n_nodes,
                                                .nodes = (const mr_node_info *const *)list,
                                                .partitions = in->partitions,
                                                .without_leader = in->without_leader,
                                                .under_replicated = in->under_replicated,
                                                .quarantined = in->quarantined,
                                                .operations_count = in->n_operations,
                                                .operations = (const mr_operation_info *const *)operations,
                                                .waiting_count = in->n_waiting_for,
                                                .waiting = (const mr_waiting_info *const *)waiting,
                                                .node = in->node,
                                                .cut_off = in->cut_off,
                                                .balancing_paused = in->balancing_paused,
                                                .rebuilding = in->rebuilding,
                                                .sites = sites_read(info, in->sites),
                                                .trial = in->trial,
                                                .trial_ends_us = in->trial_ends_us,
                                                .warnings_count = in->n_warnings,
                                                .warnings = (const mr_warning *const *)warnings};
    return true;
}

static bool events_read(struct info *info, const Mr__Response *response, void *out) {
    if (response->what_case != MR__RESPONSE__WHAT_NODE_EVENTS)
        return false;
    const Mr__NodeEvents *in = response->node_events;
    mr_event **list = info_list(info, in->n_events, sizeof **list);
    for (size_t i = 0; i < in->n_events; i++) {
        const Mr__NodeEvent *e = in->events[i];
        *list[i] = (mr_event){.number = e->number,
                              .at_us = e->at,
                              .level = e->level,
                              .process = e->process,
                              .kind = e->kind,
                              .subject = e->subject,
                              .text = e->text,
                              .object = e->object};
    }
    *(mr_event_list *)out = (mr_event_list){in->node, in->n_events, (const mr_event *const *)list};
    return true;
}

static bool deaths_read(struct info *info, const Mr__Response *response, void *out) {
    if (response->what_case != MR__RESPONSE__WHAT_NODE_DEATHS)
        return false;
    const Mr__NodeDeaths *in = response->node_deaths;
    mr_death **list = info_list(info, in->n_deaths, sizeof **list);
    for (size_t i = 0; i < in->n_deaths; i++) {
        const Mr__NodeDeath *d = in->deaths[i];
        *list[i] = (mr_death){.role = d->role,
                              .version = d->version,
                              .how = d->how,
                              .cause = d->cause,
                              .partition = d->partition,
                              .last_words = d->last_words,
                              .stack = d->stack,
                              .at_us = d->at,
                              .uptime_us = d->uptime_us,
                              .pid = d->pid,
                              .signal = d->signal,
                              .exit_code = d->exit_code,
                              .crashes = d->crashes};
    }
    *(mr_death_list *)out = (mr_death_list){in->n_deaths, (const mr_death *const *)list};
    return true;
}

/* --- all responses ---------------------------------------------------------- */

/* By request: the size of the public struct, and the function that fills it. False: the response is of
 * another kind. */
static const struct {
    size_t size;
    bool (*read)(struct info *info, const Mr__Response *response, void *out);
} readers[] = {
    [MR__REQUEST__WHAT_MAILBOX_SHOW] = {sizeof(mr_mailbox_info), mailbox_show_read},
    [MR__REQUEST__WHAT_MAILBOX_LIST] = {sizeof(mr_mailbox_list), mailbox_list_read},
    [MR__REQUEST__WHAT_MAILBOX_PEEK] = {sizeof(mr_peeked_list), peeked_list_read},
    [MR__REQUEST__WHAT_STATS] = {sizeof(mr_stats), stats_read},
    [MR__REQUEST__WHAT_SUBSCRIPTION_LIST] = {sizeof(mr_subscription_list), subscription_list_read},
    [MR__REQUEST__WHAT_CLUSTER_STATUS] = {sizeof(mr_cluster_info), cluster_read},
    [MR__REQUEST__WHAT_SITE_PROMOTE] = {sizeof(mr_promotion), promotion_read},
    [MR__REQUEST__WHAT_OPERATION_SHOW] = {sizeof(mr_operation_info), operation_read},
    [MR__REQUEST__WHAT_NODE_OPERATION] = {sizeof(mr_operation_info), operation_read},
    [MR__REQUEST__WHAT_NODE_RELOAD] = {sizeof(mr_operation_info), operation_read},
    [MR__REQUEST__WHAT_NODE_UPGRADE] = {sizeof(mr_operation_info), operation_read},
    [MR__REQUEST__WHAT_NODE_DEATHS] = {sizeof(mr_death_list), deaths_read},
    [MR__REQUEST__WHAT_NODE_EVENTS] = {sizeof(mr_event_list), events_read},
};

int info_read(Mr__Request__WhatCase what_case, Mr__Response *response, void *out, mr_error *error) {
    struct info *info = info_new(response, readers[what_case].size);
    const void *public = info_public(info);
    if (!readers[what_case].read(info, response, info_public(info))) {
        mr_info_free(public);
        return error_set(error, MR_EPROTOCOL, "the response does not match the request");
    }
    memcpy(out, &public, sizeof public); /* *out is a pointer to one of the structs */
    return MR_OK;
}
