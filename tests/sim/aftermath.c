// SPDX-License-Identifier: Apache-2.0
/*
 * When no new faults come, the lasting ones stay: damage, small disks, narrow paths, and in some seeds a node
 * that is gone or cannot read. Clients must finish their work all the same, if a majority and a good copy
 * remain. Only then does an operator repair the hardware, so that all replicas can become complete.
 */
#include "copies.h"
#include "damage.h"

enum { LASTING_OF_10000 = 1200, LASTING_AFTER_DAMAGE_OF_10000 = 5000 };

static bool is_cut_off(const struct sim *s, int node) {
    for (int kind = 0; kind < CUTS; kind++)
        for (int other = 0; other < s->nodes_count; other++)
            if (s->cut[kind][node][other] && s->cut[kind][node][(other + 1) % s->nodes_count])
                return true;
    return false;
}

static bool lacks_room(struct sim *s, int node) {
    return space_free(s, node) < 2 * space_reserve(s);
}

static uint64_t failed_nodes(struct sim *s) {
    uint64_t nodes = 0;
    for (int node = 0; node < s->nodes_count; node++) {
        const struct node *n = &s->nodes[node];
        if (n->lost || n->reads_fail_until == USEC_NEVER || is_cut_off(s, node) || lacks_room(s, node))
            nodes |= (uint64_t)1 << node;
    }
    return nodes;
}

static bool can_do_without(struct sim *s, uint64_t nodes) {
    inventory_update_all(s);
    return remains_of_all(s, &(struct supposed){.absent_nodes = nodes}) == REMAINS_ENOUGH;
}

bool aftermath_allows_progress(struct sim *s) {
    return can_do_without(s, failed_nodes(s));
}

void aftermath_begin(struct sim *s) {
    if (s->swarm.theme > THEME_big)
        return;
    if (!sim_chance(&s->rng, s->has_damage ? LASTING_AFTER_DAMAGE_OF_10000 : LASTING_OF_10000))
        return;
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    if (!can_do_without(s, (uint64_t)1 << node))
        return;
    if (sim_chance(&s->rng, 3000)) {
        sim_count(s, FAULT_reads_end);
        damage_fail_reads(s, node, USEC_NEVER);
        return;
    }
    sim_count(s, FAULT_node_gone);
    sim_trace(s, "%s is gone for good", s->nodes[node].name);
    s->nodes[node].gone = true;
    node_lose(s, node);
}

/* New hardware takes the place of a node that is gone, unless the cluster needs the old disks after all. */
static void replace_node(struct sim *s, int node) {
    struct supposed fault = {.process = sim_controller(s, node), .absent_nodes = (uint64_t)1 << node};
    inventory_update_all(s);
    if (remains_of_all(s, &fault) == REMAINS_ENOUGH)
        members_replace_disks(s, node);
    s->nodes[node].gone = false;
}

void aftermath_repair(struct sim *s) {
    sim_trace(s, "the hardware is repaired");
    network_heal(s);
    for (int node = 0; node < s->nodes_count; node++) {
        space_unlimit(s, node);
        if (s->nodes[node].reads_fail_until == USEC_NEVER)
            damage_fail_reads(s, node, s->now);
        if (s->nodes[node].gone)
            replace_node(s, node);
        node_return(s, node);
    }
}
