// SPDX-License-Identifier: Apache-2.0
/* One node, or all, lose power and return at other addresses. Each start reads a corrected configuration. */
#include "moves.h"

enum { HOSTS_PER_MOVE = 10, HOSTS_PER_NODE = 19 }; /* within the last byte of an address */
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
    return s->nodes[node].moves % HOSTS_PER_NODE * HOSTS_PER_MOVE + (unsigned)node + 1;
}

int node_at_host(const struct sim *s, unsigned host) {
    for (int node = 0; node < 2 * s->nodes_count; node++)
        if (node_host(s, node) == host)
            return node;
    return -1;
}

static void move_node(struct sim *s, int node) {
    node_power_off(s, node, sim_between(&s->rng, 100 * USEC_MS, s->swarm.outage_max));
    s->nodes[node].moves++;
    sim_trace(s, "%s moves to " SIM_HOST, s->nodes[node].name, node_host(s, node));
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
