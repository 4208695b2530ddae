// SPDX-License-Identifier: Apache-2.0
/*
 * Durability none. A leader tells a seal that it is saving its messages, or how many the seal ends.
 *
 * A partition that has lost most of its disks starts again on one replica, without an
 * operator: it does not promise that its messages survive a failure.
 * So does one that has waited for its copy since a promotion, when that disk is replaced or its node removed.
 */
#include "base/xalloc.h"
#include "cluster/control/control_private.h"
#include "cluster/metadata/rescue.h"

static bool is_lost(const struct control *c, const struct metadata_partition *p) {
    const struct replica_set *set = p->record.activating ? &p->record.previous : &p->record.current;
    if (rescue_awaits_heir(p) && !control_usable(c, p->record.leader)) {
        const struct metadata_node *n = metadata_node_of(c->m, p->record.leader, NULL);
        return !n || n->state == NODE_LEAVING;
    }
    return metadata_survivors(c->m, set) * 2 < set->count && control_volatile(c, p);
}

/* The leader if it is left, else any shard without old data of the partition; 0: none. */
static member_t heir_of(const struct control *c, const struct metadata_partition *p) {
    size_t count = metadata_nodes_count(c->m);
    if (metadata_node_of(c->m, p->record.leader, NULL) && control_usable(c, p->record.leader))
        return p->record.leader;
    for (size_t i = 0; i < count; i++) {
        const struct metadata_node *n = metadata_node_at(c->m, (p->id + i) % count);
        member_t shard = n->state == NODE_ALIVE ? n->info.shards[p->id % n->info.shards_count] : 0;
        if (shard && !metadata_is_away(c->m, n) && control_usable(c, shard) &&
            !metadata_drop_find(c->m, p->id, shard))
            return shard;
    }
    return 0;
}

bool restart_elsewhere(struct control *c, struct watch *w, const char *why, usec_t now) {
    const struct metadata_partition *p = control_partition(c, w);
    member_t heir = heir_of(c, p);
    if (!heir)
        return false;
    struct op *op = op_begin(c, w, OP_SEAL, why, now);
    op->stage = STAGE_COMMIT;
    op->base_version = p->record.version;
    op->deadline = now + control_wait(c, CONTROL_PROPOSE_US);
    /* No log ends where this record says, so the shard asks for a new epoch, which is sealed as usual. */
    xgrow(&c->ready, &c->ready_capacity, c->ready_count + 1, sizeof *c->ready);
    c->ready[c->ready_count++] = (struct record_change){.partition = p->id,
                                                        .base_version = p->record.version,
                                                        .record = {.epoch = p->record.epoch + 1,
                                                                   .leader = heir,
                                                                   .current = {.count = 1, .members = {heir}},
                                                                   .last_index = UINT64_MAX,
                                                                   .wait_lease = true},
                                                        .lossy = true};
    return true;
}

bool volatile_restart(struct control *c, struct watch *w, usec_t now) {
    return is_lost(c, control_partition(c, w)) &&
           restart_elsewhere(c, w, "most of its disks were replaced", now);
}

void control_on_count(struct control *c, uint64_t partition, uint64_t epoch, uint64_t messages, bool sealed,
                      usec_t now, struct control_effects *fx) {
    enum { OCCUPIED_COOLS = 6 };
    struct watch *w = watch_of(c, partition);
    if (w && sealed) {
        w->counted_epoch = epoch;
        w->counted = messages;
    } else if (w && w->op && w->op->if_empty) {
        change_cancel(c, w->op, "its messages are only in memory, and cannot be saved", now, fx);
        w->occupied_until = now + OCCUPIED_COOLS * c->options.cool;
    }
}

void control_on_saving(struct control *c, uint64_t partition, usec_t now) {
    struct watch *w = watch_of(c, partition);
    if (w && w->op && w->op->save)
        w->op->cancel_at = now + control_wait(c, CONTROL_PLANNED_US);
}
