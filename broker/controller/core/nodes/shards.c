// SPDX-License-Identifier: Apache-2.0
/*
 * Messages to and from all shards of the cluster. Every controller has links to them, so that a new leader
 * can seal at once; only the leading controller seals. A shard receives the list of all shards and its
 * records from the controller on its own node, whichever controller leads.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/placement/claims.h"
#include "config/address.h"
#include "controller/core/nodes/layer.h"
#include "controller/core/nodes/memory_warnings.h"

struct shard_peer *shards_find(struct controller *c, uint32_t node, unsigned index, bool own) {
    SHARDS_EACH(c, s)
    if (s->index == index && (own ? s->own : s->node == node && !s->own))
        return s;
    return NULL;
}

static struct shard_peer *add(struct controller *c, uint32_t node, unsigned index, bool own) {
    struct shard_peer *s = shards_find(c, node, index, own);
    if (s)
        return s;
    s = xcalloc(1, sizeof *s);
    *s = (struct shard_peer){.link = {.controller = c, .kind = LINK_SHARD, .shard = s},
                             .node = node,
                             .index = index,
                             .own = own,
                             .next = c->shards};
    c->shards = s;
    return s;
}

bool shards_own_known(const struct controller *c) {
    unsigned known = 0;
    SHARDS_EACH(c, s)
    known += s->own && s->member;
    return known == c->config->shards;
}

/* ---- records ---- */

static Mr__Set *set_of(struct controller *c, const struct replica_set *set) {
    return PART(c, set, .members = (uint64_t *)set->members, .n_members = set->count);
}

Mr__SubscriptionRecord **shards_subscriptions(struct controller *c, const struct metadata_mailbox *b) {
    Mr__SubscriptionRecord **list = controller_part(c, b->subscriptions_count * sizeof *list);
    for (uint32_t i = 0; i < b->subscriptions_count; i++) {
        const struct metadata_subscription *s = &b->subscriptions[i];
        list[i] = PART(c, subscription_record, .name = (char *)s->name, .from = s->from, .value = s->value,
                       .made = s->made, .paused = s->paused);
    }
    return list;
}

/* A partition that is not in the metadata is sent as removed. */
static Mr__PartitionRecord *record_of(struct controller *c, uint64_t partition) {
    const struct metadata_partition *p = metadata_partition(c->metadata, partition);
    const struct metadata_mailbox *b = p ? metadata_mailbox(c->metadata, p->mailbox) : NULL;
    if (!b)
        return PART(c, partition_record, .partition = partition, .removed = true);
    const struct replica_record *r = &p->record;
    struct encoder settings = {0};
    settings_encode(&b->settings, &settings);
    return PART(c, partition_record, .partition = partition, .mailbox = (char *)b->name, .number = p->number,
                .crashes = p->crashes, .used = b->used, .settings = controller_bytes(c, &settings),
                .subscriptions = shards_subscriptions(c, b), .n_subscriptions = b->subscriptions_count,
                .version = r->version, .epoch = r->epoch, .leader = r->leader, .activating = r->activating,
                .last_epoch = r->last_epoch, .last_index = r->last_index, .wait_lease = r->wait_lease,
                .current = set_of(c, &r->current), .previous = set_of(c, &r->previous),
                .learners = set_of(c, &r->learners), .standby = r->standby, .standby_since = r->standby_since,
                .promoted_epoch = r->promoted_epoch, .generation = r->generation,
                .crash_number = p->crash_number, .lingering = b->lingering,
                .optional_learners = r->learners.count && claims_are_optional(c->metadata, p));
}

/* A record contains the subscriptions of its mailbox, so its size varies. complete: the list has all
 * partitions that the shard holds. */
static void send_records(struct controller *c, struct shard_peer *s, const uint64_t *partitions, size_t count,
                         bool complete) {
    Mr__PartitionRecord *records[CONTROLLER_RECORDS_MAX];
    Mr__Records m = MR__RECORDS__INIT;
    m.term = c->leads ? replica_epoch(c->replica) : 0;
    m.next_partition = metadata_next_partition(c->metadata);
    m.records = records;
    size_t at = 0;
    do {
        size_t bytes = 0;
        for (m.n_records = 0;
             at < count && m.n_records < CONTROLLER_RECORDS_MAX && bytes < CONTROLLER_FRAME_BYTES; at++) {
            Mr__PartitionRecord *record = records[m.n_records++] = record_of(c, partitions[at]);
            bytes += mr__partition_record__get_packed_size(record);
        }
        m.complete = complete && at == count;
        if (m.complete) {
            exchanges_table(&s->link);
            m.lease_until = c->lease_until;
        }
        frame_send_records(s->link.link, &m, NULL, 0);
        controller_sent(c);
    } while (at < count);
}

