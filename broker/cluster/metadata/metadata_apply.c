// SPDX-License-Identifier: Apache-2.0
/* Applies the commands. Each is checked completely before it changes anything. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "cluster/metadata/metadata_asides.h"
#include "cluster/metadata/metadata_quotas.h"
#include "model/conflict.h"
#include "model/lingering.h"
#include "model/subscription_from.h"
#include "testing/mutation.h"

/* The id of a new operation. Checkpoints of the first release level cannot store one, so there is none
 * then: all copies of the metadata must be equal. */
uint64_t operation_begins(const struct apply *a) {
    return past_has_operation_ids(a->m) ? a->m->index : 0;
}

static void apply_level(struct apply *a, const struct command *c) {
    migrate_to_level(a, c->level);
}

static void apply_balancing(struct apply *a, const struct command *c) {
    a->m->balancing_paused = c->paused;
    a->changes->balancing = true;
}

/* ---- nodes ---- */

static bool node_valid(struct apply *a, const struct node_info *n) {
    if (!name_valid(n->name) || strlen(n->name) > NODE_NAME_BYTES_MAX)
        refuse(a, ERR_INVALID, TEXT_BAD_NAME, "node", n->name, NODE_NAME_BYTES_MAX);
    else if (n->controller == 0 || n->shards_count == 0)
        refuse(a, ERR_INVALID, "node %s has no controller or no shards, expected both", n->name);
    return a->result->code == ERR_OK;
}

/* A member belongs to one node. If two have the same, one runs on a copied data folder. */
static bool node_members_free(struct apply *a, const struct node_info *n) {
    for (int s = -1; s < (int)n->shards_count; s++) {
        member_t member = s < 0 ? n->controller : n->shards[s];
        const struct metadata_node *holder = metadata_node_of(a->m, member, NULL);
        if (holder && strcmp(holder->info.name, n->name) != 0) {
            refuse(a, ERR_EXISTS,
                   "node %s uses a copy of the data folder of node %s; start it with an empty one", n->name,
                   holder->info.name);
            return false;
        }
    }
    return true;
}

/* The entry for a new name. If the table is full, it is that of the node that was removed first. */
static struct metadata_node *node_entry(struct metadata *m) {
    struct metadata_node *entry = NULL;
    if (m->nodes_count < METADATA_NODES_MAX) {
        xgrow(&m->nodes, &m->nodes_capacity, m->nodes_count + 1, sizeof *m->nodes);
        entry = &m->nodes[m->nodes_count++];
        *entry = (struct metadata_node){.id = m->next_node++, .state = NODE_LEFT};
        return entry;
    }
    for (size_t i = 0; i < m->nodes_count; i++) {
        struct metadata_node *n = &m->nodes[i];
        if (n->state == NODE_LEFT && (!entry || n->operation < entry->operation))
            entry = n;
    }
    CHECK(entry); /* fewer than CLUSTER_NODES_MAX are in the cluster */
    return entry;
}

static void node_put(struct apply *a, const struct node_info *info) {
    struct metadata *m = a->m;
    struct metadata_node *n = (struct metadata_node *)metadata_node_named(m, info->name);
    struct node_info placed = *info;
    sites_place_node(a, &placed);
    if (!n)
        n = node_entry(m);
    bool is_empty = n->info.controller != info->controller;
    n->info = placed;
    if (n->state == NODE_LEFT) { /* it joins */
        n->state = NODE_ALIVE;
        n->operation = operation_begins(a);
    }
    m->sites.uneven |= is_empty && m->partitions_count && metadata_is_away(m, n);
    metadata_index_members(m);
    metadata_changed_node(a->changes, n->id);
}

static void apply_form(struct apply *a, const struct command *c) {
    if (a->m->cluster_id) {
        refuse(a, ERR_EXISTS, "cluster %s has already formed", a->m->cluster);
        return;
    }
    if (!name_valid(c->form.cluster) || c->form.cluster_id == 0 || c->form.count == 0)
        refuse(a, ERR_INVALID, "a new cluster needs a name, an id and at least one node");
    for (uint32_t i = 0; i < c->form.count && a->result->code == ERR_OK; i++)
        node_valid(a, &c->form.nodes[i]);
    if (a->result->code != ERR_OK)
        return;
    strcpy(a->m->cluster, c->form.cluster);
    a->m->cluster_id = c->form.cluster_id;
    migrate_to_level(a, c->form.level);
    for (uint32_t i = 0; i < c->form.count; i++)
        node_put(a, &c->form.nodes[i]);
}

