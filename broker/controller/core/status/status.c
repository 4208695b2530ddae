// SPDX-License-Identifier: Apache-2.0
/*
 * The map of nodes, mailboxes and leaders for this node's gateway: everything first, then differences. Also
 * the replies that need only the local metadata.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/counters.h"
#include "base/level.h"
#include "base/xalloc.h"
#include "cluster/control/operation.h"
#include "controller/core/status/layer.h"
#include "controller/core/status/damage.h"
#include "controller/core/status/vhosts.h"
#include "model/status/states.h"
#include "supervisor/child.h"
#include "wire/settings_message.h"

enum { OPERATIONS_SHOWN_MAX = 64 };

static const char *state_of_node(struct controller *c, const struct metadata_node *n) {
    if (n->state == NODE_LEFT)
        return state_word(STATE_LEFT);
    if (strcmp(n->info.name, c->config->node) != 0 && detector_node(c->detector, n->id) != DETECTOR_UP)
        return detector_node_word(detector_node(c->detector, n->id));
    return n->state == NODE_ALIVE ? state_word(STATE_ALIVE) : state_word(STATE_DRAINING);
}

static Mr__Settings *settings_message(struct controller *c, const struct mailbox_settings *s) {
    Mr__Settings *m = controller_part(c, sizeof *m);
    settings_fill_message(s, m);
    return m;
}

/* ---- the map ---- */

/* Where clients are sent; "": nowhere. */
static const char *client_address_of(const struct controller *c, const struct metadata_node *n) {
    if (moves_trusts(c, n))
        return n->info.client_address;
    return strcmp(n->info.name, c->config->node) == 0 ? c->config->advertise_client.text : "";
}

static Mr__MapNode *map_node(struct controller *c, const struct metadata_node *n) {
    Mr__MapNode *m = PART(c, map_node, .name = (char *)n->info.name, .state = (char *)state_of_node(c, n),
                          .client_address = (char *)client_address_of(c, n));
    m->stands_by = metadata_stands_by(c->metadata, n);
    m->shards = controller_part(c, n->info.shards_count * sizeof *m->shards);
    for (uint32_t i = 0; i < n->info.shards_count; i++)
        m->shards[m->n_shards++] = shards_member_address(c, n, i);
    return m;
}

static Mr__MapPartition *map_partition(struct controller *c, uint64_t id) {
    const struct metadata_partition *p = metadata_partition(c->metadata, id);
    const struct replica_record *r = &p->record;
    Mr__MapPartition *m =
        PART(c, map_partition, .id = p->id, .number = p->number, .leader = r->leader, .epoch = r->epoch,
             .state = (char *)partition_state_name(damage_state(c, p)), .damaged = damage_bits(c, p),
             .replicas = PART(c, set, .members = (uint64_t *)r->current.members, .n_members = r->current.count));
    if (damage_leader_declines(c, p))
        m->leader = 0;
    damage_add_crashes(c, p, m);
    return m;
}

static Mr__MapMailbox *map_mailbox(struct controller *c, uint64_t id) {
    const struct metadata_mailbox *b = metadata_mailbox(c->metadata, id);
    if (!b)
        return PART(c, map_mailbox, .id = id, .removed = true);
    Mr__MapMailbox *m =
        PART(c, map_mailbox, .id = id, .name = (char *)b->name, .settings = settings_message(c, &b->settings),
             .subscriptions = shards_subscriptions(c, b), .n_subscriptions = b->subscriptions_count);
    m->declaration = (ProtobufCBinaryData){b->declaration_size, b->declaration};
    m->partitions = controller_part(c, b->partitions_count * sizeof *m->partitions);
    for (uint32_t i = 0; i < b->partitions_count; i++)
        m->partitions[m->n_partitions++] = map_partition(c, b->partitions[i]);
    return m;
}

enum map_flags {
    MAP_NODES = 1,    /* with all nodes */
    MAP_COMPLETE = 2, /* with all mailboxes */
    MAP_USERS = 4     /* with the users that the gateway lacks */
};

