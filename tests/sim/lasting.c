// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `lasting`: one failure begins, and the cluster is judged while it lasts. A majority stays well,
 * so each publisher and each subscription must go on (live), the leader must not change again and again, and
 * nothing may pile up (bounded). Only a total outage is judged from its end.
 */
#include <sys/param.h>

#include "base/xalloc.h"
#include "check.h"
#include "gateway/context/context.h"
#include "shard/process.h"

enum {
    BEGIN_US = 1000000,
    LASTS_US = 8000000,
    POLL_US = 100000,
    LONG_US = 35000000, /* longer than the broker's timers */
    LONG_OF_10000 = 1000,
    PAUSE_US = 3000000,
    SILENT_NODE_PAUSE_US = 4000000,
    FORGOTTEN_PAUSE_US = 5000000,
    MTU_PAUSE_US = 7000000, /* a hand-over, then two silent links until the gateway sends clients away */
    BACKUP = 1,
    HOLD_US = 21000000, /* the manual's 20 s, and a resting shard's pause */
    EPOCHS_MAX = 4,
    FAR_TIMEOUT_US = 3000000,
    FAR_LATENCY_US = 175000,
    NARROW_BYTES_PER_S = 60000,
    MTU_BYTES = 1200
};

enum failure {
    LEADER_STALLS,
    FOLLOWER_STALLS,
    READS_HANG,
    LEADER_CUT,
    PAIR_CUT,
    LARGE_FRAMES_LOST,
    NARROW,
    FAR,
    POWER_LOST, /* the silent failures begin here */
    FROZEN,
    CUT_OFF,
    FORGOTTEN,
    OUTAGE,
    FAILURES
};
static const char *const names[FAILURES] = {
    [LEADER_STALLS] = "the leader's disk stalls",
    [FOLLOWER_STALLS] = "a follower's disk stalls",
    [READS_HANG] = "the leader's reads hang",
    [LEADER_CUT] = "the leader is cut from its followers",
    [PAIR_CUT] = "two nodes are cut",
    [LARGE_FRAMES_LOST] = "the leader loses large frames",
    [NARROW] = "the leader's paths are narrow",
    [FAR] = "the round trip is 350 ms",
    [POWER_LOST] = "a node has no power",
    [FROZEN] = "a node is frozen",
    [CUT_OFF] = "a node is cut off",
    [FORGOTTEN] = "all connections are forgotten",
    [OUTAGE] = "the network returns from an outage",
};

enum { NODES = 3, NO_NODE = -1 };

struct lasting {
    enum failure failure;
    int leader, well, silent; /* nodes */
    size_t epochs;
    usec_t began, lasts, judged_from;
    usec_t routed_at[NODES];                        /* when the gateway last had a lease on the exchanges */
    struct consumer_id stranded[SIM_CONSUMERS_MAX]; /* stay at the silent node, or have died with it */
    int stranded_count;
};

static bool is_silent(enum failure failure) {
    return failure >= POWER_LOST;
}

void lasting_draw(struct sim *s) {
    struct lasting *l = s->lasting = xcalloc(1, sizeof *l);
    l->failure = (enum failure)rng_below(&s->rng, FAILURES);
    l->silent = NO_NODE;
    l->lasts = LASTS_US;
    if (l->failure == OUTAGE)
        l->lasts += swarm_rate(s, 2 * USEC_S, 120 * USEC_S);
    else if (is_silent(l->failure) && sim_chance(&s->rng, LONG_OF_10000))
        l->lasts = LONG_US;
    s->swarm.faults_duration = BEGIN_US + l->lasts;
    s->swarm.append_entries = 0;
    s->swarm.large_payloads = 5000;
    s->swarm.slow_percent = 0;
    s->swarm.publish_min = s->swarm.publish_max = 20 * USEC_MS;
    s->swarm.outage_max = 20 * USEC_S; /* the ack timeout is a part of it */
    if (s->lasting->failure == FAR)
        s->failure_timeout = FAR_TIMEOUT_US;
}

/* ---- checks ---- */

static usec_t longest_pause(const struct lasting *l) {
    if (l->failure == FAR)
        return 2 * FAR_TIMEOUT_US;
    if (l->failure == FORGOTTEN)
        return FORGOTTEN_PAUSE_US;
    if (l->failure == LARGE_FRAMES_LOST)
        return MTU_PAUSE_US;
    return l->silent == NO_NODE ? PAUSE_US : SILENT_NODE_PAUSE_US;
}