static void apply_node_set(struct apply *a, const struct command *c) {
    if (!node_valid(a, &c->node) || !node_members_free(a, &c->node))
        return;
    const struct metadata_node *n = metadata_node_named(a->m, c->node.name);
    bool full = a->m->nodes_count >= METADATA_NODES_MAX && !past_reuses_node_entries(a->m);
    bool joins = !n || n->state == NODE_LEFT;
    struct err_detail detail;
    if (metadata_site_admits(a->m, &c->node, &detail) != ERR_OK)
        refuse(a, detail.code, "%s", detail.text);
    else if ((!n && full) || (joins && metadata_nodes_in(a->m) >= CLUSTER_NODES_MAX))
        refuse(a, ERR_FULL, "too many nodes: a cluster has at most %d", CLUSTER_NODES_MAX);
    else
        node_put(a, &c->node);
}

/* A repeated request changes nothing. */
static bool state_reached(const struct metadata_node *n, enum node_state to) {
    return n->state == to || (n->state == NODE_LEAVING && to == NODE_DRAINING);
}

static void apply_node_state(struct apply *a, const struct command *c) {
    struct metadata_node *n = (struct metadata_node *)metadata_node_named(a->m, c->node_state.name);
    enum node_state to = c->node_state.state;
    if (!n || n->state == NODE_LEFT) {
        refuse(a, ERR_NOT_FOUND, TEXT_NO_NODE, c->node_state.name);
        return;
    }
    a->result->operation = n->operation;
    if (state_reached(n, to))
        return;
    uint64_t held = to == NODE_LEFT ? metadata_node_holds(a->m, n) : 0;
    if (held) {
        refuse(a, ERR_UNSAFE, "node %s still holds %llu replicas; drain it first", n->info.name,
               (unsigned long long)held);
        return;
    }
    bool away = metadata_is_away(a->m, n);
    bool is_last = n->state == NODE_ALIVE && metadata_site_size(a->m, n->info.site).usable == 1;
    if (is_last && (!away || to == NODE_DRAINING)) { /* the standby can be removed altogether */
        refuse(a, ERR_UNSAFE, "no other node could take over from node %s", n->info.name);
        return;
    }
    if (to != NODE_LEFT || n->state != NODE_LEAVING) /* LEFT ends the removal that started with LEAVING */
        n->operation = operation_begins(a);
    n->state = to;
    a->m->sites.uneven |= away && to == NODE_ALIVE;
    a->result->operation = n->operation;
    metadata_index_members(a->m);
    metadata_changed_node(a->changes, n->id);
}

/* ---- mailboxes ---- */

/* Partition records contain the settings, the subscriptions, and the number of partitions of the
 * dead-letter mailbox. So any change of these gives the record a new version. */
void touch_mailbox(struct apply *a, const struct metadata_mailbox *b) {
    a->changes->settings = true;
    metadata_changed_mailbox(a->changes, b->id);
    for (uint32_t i = 0; i < b->partitions_count; i++) {
        metadata_partition_mutable(a->m, b->partitions[i])->record.version++;
        metadata_changed_partition(a->changes, b->partitions[i]);
    }
}

/* Update the mailboxes that use this one as their dead-letter mailbox. */
static void touch_dead_letter_users(struct apply *a, const char *name) {
    struct dead_letter_slot *s;
    HASH_FIND_STR(a->m->dead_letters, name, s);
    for (size_t i = 0; s && i < a->m->mailboxes_count; i++) {
        if (strcmp(a->m->mailboxes[i]->mailbox.settings.dead_letter, name) == 0)
            touch_mailbox(a, &a->m->mailboxes[i]->mailbox);
    }
}