static void map_users(struct controller_link *l, Mr__Map *m) {
    const struct users *users = metadata_users(l->controller->metadata);
    bool lacks_one = !m->complete && users->version == l->users_version + 1 && users->last_name[0];
    struct encoder e = {0};
    l->users_version = users->version;
    if (lacks_one) {
        users_encode_last(users, &e);
        m->user_change = controller_bytes(l->controller, &e);
    } else {
        users_encode_at(users, link_level(l->link), &e);
        m->users = controller_bytes(l->controller, &e);
    }
}

static Mr__Map *map_new(struct controller_link *l, unsigned flags) {
    struct controller *c = l->controller;
    size_t nodes = flags & MAP_NODES ? metadata_nodes_count(c->metadata) : 0;
    Mr__Map *m = PART(c, map, .complete = flags & MAP_COMPLETE, .unconfirmed = !controller_confirmed(c),
                      .cluster = (char *)c->config->cluster, .cluster_id = metadata_cluster_id(c->metadata),
                      .node = (char *)c->config->node, .version = metadata_index(c->metadata),
                      .level = metadata_level(c->metadata), .lease_until = c->lease_until);
    m->superseded = c->superseded[0] && !fence_superseded(c); /* `site` has that case */
    m->site = sites_map(c);
    m->sick = sickness_is_own(c);
    m->stored = m->unconfirmed && !c->caught_up;
    m->nodes = controller_part(c, nodes * sizeof *m->nodes);
    for (; m->n_nodes < nodes; m->n_nodes++)
        m->nodes[m->n_nodes] = map_node(c, metadata_node_at(c->metadata, m->n_nodes));
    if (flags & MAP_USERS)
        map_users(l, m);
    if (flags & MAP_COMPLETE)
        exchanges_table(l);
    return m;
}

void status_map_exchanges(struct controller_link *l, uint64_t confirm) {
    Mr__Map *m = map_new(l, 0);
    m->confirm = confirm;
    frame_send_map(l->link, m, NULL, 0);
}

/* Mailboxes with many partitions need several frames. */
static void send_map(struct controller_link *l, unsigned flags, const uint64_t *mailboxes, size_t count) {
    struct controller *c = l->controller;
    size_t at = 0;
    do {
        Mr__Map *m = map_new(l, at ? 0 : flags);
        m->mailboxes = controller_part(c, (count - at) * sizeof *m->mailboxes);
        for (size_t bytes = 0; at < count && bytes < CONTROLLER_FRAME_BYTES; at++) {
            Mr__MapMailbox *box = m->mailboxes[m->n_mailboxes++] = map_mailbox(c, mailboxes[at]);
            bytes += mr__map_mailbox__get_packed_size(box);
        }
        m->continues = flags & MAP_COMPLETE && at < count;
        frame_send_map(l->link, m, NULL, 0);
        controller_sent(c);
    } while (at < count);
}

void status_map(struct controller_link *l) {
    struct controller *c = l->controller;
    uint64_t *ids = xcalloc(metadata_mailboxes_count(c->metadata) + 1, sizeof *ids);
    const struct metadata_mailbox *b = NULL;
    size_t count = 0;
    while ((b = metadata_mailbox_next(c->metadata, b ? b->id : 0)))
        ids[count++] = b->id;
    vhosts_send(l, NULL);
    send_map(l, MAP_COMPLETE | MAP_NODES | MAP_USERS, ids, count);
    free(ids);
}

void status_map_changed(struct controller *c, const struct metadata_changes *changes) {
    uint64_t *ids = xcalloc(changes->mailboxes_count + changes->partitions_count, sizeof *ids);
    size_t count = 0;
    for (size_t i = 0; i < changes->mailboxes_count; i++)
        ids[count++] = changes->mailboxes[i];
    for (size_t i = 0; i < changes->partitions_count; i++) {
        const struct metadata_partition *p = metadata_partition(c->metadata, changes->partitions[i]);
        if (p)
            ids[count++] = p->mailbox;
    }
    count = controller_unique(ids, count);
    LINKS_EACH(c, l) {
        if (l->kind != LINK_GATEWAY)
            continue;
        vhosts_send(l, changes);
        if (changes->everything)
            status_map(l);
        else if (count || changes->nodes_count || changes->users)
            send_map(l, (changes->nodes_count ? MAP_NODES : 0) | (changes->users ? MAP_USERS : 0), ids,
                     count);
    }
    free(ids);
}

