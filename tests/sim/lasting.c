// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `lasting`: one partial failure begins and does not heal. A majority stays well, so receipts and
 * deliveries must go on (live), the leader must not change again and again, and nothing may pile up
 * (bounded).
 */
#include "base/xalloc.h"
#include "check.h"
#include "shard/process.h"

enum {
    BEGIN_US = 1000000,
    LASTS_US = 8000000,
    POLL_US = 100000,
    PAUSE_TIMEOUTS = 5, /* 3 s at default settings */
    EPOCHS_MAX = 4,
    FAR_TIMEOUT_US = 3000000,
    FAR_LATENCY_US = 175000,
    NARROW_BYTES_PER_S = 60000,
    MTU_BYTES = 1200
};

enum failure {
    LEADER_STALLS,
    FOLLOWER_STALLS,
    LEADER_CUT,
    PAIR_CUT,
    LARGE_FRAMES_LOST,
    NARROW,
    FAR,
    FAILURES
};
static const char *const names[FAILURES] = {
    "the leader's disk stalls", "a follower's disk stalls",      "the leader is cut from its followers",
    "two nodes are cut",        "the leader loses large frames", "the leader's paths are narrow",
    "the round trip is 350 ms"};

struct lasting {
    enum failure failure;
    int leader, well; /* nodes; the clients use the second */
    size_t epochs;
    uint64_t receipted, delivered;
    usec_t receipted_at, delivered_at;
};

void lasting_draw(struct sim *s) {
    s->lasting = xcalloc(1, sizeof *s->lasting);
    s->lasting->failure = (enum failure)rng_below(&s->rng, FAILURES);
    s->swarm.faults_duration = BEGIN_US + LASTS_US;
    s->swarm.append_entries = 0;
    s->swarm.large_payloads = 5000;
    s->swarm.slow_percent = 0;
    s->swarm.publish_min = s->swarm.publish_max = 20 * USEC_MS;
    s->swarm.outage_max = 20 * USEC_S; /* the ack timeout is a part of it */
    if (s->lasting->failure == FAR)
        s->failure_timeout = FAR_TIMEOUT_US;
}

static void use_gateway(struct session *c, int gateway) {
    if (c->gateway != gateway)
        session_break(c, 0);
    c->gateway = gateway;
}

static void check_advances(struct sim *s, const char *what, uint64_t now, uint64_t *before, usec_t *at) {
    usec_t most = s->lasting->failure == FAR ? 2 * FAR_TIMEOUT_US : PAUSE_TIMEOUTS * s->failure_timeout;
    if (now != *before || !*at)
        *at = s->now;
    *before = now;
    if (s->now - *at <= most)
        return;
    const struct partition *led = checker_leading_copy(s, 1);
    struct subscription_stats t = {.reason = "no leader"};
    if (led)
        mailbox_subscription_stats(led->mailbox, 0, &t);
    sim_violation(s, "live", "no %s for %lld ms while %s (ready %llu, leased %llu, delayed %llu; %s)", what,
                  (long long)(most / USEC_MS), names[s->lasting->failure], (unsigned long long)t.ready,
                  (unsigned long long)t.leased, (unsigned long long)t.delayed, t.reason);
}

static void on_poll(struct sim *s, struct event *e) {
    struct lasting *l = s->lasting;
    if (s->faults_over)
        return;
    sim_at(s, s->now + POLL_US, on_poll);
    for (int i = 0; i < s->clients->publishers_count; i++)
        use_gateway(&s->clients->publishers[i].session, sim_gateway(s, l->well)->id);
    for (int i = 0; i < s->clients->consumers_count; i++)
        use_gateway(&s->clients->consumers[i].session, sim_gateway(s, l->well)->id);
    check_advances(s, "receipt", s->result.receipted, &l->receipted, &l->receipted_at);
    check_advances(s, "delivery", s->result.delivered, &l->delivered, &l->delivered_at);
    if (check_log(s, 1)->leaders_count > l->epochs + EPOCHS_MAX)
        sim_violation(s, "live", "the leader changes again and again while %s", names[l->failure]);
    for (int i = 0; i < s->nodes_count; i++) {
        const struct process *p = sim_shard(s, i, 0);
        uint64_t bytes = journal_unwritten(p->journal);
        if (bytes > SIM_LASTING_MEMORY_BYTES / 3)
            sim_violation(s, "bounded", "%llu bytes wait for the disk of %s", (unsigned long long)bytes,
                          p->name);
    }
}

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
}

static void on_begin(struct sim *s, struct event *e) {
    struct lasting *l = s->lasting;
    const struct process *leader = checker_leader(s, 1, check_log(s, 1)->active_epoch);
    if (!leader)
        sim_violation(s, "live", "the mailbox has no leader, although nothing has failed");
    l->leader = leader->node;
    l->well = (l->leader + 1) % s->nodes_count;
    l->epochs = check_log(s, 1)->leaders_count;
    sim_count(s, FAULT_lasting);
    sim_trace(s, "from now on, %s", names[l->failure]);
    if (l->failure == LEADER_STALLS || l->failure == FOLLOWER_STALLS) {
        int node = l->failure == LEADER_STALLS ? l->leader : (l->well + 1) % s->nodes_count;
        sim_shard(s, node, 0)->stalled_until = sim_controller(s, node)->stalled_until = s->now + LASTS_US;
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