static bool is_relevant(const struct controller *c, const struct shard_peer *s,
                        const struct metadata_partition *p) {
    return metadata_holds(&p->record, s->member) || metadata_drop_find(c->metadata, p->id, s->member);
}

/* The records of all partitions that this shard holds, or whose data it has to delete because it is no longer
 * a replica. */
static void send_all_records(struct controller *c, struct shard_peer *s) {
    uint64_t *list = NULL;
    size_t count = 0, capacity = 0;
    const struct metadata_partition *p = NULL;
    while ((p = metadata_partition_next(c->metadata, p ? p->id : 0))) {
        if (!is_relevant(c, s, p))
            continue;
        xgrow(&list, &capacity, count + 1, sizeof *list);
        list[count++] = p->id;
    }
    send_records(c, s, list, count, s->own && c->caught_up);
    free(list);
    if (s->own && c->caught_up && sites_stands_by(c, c->config->node))
        SEND(s->link.link, inventory_ask, .request = SITES_SWEEP);
}

void shards_queue_record(struct shard_peer *s, uint64_t partition) {
    xgrow(&s->records, &s->records_capacity, s->records_count + 1, sizeof *s->records);
    s->records[s->records_count++] = partition;
}

void shards_sweep(struct shard_peer *s, const Mr__Inventory *m) {
    const struct metadata *metadata = s->link.controller->metadata;
    for (size_t i = 0; i < m->n_logs; i++) {
        uint64_t id = m->logs[i]->partition;
        if (id >= metadata_next_partition(metadata) || metadata_partition(metadata, id))
            continue;
        SEND(s->link.link, drop_replica, .partition = id,
             .epoch = m->logs[i]->last_epoch + REMOVED_EPOCH_MARGIN);
        shards_queue_record(s, id);
    }
}

/* ---- addresses of shards ---- */

/* "host:port" from the metadata: shards listen on the ports after the controller's. */
static bool named_address(const struct controller *c, const struct metadata_node *n, unsigned index, char *out,
                          size_t size) {
    const char *colon = moves_trusts(c, n) ? strrchr(n->info.cluster_address, ':') : NULL;
    if (colon)
        snprintf(out, size, "%.*s:%d", (int)(colon - n->info.cluster_address), n->info.cluster_address,
                 atoi(colon + 1) + 1 + (int)index);
    return colon;
}

Mr__MemberAddress *shards_member_address(struct controller *c, const struct metadata_node *n,
                                         unsigned index) {
    enum { ADDRESS_BYTES = NODE_ADDRESS_BYTES_MAX + 16 };
    char *address = controller_part(c, ADDRESS_BYTES);
    const struct shard_peer *s = shards_find(c, n->id, index, false);
    struct config_address named;
    if (strcmp(n->info.name, c->config->node) == 0)
        address_local(&c->config->listen_cluster, 1 + index, address, ADDRESS_BYTES);
    else if (s && s->numeric_address[0])
        snprintf(address, ADDRESS_BYTES, "%s", s->numeric_address);
    else if (!named_address(c, n, index, address, ADDRESS_BYTES) || !address_parse(address, &named) ||
             !address_is_numeric(named.host)) /* an open link stays, and is not reported again */
        snprintf(address, ADDRESS_BYTES, "%s", s && s->link.link ? link_peer(s->link.link) : "");
    return PART(c, member_address, .member = n->info.shards[index], .node = (char *)n->info.name,
                .index = index, .address = address, .distant = sites_distant(c, n),
                .reached_elsewhere = s && s->reached_elsewhere,
                .alive = detector_usable(detector_process(c->detector, n->id, (int)index)));
}

static void send_members(struct controller *c, struct shard_peer *s) {
    Mr__Members m = MR__MEMBERS__INIT;
    m.members = controller_part(c, metadata_nodes_count(c->metadata) * NODE_SHARDS_MAX * sizeof *m.members);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        for (uint32_t k = 0; n->state != NODE_LEFT && k < n->info.shards_count; k++)
            m.members[m.n_members++] = shards_member_address(c, n, k);
    }
    frame_send_members(s->link.link, &m, NULL, 0);
    controller_sent(c);
}

/* ---- changes, to own shards ---- */

