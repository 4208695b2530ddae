// SPDX-License-Identifier: Apache-2.0
/* Compares the health of the replicas with what a controller believes of it. */
#include "beliefs.h"
#include "cluster/control/control_private.h"
#include "cluster/liveness/faults.h"
#include "journal/holes.h"

static void compare_copy(struct inquiry *q, struct process *shard, const struct partition *copy) {
    struct control *control = truth_control_of(sim_controller(q->sim, q->node));
    const struct copy_fault *believed = fault_of(control_usage(control), shard->self, copy->id);
    bool is_whole = !replica_damaged(copy->replica);
    bool is_damaged = !is_whole && !replica_tail_suspect(copy->replica);
    bool has_holes = journal_hole_from(shard->journal, copy->id, 1) != 0;
    if (is_damaged && !believed->damaged)
        beliefs_mistake(q, "takes the damaged p%d on %s for healthy", (int)copy->id, shard->name);
    if (is_whole && (believed->damaged || believed->stopped))
        beliefs_mistake(q, "takes the healthy p%d on %s for damaged or stopped", (int)copy->id, shard->name);
    if (has_holes != believed->has_holes)
        beliefs_mistake(q, "is wrong about the holes of p%d on %s", (int)copy->id, shard->name);
    const struct watch *watch = q->node == q->leader->node ? watch_of(control, copy->id) : NULL;
    if (is_whole && watch && replica_set_has(&watch->damaged, shard->self))
        beliefs_mistake(q, "waits for the repair of the healthy p%d on %s", (int)copy->id, shard->name);
}

void compare_copies(struct inquiry *q) {
    PARTITIONS_EACH(q->metadata, p) {
        for (uint32_t i = 0; i < p->record.current.count; i++) {
            struct process *shard = truth_process_of(q->sim, p->record.current.members[i]);
            if (shard && beliefs_is_partner(q, shard->node) && shard_partition(shard, p->id))
                compare_copy(q, shard, shard_partition(shard, p->id));
        }
    }
}
