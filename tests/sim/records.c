// SPDX-License-Identifier: Apache-2.0
/*
 * Checks the records of partitions when controllers apply them: the replicas of an epoch must follow from
 * those of the previous epoch. A decision based on an older record would undo a newer one, and the majorities
 * of two epochs might have no replica in common.
 */
#include "check.h"
#include "damage.h"
#include "sites.h"

/* A new set may be half of an even old one if the other replicas have lost their disks. */
static bool survivors(const struct replica_set *old, const struct replica_set *new) {
    for (uint32_t i = 0; i < new->count; i++)
        if (!replica_set_has(old, new->members[i]))
            return false;
    return old->count % 2 == 0 && new->count * 2 >= old->count;
}

static bool follows(const struct replica_record *old, const struct replica_record *new) {
    if (new->epoch == old->epoch) /* it was activated, or only learners or settings changed */
        return replica_set_equal(&new->current, &old->current) && (old->activating || !new->activating);
    if (new->epoch < old->epoch)
        return false;
    if (old->activating && new->activating)
        return replica_set_equal(&new->current, &old->current) &&
               replica_set_equal(&new->previous, &old->previous);
    if (old->activating)
        return replica_set_equal(&new->current, &old->previous);
    if (new->activating)
        return replica_set_equal(&new->previous, &old->current);
    return replica_set_equal(&new->current, &old->current) || survivors(&old->current, &new->current);
}

/* A partition with durability none starts again on one shard if most of its disks were replaced. */
static bool starts_anew(const struct metadata *m, const struct metadata_partition *at,
                        const struct replica_record *old) {
    const struct replica_set *set = old->activating ? &old->previous : &old->current;
    uint32_t replaced = 0;
    for (uint32_t i = 0; i < set->count; i++)
        replaced += !metadata_node_of(m, set->members[i], NULL);
    return metadata_volatile(m, at) && replaced * 2 > set->count && at->record.current.count == 1;
}

static uint32_t copies_at_node(const struct metadata *m, member_t shard) {
    const struct metadata_node *n = metadata_node_of(m, shard, NULL);
    uint32_t sum = 0, leaders, replicas;
    for (uint32_t i = 0; n && i < n->info.shards_count; i++) {
        metadata_member_load(m, n->info.shards[i], &leaders, &replicas);
        sum += replicas;
    }
    return sum;
}

static void note_leavers(struct sim *s, uint64_t partition, const struct replica_record *old,
                         const struct replica_record *new) {
    for (struct process *p = s->processes; s->branches && p < s->processes + s->processes_count; p++)
        if (p->kind == PROCESS_SHARD && metadata_holds(old, p->self) && !metadata_holds(new, p->self))
            inventory_of(p, partition)->left_set_at = s->now;
}

void records_changed(struct process *p, const struct metadata *m, const struct metadata_changes *changes) {
    for (size_t i = 0; i < changes->partitions_count; i++) {
        const struct metadata_partition *at = metadata_partition(m, changes->partitions[i]);
        if (!at) {
            check_log_at(p, changes->partitions[i])->deleted = true;
            continue;
        }
        struct replica_record *old = &check_log_at(p, at->id)->record;
        const struct replica_record *new = &at->record;
        bool recovers = check_log_at(p, at->id)->recovered && new->current.count == 1;
        recovers |= starts_anew(m, at, old);
        if (new->version == old->version + 1 && old->version && !follows(old, new) && !recovers)
            sim_violation(
                p->sim, "agreement",
                "p%d: the sets of epoch %llu (%u, activating %d) do not follow from those of epoch %llu "
                "(%u, activating %d)",
                (int)at->id, (unsigned long long)new->epoch, new->current.count, new->activating,
                (unsigned long long)old->epoch, old->current.count, old->activating);
        if (new->version > old->version && old->standby &&new->standby != old->standby)
            p->sim->sites->copy_moved_at = p->sim->now;
        if (!old->version && at->record.standby && copies_at_node(m, at->record.standby) == 1)
            p->sim->sites->first_copy_at = p->sim->now;
        if (new->version > old->version) {
            note_leavers(p->sim, at->id, old, new);
            *old = *new;
        }
        branches_record(p->sim, at->id, new);
    }
}