/* A mailbox that ceases to linger is like a new one, so it awaits its first consumer. */
static void set_lingering(struct apply *a, struct metadata_mailbox *b, uint64_t number) {
    if (number <= b->lingering)
        return;
    b->lingering = number;
    b->used &= lingering_is_on(number);
    touch_mailbox(a, b);
}

static void end_lingering(struct apply *a, struct metadata_mailbox *b) {
    if (a->result->code == ERR_OK)
        set_lingering(a, b, lingering_next(b->lingering, false));
}

static bool placing_valid(struct apply *a, const struct command *c) {
    bool ok = c->mailbox_create.count == c->mailbox_create.settings.partitions;
    for (uint32_t i = 0; i < c->mailbox_create.count && ok; i++) {
        const struct placing *p = &c->mailbox_create.placing[i];
        ok = p->set.count > 0 && replica_set_has(&p->set, p->leader);
        for (uint32_t k = 0; k < p->set.count && ok; k++)
            ok = metadata_node_of(a->m, p->set.members[k], NULL) != NULL;
    }
    if (!ok)
        refuse(a, ERR_STALE, "the cluster's nodes changed meanwhile");
    return ok;
}

static bool mailbox_new(struct apply *a, const struct command *c) {
    const char *name = c->mailbox_create.name;
    const struct mailbox_settings *s = &c->mailbox_create.settings;
    struct mailbox_slot *slot = metadata_slot_named(a->m, name);
    if (slot) {
        mailbox_declare_again(a, &slot->mailbox, c);
        end_lingering(a, &slot->mailbox);
        a->result->id = slot->mailbox.id;
    }
    if (slot || !mailbox_settings_valid(a, name, s))
        return false;
    if (a->m->mailboxes_count >= CLUSTER_MAILBOXES_MAX ||
        a->m->partitions_count + s->partitions > CLUSTER_PARTITIONS_MAX) {
        refuse(a, ERR_FULL, "too many mailboxes or partitions: a cluster has at most %d and %d",
               CLUSTER_MAILBOXES_MAX, CLUSTER_PARTITIONS_MAX);
        return false;
    }
    return mailbox_admitted(a, c) && placing_valid(a, c);
}

static uint64_t partition_create(struct apply *a, uint64_t mailbox, uint32_t number,
                                 const struct placing *at) {
    struct metadata_partition *p = xcalloc(1, sizeof *p);
    p->id = a->m->next_partition++;
    p->mailbox = mailbox;
    p->number = number;
    p->record.version = 1;
    p->record.epoch = METADATA_RECORD_EPOCH_FIRST;
    p->record.leader = at->leader;
    p->record.current = at->set;
    p->record.standby = sites_may_copy(a->m, &at->set, at->standby) ? at->standby : 0;
    metadata_insert_partition(a->m, p);
    metadata_changed_partition(a->changes, p->id);
    return p->id;
}

static void mailbox_delete(struct apply *a, struct mailbox_slot *slot);

static void apply_mailbox_create(struct apply *a, const struct command *c) {
    if (!mailbox_new(a, c))
        return;
    if (quota_predecessor(a->m, c))
        mailbox_delete(a, metadata_slot_named(a->m, c->mailbox_create.replaces));
    struct mailbox_slot *slot = xcalloc(1, sizeof *slot);
    struct metadata_mailbox *b = &slot->mailbox;
    b->id = a->m->next_mailbox++;
    strcpy(b->name, c->mailbox_create.name);
    mailbox_declare(a, b, c);
    if (metadata_keeps_owner_run(a->m, b))
        b->owner_run = c->mailbox_create.owner_run;
    b->partitions_count = b->settings.partitions;
    b->partitions = xcalloc(b->partitions_count, sizeof *b->partitions);
    for (uint32_t i = 0; i < b->partitions_count; i++)
        b->partitions[i] = partition_create(a, b->id, i, &c->mailbox_create.placing[i]);
    if (!b->settings.no_default) {
        b->subscriptions = xcalloc(1, sizeof *b->subscriptions);
        b->subscriptions_count = 1;
        strcpy(b->subscriptions[0].name, "default");
        b->subscriptions[0].from = FROM_FIRST;
        b->subscriptions[0].made = a->m->index;
    }
    metadata_insert_mailbox(a->m, slot);
    a->result->id = b->id;
    metadata_changed_mailbox(a->changes, b->id);
    touch_dead_letter_users(a, b->name);
    asides_note_name(a, b->name);
    asides_follow_limit(a, b);
    asides_follow(a, b->name);
}