static void send_level(struct controller *c, struct shard_peer *s) {
    if (metadata_cluster_id(c->metadata))
        SEND(s->link.link, level, .level = metadata_level(c->metadata),
             .cluster_id = metadata_cluster_id(c->metadata), .generation = c->fence.record.generation,
             .frozen = fence_frozen(c), .superseded = fence_superseded(c));
}

void shards_level(struct controller *c) {
    SHARDS_EACH(c, s)
    if (s->own && s->link.link)
        send_level(c, s);
}

static void changed(struct controller *c, struct shard_peer *s, const struct metadata_changes *changes) {
    for (size_t i = 0; i < changes->partitions_count; i++) {
        const struct metadata_partition *p = metadata_partition(c->metadata, changes->partitions[i]);
        if (!p || is_relevant(c, s, p))
            shards_queue_record(s, changes->partitions[i]);
    }
    for (size_t i = 0; i < changes->mailboxes_count; i++) {
        const struct metadata_mailbox *b = metadata_mailbox(c->metadata, changes->mailboxes[i]);
        for (uint32_t k = 0; b && k < b->partitions_count; k++)
            if (is_relevant(c, s, metadata_partition(c->metadata, b->partitions[k])))
                shards_queue_record(s, b->partitions[k]);
    }
}

void shards_changed(struct controller *c, const struct metadata_changes *changes) {
    c->worked_at = controller_now(c);
    SHARDS_EACH(c, s) {
        if (!s->own || !s->link.link)
            continue;
        if (changes->everything || changes->nodes_count)
            send_members(c, s);
        if (changes->everything)
            send_all_records(c, s);
        else
            changed(c, s, changes);
    }
}

/* ---- the leading controller's messages ---- */

/* In a large cluster, sending all records to all shards would delay a new leader's heartbeats. So only shards
 * without a controller on their own node get them. If a partition still has no leader, `control` detects this
 * and sends its record. */
void shards_lead(struct controller *c) {
    SHARDS_EACH(c, s) {
        if (!s->link.link)
            continue;
        SEND(s->link.link, lead, .term = replica_epoch(c->replica));
        if (!s->own && detector_process(c->detector, s->node, DETECTOR_CONTROLLER) != DETECTOR_UP)
            send_all_records(c, s);
    }
}

static void send_effect(struct shard_peer *s, const struct control_effect *e) {
    struct link *link = s->link.link;
    switch (e->type) {
    case CONTROL_SEND_RECORD:
        shards_queue_record(s, e->partition);
        break;
    case CONTROL_SEND_SEAL:
        outbox_add(&s->seals, FRAME_SEALS,
                   &NEW(seals, .n_seals = 1,
                        .seals = ONE(seal, .partition = e->partition, .token = e->seal.token,
                                     .to = e->seal.to, .epoch = e->seal.epoch,
                                     .accept_loss = e->seal.accept_loss, .save = e->save,
                                     .if_empty = e->if_empty))
                        ->base,
                   NULL, 0);
        break;
    case CONTROL_SEND_HOLD:
        SEND(link, hold, .partition = e->partition, .target = e->hold.target, .at_most_us = e->hold.at_most);
        break;
    case CONTROL_SEND_DROP:
        SEND(link, drop_replica, .partition = e->partition, .epoch = e->drop.epoch,
             .removed = e->drop.removed, .version = e->drop.version);
        break;
    case CONTROL_SEND_RESTORE_PROMISE:
        SEND(link, restore_promise, .partition = e->partition, .epoch = e->restore_promise.epoch,
             .damage = e->restore_promise.damage);
        break;
    default:
        break;
    }
}

/* Dropped if the shard is not connected: `control` retries. */
void shards_send(struct controller *c, const struct control_effect *e) {
    SHARDS_EACH(c, s)
    if (s->member == e->member && s->link.link)
        send_effect(s, e);
}

void shards_turn(struct controller *c) {
    /* After startup, the metadata may lack partitions that exist, until it has caught up. Then own shards get
     * a complete list. */
    if (!c->caught_up && replica_current(c->replica)) {
        c->caught_up = true;
        SHARDS_EACH(c, s)
        if (s->own && s->link.link)
            send_all_records(c, s);
    }
    /* Records first: a shard cannot grant a seal for a partition whose record it does not have. */
    SHARDS_EACH(c, s) {
        if (c->members_changed && s->own && s->link.link)
            send_members(c, s);
        if (s->records_count && s->link.link)
            send_records(c, s, s->records, controller_unique(s->records, s->records_count), false);
        s->records_count = 0;
        outbox_send(&s->seals);
    }
    c->members_changed = false;
}

