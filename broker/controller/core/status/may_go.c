// SPDX-License-Identifier: Apache-2.0
/*
 * Whether a node may stop now: without it, the voters and each partition keep a majority of members that are
 * up, have caught up, and can read all their data.
 */
#include <inttypes.h>
#include <stdio.h>

#include "cluster/liveness/waits.h"
#include "controller/core/status/layer.h"
#include "model/status/states.h"

enum { TEXT_BYTES = NAME_BYTES_MAX + 256 };

/* By node id - 1. */
struct need {
    bool counts; /* it is up and has caught up */
    bool as_voter;
    uint64_t partitions;
    const struct metadata_partition *first, *last;
    const struct replica_set *first_set;
};

static bool has_caught_up(struct controller *c, const struct metadata_node *n) {
    const struct peer *p = controllers_member(c, n->info.controller);
    if (n->info.controller == c->self)
        return c->readiness.counts;
    return p && p->link && !p->behind && readiness_reaches(c, p) &&
           detector_member(c->detector, p->member) == DETECTOR_UP;
}

static bool node_counts(struct controller *c, const struct metadata_node *n) {
    conditions_t conditions = control_node_conditions(c->control, n, controller_now(c));
    if (!has_caught_up(c, n))
        conditions |= CONDITION_NODE_BEHIND;
    return fitness_for(FIT_TO_COVER, conditions).allowed;
}

/* p NULL: the voters, which have only their nodes' conditions. */
static conditions_t copy_conditions(const struct controller *c, member_t member,
                                    const struct metadata_partition *p) {
    return p ? control_conditions(c->control, member, p->id, controller_now(c)) : 0;
}

static bool member_counts(const struct controller *c, const struct need *needs, member_t member,
                          const struct metadata_partition *p) {
    const struct metadata_node *n = metadata_node_of(c->metadata, member, NULL);
    return n && needs[n->id - 1].counts && fitness_for(FIT_TO_COVER, copy_conditions(c, member, p)).allowed;
}

/* Marks the nodes without which the set has no majority. p NULL: the voters. */
static void mark_needed(const struct controller *c, struct need *needs, const struct replica_set *set,
                        const struct metadata_partition *p) {
    uint32_t counting = 0;
    for (uint32_t i = 0; i < set->count; i++)
        counting += member_counts(c, needs, set->members[i], p);
    if (counting > set->count / 2 + 1)
        return; /* any one member may go */
    for (uint32_t i = 0; i < set->count; i++) {
        const struct metadata_node *n = metadata_node_of(c->metadata, set->members[i], NULL);
        struct need *need = n ? &needs[n->id - 1] : NULL;
        if (!need || (counting - member_counts(c, needs, set->members[i], p)) * 2 > set->count)
            continue;
        need->as_voter |= !p;
        if (!p || need->last == p)
            continue;
        need->last = p;
        if (!need->partitions++) {
            need->first = p;
            need->first_set = set;
        }
    }
}

/* Why the other members of the set are too few, as a message part. */
static const char *cause(struct controller *c, const struct need *needs, const struct metadata_node *leaving,
                         const struct replica_set *set, const struct metadata_partition *p) {
    char *text = controller_part(c, TEXT_BYTES);
    for (uint32_t i = 0; i < set->count; i++) {
        const struct metadata_node *n = metadata_node_of(c->metadata, set->members[i], NULL);
        if (!n)
            return "what a replaced disk held is not back yet";
        if (n == leaving || member_counts(c, needs, set->members[i], p))
            continue;
        bool up = detector_node(c->detector, n->id) == DETECTOR_UP;
        struct node_waits waits = waits_of_voters(control_usage(c->control), c->metadata, &n->info);
        conditions_t conditions = control_node_conditions(c->control, n, controller_now(c));
        conditions |= copy_conditions(c, set->members[i], p);
        const char *lag = "has not caught up";
        if (waits.count)
            lag = waits.lacks_bytes ? "waits for disk space" : "waits for memory";
        if (conditions & CONDITION_STALLED)
            lag = "has a stalled disk";
        if (conditions & CONDITION_FOLDER_GONE)
            lag = "has lost its data folder";
        if (conditions & CONDITION_COPY_FLAWED)
            lag = "has a damaged copy";
        if (conditions & CONDITION_COPY_STOPPED)
            lag = "has stopped its replica after crashes";
        snprintf(text, TEXT_BYTES, "node %s %s", n->info.name, up ? lag : "is down");
        return text;
    }
    return set->count == 1 ? "there is only one" : "there are only two";
}

/* "": it may go. */
static char *why_not(struct controller *c, const struct need *needs, const struct metadata_node *n) {
    const struct need *need = &needs[n->id - 1];
    struct replica_set voters = readiness_voters(c);
    char *text = controller_part(c, TEXT_BYTES);
    if (!controller_confirmed(c))
        snprintf(text, TEXT_BYTES, "node %s cannot tell: it has no contact with a controller",
                 c->config->node);
    else if (need->partitions)
        snprintf(text, TEXT_BYTES,
                 "%" PRIu64 " partition%s would have no majority of replicas" WHY_NOT_EXAMPLE "%s/%u: %s",
                 need->partitions, need->partitions == 1 ? "" : "s",
                 metadata_mailbox(c->metadata, need->first->mailbox)->name, need->first->number,
                 cause(c, needs, n, need->first_set, need->first));
    else if (need->as_voter)
        snprintf(text, TEXT_BYTES, "the cluster would have no majority of voters: %s",
                 cause(c, needs, n, &voters, NULL));
    return text;
}

void may_go_add(struct controller *c, Mr__ClusterStatus *status) {
    const struct metadata *m = c->metadata;
    const struct metadata_partition *p = NULL;
    struct replica_set voters = readiness_voters(c);
    struct need *needs = controller_part(c, metadata_nodes_count(m) * sizeof *needs);
    for (size_t i = 0; i < metadata_nodes_count(m); i++)
        needs[i].counts = node_counts(c, metadata_node_at(m, i));
    mark_needed(c, needs, &voters, NULL);
    while ((p = metadata_partition_next(m, p ? p->id : 0))) {
        if (p->record.activating)
            mark_needed(c, needs, &p->record.previous, p);
        mark_needed(c, needs, &p->record.current, p);
    }
    for (size_t i = 0; i < status->n_nodes; i++) {
        Mr__NodeStatus *out = status->nodes[i];
        const struct metadata_node *n = metadata_node_named(m, out->name);
        out->why_not = why_not(c, needs, n);
        out->may_go = !out->why_not[0];
        out->drained =
            state_is(out->state, STATE_DRAINING) && n->state == NODE_DRAINING && !metadata_node_holds(m, n);
    }
}