struct mailbox_slot *mailbox_wanted(struct apply *a, const char *name) {
    struct mailbox_slot *slot = metadata_slot_named(a->m, name);
    if (!slot)
        refuse(a, ERR_NOT_FOUND, TEXT_NO_MAILBOX, name);
    return slot;
}

static void drop_add(struct apply *a, uint64_t partition, member_t member, uint64_t epoch, bool removed) {
    struct metadata_drop d = {.partition = partition, .member = member, .epoch = epoch, .removed = removed};
    metadata_drop_insert(a->m, &d);
    metadata_changed_drop(a->changes, &d);
}

/* Members of `set` that are no longer in the record have to delete their data. */
static void drop_leavers(struct apply *a, const struct metadata_partition *p, const struct replica_set *set) {
    for (uint32_t i = 0; i < set->count; i++) {
        bool early = MUTATED(leavers_drop_early) && !replica_set_has(&p->record.current, set->members[i]);
        if (!metadata_holds(&p->record, set->members[i]) || early)
            drop_add(a, p->id, set->members[i], p->record.epoch, false);
    }
}

static void partition_delete(struct apply *a, uint64_t id) {
    struct metadata_partition *p = metadata_partition_mutable(a->m, id);
    const struct replica_set *sets[] = {&p->record.current, &p->record.previous, &p->record.learners};
    uint64_t epoch = p->record.epoch + REMOVED_EPOCH_MARGIN;
    for (size_t k = 0; k < 3; k++) {
        for (uint32_t i = 0; i < sets[k]->count; i++)
            drop_add(a, id, sets[k]->members[i], epoch, true);
    }
    /* A standby may be missing for weeks, so it finds the copies of deleted partitions itself. */
    if (p->record.standby && !metadata_stands_by(a->m, metadata_node_of(a->m, p->record.standby, NULL)))
        drop_add(a, id, p->record.standby, epoch, true);
    /* Former members may have promised a higher epoch since they left, and then refuse their earlier drop. */
    const struct metadata *m = a->m;
    for (size_t i = metadata_drop_first(m, id); i < m->drops_count && m->drops[i].partition == id; i++)
        drop_add(a, id, m->drops[i].member, epoch, true);
    metadata_changed_partition(a->changes, id);
    metadata_remove_partition(a->m, id);
}

static void mailbox_delete(struct apply *a, struct mailbox_slot *slot) {
    char name[NAME_BYTES_MAX + 1];
    name_copy(name, slot->mailbox.name);
    for (uint32_t i = 0; i < slot->mailbox.partitions_count; i++)
        partition_delete(a, slot->mailbox.partitions[i]);
    metadata_changed_mailbox(a->changes, slot->mailbox.id);
    metadata_remove_mailbox(a->m, slot);
    exchanges_forget(&a->m->exchanges, name);
    touch_dead_letter_users(a, name);
    asides_note_name(a, name);
    asides_follow(a, name);
}

static void apply_mailbox_delete(struct apply *a, const struct command *c) {
    struct mailbox_slot *slot = mailbox_wanted(a, c->mailbox.name);
    if (slot)
        mailbox_delete(a, slot);
}

/* The leader of an aside never takes its end back, even if the source has returned meanwhile. */
static bool may_end(const struct metadata *m, const struct metadata_mailbox *b) {
    return settings_have_lifetime(&b->settings) || (b->settings.aside && past_asides_follow(m));
}

