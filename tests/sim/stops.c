// SPDX-License-Identifier: Apache-2.0
/* Planned stops, after which a controller may return its node's lease. late.c checks that nobody holds it. */
#include "scripts.h"
#include "sim.h"

enum { POLL_US = 10000, DOWN_US_MIN = 100000, DOWN_US_MAX = 1500000 };

static void ask_to_stop(struct process *p);

static void end_process(struct process *p) {
    process_kill_for(p, "stopped", sim_between(&p->sim->rng, DOWN_US_MIN, DOWN_US_MAX));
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
    end_process(p);
    if (s->faults_over)
        process_revive(p);
    else if (p->kind == PROCESS_GATEWAY)
        ask_to_stop(sim_controller(s, p->node));
}

static void ask_to_stop(struct process *p) {
    if (!p->up)
        return;
    role_stop(p);
    on_poll(p->sim, &(struct event){.a = (uint64_t)p->id, .b = p->incarnation});
}

/* The shards or the gateway may stay, as in a reload. */
void node_stop(struct sim *s, int node) {
    bool with_shards = sim_chance(&s->rng, 8000), with_gateway = sim_chance(&s->rng, 8000);
    for (int i = 0; with_shards && i < s->shards_per_node; i++)
        end_process(sim_shard(s, node, i));
    ask_to_stop(with_gateway ? sim_gateway(s, node) : sim_controller(s, node));
}
