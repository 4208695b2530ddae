// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/backups.h"

#include "shard/core/limits/layer.h"

enum { BACKUP_LEASE_US = 20000000, HELD_PART = 4 /* of the backlog limit is the least room for holds */ };

static void drop_hold(struct hosted_partition *h, uint64_t backup) {
    backup_pins_drop(h->partition->mailbox, backup);
}

static void lease_end(struct shard *s, struct backup_lease *lease) {
    if (lease->id)
        sweep_add(s, drop_hold, lease->id);
    *lease = (struct backup_lease){0};
}

/* The backup's lease, or else the one to replace. */
static struct backup_lease *lease_for(struct shard_backups *all, uint64_t backup) {
    struct backup_lease *oldest = all->leases;
    for (struct backup_lease *l = all->leases; l < all->leases + SHARD_BACKUPS_MAX; l++) {
        if (l->id == backup)
            return l;
        if (l->until < oldest->until)
            oldest = l;
    }
    return oldest;
}

void backups_step(struct hosted_partition *h, uint64_t backup, Mr__HoldStep step) {
    struct shard *s = h->shard;
    struct mailbox *m = h->partition->mailbox;
    struct backup_lease *lease = lease_for(&s->backups, backup);
    struct backup_pin *hold = backup_pin_find(m, backup);
    if (lease->id != backup && step != MR__HOLD_STEP__HOLD_BEGIN)
        return;
    if (lease->id != backup)
        lease_end(s, lease);
    lease->id = backup;
    lease->until = shard_now(s) + BACKUP_LEASE_US;
    lease->seals |= step == MR__HOLD_STEP__HOLD_SEAL;
    if (step == MR__HOLD_STEP__HOLD_BEGIN && !hold)
        backup_pin_begin(m, backup, shard_now(s));
    else if (step == MR__HOLD_STEP__HOLD_SEAL && hold)
        backup_pin_seal(hold);
    else if (step == MR__HOLD_STEP__HOLD_DROP)
        backup_pins_drop(m, backup);
    else if (step == MR__HOLD_STEP__HOLD_DROP_ALL)
        lease_end(s, lease);
}

void backups_lead(struct hosted_partition *h) {
    const struct backup_lease *all = h->shard->backups.leases;
    for (const struct backup_lease *l = all; l < all + SHARD_BACKUPS_MAX; l++)
        if (l->id && !l->seals && backup_pin_suits_new(h->partition->mailbox))
            backup_pin_begin(h->partition->mailbox, l->id, shard_now(h->shard));
}

void backups_describe(const struct hosted_partition *h, uint64_t backup, Mr__HoldState *out) {
    const struct backup_pin *hold = backup_pin_find(h->partition->mailbox, backup);
    struct backup_pin_state state = hold ? backup_pin_state(hold) : (struct backup_pin_state){0};
    out->shard = h->shard->self;
    out->began = state.began;
    out->untouched = state.untouched;
    out->messages = state.messages;
}

/* Holds are no part of the backlog, so that they never stop a publisher. They may use what it leaves free. */
void backups_count(struct hosted_partition *h) {
    struct shard_backups *all = &h->shard->backups;
    const struct budget *b = &h->shard->budget;
    size_t bytes = h->partition ? backup_pins_memory(h->partition->mailbox) : 0;
    uint64_t backlog = b->backlog_bytes + b->siblings_backlog_bytes;
    all->held_bytes -= h->held_bytes;
    uint64_t node_held = (all->held_bytes + bytes) * b->shards;
    bool too_much = node_held > b->backlog_limit / HELD_PART && node_held + backlog > b->backlog_limit;
    if (bytes && b->limit && too_much) {
        backup_pins_give_way(h->partition->mailbox);
        bytes = 0;
    }
    h->held_bytes = bytes;
    all->held_bytes += bytes;
}

void backups_turn(struct shard *s) {
    for (struct backup_lease *l = s->backups.leases; l < s->backups.leases + SHARD_BACKUPS_MAX; l++)
        if (l->id && l->until <= shard_now(s))
            lease_end(s, l);
}