/* By id, because the name may belong to a new mailbox by now. A later leader may have consumers again. */
static void apply_lifetime(struct apply *a, const struct command *c) {
    const struct metadata_mailbox *b = metadata_mailbox(a->m, c->lifetime.mailbox);
    if (!b || !b->partitions_count || (c->lifetime.name[0] && strcmp(b->name, c->lifetime.name) != 0)) {
        refuse(a, ERR_NOT_FOUND, TEXT_NO_MAILBOX, c->lifetime.name);
    } else if (c->type == COMMAND_MAILBOX_USED) {
        metadata_slot_named(a->m, b->name)->mailbox.used = true;
        touch_mailbox(a, b);
    } else if (c->lifetime.epoch &&
               (!may_end(a->m, b) ||
                metadata_partition(a->m, b->partitions[0])->record.epoch != c->lifetime.epoch)) {
        refuse(a, ERR_STALE, "%s", err_text(ERR_STALE));
    } else {
        mailbox_delete(a, metadata_slot_named(a->m, b->name));
    }
}

static void apply_lingering(struct apply *a, const struct command *c) {
    const struct metadata_mailbox *b = metadata_mailbox(a->m, c->lifetime.mailbox);
    bool is_by_leader = b && b->partitions_count &&
                        metadata_partition(a->m, b->partitions[0])->record.epoch == c->lifetime.epoch;
    if (is_by_leader)
        set_lingering(a, &metadata_slot_named(a->m, b->name)->mailbox, c->lifetime.lingering);
    else
        refuse(a, ERR_STALE, "%s", err_text(ERR_STALE));
}

static void apply_release(struct apply *a, const struct command *c) {
    struct mailbox_slot *slot = mailbox_wanted(a, c->mailbox.name);
    if (!slot)
        return;
    for (uint32_t i = 0; i < slot->mailbox.partitions_count; i++) {
        struct metadata_partition *p = metadata_partition_mutable(a->m, slot->mailbox.partitions[i]);
        p->crashes = 0;
        if (past_release_renumbers_crashes(a->m))
            p->crash_number++; /* for the crashes that only one shard counts */
    }
    touch_mailbox(a, &slot->mailbox);
}

/* ---- subscriptions ---- */

static size_t subscription_at(const struct metadata_mailbox *b, const char *name, bool *found) {
    size_t i = 0;
    while (i < b->subscriptions_count && strcmp(b->subscriptions[i].name, name) < 0)
        i++;
    *found = i < b->subscriptions_count && strcmp(b->subscriptions[i].name, name) == 0;
    return i;
}

static const char *start_text(uint32_t from, uint64_t value, char out[32]) {
    if (from == FROM_TIME)
        return instant_format((usec_t)value, out);
    snprintf(out, 32, "%" PRIu64, value);
    return from == FROM_NEW ? "new" : from == FROM_FIRST ? "first" : out;
}

static void refuse_start(struct apply *a, const struct metadata_subscription *s, const struct command *c) {
    char current[32], requested[32];
    refuse(a, ERR_EXISTS, "subscription %s already exists with a different start", s->name);
    conflict_add_values(a->result->text, start_text(s->from, s->value, current),
                        start_text(c->subscription.from, c->subscription.value, requested));
}

static void apply_subscription_create(struct apply *a, const struct command *c) {
    struct mailbox_slot *slot = mailbox_wanted(a, c->subscription.mailbox);
    if (!slot)
        return;
    struct metadata_mailbox *b = &slot->mailbox;
    bool found;
    size_t at = subscription_at(b, c->subscription.name, &found);
    if (found) {
        const struct metadata_subscription *s = &b->subscriptions[at];
        if (s->from != c->subscription.from || s->value != c->subscription.value)
            refuse_start(a, s, c);
        end_lingering(a, b);
        return;
    }
    if (!name_valid(c->subscription.name))
        refuse(a, ERR_INVALID, TEXT_BAD_NAME, "subscription", c->subscription.name, NAME_BYTES_MAX);
    else if (b->subscriptions_count >= MAILBOX_SUBSCRIPTIONS_MAX)
        refuse(a, ERR_FULL, "too many subscriptions: a mailbox has at most %d", MAILBOX_SUBSCRIPTIONS_MAX);
    if (a->result->code != ERR_OK)
        return;
    b->subscriptions = xrealloc(b->subscriptions, (b->subscriptions_count + 1) * sizeof *b->subscriptions);
    struct metadata_subscription *s = &b->subscriptions[at];
    memmove(s + 1, s, (b->subscriptions_count - at) * sizeof *s);
    b->subscriptions_count++;
    *s = (struct metadata_subscription){
        .from = c->subscription.from, .value = c->subscription.value, .made = a->m->index};
    strcpy(s->name, c->subscription.name);
    end_lingering(a, b);
    touch_mailbox(a, b);
    asides_follow(a, b->name);
}

