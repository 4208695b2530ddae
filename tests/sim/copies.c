// SPDX-License-Identifier: Apache-2.0
/*
 * Makes copies frequent, on top of a seed's theme. Mailboxes retain messages, and logs are short. One node
 * after the other is absent while retention replaces some or all of its data, and often returns to a small
 * disk. Each step of a copy may bring a fault at either end.
 */
#include "copies.h"

#include "clients.h"
#include "damage.h"
#include "scripts.h"
#include "sites.h"

enum {
    SEEDS_OF_10000 = 500,
    SEGMENT_BYTES = 16384,
    CHECKPOINT_ENTRIES = 30,
    DURATION_US_MIN = 5000000,
    OTHER_FAULTS_DIVISOR = 3, /* so that the cluster stores something between them */
    STEP_FAULTS_OF_10000 = 2500,
    CHUNK_FAULTS_OF_10000 = 150
};

static bool forced;

void copies_force(void) {
    forced = true;
}

bool copies_forced(void) {
    return forced;
}

/* With a generator of its own, so that other seeds do not change. */
void copies_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    struct rng dice = {s->seed ^ 0xC2B2AE3D27D4EB4Fu};
    bool drawn = sim_chance(&dice, SEEDS_OF_10000);
    if (w->theme >= THEME_big || !(drawn || forced))
        return;
    w->copies = w->short_logs = true;
    s->segment_bytes = SEGMENT_BYTES;
    if (w->faults_duration < DURATION_US_MIN)
        w->faults_duration = DURATION_US_MIN;
    for (int kind = 0; kind < SIM_COUNTS; kind++)
        w->interval[kind] *= OTHER_FAULTS_DIVISOR;
    w->publish_min = 25 * USEC_MS;
    w->publish_max = 60 * USEC_MS;
    if (sim_chance(&dice, 4000)) /* then only the epoch tells two batches at one index apart */
        w->payload_bytes = 1500;
    else if (sim_chance(&dice, 7000))
        w->large_payloads = 9000;
    else
        w->merges = true;
    if (sim_chance(&dice, 2000))
        w->duplicated = w->delayed = 300;
}

void copies_shorten_log(struct partition *at) {
    at->log->checkpoint_entries = CHECKPOINT_ENTRIES;
    replica_shrink_cache(at->replica, SEGMENT_BYTES);
}

/* ---- absences ---- */

static void cut_shards(struct sim *s, int node, bool cut) {
    for (int other = 0; other < s->nodes_count; other++) {
        bool is_unchanged = s->cut[CUT_SHARDS][other][node] == cut && s->cut[CUT_SHARDS][node][other] == cut;
        if (other == node || is_unchanged)
            continue;
        network_cut(s, CUT_SHARDS, other, node, cut);
        network_cut(s, CUT_SHARDS, node, other, cut);
        for (int i = 0; i < s->shards_per_node; i++)
            for (int k = 0; k < s->shards_per_node; k++)
                network_reset(s, sim_shard(s, other, i), sim_shard(s, node, k));
    }
}

void copies_begin_absence(struct sim *s, int node) {
    sim_count(s, FAULT_absence);
    sim_trace(s, "COPIES: %s is absent", s->nodes[node].name);
    uint64_t kind = rng_below(&s->rng, 3);
    if (kind == 0 && s->nodes[node].on && !s->nodes[node].being_removed) {
        node_lose(s, node);
    } else if (kind == 1) {
        for (int i = 0; i < s->shards_per_node; i++)
            process_kill_for(sim_shard(s, node, i), "stopped", 60 * USEC_S);
    } else {
        cut_shards(s, node, true);
    }
}

void copies_end_absence(struct sim *s, int node) {
    sim_trace(s, "COPIES: %s returns", s->nodes[node].name);
    cut_shards(s, node, false);
    node_return(s, node);
    for (int i = 0; i < s->shards_per_node; i++)
        process_revive(sim_shard(s, node, i));
}

static void on_absence(struct sim *s, struct event *e);

static void on_return(struct sim *s, struct event *e) {
    int node = (int)e->a;
    copies_end_absence(s, node);
    if (s->faults_over)
        return;
    if (sim_chance(&s->rng, 6000))
        space_limit(s, node, space_reserve(s) * 5 / 4 + rng_below(&s->rng, space_reserve(s) / 2));
    struct sim_path path = {0};
    if (sim_chance(&s->rng, 6000)) /* so that a copy takes many turns */
        path.bytes_per_s = (uint64_t)sim_between(&s->rng, 300000, 2000000);
    for (int other = 0; other < s->nodes_count; other++)
        network_shape(s, other, node, path);
    sim_at(s, s->now + sim_between(&s->rng, 500 * USEC_MS, 2 * USEC_S), on_absence);
}