static void check_advances(struct sim *s, const char *what, int number, usec_t last) {
    const struct lasting *l = s->lasting;
    if (s->now - MAX(last, l->judged_from) > longest_pause(l))
        sim_violation(s, "live", "no %s %d for %lld ms while %s", what, number,
                      (long long)(longest_pause(l) / USEC_MS), names[l->failure]);
}

/* A gateway routes only with a lease, which needs a majority of the controllers. */
static void check_routes(struct sim *s, int node) {
    const struct process *gateway = sim_gateway(s, node);
    usec_t until;
    gateway_table(gateway, &until);
    if (until > process_now(gateway))
        s->lasting->routed_at[node] = s->now;
    check_advances(s, "routing at node", node + 1, s->lasting->routed_at[node]);
}

/* A gateway that is cut off sends its clients away at its next scan. */
static usec_t wait_for_redirect(const struct sim *s, const struct session *c) {
    const struct lasting *l = s->lasting;
    return l->failure == CUT_OFF && s->processes[c->gateway].node == l->silent ? GATEWAY_SCAN_US : 0;
}

/* The one active consumer may be at a gateway that notices the cut only after nearly PAUSE_US, and must then
 * attach again. */
static usec_t wait_for_exclusive(const struct sim *s, const struct box *b) {
    bool may_be_cut_off = s->lasting->failure == PAIR_CUT && b->settings.dispatch == DISPATCH_EXCLUSIVE;
    return may_be_cut_off ? GATEWAY_SCAN_US : 0;
}

static void check_progress(struct sim *s) {
    const struct box *b = clients_box(s, 0);
    for (int i = 0; i < s->clients->publishers_count; i++) {
        const struct publisher *p = &s->clients->publishers[i];
        usec_t last = MAX(p->receipted_at, s->lasting->judged_from);
        check_advances(s, "receipt for publisher", i, last + wait_for_redirect(s, &p->session));
    }
    for (int i = 0; i < b->subscriptions_count; i++)
        check_advances(s, "delivery to subscription", i, b->delivered_at[i] + wait_for_exclusive(s, b));
    for (int i = 0; i < NODES; i++)
        if (is_silent(s->lasting->failure) && i != s->lasting->silent)
            check_routes(s, i);
}

/* Other consumers may keep a subscription going, so its progress does not show that these are gone. */
static void check_stranded(struct sim *s) {
    const struct lasting *l = s->lasting;
    if (s->now - l->judged_from < SILENT_NODE_PAUSE_US)
        return;
    struct process *leader = checker_leader(s, 1, check_log(s, 1)->active_epoch);
    for (int i = 0; i < l->stranded_count; i++)
        if (leader->up && orphans_is_attached(shard_partition(leader, 1), &l->stranded[i]))
            sim_violation(s, "released", "%s keeps a consumer of %s while %s", leader->name,
                          s->nodes[l->silent].name, names[l->failure]);
}

/* A backup began with the failure, and was never heard of again. */
static void check_holds(struct sim *s) {
    if (s->now - s->lasting->began < HOLD_US)
        return;
    for (int i = 0; i < NODES; i++) {
        struct process *p = sim_shard(s, i, 0);
        const struct partition *at =
            p->up && p->frozen_until < s->lasting->began ? shard_partition(p, 1) : NULL;
        if (at && backup_pin_find(at->mailbox, BACKUP))
            sim_violation(s, "released", "%s keeps the hold of a dead backup", p->name);
    }
}

static void on_poll(struct sim *s, struct event *e) {
    struct lasting *l = s->lasting;
    if (s->faults_over)
        return;
    sim_at(s, s->now + POLL_US, on_poll);
    check_progress(s);
    check_stranded(s);
    check_holds(s);
    if (check_log(s, 1)->leaders_count > l->epochs + EPOCHS_MAX)
        sim_violation(s, "live", "the leader changes again and again while %s", names[l->failure]);
    for (int i = 0; i < s->nodes_count; i++) {
        const struct process *p = sim_shard(s, i, 0);
        uint64_t bytes = p->up ? journal_unwritten(p->journal) : 0;
        if (bytes > SIM_LASTING_MEMORY_BYTES / 3)
            sim_violation(s, "bounded", "%llu bytes wait for the disk of %s", (unsigned long long)bytes,
                          p->name);
    }
}

/* ---- clients ---- */

/* A consumer at the silent node moves by itself as the library does, or stays as an AMQP client may, or dies
 * with the node's host. */
