// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `addresses`. In each round, some nodes or all restart with addresses from a small pool, while a
 * minority may stay down. Names follow late, and that of an absent node stays stale. The running nodes must
 * connect, catch up and then keep their links (found).
 */
#include "controller/process.h"
#include "moves.h"

enum { ROUNDS = 3, SEEDS_IN_JOIN = 3, POLL_US = 100000, BEGIN_US = 2000000, START_GAP_US_MAX = 700000 };
enum { UNUSED_HOSTS = 100 }; /* from here on */
enum { NAME_LATE_US_MAX = 6000000, FOUND_US_MAX = 12000000, STEADY_US = 3000000 };

void addresses_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    s->nodes_count = sim_chance(&s->rng, 5000) ? 5 : 3;
    s->rebuild_grace = 600 * USEC_S;
    w->publish_min = w->publish_max = 300 * USEC_MS;
    w->append_entries = w->slow_percent = 0;
    w->prompt_network = false;
    w->seeds_are_names = sim_chance(&s->rng, 8000);
    w->advertises_names = w->seeds_are_names && sim_chance(&s->rng, 4000);
}

/* ---- checks ---- */

/* The sum of the numbers of the links to the shards of running nodes. 0: `reason` says what is missing. */
static uint64_t sum_of_links(struct sim *s, char *reason, size_t size) {
    uint64_t sum = 0;
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[i];
        for (int node = 0; s->nodes[p->node].on && node < s->nodes_count; node++) {
            if (node == p->node || !s->nodes[node].on)
                continue;
            uint64_t link = wire_between(p, sim_shard(s, node, 0));
            snprintf(reason, size, "%s does not reach %s", p->name, s->nodes[node].name);
            if (!link || (p->kind == PROCESS_CONTROLLER && !controller_reaches(p, node)))
                return 0;
            snprintf(reason, size, "%s has not caught up", p->name);
            if (p->kind == PROCESS_CONTROLLER && !controller_has_caught_up(p))
                return 0;
            sum += link;
        }
    }
    snprintf(reason, size, "links are replaced again and again");
    return sum;
}

/* The node that has started last has never met the others at their earlier addresses. */
static void check_none_ended(struct sim *s, int latest) {
    const struct process *judge = sim_controller(s, latest);
    for (int i = 0; judge->up && s->swarm.advertises_names && i < s->processes_count; i++) {
        const struct process *p = &s->processes[i];
        if (!p->up || p->kind != PROCESS_CONTROLLER)
            continue;
        if (detector_member(judge->controller->controller.detector, p->self) == DETECTOR_GONE)
            sim_violation(s, "found", "%s runs, but %s takes it for ended", p->name, judge->name);
    }
}

static void await_steady_links(struct sim *s, int latest) {
    usec_t deadline = s->now + NAME_LATE_US_MAX + FOUND_US_MAX, changed_at = s->now;
    char reason[100];
    for (uint64_t before = 0; s->now - changed_at < STEADY_US;) {
        sim_until(s, s->now + POLL_US);
        check_none_ended(s, latest);
        uint64_t sum = sum_of_links(s, reason, sizeof reason);
        if (!sum || sum != before)
            changed_at = s->now;
        if (changed_at > deadline)
            sim_violation(s, "found", "%s", reason);
        before = sum;
    }
}

/* ---- rounds ---- */

static void stop_node(struct sim *s, int node) {
    s->nodes[node].stale_host = host_by_name(s, node);
    s->nodes[node].name_follows_at = USEC_NEVER;
    node_lose(s, node);
}

/* No remembered address leads to a node that leaves the pool. */
static void leave_pool(struct sim *s, int node) {
    s->nodes[node].host = UNUSED_HOSTS + (unsigned)s->result.counts[FAULT_move];
    sim_trace(s, "%s moves to " SIM_HOST, s->nodes[node].name, node_host(s, node));
}

static void start_node(struct sim *s, int node, unsigned leaves_of_10000) {
    sim_count(s, FAULT_move);
    if (sim_chance(&s->rng, leaves_of_10000))
        leave_pool(s, node);
    else
        moves_draw_host(s, node);
    s->nodes[node].name_follows_at = s->now + sim_between(&s->rng, 0, NAME_LATE_US_MAX);
    node_return(s, node);
    sim_until(s, s->now + sim_between(&s->rng, 1, START_GAP_US_MAX));
}

static int any_node(struct sim *s) {
    return (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
}

/* absent: a bit for each node that stays down. */
static void run_round(struct sim *s, unsigned absent) {
    bool stops_all = sim_chance(&s->rng, 5000);
    unsigned leaves_of_10000 = sim_chance(&s->rng, 3000) ? 8000 : 0;
    int latest = any_node(s);
    absent &= ~(1u << latest);
    for (int node = 0; node < s->nodes_count; node++)
        if (stops_all || node == latest || (absent >> node & 1) || sim_chance(&s->rng, 3000))
            stop_node(s, node);
    sim_until(s, s->now + sim_between(&s->rng, POLL_US, 2 * USEC_S));
    for (int i = 1; i <= s->nodes_count; i++) {
        int node = (latest + i) % s->nodes_count;
        if (!s->nodes[node].on && !(absent >> node & 1))
            start_node(s, node, leaves_of_10000);
    }
    await_steady_links(s, latest);
}

void addresses_run(struct sim *s) {
    sim_until(s, s->now + BEGIN_US);
    if (s->swarm.seeds_are_names && sim_chance(&s->rng, 6000))
        s->swarm.seeds_in_join = SEEDS_IN_JOIN;
    if (sim_chance(&s->rng, 5000)) /* from their next start on, controllers keep metadata in checkpoints */
        s->checkpoint_entries = 2;
    for (int round = 1; round <= ROUNDS; round++) {
        unsigned absent = 0;
        for (int i = 0; round < ROUNDS && i < s->nodes_count / 2; i++)
            absent |= 1u << any_node(s);
        run_round(s, absent);
    }
}
