// SPDX-License-Identifier: Apache-2.0
/*
 * Draining and removing nodes. The node's state in the metadata does most of the work: placement moves
 * away everything from nodes that are not ALIVE, under any leading controller. This file checks whether a
 * node can be drained or removed, gives up its copies if an operator accepts that, and completes the removal.
 */
#include <stdio.h>

#include "cluster/control/control_private.h"
#include "cluster/control/operation.h"

/* ---- partitions that wait for a dead node alone ---- */

enum fate {
    FATE_OTHER,   /* the partition does not need the node, or needs further nodes too */
    FATE_HALVED,  /* it has one other replica, which runs, and took part in every commit */
    FATE_EMPTIED, /* it has no other replica */
};

/* Whether the partition waits for this node, and how it could go on without. Sets *survivor for FATE_HALVED. */
static enum fate fate_without(const struct control *c, const struct metadata_node *n,
                              const struct metadata_partition *p, member_t *survivor) {
    const struct replica_record *r = &p->record;
    const struct replica_set *set = r->activating ? &r->previous : &r->current;
    if (detector_node(c->d, n->id) != DETECTOR_DEAD || set->count > 2)
        return FATE_OTHER;
    uint32_t others = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        if (metadata_node_of(c->m, set->members[i], NULL) == n)
            continue;
        others++;
        *survivor = set->members[i];
    }
    if (others == 0)
        return FATE_EMPTIED;
    return others < set->count && control_usable(c, *survivor) ? FATE_HALVED : FATE_OTHER;
}

/* A drained node is expected back, so a drain never gives up the only copy of stored messages. */
static enum fate fate_of(const struct control *c, const struct command *request,
                         const struct metadata_partition *p, member_t *survivor) {
    enum fate fate = fate_without(c, metadata_node_named(c->m, request->node_state.name), p, survivor);
    bool is_awaited = request->node_state.state == NODE_DRAINING && !control_volatile(c, p);
    return fate == FATE_EMPTIED && is_awaited ? FATE_OTHER : fate;
}

/* The node that the request drains or removes; NULL: none, and applying the request reports any error. */
static const struct metadata_node *leaver_of(const struct control *c, const struct command *request) {
    const struct metadata_node *n = metadata_node_named(c->m, request->node_state.name);
    enum node_state to = request->node_state.state;
    if (!n || (to != NODE_DRAINING && to != NODE_LEAVING))
        return NULL;
    bool is_last = n->state == NODE_ALIVE && !metadata_is_away(c->m, n) && metadata_nodes_usable(c->m) == 1;
    return is_last ? NULL : n;
}

void control_give_up_node(struct control *c, const struct command *request, usec_t now,
                          struct control_effects *fx) {
    const struct metadata_partition *p = NULL;
    if (!request->node_state.accepts_loss || !leaver_of(c, request))
        return;
    while ((p = metadata_partition_next(c->m, p ? p->id : 0))) {
        member_t survivor = 0;
        enum fate fate = fate_of(c, request, p, &survivor);
        struct watch *w = watch_of(c, p->id);
        if (fate == FATE_HALVED)
            control_recover(c, p, survivor, now, fx);
        else if (fate == FATE_EMPTIED && w && !w->op)
            restart_elsewhere(c, w, "an operator gave up its only copy", now);
    }
}

/* ---- whether a node may leave ---- */

/* Partitions of the node that cannot be moved safely. */
struct obstacles {
    size_t halved, emptied; /* by their fate */
    const struct metadata_partition *first_emptied;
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

static struct obstacles obstacles_of(const struct control *c, const struct command *request) {
    const struct metadata_node *n = metadata_node_named(c->m, request->node_state.name);
    struct obstacles o = {0};
    const struct metadata_partition *p = NULL;
    while ((p = metadata_partition_next(c->m, p ? p->id : 0))) {
        enum fate fate = fate_of(c, request, p, &(member_t){0});
        if (fate == FATE_HALVED)
            o.halved++;
        else if (fate == FATE_EMPTIED && !o.emptied++)
            o.first_emptied = p;
        else if (fate == FATE_OTHER && n->state != request->node_state.state)
            count_obstacles(c, n, p, &o);
    }
    return o;
}

static enum err ask_for_consent(const struct control *c, const struct metadata_node *n,
                                const struct obstacles *o, struct err_detail *detail) {
    char name[NAME_BYTES_MAX + 16];
    if (o->emptied)
        return err_set(detail, ERR_UNSAFE,
                       "node %s is down: start it, or add --accept-loss to lose all messages of the %zu "
                       "partitions that have no other copy, first %s",
                       n->info.name, o->emptied, control_name(c, o->first_emptied, name));
    return err_set(detail, ERR_UNSAFE,
                   "node %s is down, and has one of the two copies of %zu partitions: start it, or add "
                   "--accept-loss to go on with the other copy",
                   n->info.name, o->halved);
}

enum err control_may_leave(const struct control *c, const struct command *request,
                           struct err_detail *detail) {
    const struct metadata_node *n = leaver_of(c, request);
    char name[NAME_BYTES_MAX + 16];
    if (!n)
        return ERR_OK;
    struct obstacles o = obstacles_of(c, request);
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
    if ((o.halved || o.emptied) && !request->node_state.accepts_loss)
        return ask_for_consent(c, n, &o, detail);
    return ERR_OK;
}

/* ---- the end of a removal ---- */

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