/* Sends the nodes when the state of one has changed, and whether the metadata is confirmed. The gateway
 * derives the states of partitions from the nodes (map_state). */
void status_map_turn(struct controller *c) {
    unsigned nodes = 0, alive = 0;
    bool confirmed = controller_confirmed(c);
    if (!c->map_changed && confirmed == c->map_confirmed)
        return;
    c->map_changed = false;
    c->map_confirmed = confirmed;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const char *state = state_of_node(c, metadata_node_at(c->metadata, i));
        nodes += !state_is(state, STATE_LEFT);
        alive += state_is(state, STATE_ALIVE) || state_is(state, STATE_DRAINING);
    }
    counters_set(COUNTER_nodes, nodes);
    counters_set(COUNTER_nodes_alive, alive);
    LINKS_EACH(c, l)
    if (l->kind == LINK_GATEWAY)
        send_map(l, MAP_NODES, NULL, 0);
    damage_nodes_changed(c);
}

/* ---- cluster status ---- */

static void count_partitions(struct controller *c, Mr__ClusterStatus *out, Mr__NodeStatus **nodes) {
    const struct metadata_partition *p = NULL;
    int shard;
    while ((p = metadata_partition_next(c->metadata, p ? p->id : 0))) {
        enum partition_state state = damage_state(c, p);
        const struct metadata_mailbox *b = metadata_mailbox(c->metadata, p->mailbox);
        uint32_t full = 0, damaged = damage_bits(c, p);
        out->partitions++;
        out->quarantined += state == PARTITION_QUARANTINED;
        bool leader_runs = detector_usable(detector_member(c->detector, p->record.leader));
        bool led = leader_runs && state != PARTITION_DAMAGED && state != PARTITION_ELECTING;
        out->without_leader += !led || state == PARTITION_NO_MAJORITY;
        for (uint32_t i = 0; i < p->record.current.count; i++) {
            const struct metadata_node *n =
                metadata_node_of(c->metadata, p->record.current.members[i], &shard);
            bool is_gone = usage_of_shard(control_usage(c->control), p->record.current.members[i])->folder_gone;
            if (!is_gone && !(damaged & 1U << i))
                full += detector_usable(detector_member(c->detector, p->record.current.members[i]));
            for (size_t k = 0; n && k < out->n_nodes; k++)
                nodes[k]->replicas += strcmp(nodes[k]->name, n->info.name) == 0;
        }
        out->under_replicated += full < metadata_replicas(c->metadata, &b->settings);
        const struct metadata_node *copy = metadata_node_of(c->metadata, p->record.standby, NULL);
        for (size_t k = 0; metadata_stands_by(c->metadata, copy) && k < out->n_nodes; k++)
            nodes[k]->replicas += strcmp(nodes[k]->name, copy->info.name) == 0;
        const struct metadata_node *n = metadata_node_of(c->metadata, p->record.leader, &shard);
        for (size_t k = 0; led && n && k < out->n_nodes; k++)
            nodes[k]->leaders += strcmp(nodes[k]->name, n->info.name) == 0;
    }
}

static void add_processes(struct controller *c, Mr__NodeStatus *out, const Mr__Heartbeat *heartbeat) {
    out->processes = controller_part(c, heartbeat->n_processes * sizeof *out->processes);
    for (size_t i = 0; i < heartbeat->n_processes; i++) {
        const Mr__ProcessState *p = heartbeat->processes[i];
        char *role = controller_part(c, CHILD_NAME_BYTES);
        child_name(p->role, p->index, role);
        out->processes[out->n_processes++] =
            PART(c, process_status, .role = role, .pid = p->pid, .state = p->state, .restarts = p->restarts,
                 .version = p->version, .connections = p->connections);
    }
}