static void apply_subscription_change(struct apply *a, const struct command *c) {
    struct mailbox_slot *slot = mailbox_wanted(a, c->subscription.mailbox);
    if (!slot)
        return;
    struct metadata_mailbox *b = &slot->mailbox;
    bool found;
    size_t at = subscription_at(b, c->subscription.name, &found);
    if (!found) {
        refuse(a, ERR_NOT_FOUND, TEXT_NO_SUBSCRIPTION, b->name, c->subscription.name);
        return;
    }
    struct metadata_subscription *s = &b->subscriptions[at];
    if (c->type == COMMAND_SUBSCRIPTION_PAUSE)
        s->paused = c->subscription.value != 0;
    else
        memmove(s, s + 1, (--b->subscriptions_count - at) * sizeof *s);
    touch_mailbox(a, b);
}

/* ---- partitions ---- */

/* Whether `next` is the half of an even set whose other members are lost for good. Each commit is on one
 * of them. The seal has checked that it is on enough of them (control_seal.c). */
static bool survivors(const struct metadata *m, const struct replica_set *was,
                      const struct replica_set *next) {
    for (uint32_t i = 0; i < next->count; i++)
        if (!replica_set_has(was, next->members[i]))
            return false;
    for (uint32_t i = 0; i < was->count; i++)
        if (!replica_set_has(next, was->members[i]) && metadata_node_of(m, was->members[i], NULL))
            return false;
    return was->count % 2 == 0 && next->count * 2 >= was->count;
}

/* Which sets a new epoch may have (see control_change.c). */
static bool sets_allowed(const struct replica_record *was, const struct replica_record *next) {
    const struct replica_set *p = &was->previous, *s = &was->current;
    if (was->activating && next->activating)
        return replica_set_equal(&next->previous, p) && replica_set_equal(&next->current, s);
    if (was->activating)
        return replica_set_equal(&next->current, p) && next->previous.count == 0;
    if (next->activating)
        return replica_set_equal(&next->previous, s) && next->current.count > 0;
    return replica_set_equal(&next->current, s) && next->previous.count == 0;
}

static bool change_current(const struct metadata *m, const struct metadata_partition *p,
                           const struct record_change *c) {
    return p && (p->record.version == c->base_version || MUTATED(record_swap_unchecked)) &&
           c->record.epoch > p->record.epoch && c->record.current.count > 0 &&
           (c->lossy || MUTATED(record_swap_unchecked) || sets_allowed(&p->record, &c->record) ||
            (!p->record.activating && !c->record.activating &&
             survivors(m, &p->record.current, &c->record.current))) &&
           (replica_set_has(&c->record.current, c->record.leader) ||
            replica_set_has(&c->record.previous, c->record.leader));
}

void apply_new_record(struct apply *a, struct metadata_partition *p, const struct replica_record *next) {
    struct replica_record was = p->record, record = *next;
    sites_keep_copy(a->m, p, &record);
    metadata_load_count(a->m, &was, -1);
    metadata_load_count(a->m, &record, 1);
    p->record = record;
    p->record.version = was.version + 1;
    drop_leavers(a, p, &was.current);
    drop_leavers(a, p, &was.previous);
    drop_leavers(a, p, &was.learners);
    if (was.standby && !metadata_holds(&p->record, was.standby))
        drop_add(a, p->id, was.standby, p->record.epoch, false);
    metadata_changed_partition(a->changes, p->id);
}

