// SPDX-License-Identifier: Apache-2.0
/* Nodes that crash while the cluster forms, join later, are drained, removed or wiped, and return as new
 * nodes. */
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "clients.h"
#include "damage.h"

enum {
    REQUEST_US = 200000,    /* the operator repeats a request after this time */
    FORMING_US_MAX = 40000, /* most clusters have formed after this time */
    FORMING_DEATHS_MAX = 4,
    REMOVE_NODES_MIN = 4 /* three nodes remain, and so do three voters */
};

static const struct metadata_node *node_record(struct sim *s, int node) {
    struct process *p = sim_leading_controller(s);
    return p ? metadata_node_named(controller_metadata(p), s->nodes[node].name) : NULL;
}

void members_set_state(struct sim *s, int node, enum node_state state) {
    struct process *p = sim_leading_controller(s);
    struct command command = {.type = COMMAND_NODE_STATE, .node_state = {.state = state}};
    if (!p)
        return;
    strcpy(command.node_state.name, s->nodes[node].name);
    controller_request(p, &command);
}

/* ---- deaths while the cluster forms ---- */

static void on_forming_death(struct sim *s, struct event *e) {
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    (void)e;
    if (!s->nodes[node].on)
        return;
    sim_count(s, FAULT_forming_death);
    switch (rng_below(&s->rng, 3)) {
    case 0:
        process_kill(sim_controller(s, node), "killed");
        break;
    case 1:
        node_kill(s, node);
        break;
    default:
        node_power_off(s, node, sim_between(&s->rng, 10 * USEC_MS, 500 * USEC_MS));
    }
}

void members_form(struct sim *s) {
    if (s->swarm.interval[FAULT_join])
        s->nodes[s->nodes_count - 1].joins = true;
    for (int i = 0; i < s->nodes_count; i++)
        s->nodes[i].on = !s->nodes[i].joins;
    if (!s->swarm.interval[FAULT_forming_death])
        return;
    for (uint64_t n = 1 + rng_below(&s->rng, FORMING_DEATHS_MAX); n > 0; n--)
        sim_at(s, sim_between(&s->rng, 0, FORMING_US_MAX), on_forming_death);
}

/* ---- a node joins ---- */

void members_join(struct sim *s) {
    int node = s->nodes_count - 1;
    if (s->nodes[node].on || s->nodes[node].joined)
        return;
    sim_count(s, FAULT_join);
    sim_trace(s, "%s joins", s->nodes[node].name);
    s->nodes[node].on = s->nodes[node].joined = true;
    s->nodes[node].downgraded = s->nodes[node].level < RELEASE_LEVEL; /* it may be too old for the cluster */
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].node == node)
            process_start(&s->processes[i]);
}

/* ---- a node is removed, and joins again ---- */

void members_replace_disks(struct sim *s, int node) {
    s->nodes[node].recorded_level = 0;
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].node == node && s->processes[i].disk)
            damage_replace_disk(&s->processes[i]);
}

/* It returns with empty disks, like new hardware with the old name. */
static void rejoin_empty(struct sim *s, int node) {
    s->nodes[node].being_removed = false;
    sim_count(s, FAULT_remove);
    sim_trace(s, "%s is removed, and joins again with an empty disk", s->nodes[node].name);
    node_power_off(s, node, sim_between(&s->rng, 10 * USEC_MS, s->swarm.outage_max));
    members_replace_disks(s, node);
}

/* True if the current identity of the node is removed. Only with new disks can it return. */
static bool is_removed(struct sim *s, int node, const struct metadata_node *n) {
    struct process *own = sim_controller(s, node), *leading = sim_leading_controller(s);
    bool votes = !leading || controller_voter(leading, own->self); /* its disk is still needed */
    return n->state == NODE_LEFT && own->up && !votes && n->info.controller == own->self;
}

/* Runs until the end: an earlier request may be committed late and remove the node a second time. After the
 * node has joined again, no removal is requested. */
static void on_remove(struct sim *s, struct event *e) {
    int node = (int)e->a;
    bool again = e->b;
    const struct metadata_node *n = node_record(s, node);
    struct event *next = sim_at(s, s->now + REQUEST_US, on_remove);
    next->a = (uint64_t)node;
    next->b = again;
    if (!n)
        return;
    if (is_removed(s, node, n)) {
        next->b = true;
        rejoin_empty(s, node);
    } else if (!again && n->state != NODE_LEFT) {
        members_set_state(s, node, NODE_LEAVING);
    }
}

void members_remove(struct sim *s) {
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    const struct metadata_node *n = node_record(s, node);
    int staying = 0; /* without those that are being removed, even if they are still alive */
    for (int i = 0; i < s->nodes_count; i++) {
        const struct metadata_node *other = node_record(s, i);
        staying += other && other->state == NODE_ALIVE && !s->nodes[i].being_removed;
    }
    if (n && n->state == NODE_ALIVE && staying >= REMOVE_NODES_MIN && !s->nodes[node].removed)
        members_remove_node(s, node);
}

bool members_has_replicas(struct sim *s, int node) {
    struct process *c = sim_leading_controller(s);
    const struct metadata_partition *p = NULL;
    if (!c)
        return true;
    while ((p = metadata_partition_next(controller_metadata(c), p ? p->id : 0)))
        for (int i = 0; i < s->shards_per_node; i++)
            if (metadata_holds(&p->record, sim_shard(s, node, i)->self))
                return true;
    return false;
}

void members_remove_node(struct sim *s, int node) {
    sim_trace(s, "remove %s", s->nodes[node].name);
    s->nodes[node].removed = s->nodes[node].being_removed = true;
    members_set_state(s, node, NODE_LEAVING);
    sim_at(s, s->now + REQUEST_US, on_remove)->a = (uint64_t)node;
}

bool members_settled(struct sim *s, char *reason, size_t size) {
    for (int i = 0; i < s->nodes_count; i++) {
        const struct metadata_node *n = node_record(s, i);
        if (n && n->state == NODE_ALIVE)
            continue;
        snprintf(reason, size, "node %s is %s", s->nodes[i].name,
                 !n                      ? "not in"
                 : n->state == NODE_LEFT ? "left"
                                         : "draining");
        return false;
    }
    return true;
}