static Mr__NodeStatus *node_status(struct controller *c, const struct metadata_node *n,
                                   const Mr__Heartbeat *own) {
    struct peer *p = controllers_named(c, n->info.name);
    bool is_own = strcmp(n->info.name, c->config->node) == 0;
    const Mr__Heartbeat *heartbeat = is_own ? own : p ? p->heartbeat : NULL;
    Mr__NodeStatus *m = PART(c, node_status, .name = (char *)n->info.name,
                             .state = (char *)state_of_node(c, n), .address = (char *)n->info.client_address,
                             .certificate_s = heartbeat ? heartbeat->certificate_s : 0,
                             .insecure = heartbeat && heartbeat->insecure, .zone = (char *)n->info.zone);
    m->site = (char *)n->info.site;
    m->stands_by = metadata_stands_by(c->metadata, n);
    m->plain_ports = heartbeat && heartbeat->plain_ports;
    if (heartbeat)
        m->certificate_file = heartbeat->certificate_file;
    /* the last heartbeat of a dead node is outdated */
    if (!heartbeat || (!is_own && detector_node(c->detector, n->id) == DETECTOR_DEAD))
        return m;
    struct disk_usage disk = usage_node_disk(control_usage(c->control), &n->info);
    add_processes(c, m, heartbeat);
    m->load = usage_node_load(control_usage(c->control), &n->info);
    m->disk_free_bytes = disk.free;
    m->disk_used_bytes = disk.used;
    m->memory_bytes = heartbeat->memory_bytes;
    m->memory_limit_bytes = heartbeat->memory_limit_bytes;
    struct memory_usage backlog = usage_node_memory(control_usage(c->control), &n->info);
    m->backlog_memory_bytes = backlog.used;
    m->backlog_memory_limit_bytes = backlog.limit;
    m->uptime_ms = heartbeat->uptime_ms;
    m->pid = heartbeat->pid;
    m->processors = heartbeat->processors;
    m->descriptors = heartbeat->descriptors;
    m->descriptors_limit = heartbeat->descriptors_limit;
    m->disk_reserve_bytes = heartbeat->disk_reserve_bytes;
    m->disk_full = heartbeat->disk_full;
    m->memory_full = heartbeat->memory_full;
    m->clock_offset_us = p ? p->clock_offset : 0;
    return m;
}

/* ---- operations ---- */

static struct operation_view operation_view(struct controller *c) {
    return (struct operation_view){.m = c->metadata,
                                   .d = c->detector,
                                   .usage = control_usage(c->control),
                                   .voters = replica_voters(c->replica),
                                   .leader = election_leader(c->election)};
}

static Mr__OperationInfo *operation_message(struct controller *c, struct operation *o) {
    return PART(c, operation_info, .id = o->id, .state = (char *)operation_state_name(o->state),
                .text = o->text);
}

void status_operation(struct controller_link *l, const Mr__Request *m) {
    struct operation_view view = operation_view(l->controller);
    struct operation operation;
    if (operation_find(&view, m->operation_show->id, &operation))
        RESPOND(l, m->request, OPERATION_SHOW,
                .operation_show = operation_message(l->controller, &operation));
    else
        controller_refuse(l, m->request, ERR_UNAVAILABLE, "this node does not know the operation yet");
}

/* ---- the cluster ---- */

static const char *controller_name(struct controller *c) {
    struct peer *p = controllers_member(c, election_leader(c->election));
    if (c->leads)
        return c->config->node;
    return p && p->link ? p->name : "";
}