static void on_absence(struct sim *s, struct event *e) {
    if (s->faults_over)
        return;
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    copies_begin_absence(s, node);
    sim_at(s, s->now + sim_between(&s->rng, 300 * USEC_MS, 2500 * USEC_MS), on_return)->a = (uint64_t)node;
}

void copies_start(struct sim *s) {
    for (int i = 0; i < s->clients->boxes_count; i++) {
        struct mailbox_settings *settings = &clients_box(s, i)->settings;
        if (settings->durability == DURABILITY_NONE || settings_retain(settings))
            continue;
        if (s->swarm.merges) /* a merged batch takes only a small part of a size limit */
            settings->retain_time = 3600 * USEC_S;
        else
            settings->retain_bytes = (uint64_t)sim_between(&s->rng, 15000, 100000) / settings->partitions;
    }
    sim_at(s, s->now + sim_between(&s->rng, USEC_S, 2 * USEC_S), on_absence);
}

/* ---- faults at the steps of a copy ---- */

static void on_space_back(struct sim *s, struct event *e) {
    space_give_back(s, (int)e->a);
}

static void crash(struct process *p) {
    struct sim *s = p->sim;
    if (sim_chance(&s->rng, 5000))
        process_kill(p, "killed during a copy");
    else
        node_power_off(s, p->node, sim_between(&s->rng, 20 * USEC_MS, 500 * USEC_MS));
}

static void damage(struct process *p) {
    if (!damage_flip(p, AIM_ANY))
        return;
    sim_count(p->sim, RARE_copy_damaged_meanwhile);
    if (sim_chance(&p->sim->rng, 5000))
        process_kill(p, "killed, to find the damage");
}

/* e->a and e->b are the ids of the receiver and the sender. */
static void on_step_fault(struct sim *s, struct event *e) {
    struct process *receiver = &s->processes[e->a], *sender = &s->processes[e->b];
    if (s->faults_over)
        return;
    uint64_t kind = rng_below(&s->rng, 8);
    if (kind < 3 && s->swarm.interval[FAULT_bit_flip]) {
        damage(kind ? receiver : sender);
    } else if (kind < 3 && s->swarm.interval[FAULT_wipe]) {
        faults_inject(s, FAULT_wipe);
    } else if (kind < 4) {
        sim_count(s, RARE_copy_receiver_crashed);
        crash(receiver);
    } else if (kind < 6) {
        sim_count(s, RARE_copy_sender_crashed);
        crash(sender);
    } else if (kind == 6) {
        network_reset(s, sender, receiver);
    } else {
        space_take(s, receiver->node, rng_below(&s->rng, space_reserve(s)));
        sim_at(s, s->now + sim_between(&s->rng, 0, 2 * USEC_S), on_space_back)->a = (uint64_t)receiver->node;
    }
}

static unsigned fault_chance(enum replica_effect_type step) {
    switch (step) {
    case REPLICA_SEND_CHUNK_REPLY:
        return CHUNK_FAULTS_OF_10000;
    case REPLICA_LIST:
    case REPLICA_PIECE:
    case REPLICA_UNSTAGE:
        return STEP_FAULTS_OF_10000 / 4;
    case REPLICA_EMPTY:
        return 2 * STEP_FAULTS_OF_10000;
    case REPLICA_INSTALL:
    case REPLICA_INSTALLED:
        return STEP_FAULTS_OF_10000;
    default:
        return 0;
    }
}

void copies_effect(struct process *p, const struct partition *at, const struct replica_effect *e) {
    struct sim *s = p->sim;
    if (!s->swarm.copies || s->faults_over || !sim_chance(&s->rng, fault_chance(e->type)))
        return;
    member_t leader = replica_followed(at->replica);
    const struct process *sender = leader ? sites_shard_of(s, leader) : NULL;
    if (!sender)
        return;
    /* before the step is written, before it is synced, or just after that */
    struct event *fault = sim_at(s, s->now + sim_between(&s->rng, 0, 2 * s->swarm.sync_max), on_step_fault);
    fault->a = (uint64_t)p->id;
    fault->b = (uint64_t)sender->id;
}