static void apply_records(struct apply *a, const struct command *c) {
    for (uint32_t i = 0; i < c->records.count; i++) {
        const struct record_change *change = &c->records.changes[i];
        struct metadata_partition *p = metadata_partition_mutable(a->m, change->partition);
        if (!change_current(a->m, p, change)) {
            a->result->stale++;
            continue;
        }
        struct replica_record next = change->record;
        next.standby = p->record.standby;
        next.standby_since = p->record.standby_since;
        next.promoted_epoch = p->record.promoted_epoch;
        next.generation = p->record.generation;
        apply_new_record(a, p, &next);
    }
    if (a->result->stale == c->records.count)
        refuse(a, ERR_STALE, "%s", err_text(ERR_STALE));
}

static struct metadata_partition *partition_current(struct apply *a, const struct command *c) {
    struct metadata_partition *p = metadata_partition_mutable(a->m, c->partition.partition);
    if (!p)
        refuse(a, ERR_NOT_FOUND, "partition not found");
    else if (p->record.version != c->partition.base_version)
        refuse(a, ERR_STALE, "%s", err_text(ERR_STALE));
    return a->result->code == ERR_OK ? p : NULL;
}

static void apply_activated(struct apply *a, const struct command *c) {
    struct metadata_partition *p = partition_current(a, c);
    if (!p)
        return;
    if (!p->record.activating || p->record.epoch != c->partition.epoch) {
        refuse(a, ERR_STALE, "the partition's replicas are not being changed");
        return;
    }
    struct replica_record next = p->record;
    next.activating = false;
    next.previous.count = 0;
    next.learners.count = 0;
    memset(&next.previous, 0, sizeof next.previous);
    memset(&next.learners, 0, sizeof next.learners);
    apply_new_record(a, p, &next);
}

static void apply_learners(struct apply *a, const struct command *c) {
    struct metadata_partition *p = partition_current(a, c);
    if (!p)
        return;
    for (uint32_t i = 0; i < c->partition.learners.count; i++) {
        /* a member must not receive the log while it deletes old data */
        if (metadata_drop_find(a->m, p->id, c->partition.learners.members[i])) {
            refuse(a, ERR_BUSY, "a new replica still has old data of this partition");
            return;
        }
    }
    struct replica_record next = p->record;
    next.learners = c->partition.learners;
    apply_new_record(a, p, &next);
}

static void apply_crashes(struct apply *a, const struct command *c) {
    struct metadata_partition *p = metadata_partition_mutable(a->m, c->crashes.partition);
    if (!p) {
        refuse(a, ERR_NOT_FOUND, "partition not found");
        return;
    }
    uint32_t was = p->crashes;
    if (c->crashes.crashes == 0) {
        p->crashes = 0;
    } else if (c->crashes.number > p->crash_number) { /* another crash */
        p->crashes = p->crashes + 1 > c->crashes.crashes ? p->crashes + 1 : c->crashes.crashes;
        p->crash_number = c->crashes.number;
    } else if (c->crashes.crashes > p->crashes) {
        p->crashes = c->crashes.crashes;
    }
    if (p->crashes != was) {
        p->record.version++;
        metadata_changed_partition(a->changes, p->id);
    }
}

static void apply_dropped(struct apply *a, const struct command *c) {
    for (uint32_t i = 0; i < c->dropped.count; i++)
        metadata_drop_remove(a->m, c->dropped.done[i].partition, c->dropped.done[i].member);
}

static void apply_user(struct apply *a, const struct command *c) {
    struct err_detail detail = {0};
    struct user_change change = c->user;
    const struct user *old = users_find(&a->m->users, change.user.name);
    change.level = a->m->level;
    change.user.before_jobs = old ? old->before_jobs : !past_has_user_age(a->m);
    if (users_change(&a->m->users, &change, &detail) == ERR_OK)
        a->changes->users = true;
    else
        refuse(a, detail.code, "%s", detail.text);
}