/* A ping follows the records of a slice, so its pong shows that the shard has read them. */
void shards_pace_policies(struct controller *c) {
    usec_t slice_at = c->leads ? control_slice_applied_at(c->control) : 0, read_until = controller_now(c);
    if (!slice_at)
        return;
    if (c->paced_at != slice_at)
        pings_send_to_own_site(c);
    c->paced_at = slice_at;
    SHARDS_EACH(c, s) {
        if (s->link.link && s->pings.answered < read_until &&
            detector_member(c->detector, s->member) == DETECTOR_UP &&
            !sites_apart(c, metadata_node(c->metadata, s->node)))
            read_until = s->pings.answered;
    }
    control_shards_have_read(c->control, read_until);
}

/* ---- messages of shards ---- */

void on_seal_replies(struct controller_link *l, const void *message, struct body *body) {
    const Mr__SealReplies *m = message;
    struct controller *c = l->controller;
    for (size_t i = 0; c->leads && i < m->n_seal_replies; i++) {
        const Mr__SealReply *a = m->seal_replies[i];
        if (a->saving) {
            control_on_saving(c->control, a->partition, controller_now(c));
            continue;
        }
        if (a->counted) {
            control_on_count(c->control, a->partition, a->last_epoch, a->messages, a->granted,
                             controller_now(c), &c->control_effects);
            continue;
        }
        control_on_seal_reply(c->control, a->partition,
                              &(struct replica_seal_reply){.token = a->token,
                                                           .from = a->from,
                                                           .epoch = a->epoch,
                                                           .granted = a->granted,
                                                           .promise = a->promise,
                                                           .last_epoch = a->last_epoch,
                                                           .last_index = a->last_index,
                                                           .damaged = a->damaged,
                                                           .tail_suspect = a->tail_suspect,
                                                           .same_boot = a->same_boot,
                                                           .extension = a->extension_us},
                              a->unknown, controller_now(c), &c->control_effects);
    }
}

void on_reports(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Reports *m = message;
    struct controller *c = l->controller;
    for (size_t i = 0; i < m->n_reports; i++) {
        const Mr__Report *r = m->reports[i];
        control_on_report(c->control,
                          &(struct control_report){.partition = r->partition,
                                                   .kind = (enum control_report_kind)r->kind,
                                                   .from = r->from,
                                                   .epoch = r->epoch,
                                                   .peer = r->peer,
                                                   .crashes = r->crashes},
                          controller_now(c), &c->control_effects);
    }
}

/* Passes the poll to the next partition's leader. Partition 0 repeats a poll that is lost. */
void on_schedule_poll(struct controller_link *l, const void *message, struct body *body) {
    Mr__SchedulePoll m = *(const Mr__SchedulePoll *)message;
    struct controller *c = l->controller;
    const struct metadata_partition *p = metadata_partition(c->metadata, m.partition);
    if (!p || p->record.epoch != m.epoch)
        return;
    const struct metadata_mailbox *b = metadata_mailbox(c->metadata, p->mailbox);
    m.partition = b->partitions[(p->number + 1) % b->partitions_count];
    SHARDS_EACH(c, s)
    if (s->link.link && s->member == metadata_partition(c->metadata, m.partition)->record.leader)
        frame_send_schedule_poll(s->link.link, &m, NULL, 0);
}

void on_pong(struct controller_link *l, const void *message, struct body *body) {
    pings_answered(&l->shard->pings, ((const Mr__Pong *)message)->sent_at);
}

/* ---- failure detection ---- */

uint32_t shards_node(const struct controller *c, const struct shard_peer *s) {
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    return s->own ? (own ? own->id : 0) : s->node;
}

/* A shard with a new disk is not the one that the metadata name: no mailbox may be placed on that one. */
void shards_heard(struct controller *c, struct shard_peer *s) {
    uint32_t node = shards_node(c, s);
    if (node && (!s->own || metadata_node(c->metadata, node)->info.shards[s->index] == s->member))
        detector_heard(c->detector, node, (int)s->index, controller_now(c), &c->detected);
    if (c->detected.count)
        group_detected(c);
}

void shards_refused(struct shard_peer *s) {
    struct controller *c = s->link.controller;
    uint32_t node = shards_node(c, s);
    if (node)
        detector_refused(c->detector, node, (int)s->index, controller_now(c), &c->detected);
    if (s->refusal_wanted && c->leads)
        control_member(c->control, s->member, DETECTOR_GONE, controller_now(c), &c->control_effects);
    s->refusal_wanted = false;
    group_detected(c);
}

