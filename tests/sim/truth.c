// SPDX-License-Identifier: Apache-2.0
#include "truth.h"

#include "check.h"
#include "controller/process.h"

bool truth_runs(const struct process *p) {
    return p->up && !p->finished && !p->is_too_old && p->frozen_until <= p->sim->now;
}

struct process *truth_process_of(struct sim *s, member_t member) {
    for (struct process *p = s->processes; p < s->processes + s->processes_count; p++)
        if (p->up && p->disk && p->self == member)
            return p;
    return NULL;
}

bool truth_is_silent(const struct process *p, int node) {
    const struct sim *s = p->sim;
    return !truth_runs(p) || s->cut[CUT_ALL][p->node][node] || s->cut[CUT_LASTING][p->node][node];
}

static bool node_works(struct sim *s, int node) {
    for (const struct process *p = sim_controller(s, node); p <= sim_gateway(s, node); p++)
        if (!truth_runs(p) || p->stalled_until > s->now || p->reads_hang_until > s->now)
            return false;
    return s->nodes[node].reads_fail_until <= s->now;
}

static bool path_works(const struct sim *s, int from, int to) {
    const struct sim_path *path = &s->paths[from][to];
    for (int kind = 0; kind < CUTS; kind++)
        if (s->cut[kind][from][to])
            return false;
    return !path->bytes_per_s && !path->latency && !path->frame_bytes_max && !path->packets_lost;
}

bool truth_are_connected(struct sim *s, int a, int b) {
    return node_works(s, a) && node_works(s, b) && path_works(s, a, b) && path_works(s, b, a);
}

static bool hears_majority(const struct process *controller) {
    const struct replica_set *voters = controller_voters(controller);
    uint32_t heard = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        const struct process *voter = truth_process_of(controller->sim, voters->members[i]);
        heard += voter && !truth_is_silent(voter, controller->node);
    }
    return heard * 2 > voters->count;
}

bool truth_is_cut_off(struct sim *s, int node) {
    for (int other = 0; other < s->nodes_count; other++) {
        const struct process *controller = sim_controller(s, other);
        if (!truth_is_silent(controller, node) && hears_majority(controller))
            return false;
    }
    return true;
}

static bool is_registered(struct sim *s, const struct metadata *m, int node) {
    const struct metadata_node *n = metadata_node_named(m, s->nodes[node].name);
    if (!n || n->state == NODE_LEFT || n->info.controller != sim_controller(s, node)->self)
        return false;
    for (int i = 0; i < s->shards_per_node; i++)
        if (n->info.shards[i] != sim_shard(s, node, i)->self)
            return false;
    return true;
}

struct process *truth_controller_for(struct sim *s, int node) {
    struct process *leader = checker_leader(s, GROUP_PARTITION, check_log(s, GROUP_PARTITION)->active_epoch);
    if (!leader || !truth_are_connected(s, leader->node, node) || !controller_leads(leader))
        return NULL;
    return is_registered(s, controller_metadata(leader), node) ? leader : NULL;
}

struct process *truth_leader_of(struct sim *s, const struct metadata_partition *p) {
    struct process *shard = truth_process_of(s, p->record.leader);
    const struct partition *copy = shard && truth_runs(shard) ? shard_partition(shard, p->id) : NULL;
    if (!copy || !mailbox_leading(copy->mailbox))
        return NULL;
    return replica_epoch(copy->replica) == p->record.epoch ? shard : NULL;
}

static bool reaches_most_of(const struct process *leader, const struct metadata_partition *p,
                            const struct replica_set *set) {
    uint32_t reached = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        struct process *member = truth_process_of(leader->sim, set->members[i]);
        if (!member || !truth_are_connected(leader->sim, leader->node, member->node))
            continue;
        const struct partition *copy = shard_partition(member, p->id);
        reached += copy && replica_counts(copy->replica) && replica_promise(copy->replica) <= p->record.epoch;
    }
    return reached * 2 > set->count;
}

bool truth_has_majority(const struct process *leader, const struct metadata_partition *p) {
    if (p->record.activating && !reaches_most_of(leader, p, &p->record.previous))
        return false;
    return reaches_most_of(leader, p, &p->record.current);
}

struct control *truth_control_of(const struct process *controller) {
    return controller->controller->controller.control;
}