static void apply_exchange(struct apply *a, const struct command *c) {
    struct err_detail detail = {0};
    if (c->exchange.action == EXCHANGE_BIND && !c->exchange.binding.to_exchange &&
        !mailbox_wanted(a, c->exchange.binding.mailbox))
        return;
    bool needs_policy = metadata_exchange_needs_policy(a->m, c);
    if (needs_policy && !policies_choice_current(a, c->exchange.exchange, c))
        return;
    if (exchanges_change_at(&a->m->exchanges, &c->exchange, a->m->level, &detail) != ERR_OK)
        refuse(a, detail.code, "%s", detail.text);
    else if (needs_policy)
        exchange_take_policy(a, c->exchange.exchange, &c->choice);
}

static void (*const appliers[])(struct apply *a, const struct command *c) = {
    [COMMAND_FORM] = apply_form,
    [COMMAND_NODE_SET] = apply_node_set,
    [COMMAND_NODE_STATE] = apply_node_state,
    [COMMAND_MAILBOX_CREATE] = apply_mailbox_create,
    [COMMAND_MAILBOX_UPDATE] = apply_mailbox_update,
    [COMMAND_MAILBOX_IGNORED] = apply_mailbox_ignored,
    [COMMAND_POLICY] = apply_policy,
    [COMMAND_POLICIES_MATCHED] = apply_policies_matched,
    [COMMAND_MAILBOX_DELETE] = apply_mailbox_delete,
    [COMMAND_SUBSCRIPTION_CREATE] = apply_subscription_create,
    [COMMAND_SUBSCRIPTION_DELETE] = apply_subscription_change,
    [COMMAND_RECORDS] = apply_records,
    [COMMAND_ACTIVATED] = apply_activated,
    [COMMAND_LEARNERS] = apply_learners,
    [COMMAND_CRASHES] = apply_crashes,
    [COMMAND_RELEASE] = apply_release,
    [COMMAND_DROPPED] = apply_dropped,
    [COMMAND_LEVEL] = apply_level,
    [COMMAND_USER] = apply_user,
    [COMMAND_EXCHANGE] = apply_exchange,
    [COMMAND_SUBSCRIPTION_PAUSE] = apply_subscription_change,
    [COMMAND_MAILBOX_USED] = apply_lifetime,
    [COMMAND_MAILBOX_END] = apply_lifetime,
    [COMMAND_MAILBOX_LINGERING] = apply_lingering,
    [COMMAND_BALANCING] = apply_balancing,
    [COMMAND_VHOST_CREATE] = apply_vhost_set,
    [COMMAND_VHOST_UPDATE] = apply_vhost_set,
    [COMMAND_VHOST_DELETE] = apply_vhost_delete,
    [COMMAND_VHOST_SWEEP] = apply_vhost_sweep,
    [COMMAND_COPIES] = apply_copies,
    [COMMAND_SITE_NAME] = apply_site_name,
    [COMMAND_SITE_SWITCH] = apply_site_switch,
    [COMMAND_SITE_SWITCHED] = apply_site_switched,
};

void apply_command(struct apply *a, const struct command *c) {
    if (!vhosts_admit(a, c))
        return;
    appliers[c->type](a, c);
    if (a->result->code == ERR_OK)
        vhosts_note_use(a, c);
}

void metadata_skip(struct metadata *m, uint64_t index) {
    CHECK(index > m->index);
    m->index = index;
}

bool metadata_apply(struct metadata *m, uint64_t index, const void *command, size_t size,
                    struct metadata_result *result, struct metadata_changes *changes) {
    struct apply a = {.m = m, .result = result, .changes = changes};
    struct command c;
    memset(result, 0, sizeof *result);
    if (!command_decode(command, size, &c)) {
        refuse(&a, ERR_INVALID, "%s", TEXT_NEWER_REQUEST);
        return false;
    }
    metadata_skip(m, index);
    uint64_t exchanges = m->exchanges.version;
    if (!metadata_request_result(m, c.id, result)) {
        m->exchanges.edits = changes->exchange_edits;
        apply_command(&a, &c);
        m->exchanges.edits = NULL;
        /* after ERR_STALE, the client may try again with the same id */
        if (c.id && result->code != ERR_STALE && !MUTATED(request_ids_forgotten))
            metadata_request_add(m, c.id, result->code, result->operation);
    }
    changes->exchanges |= m->exchanges.version != exchanges;
    command_free(&c);
    return true;
}
