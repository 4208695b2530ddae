// SPDX-License-Identifier: Apache-2.0
/* One node, or all, lose power and return with addresses from a pool, which has one more than there are
 * nodes. Each start reads a corrected configuration. */
#include "moves.h"

enum { SPARE_HOST = 190 };
enum { SEEDS_OF_10000 = 800, ALL_OF_10000 = 3000 };

void moves_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    struct rng dice = {s->seed ^ 0xD6E8FEB86659FD93u}; /* so that other seeds do not change */
    bool has_joiners =
        w->interval[FAULT_join] || w->interval[FAULT_remove]; /* their one `join` may be gone */
    if (w->theme <= THEME_big && !has_joiners && sim_chance(&dice, SEEDS_OF_10000))
        w->interval[FAULT_move] = sim_between(&dice, w->faults_duration / 6, w->faults_duration);
}

unsigned node_host(const struct sim *s, int node) {
    return s->nodes[node].host ? s->nodes[node].host : (unsigned)node + 1;
}

int node_at_host(const struct sim *s, unsigned host) {
    for (int node = 0; node < 2 * s->nodes_count; node++)
        if (node_host(s, node) == host)
            return node;
    return -1;
}

void moves_draw_host(struct sim *s, int node) {
    struct rng dice = {s->seed ^ ((uint64_t)s->now * SIM_NODES_MAX + (uint64_t)node)};
    unsigned host;
    int owner;
    do {
        unsigned place = (unsigned)rng_below(&dice, (uint64_t)s->nodes_count + 1);
        host = place ? place : SPARE_HOST;
        owner = node_at_host(s, host);
    } while (owner >= 0 && s->nodes[owner].on);
    if (owner >= 0 && owner != node) {
        sim_count(s, RARE_address_taken);
        s->nodes[owner].host = node_host(s, node);
        sim_trace(s, "%s is left with " SIM_HOST, s->nodes[owner].name, node_host(s, owner));
    }
    s->nodes[node].host = host;
    sim_trace(s, "%s moves to " SIM_HOST, s->nodes[node].name, host);
}

static void move_node(struct sim *s, int node) {
    node_power_off(s, node, sim_between(&s->rng, 100 * USEC_MS, s->swarm.outage_max));
    moves_draw_host(s, node);
}

void moves_inject(struct sim *s) {
    sim_count(s, FAULT_move);
    if (!sim_chance(&s->rng, ALL_OF_10000)) {
        move_node(s, (int)rng_below(&s->rng, (uint64_t)s->nodes_count));
        return;
    }
    sim_count(s, RARE_all_moved);
    for (int node = 0; node < s->nodes_count; node++)
        move_node(s, node);
}