void shards_dial_now(struct controller *c, member_t member) {
    SHARDS_EACH(c, s) {
        if (s->member != member || s->refusal_wanted)
            continue;
        s->refusal_wanted = true;
        c->calls->dial_shard(c->host, s);
    }
}

void shards_own_gone(struct controller *c, unsigned index) {
    struct shard_peer *s = shards_find(c, 0, index, true);
    if (!s)
        return;
    s->has_ended = true;
    detector_gone(c->detector, shards_node(c, s), (int)index, controller_now(c), &c->detected);
    group_detected(c);
}

/* ---- links ---- */

static void dial(struct controller *c, struct shard_peer *s, const char *url) {
    if (strcmp(s->url, url) == 0)
        return;
    snprintf(s->url, sizeof s->url, "%s", url);
    s->numeric_address[0] = 0;
    c->calls->dial_shard(c->host, s);
}

void shards_own_up(struct controller *c, unsigned index, const char *url) {
    dial(c, add(c, 0, index, true), url);
}

bool shards_take_link(struct shard_peer *s, struct link *link, member_t member, uint32_t level) {
    struct controller *c = s->link.controller;
    if (!s->own && s->member != member)
        return false;
    if (s->member != member || (s->own && s->level != level))
        c->introduced = false; /* new identity or release level: introduce this node again (forming_check) */
    s->member = member;
    s->level = level;
    s->pings.awaited_since = s->pings.vouched_at = 0;
    s->stored_seen = 0;
    s->has_sums = false;
    s->has_ended = false;
    s->refusal_wanted = false;
    s->link.link = s->seals.link = link;
    shards_heard(c, s);
    if (s->own) {
        send_level(c, s);
        send_members(c, s);
    }
    if (s->own || c->leads)
        send_all_records(c, s);
    if (controller_now(c) < s->link.unreached_until)
        SEND(s->link.link, records, .confirm = metadata_index(c->metadata));
    if (c->leads) {
        SEND(s->link.link, lead, .term = replica_epoch(c->replica));
        control_member(c->control, s->member, DETECTOR_UP, controller_now(c), &c->control_effects);
        group_run(c);
    }
    const char *known = s->numeric_address[0] ? s->numeric_address : s->url + strcspn(s->url, "/") + 2;
    const char *address = link_peer(s->link.link);
    if (!s->own && strcmp(known, address) != 0) {
        snprintf(s->numeric_address, sizeof s->numeric_address, "%s", address);
        c->map_changed = true;
        c->members_changed = true;
    }
    return true;
}

void shards_down(struct shard_peer *s) {
    s->link.link = NULL;
    s->link.confirm_by = 0;
    if (s->own) /* it may only hang, and use its table again later */
        s->link.unreached_until = s->link.controller->lease_until;
    s->behind_known = false;
    s->inventory.request = 0;
    outbox_free(&s->seals);
    s->seals = (struct outbox){0};
}

static void refresh_node(struct controller *c, const struct metadata_node *n) {
    char url[NODE_ADDRESS_BYTES_MAX + 24] = "tcp://";
    const size_t scheme = strlen(url);
    if (strcmp(n->info.name, c->config->node) == 0)
        return;
    if (n->state == NODE_LEFT) {
        SHARDS_EACH(c, s) {
            if (s->own || s->node != n->id)
                continue;
            shards_down(s);
            s->member = 0;
            dial(c, s, "");
        }
        return;
    }
    for (uint32_t i = 0; i < n->info.shards_count; i++) {
        struct shard_peer *s = add(c, n->id, i, false);
        if (s->member != n->info.shards[i] && s->link.link) {
            link_close(s->link.link, ERR_STALE, "the shard's identity has changed");
            shards_down(s);
        }
        s->member = n->info.shards[i];
        if (named_address(c, n, i, url + scheme, sizeof url - scheme))
            dial(c, s, url);
    }
}

void shards_refresh(struct controller *c) {
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++)
        refresh_node(c, metadata_node_at(c->metadata, i));
    SHARDS_EACH(c, s)
    if (s->own && s->link.link)
        shards_heard(c, s);
}

void shards_free(struct controller *c) {
    while (c->shards) {
        struct shard_peer *s = c->shards;
        c->shards = s->next;
        outbox_free(&s->seals);
        free(s->records);
        free(s->behind);
        free(s);
    }
}