static void draw_fate(struct sim *s, struct consumer *c) {
    struct lasting *l = s->lasting;
    if (s->processes[c->session.gateway].node != l->silent || !sim_chance(&s->rng, 7000))
        return;
    c->session.stays = true;
    l->stranded[l->stranded_count++] = c->id;
    if (l->failure == POWER_LOST && sim_chance(&s->rng, 5000)) {
        session_break(&c->session, USEC_NEVER);
        end_consumer(s, c, false);
    }
}

/* ---- failures ---- */

static void impair_path(struct sim *s, int from, int to) {
    const struct lasting *l = s->lasting;
    if (l->failure == LEADER_CUT && (from == l->leader || to == l->leader))
        network_cut(s, CUT_SHARDS, from, to, true);
    else if (l->failure == PAIR_CUT && from != l->well && to != l->well)
        network_cut(s, CUT_ALL, from, to, true);
    else if (l->failure == LARGE_FRAMES_LOST && from == l->leader)
        network_shape(s, from, to, (struct sim_path){.frame_bytes_max = MTU_BYTES});
    else if (l->failure == NARROW && from == l->leader)
        network_shape(s, from, to, (struct sim_path){.bytes_per_s = NARROW_BYTES_PER_S});
    else if (l->failure == FAR)
        network_shape(s, from, to, (struct sim_path){.latency = FAR_LATENCY_US});
    else if (l->failure == CUT_OFF && (from == l->silent || to == l->silent))
        network_cut(s, CUT_ALL, from, to, true);
    else if (l->failure == OUTAGE)
        network_cut(s, CUT_ALL, from, to, true);
}

static void on_outage_over(struct sim *s, struct event *e) {
    sim_trace(s, "the outage is over");
    network_heal(s);
}

static void fail_silently(struct sim *s) {
    struct lasting *l = s->lasting;
    if (l->failure == FORGOTTEN) {
        for (int i = 0; i < NODES; i++)
            network_forget(s, i);
        return;
    }
    if (l->failure == OUTAGE) {
        l->judged_from += l->lasts - LASTS_US;
        sim_at(s, l->judged_from, on_outage_over);
        return;
    }
    l->silent = sim_chance(&s->rng, 4000) ? l->leader : (l->well + 1) % NODES;
    sim_trace(s, "%s falls silent", s->nodes[l->silent].name);
    if (l->failure == POWER_LOST)
        node_lose(s, l->silent);
    for (int i = 0; i < s->processes_count; i++)
        if (l->failure == FROZEN && s->processes[i].node == l->silent)
            process_freeze(&s->processes[i], l->lasts);
}

static void on_begin(struct sim *s, struct event *e) {
    struct lasting *l = s->lasting;
    struct process *leader = checker_leader(s, 1, check_log(s, 1)->active_epoch);
    if (!leader)
        sim_violation(s, "live", "the mailbox has no leader, although nothing has failed");
    l->leader = leader->node;
    l->well = (l->leader + 1) % s->nodes_count;
    l->epochs = check_log(s, 1)->leaders_count;
    sim_count(s, FAULT_lasting);
    sim_trace(s, "from now on, %s", names[l->failure]);
    l->began = l->judged_from = s->now;
    if (l->lasts > HOLD_US)
        backups_step(shard_find(&leader->shard->shard, 1), BACKUP, MR__HOLD_STEP__HOLD_BEGIN);
    if (is_silent(l->failure))
        fail_silently(s);
    for (int i = 0; i < s->clients->consumers_count; i++)
        draw_fate(s, &s->clients->consumers[i]);
    if (l->failure == LEADER_STALLS || l->failure == FOLLOWER_STALLS) {
        int node = l->failure == LEADER_STALLS ? l->leader : (l->well + 1) % s->nodes_count;
        sim_shard(s, node, 0)->stalled_until = sim_controller(s, node)->stalled_until = s->now + LASTS_US;
    }
    if (l->failure == READS_HANG) {
        leader->shard->shard.budget.cache_limit = 0;
        leader->reads_hang_until = s->now + LASTS_US;
    }
    for (int from = 0; from < s->nodes_count; from++)
        for (int to = 0; to < s->nodes_count; to++)
            if (from != to)
                impair_path(s, from, to);
    on_poll(s, e);
}

void lasting_start(struct sim *s) {
    for (int i = 0; i < s->clients->consumers_count; i++)
        s->clients->consumers[i].lazy = 0;
    clients_box(s, 0)->settings.ttl = 0;          /* on a slow path, all messages could expire */
    clients_box(s, 0)->settings.max_messages = 0; /* only a publish reveals that large frames are lost */
    sim_at(s, s->now + BEGIN_US, on_begin);
}
