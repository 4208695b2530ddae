// SPDX-License-Identifier: Apache-2.0
/* Cuts off up to half of the nodes together. They still reach each other, and clients reach all nodes. */
#include "beliefs.h"
#include "clients.h"
#include "config/failure_times.h"
#include "damage.h"

enum { LASTING_OF_10000 = 800, LASTING_IN_LARGER_CLUSTER_OF_10000 = 3000 };
enum { POLL_US = 100000, LASTS_US_MAX = 30000000 };

static int some_node(struct sim *s) {
    return (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
}

/* Returns a bit for each node of the smaller side. Often, the controller is there. */
static uint64_t draw_side(struct sim *s, int first) {
    const struct process *controller = sim_leading_controller(s);
    uint64_t side = (uint64_t)1 << first;
    while (__builtin_popcountll(side) < s->nodes_count / 2) {
        bool takes_controller = controller && sim_chance(&s->rng, 3000);
        side |= (uint64_t)1 << (takes_controller ? controller->node : some_node(s));
    }
    return side;
}

void splits_brief(struct sim *s) {
    faults_cut_off(s, draw_side(s, some_node(s)));
}

/* No timer of an earlier fault repairs a cut of this kind. */
static void set_cut(struct sim *s, uint64_t side, bool cut) {
    for (int a = 0; a < s->nodes_count; a++)
        for (int b = 0; b < s->nodes_count; b++)
            if ((side >> a & 1) != (side >> b & 1))
                network_cut(s, CUT_LASTING, a, b, cut);
}

/* A node that starts behind the cut knows only what its disks have, or nothing. */
static void maybe_restart(struct sim *s, int node) {
    if (sim_chance(&s->rng, 3000) && damage_wipe_at(sim_shard(s, node, 0), true))
        node_kill(s, node);
    else if (sim_chance(&s->rng, 1500))
        node_kill(s, node);
}

static void on_visitor_open(struct session *visitor) {
    bool *has_arrived = visitor->owner;
    *has_arrived = true;
}

static void on_visitor_frame(struct session *visitor, const struct frame *frame) {
}

static void on_visitor_lost(struct session *visitor) {
}

/* Returns when all nodes have understood the split. Meanwhile a new client connects to this node. */
static void await_beliefs(struct sim *s, int node) {
    static const struct session_calls calls = {on_visitor_open, on_visitor_frame, on_visitor_lost};
    struct session visitor = {0};
    bool has_arrived = false;
    usec_t judged_from = s->now + failure_times(s->failure_timeout).failover;
    session_start(&visitor, s, &calls, &has_arrived);
    for (usec_t end = s->now + LASTS_US_MAX; s->now < end;) {
        process_enter(NULL);
        if (!has_arrived)
            visitor.gateway = sim_gateway(s, node)->id;
        session_tick(&visitor);
        sim_until(s, s->now + POLL_US);
        if (s->now >= judged_from && beliefs_are_right(s, NULL, 0))
            break;
    }
    process_enter(NULL);
    session_close(&visitor);
}

static bool has_lasting_failure(const struct sim *s) {
    for (int node = 0; node < s->nodes_count; node++)
        if (s->nodes[node].lost || s->nodes[node].reads_fail_until == USEC_NEVER)
            return true;
    return false;
}

void splits_lasting(struct sim *s) {
    unsigned chance = s->nodes_count > 3 ? LASTING_IN_LARGER_CLUSTER_OF_10000 : LASTING_OF_10000;
    if (s->swarm.theme > THEME_big || has_lasting_failure(s) || !sim_chance(&s->rng, chance))
        return;
    if (s->clients->owner) /* a temporary mailbox need not outlive so long a cut */
        return;
    int first = some_node(s);
    uint64_t side = draw_side(s, first);
    sim_count(s, FAULT_lasting_split);
    for (int node = 0; node < s->nodes_count; node++)
        if (side >> node & 1)
            sim_trace(s, "%s is on the smaller side of a lasting split", s->nodes[node].name);
    set_cut(s, side, true);
    maybe_restart(s, first);
    await_beliefs(s, first);
    sim_trace(s, "the split is over");
    set_cut(s, side, false);
}
