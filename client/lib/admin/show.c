// SPDX-License-Identifier: Apache-2.0
/*
 * Converts responses into the public structs. Each result is one `info`: the received message, whose
 * strings are used in place, and the structs. mr_info_free frees all of it.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/admin/status.h"
#include "model/status/states.h"

/* --- mailboxes -------------------------------------------------------------- */

struct mailbox_reply { /* the result of mr_mailbox_show */
    mr_mailbox_info public;
    struct partition_status *partitions;
};

const struct partition_status *internal_partition(const mr_mailbox_info *mailbox, size_t number) {
    CHECK(number < mailbox->partitions_count);
    return &((const struct mailbox_reply *)mailbox)->partitions[number];
}

static bool mailbox_show_read(struct info *info, const Mr__Response *response, void *out) {
    if (!response->mailbox_show)
        return false;
    const Mr__MailboxShow *in = response->mailbox_show;
    struct mailbox_reply *reply = out;
    reply->partitions = info_piece(info, in->n_partitions * sizeof *reply->partitions);
    mr_partition_info **list = info_list(info, in->n_partitions, sizeof **list);
    for (size_t i = 0; i < in->n_partitions; i++) {
        status_read_partition(info, in->partitions[i], &reply->partitions[i]);
        *list[i] = status_public_partition(info, &reply->partitions[i]);
    }
    const mr_settings *settings;
    const mr_declared *declared = declared_read(info, in->settings, in->declaration, &settings);
    reply->public = (mr_mailbox_info){in->name, settings, in->n_partitions, (const mr_partition_info *const *)list,
                                      declared, in->mailbox_id, in->cluster_id};
    return true;
}

/* for structs whose first field is their name */
static int by_name(const void *a, const void *b) {
    const char *const *const *x = a, *const *const *y = b;
    return strcmp(**x, **y);
}

const mr_mailbox_info *internal_mailbox_in(const mr_mailbox_list *list, const char *name) {
    const mr_mailbox_info *key = &(mr_mailbox_info){.name = name};
    const mr_mailbox_info *const *found =
        list && list->count ? bsearch(&key, list->mailboxes, list->count, sizeof(void *), by_name) : NULL;
    return found ? *found : NULL;
}

void peeked_read(struct info *info, const Mr__PeekedMessage *in, mr_peeked *m) {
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
                     .settled = (const char *const *)in->settled,
                     .replays_count = in->n_replays,
                     .replays = (const char *const *)in->replays};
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
    struct status_list list;
    status_read_list(info, response, &list);
    *(mr_stats *)out = status_public_list(info, &list);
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
                        .certificate_file = in->certificate_file,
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
                        .backlog_memory_bytes = in->backlog_memory_bytes,
                        .backlog_memory_limit_bytes = in->backlog_memory_limit_bytes,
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
    [MR__REQUEST__WHAT_MAILBOX_SHOW] = {sizeof(struct mailbox_reply), mailbox_show_read},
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
