// SPDX-License-Identifier: Apache-2.0
/* Compares what a node's controller believes with the truth. */
#include "beliefs.h"
#include "controller/process.h"

static struct controller *controller_at(struct sim *s, int node) {
    return &sim_controller(s, node)->controller->controller;
}

/* ---- who leads the cluster ---- */

void compare_former_controller(struct inquiry *q) {
    const struct election *own = controller_at(q->sim, q->node)->election;
    if (!election_leader(own))
        return;
    const struct process *named = truth_process_of(q->sim, election_leader(own));
    if (!named || !election_leading(controller_at(q->sim, named->node)->election))
        beliefs_mistake(q, "names the controller of epoch %llu, which does not lead",
                        (unsigned long long)election_epoch(own));
}

/* /readyz/serving and amqp.close_when_cut_off rest on controller_confirmed. */
void compare_isolation(struct inquiry *q) {
    const struct controller *c = controller_at(q->sim, q->node);
    if (controller_confirmed(c))
        beliefs_mistake(q, "counts as serving, although it is cut off");
    if (election_leader(c->election))
        beliefs_mistake(q, "names a controller, although it is cut off");
    if (c->readiness.state == READINESS_READY)
        beliefs_mistake(q, "is ready, although it is cut off");
}

void compare_isolation_event(struct inquiry *q) {
    if (!controller_at(q->sim, q->node)->leaderless_reported)
        beliefs_mistake(q, "does not report that it has no controller");
}

void compare_controller(struct inquiry *q) {
    const struct controller *c = controller_at(q->sim, q->node);
    if (election_leader(c->election) != q->leader->self)
        beliefs_mistake(q, "does not know that %s is the controller", q->leader->name);
    if (!controller_confirmed(c) || !controller_settled(c))
        beliefs_mistake(q, "does not count as serving, although it reaches %s", q->leader->name);
    if (metadata_index(c->metadata) < metadata_index(q->metadata))
        beliefs_mistake(q, "stays at entry %llu of the metadata",
                        (unsigned long long)metadata_index(c->metadata));
}

/* ---- other nodes ---- */

void compare_peers(struct inquiry *q) {
    struct sim *s = q->sim;
    const struct controller *c = controller_at(s, q->node);
    for (const struct process *p = s->processes; p < s->processes + s->processes_count; p++) {
        if (p->kind == PROCESS_GATEWAY || !p->self)
            continue;
        enum detector_health health = detector_member(c->detector, p->self);
        if (truth_is_silent(p, q->node) && detector_usable(health))
            beliefs_mistake(q, "counts on %s, which is silent", p->name);
        if (!beliefs_is_partner(q, p->node))
            continue;
        if (health != DETECTOR_UP)
            beliefs_mistake(q, "misses %s, which is within reach", p->name);
        const struct peer *peer = controllers_member(c, p->self);
        if (peer && peer->behind == controller_at(s, p->node)->readiness.counts)
            beliefs_mistake(q, "is wrong about whether %s has caught up", p->name);
    }
}

/* ---- readiness ---- */

enum copy_state { COPY_CURRENT, COPY_UNDECIDED, COPY_INCOMPLETE };

static enum copy_state state_of_copy(struct process *shard, const struct metadata_partition *p) {
    struct process *leader = truth_leader_of(shard->sim, p);
    const struct partition *copy = shard_partition(shard, p->id);
    if (!copy || !leader || !truth_has_majority(leader, p) ||
        !truth_are_connected(shard->sim, shard->node, leader->node))
        return COPY_UNDECIDED;
    if (!replica_counts(copy->replica))
        return COPY_INCOMPLETE;
    bool has_all =
        replica_commit(copy->replica) >= replica_last_index(shard_partition(leader, p->id)->replica);
    return has_all ? COPY_CURRENT : COPY_UNDECIDED;
}

static enum copy_state worst_copy(const struct inquiry *q) {
    enum copy_state worst = COPY_CURRENT;
    PARTITIONS_EACH(q->metadata, p) {
        for (int i = 0; i < q->sim->shards_per_node; i++) {
            struct process *shard = sim_shard(q->sim, q->node, i);
            if (replica_set_has(&p->record.current, shard->self))
                worst = MAX(worst, state_of_copy(shard, p));
        }
    }
    return worst;
}

/* A node waits until each controller that it hears has reached its shards. */
static bool has_half_working_peer(const struct inquiry *q) {
    for (int other = 0; other < q->sim->nodes_count; other++)
        if (!beliefs_is_partner(q, other) && !truth_is_silent(sim_controller(q->sim, other), q->node))
            return true;
    return false;
}

void compare_readiness(struct inquiry *q) {
    const struct readiness *believed = &controller_at(q->sim, q->node)->readiness;
    enum copy_state worst = worst_copy(q);
    if (worst == COPY_INCOMPLETE && believed->counts)
        beliefs_mistake(q, "counts as caught up, although a replica is incomplete");
    if (worst != COPY_CURRENT || believed->state == READINESS_READY || has_half_working_peer(q))
        return;
    /* Until the whole cluster has recovered, a node that has caught up may wait for a copy or a vote. */
    if (!believed->counts || faults_settled(q->sim, NULL, 0))
        beliefs_mistake(q, "is not ready without cause: %s", believed->reason);
}
