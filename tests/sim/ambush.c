// SPDX-License-Identifier: Apache-2.0
/*
 * Aims faults at rare steps. A hand-over or a repair takes milliseconds, so a fault at a random time seldom
 * meets one. Each step has an actor and a partner, and any of the faults may follow any step.
 */
#include "damage.h"
#include "truth.h"

enum { SEEDS_OF_10000 = 6000, AMBUSHES_MAX = 3 };
enum { LONE_OF_10000 = 1500, LONE_US = 1500000 };
/* The chance of a fault, of 10000. The rarer a step is, the more often it is attacked. */
enum { AT_RARE_STEP = 8000, AT_COMMON_STEP = 300 };

enum blow { CUT_PAIR, CUT_OFF, KILL, POWER_OFF, WIPE };

static void on_blow(struct sim *s, struct event *e) {
    static const enum blow blows[] = {CUT_PAIR, CUT_PAIR, CUT_OFF, KILL, POWER_OFF, WIPE, WIPE};
    struct process *actor = e->ptr;
    sim_count(s, FAULT_ambush);
    switch (blows[rng_below(&s->rng, sizeof blows / sizeof *blows)]) {
    case CUT_PAIR:
        faults_cut_pair(s, actor->node, (int)e->a);
        break;
    case CUT_OFF:
        faults_cut_off(s, (uint64_t)1 << actor->node);
        break;
    case KILL:
        process_kill(actor, "killed");
        break;
    case POWER_OFF:
        node_power_off(s, actor->node, sim_between(&s->rng, 100 * USEC_MS, s->swarm.outage_max));
        break;
    case WIPE:
        damage_wipe_at(sim_shard(s, actor->node, actor->index), actor->kind == PROCESS_CONTROLLER);
        break;
    }
}

/* The fault comes when the step's frames have left, and before any reply. */
static void attack(struct process *actor, const struct process *partner, unsigned chance, const char *step) {
    struct sim *s = actor->sim;
    if (!s->ambushes_left || !partner || !sim_chance(&s->rng, chance))
        return;
    s->ambushes_left--;
    sim_trace(s, "%s is ambushed as it %s", actor->name, step);
    struct event *e = sim_at(s, s->now + 1, on_blow);
    e->ptr = actor;
    e->a = (uint64_t)partner->node;
}

void ambush_frame(struct process *from, int to, uint16_t type) {
    const struct process *receiver = to >= 0 ? &from->sim->processes[to] : NULL;
    if (type == FRAME_TIMEOUT_NOW)
        attack(from, receiver, AT_RARE_STEP, "hands over");
    else if (type == FRAME_VOTE)
        attack(from, receiver, AT_COMMON_STEP, "asks for a vote");
    else if (type == FRAME_RESTORE_PROMISE)
        attack(from, receiver, AT_COMMON_STEP, "restores a promise");
}

void ambush_effect(struct process *shard, const struct partition *at, const struct replica_effect *e) {
    struct sim *s = shard->sim;
    if (e->type == REPLICA_REPORT_DAMAGED && !replica_tail_suspect(at->replica))
        attack(shard, sim_leading_controller(s), AT_RARE_STEP, "reports damage");
    else if (e->type == REPLICA_REPORT_MENDED)
        attack(shard, sim_leading_controller(s), AT_RARE_STEP, "reports a repair");
    else if (e->type == REPLICA_REPORT_ACTIVATED)
        attack(shard, sim_leading_controller(s), AT_COMMON_STEP, "reports a new set");
    else if (e->type == REPLICA_TRUNCATE)
        attack(shard, truth_process_of(s, replica_record(at->replica)->leader), AT_COMMON_STEP, "truncates");
}

void ambush_start(struct sim *s) {
    if (s->swarm.theme <= THEME_big && sim_chance(&s->rng, SEEDS_OF_10000))
        s->ambushes_left = AMBUSHES_MAX;
}

/* Among many faults, the next election or restart wipes out a wrong state before a check sees it. */
bool ambush_lone_repair(struct sim *s) {
    if (s->swarm.theme > THEME_big || s->swarm.theme == THEME_restores || !sim_chance(&s->rng, LONE_OF_10000))
        return false;
    struct process *shard = sim_shard(s, (int)rng_below(&s->rng, (uint64_t)s->nodes_count), 0);
    if (!damage_flip(shard, AIM_CHECKPOINT) && !damage_flip(shard, AIM_LAST_HEADER))
        return false;
    process_kill(shard, "killed, to find the damage");
    s->ambushes_left = 1;
    sim_until(s, s->now + LONE_US);
    s->ambushes_left = 0;
    return true;
}
