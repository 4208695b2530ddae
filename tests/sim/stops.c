// SPDX-License-Identifier: Apache-2.0
/*
 * Planned stops, in the supervisor's order: the shards hand over and record a clean stop, then the gateway
 * ends, then the controller. A controller may return its node's lease; late.c checks that nobody holds it.
 */
#include "scripts.h"
#include "sim.h"

enum { POLL_US = 10000, DOWN_US_MIN = 100000, DOWN_US_MAX = 1500000, REBOOTS_OF_10000 = 2500 };

static void ask_to_stop(struct process *p);

static usec_t down_time(struct sim *s) {
    return sim_between(&s->rng, DOWN_US_MIN, DOWN_US_MAX);
}

static bool runs_a_shard(struct sim *s, int node) {
    for (int i = 0; i < s->shards_per_node; i++)
        if (sim_shard(s, node, i)->up)
            return true;
    return false;
}

/* The gateway may stay, as in a reload. */
static void stop_after_shards(struct sim *s, int node) {
    if (sim_gateway(s, node)->up && sim_chance(&s->rng, 8000))
        ask_to_stop(sim_gateway(s, node));
    else
        ask_to_stop(sim_controller(s, node));
}

static void go_on_after(struct process *ended) {
    struct sim *s = ended->sim;
    if (ended->kind == PROCESS_GATEWAY) {
        ask_to_stop(sim_controller(s, ended->node));
        return;
    }
    if (runs_a_shard(s, ended->node))
        return;
    if (ended->kind == PROCESS_SHARD) {
        stop_after_shards(s, ended->node);
    } else if (sim_chance(&s->rng, REBOOTS_OF_10000)) {
        sim_count(s, RARE_clean_reboot);
        node_power_off(s, ended->node, down_time(s));
    }
}

static void on_poll(struct sim *s, struct event *e) {
    struct process *p = &s->processes[e->a];
    if (!p->up || p->incarnation != e->b)
        return;
    if (!p->finished && !s->faults_over) {
        struct event *next = sim_at(s, s->now + POLL_US, on_poll);
        next->a = e->a;
        next->b = e->b;
        return;
    }
    process_exit(p, "stopped", down_time(s));
    if (s->faults_over)
        process_revive(p);
    else
        go_on_after(p);
}

static void ask_to_stop(struct process *p) {
    if (!p->up)
        return;
    role_stop(p);
    on_poll(p->sim, &(struct event){.a = (uint64_t)p->id, .b = p->incarnation});
}

/* The shards may stay, as in a reload. */
void node_stop(struct sim *s, int node) {
    if (sim_chance(&s->rng, 2000)) {
        stop_after_shards(s, node);
        return;
    }
    for (int i = 0; i < s->shards_per_node; i++)
        ask_to_stop(sim_shard(s, node, i));
}
