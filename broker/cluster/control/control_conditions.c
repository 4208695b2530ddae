// SPDX-License-Identifier: Apache-2.0
/* The source of each condition of fitness.h. */
#include "cluster/control/control_private.h"
#include "cluster/liveness/faults.h"
#include "cluster/liveness/waits.h"

static conditions_t when(bool holds, enum member_condition condition) {
    return holds ? condition : 0;
}

static conditions_t of_shard(const struct control *c, member_t member, usec_t now) {
    const struct shard_usage *shard = usage_of_shard(&c->usage, member);
    enum detector_health health = detector_member(c->d, member);
    conditions_t found = when(!detector_usable(health), CONDITION_DOWN);
    found |= when(health == DETECTOR_SUSPECT, CONDITION_SUSPECT);
    found |= when(control_leaving(c, member), CONDITION_LEAVING);
    found |= when(now < shard->shunned_until, CONDITION_FAILED);
    found |= when(shard->disk_full, CONDITION_FULL);
    found |= when(now < shard->stalled_until, CONDITION_STALLED);
    found |= when(shard->folder_gone, CONDITION_FOLDER_GONE);
    found |= when(shard->waits_count > shard->optional_waits, CONDITION_ANY_WAITS);
    found |= when(shard->stopped_count > 0, CONDITION_ANY_STOPPED);
    return found;
}

static conditions_t of_node(const struct control *c, const struct metadata_node *node) {
    enum detector_health health = detector_node(c->d, node->id);
    conditions_t found = when(!detector_usable(health), CONDITION_NODE_DOWN);
    found |= when(health == DETECTOR_SUSPECT, CONDITION_NODE_SUSPECT);
    found |= when(node->state != NODE_ALIVE, CONDITION_NODE_DRAINED);
    found |= when(node->id == c->sick, CONDITION_NODE_SICK);
    return found;
}

static conditions_t of_copy(const struct control *c, member_t member, uint64_t partition) {
    const struct watch *watch = watch_of(c, partition);
    const struct copy_fault *fault = fault_of(&c->usage, member, partition);
    const struct copy_wait *wait = usage_waits(&c->usage, member, partition);
    conditions_t found = when(watch && replica_set_has(&watch->damaged, member), CONDITION_COPY_IN_REPAIR);
    found |= when(fault->damaged || fault->holes_last, CONDITION_COPY_FLAWED);
    found |= when(wait && wait->lacks_bytes, CONDITION_COPY_NO_DISK);
    found |= when(wait && !wait->lacks_bytes, CONDITION_COPY_NO_MEMORY);
    found |= when(fault->stopped, CONDITION_COPY_STOPPED);
    found |= when(fault->reads, CONDITION_COPY_READS);
    found |= when(watch && control_crashed_on(c, watch, member), CONDITION_COPY_CRASHED);
    return found;
}

conditions_t control_conditions(const struct control *c, member_t member, uint64_t partition, usec_t now) {
    const struct metadata_node *node = metadata_node_of(c->m, member, NULL);
    conditions_t found = of_shard(c, member, now);
    if (node)
        found |= of_node(c, node);
    if (partition)
        found |= of_copy(c, member, partition);
    return found;
}

conditions_t control_node_conditions(const struct control *c, const struct metadata_node *node, usec_t now) {
    conditions_t found = of_node(c, node);
    found |= when(waits_of_voters(&c->usage, c->m, &node->info).count > 0, CONDITION_NODE_WAITS);
    for (uint32_t i = 0; i < node->info.shards_count; i++)
        found |= of_shard(c, node->info.shards[i], now);
    return found;
}

struct fitness control_fitness(const struct control *c, enum duty duty, member_t member, uint64_t partition) {
    return fitness_for(duty, control_conditions(c, member, partition, c->now));
}

bool control_may_receive(const struct control *c, const struct metadata_node *node) {
    return fitness_for(FIT_TO_RECEIVE, of_node(c, node)).allowed;
}
