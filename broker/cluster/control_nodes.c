// SPDX-License-Identifier: Apache-2.0
/*
 * Draining and removing nodes. The node's state in the metadata does most of the work: placement moves
 * away everything from nodes that are not ALIVE, under any leading controller. This file checks whether a
 * node can be drained or removed, and completes the removal.
 */
#include <stdio.h>

#include "cluster/control_private.h"
#include "cluster/operation.h"
#include "cluster/rescue.h"

/* Partitions of the node that cannot be moved safely. */
struct obstacles {
    size_t stuck;    /* without a majority now, so they cannot be moved */
    size_t stranded; /* would have no majority on the remaining nodes */
    const struct metadata_partition *first;
    member_t idle; /* a replica of `first` that runs, but stores nothing; 0: none */
};

static void count_obstacles(const struct control *c, const struct metadata_node *leaving,
                            const struct metadata_partition *p, struct obstacles *out) {
    const struct replica_set *set = &p->record.current;
    uint32_t stay = 0, usable = 0;
    member_t idle = 0;
    bool leaving_helps = detector_usable(detector_node(c->d, leaving->id));
    for (uint32_t i = 0; i < set->count; i++) {
        if (metadata_node_of(c->m, set->members[i], NULL) == leaving)
            continue;
        stay++;
        if (!control_usable(c, set->members[i]))
            continue;
        if (leaving_helps && !control_fitness(c, FIT_TO_REMAIN, set->members[i], p->id).allowed)
            idle = set->members[i];
        else
            usable++;
    }
    if (stay == set->count)
        return;
    uint32_t fresh = 0, room = set->count - stay; /* other nodes that could hold its replica */
    for (size_t i = 0; i < metadata_nodes_count(c->m) && fresh < room; i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        bool has = n == leaving || metadata_is_away(c->m, n) || !control_may_receive(c, n);
        for (uint32_t k = 0; k < set->count && !has; k++)
            has = metadata_node_of(c->m, set->members[k], NULL) == n;
        fresh += !has;
    }
    bool stuck = !detector_majority(c->d, set), stranded = (usable + fresh) * 2 <= stay + fresh;
    out->stuck += stuck;
    out->stranded += !stuck && stranded;
    if ((stuck || stranded) && !out->first)
        out->first = p;
    if (out->first == p)
        out->idle = idle;
}

enum err control_may_leave(const struct control *c, const struct command *request,
                           struct err_detail *detail) {
    const struct metadata_node *n = metadata_node_named(c->m, request->node_state.name);
    enum node_state to = request->node_state.state;
    struct obstacles o = {0};
    char name[NAME_BYTES_MAX + 16];
    if (!n || n->state == to || (to != NODE_DRAINING && to != NODE_LEAVING))
        return ERR_OK; /* applying it reports the error */
    if (n->state == NODE_ALIVE && !metadata_is_away(c->m, n) && metadata_nodes_usable(c->m) == 1)
        return ERR_OK; /* the same: the last node is refused */
    const struct metadata_partition *p = NULL;
    while ((p = metadata_partition_next(c->m, p ? p->id : 0)))
        if (to != NODE_LEAVING || !rescue_awaits_heir(p)) /* that one starts empty: control_volatile.c */
            count_obstacles(c, n, p, &o);
    const struct down_nodes down = operation_down_nodes(c->m, c->d, metadata_is_away(c->m, n), n);
    char which[DOWN_NAMES_BYTES + 4] = "";
    if (down.count)
        snprintf(which, sizeof which, " (%s)", down.names);
    if (o.stuck)
        return err_set(
            detail, ERR_UNSAFE,
            "node %s holds %zu partitions that have no majority and cannot move, first %s: start the "
            "nodes that are down%s, or use 'mailbox recover' or 'mailbox delete'",
            n->info.name, o.stuck, control_name(c, o.first, name), which);
    if (o.stranded && o.idle)
        return err_set(detail, ERR_UNSAFE,
                       "node %s: this would leave %zu partitions without a majority, first %s: its replica on "
                       "node %s waits for room or is stopped, see 'mailroom cluster status'",
                       n->info.name, o.stranded, control_name(c, o.first, name), control_node(c, o.idle));
    if (o.stranded)
        return err_set(
            detail, ERR_UNSAFE,
            "node %s: this would leave %zu partitions without a majority, first %s: start or remove the "
            "nodes that are down first%s",
            n->info.name, o.stranded, control_name(c, o.first, name), which);
    return ERR_OK;
}

/* Whether the node has replicas to delete, and can still be asked to. */
static bool drops_pending(const struct control *c, const struct metadata_node *n) {
    for (size_t i = 0; i < metadata_drops_count(c->m); i++) {
        member_t member = metadata_drop_at(c->m, i)->member;
        if (metadata_node_of(c->m, member, NULL) == n && control_usable(c, member))
            return true;
    }
    return false;
}

void control_remove_nodes(struct control *c, struct control_effects *fx) {
    for (size_t i = 0; i < metadata_nodes_count(c->m); i++) {
        const struct metadata_node *n = metadata_node_at(c->m, i);
        struct command command = {.type = COMMAND_NODE_STATE, .node_state = {.state = NODE_LEFT}};
        if (n->state != NODE_LEAVING || drops_pending(c, n) || metadata_node_holds(c->m, n))
            continue;
        snprintf(command.node_state.name, sizeof command.node_state.name, "%s", n->info.name);
        control_log(c, fx, LOG_DEBUG, "node %s: holds no replicas any more, leaving the cluster",
                    n->info.name);
        control_propose(c, &command, fx);
    }
}