void status_cluster(struct controller_link *l, const Mr__Request *m) {
    struct controller *c = l->controller;
    const Mr__Heartbeat *own = heartbeat_new(c);
    struct operation_view view = operation_view(c);
    struct operation running[OPERATIONS_SHOWN_MAX];
    Mr__OperationInfo *operations[OPERATIONS_SHOWN_MAX];
    Mr__NodeWait waits[CONFIG_NODES_MAX], *waiting_for[CONFIG_NODES_MAX];
    Mr__ClusterStatus *status =
        NEW(cluster_status, .cluster = (char *)c->config->cluster, .controller = (char *)controller_name(c),
            .operations = operations, .waiting_for = waiting_for, .n_waiting_for = forming_waits(c, waits));
    bool in_full = !m->cluster_status->only_nodes;
    status->n_operations = in_full ? operation_running(&view, running, OPERATIONS_SHOWN_MAX) : 0;
    for (size_t i = 0; i < status->n_operations; i++)
        operations[i] = operation_message(c, &running[i]);
    for (size_t i = 0; i < status->n_waiting_for; i++)
        waiting_for[i] = &waits[i];
    status->nodes = controller_part(c, metadata_nodes_count(c->metadata) * sizeof *status->nodes);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++)
        if (!group_left(c, metadata_node_at(c->metadata, i)))
            status->nodes[status->n_nodes++] = node_status(c, metadata_node_at(c->metadata, i), own);
    status->node = (char *)c->config->node;
    status->balancing_paused = metadata_balancing_paused(c->metadata);
    status->sites = sites_status(c);
    if (in_full) {
        count_partitions(c, status, status->nodes);
        may_go_add(c, status);
        warnings_add(c, own, status);
        trial_add(c, status);
    }
    RESPOND(l, m->request, CLUSTER_STATUS, .cluster_status = status);
}

/* ---- lists ---- */

void status_users(struct controller_link *l, const Mr__Request *m) {
    struct encoder e = {0};
    if (!controller_confirmed(l->controller)) {
        controller_refuse(l, m->request, ERR_UNAVAILABLE, TEXT_CATCHING_UP);
        return;
    }
    const struct users *all = metadata_users(l->controller->metadata);
    const struct user *named = users_find(all, m->user_list->name);
    const struct users one = {.version = all->version, .count = named != NULL, .items = (struct user *)(uintptr_t)named};
    users_encode_at(m->user_list->name[0] ? &one : all, m->user_list->level, &e);
    RESPOND(l, m->request, USERS, .users = {e.size, e.data},
            .users_size = NEW(users_size, .count = all->count, .bytes = all->bytes, .never_removed = !all->removed_at));
    encoder_free(&e);
}

/* After startup, the metadata may be incomplete until the leading controller has sent the latest entries. */
static bool list_refused(struct controller_link *l, const Mr__Request *m) {
    struct controller *c = l->controller;
    char text[ERR_DETAIL_BYTES] = TEXT_CATCHING_UP;
    if (c->caught_up)
        return false;
    if (!metadata_cluster_id(c->metadata))
        forming_refusal(c, text);
    controller_refuse(l, m->request, ERR_UNAVAILABLE, text);
    return true;
}

/* The gateway lists its own copy of the table. */
void status_exchanges(struct controller_link *l, const Mr__Request *m) {
    if (list_refused(l, m))
        return;
    exchanges_update(l);
    RESPOND(l, m->request, EXCHANGES, .exchanges = {0});
}

/* The gateway has received the map, and lists its mailboxes. */
void status_mailboxes(struct controller_link *l, const Mr__Request *m) {
    if (!list_refused(l, m))
        controller_respond(l, m->request, NEW(response, .mailbox_list = NEW(mailbox_list)));
}

void status_subscriptions(struct controller_link *l, const Mr__Request *m) {
    struct controller *c = l->controller;
    const char *mailbox = m->subscription_list->name;
    const struct metadata_mailbox *b = metadata_mailbox_named(c->metadata, mailbox);
    if (!b && !controller_confirmed(c)) {
        controller_refuse(l, m->request, ERR_UNAVAILABLE, TEXT_CATCHING_UP);
        return;
    }
    if (!b) {
        char text[ERR_DETAIL_BYTES];
        snprintf(text, sizeof text, TEXT_NO_MAILBOX, mailbox);
        controller_refuse(l, m->request, ERR_NOT_FOUND, text);
        return;
    }
    Mr__SubscriptionList *list = NEW(subscription_list);
    list->subscriptions = controller_part(c, b->subscriptions_count * sizeof *list->subscriptions);
    for (uint32_t i = 0; i < b->subscriptions_count; i++) {
        const struct metadata_subscription *s = &b->subscriptions[i];
        list->subscriptions[list->n_subscriptions++] =
            PART(c, subscription_brief, .name = (char *)s->name, .from = s->from, .value = s->value,
                 .paused = s->paused);
    }
    RESPOND(l, m->request, SUBSCRIPTION_LIST, .subscription_list = list);
}
