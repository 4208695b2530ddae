// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `returns`: a node is absent while retention replaces some or all of a history that takes most of
 * its disk. Its return has one complication, and no other fault. Publishers go on all the time.
 *
 * The node must become current by itself (live), get little more than it has missed (frugal), and leave the
 * reserve of its disk alone (reserve). No publisher may have to wait for it (undelayed).
 */
#include <sys/param.h>

#include "check.h"
#include "copies.h"
#include "damage.h"
#include "replica/window.h"
#include "sites.h"

enum {
    SEGMENT_BYTES = 32768,
    PAYLOAD_BYTES = 1900,
    HISTORY_BYTES = 700000,
    FAST_US = 10000, /* between two batches, while the history is filled or replaced */
    STEADY_US = 50000,
    SMALL_US = 200000, /* the same for the small mailbox */
    POLL_US = 5000,
    SYNCED_US = 30000, /* by then, a write is on the disk */
    CALM_US = 1000000, /* until dead segments are reclaimed */
    ECHO_US = 2500000,
    COPY_US_MAX = 20000000,
    OFFER_US_MAX = 30000000, /* between two offers to a replica that waits */
    DELAY_US_MAX = 1500000,
    FAILOVER_US = 4000000,
    LOAD_PERCENT = 70,
    RECEIVED_PERCENT_MAX = 130,
    ATTEMPT_BYTES = 80000, /* each attempt may repeat a probe or chunk, and the state */
    UNSEEN_BYTES = 131072, /* a shard cannot see what another one is about to write in the same moment */
    PATH_BYTES_PER_S = 1000000
};

enum { BOX_LARGE, BOX_SMALL };

struct story {
    struct sim *sim;
    int node;           /* the one that returns */
    usec_t judged_from; /* a failover may delay publishers until then */
    uint64_t free_bytes_min;
    uint64_t committed_before, received_before;
    uint64_t excused_bytes;
    usec_t excused_queue; /* each shard paces its own copies, so a further one may add a piece */
};

void returns_draw(struct sim *s) {
    struct swarm *w = &s->swarm;
    w->short_logs = true;
    w->payload_bytes = PAYLOAD_BYTES;
    w->append_entries = 0;
    w->large_payloads = w->slow_percent = 0;
    w->publishers_more = 0;
    w->partitions_max = 2;
    w->outage_max = 20 * USEC_S; /* the ack timeout is a part of this time */
    w->cool = 600 * USEC_S;      /* balancing would move replicas, which takes copies too */
    s->shards_per_node = sim_chance(&s->rng, 2500) ? 2 : 1;
    s->segment_bytes = SEGMENT_BYTES;
    s->rebuild_grace = 600 * USEC_S;
}

/* ---- checks ---- */

static void check_publishers(const struct story *t) {
    struct sim *s = t->sim;
    for (int i = 0; i < s->clients->publishers_count; i++) {
        const struct publisher *p = &s->clients->publishers[i];
        const struct box *b = clients_box(s, p->box);
        for (uint32_t k = 0; k < b->settings.partitions; k++) {
            usec_t since = MAX(p->lanes[k].window[0].created_at, t->judged_from);
            if (p->lanes[k].count && s->now - since > DELAY_US_MAX)
                sim_violation(s, "undelayed",
                              "a publish to %s waits since %lld ms, although a majority is well", b->name,
                              (long long)(since / USEC_MS));
        }
    }
}

static void check_reserve(const struct story *t) {
    struct sim *s = t->sim;
    uint64_t copying = 0;
    for (int i = 0; i < s->shards_per_node; i++)
        copying += s->now < sim_shard(s, t->node, i)->copied_at + SYNCED_US;
    if (copying && space_free(s, t->node) < t->free_bytes_min - (copying - 1) * UNSEEN_BYTES)
        sim_violation(s, "reserve", "a copy leaves %llu bytes free at %s",
                      (unsigned long long)space_free(s, t->node), s->nodes[t->node].name);
}

static void pass(const struct story *t, usec_t duration) {
    struct sim *s = t->sim;
    for (usec_t until = s->now + duration; s->now < until;) {
        sim_until(s, MIN(until, s->now + POLL_US));
        check_publishers(t);
        if (s->queue_free_at[QUEUE_OUT] > s->now + s->failure_timeout + t->excused_queue)
            sim_violation(s, "undelayed", "a copy holds up heartbeats for longer than the failure timeout");
        check_reserve(t);
    }
}

static uint64_t received_bytes(const struct story *t) {
    return t->sim->nodes[t->node].received_bytes - t->received_before;
}

static uint64_t missed_bytes(const struct story *t) {
    return t->sim->committed_bytes - t->committed_before;
}

static void check_bytes(const struct story *t) {
    if (received_bytes(t) > missed_bytes(t) * RECEIVED_PERCENT_MAX / 100 + t->excused_bytes)
        sim_violation(t->sim, "frugal", "%s has missed %llu bytes, and got %llu", t->sim->nodes[t->node].name,
                      (unsigned long long)missed_bytes(t), (unsigned long long)received_bytes(t));
}

static bool has_current_replica(struct sim *s, int node, uint64_t partition) {
    for (int i = 0; i < s->shards_per_node; i++) {
        struct process *p = sim_shard(s, node, i);
        const struct partition *at = p->up ? shard_partition(p, partition) : NULL;
        if (!at || !replica_counts(at->replica))
            continue;
        if (at->log->applied + COPY_CURRENT_ENTRIES > check_log(s, partition)->applied)
            return true;
    }
    return false;
}

static bool is_current(const struct story *t) {
    for (uint64_t id = 1; clients_box_of(t->sim, id); id++)
        if (!has_current_replica(t->sim, t->node, id))
            return false;
    return true;
}

static void await(const struct story *t, bool (*holds)(const struct story *t), usec_t limit) {
    struct sim *s = t->sim;
    for (usec_t until = s->now + limit; !holds(t); pass(t, POLL_US))
        if (s->now > until)
            sim_violation(s, "live", "%s does not become current by itself", s->nodes[t->node].name);
}

/* ---- the absence ---- */

static struct process *leader_of(struct sim *s) {
    uint64_t id = (uint64_t)clients_box(s, BOX_LARGE)->first_partition;
    return checker_leader(s, id, check_log(s, id)->active_epoch);
}

static void publish(const struct story *t, uint64_t bytes) {
    struct sim *s = t->sim;
    uint64_t goal = s->committed_bytes + bytes;
    s->clients->publishers[BOX_LARGE].interval = FAST_US;
    for (usec_t until = s->now + COPY_US_MAX; s->committed_bytes < goal; pass(t, POLL_US))
        if (s->now > until)
            sim_violation(s, "live", "too little is stored, although a majority is well");
    s->clients->publishers[BOX_LARGE].interval = STEADY_US;
    pass(t, CALM_US);
}

static bool still_leads(const struct story *t) {
    for (uint64_t id = 1; clients_box_of(t->sim, id); id++) {
        const struct process *leader = checker_leader(t->sim, id, check_log(t->sim, id)->active_epoch);
        if (leader && leader->node == t->node)
            return true;
    }
    return false;
}

/* The node misses between so many percent of the history. */
static void stay_away(struct story *t, int low, int high) {
    struct sim *s = t->sim;
    t->committed_before = s->committed_bytes;
    t->received_before = s->nodes[t->node].received_bytes;
    t->excused_bytes = ATTEMPT_BYTES;
    t->judged_from = s->now + FAILOVER_US;
    copies_begin_absence(s, t->node);
    publish(t, (uint64_t)sim_between(&s->rng, low, high) * HISTORY_BYTES / 100);
    for (int i = 0; i < s->clients->publishers_count; i++)
        for (usec_t since = s->now; s->clients->publishers[i].receipted_at < since;)
            pass(t, POLL_US);
    if (!still_leads(t)) /* a short absence can end before the failover of each partition */
        t->judged_from = s->now;
}

static void slow_down_paths(const struct story *t) {
    for (int other = 0; other < t->sim->nodes_count; other++)
        network_shape(t->sim, other, t->node, (struct sim_path){.bytes_per_s = PATH_BYTES_PER_S});
}

/* ---- returns ---- */

static void plain_return(struct story *t) {
    stay_away(t, 0, sim_chance(&t->sim->rng, 5000) ? 20 : 120);
    copies_end_absence(t->sim, t->node);
}

static void interrupt(struct story *t) {
    struct sim *s = t->sim;
    t->judged_from = s->now + FAILOVER_US;
    t->excused_bytes += ATTEMPT_BYTES;
    switch (rng_below(&s->rng, 4)) {
    case 0:
        process_kill(leader_of(s), "killed during a copy");
        return;
    case 1:
        for (int i = 0; i < s->shards_per_node; i++)
            network_reset(s, leader_of(s), sim_shard(s, t->node, i));
        return;
    case 2:
        node_kill(s, t->node);
        return;
    default:
        node_power_off(s, t->node, 100 * USEC_MS);
    }
}

static bool has_most(const struct story *t) {
    return received_bytes(t) > missed_bytes(t) * 7 / 10 || is_current(t);
}

static void interrupted_return(struct story *t) {
    stay_away(t, 50, 80);
    slow_down_paths(t);
    copies_end_absence(t->sim, t->node);
    await(t, has_most, COPY_US_MAX);
    interrupt(t);
}

/* All that the leader's node sends passes one queue, of which the clients take LOAD_PERCENT. */
static void narrow_return(struct story *t) {
    struct sim *s = t->sim;
    space_unlimit(s, t->node);
    stay_away(t, 60, 100);
    int leader = leader_of(s)->node;
    uint64_t before = s->append_bytes, relayed_before = s->nodes[leader].relayed_bytes;
    pass(t, USEC_S);
    uint64_t load = 2 * (s->append_bytes - before); /* for two followers */
    load += s->nodes[leader].relayed_bytes - relayed_before;
    struct sim_path path = {.bytes_per_s = load * 100 / LOAD_PERCENT, .queue = QUEUE_OUT};
    t->excused_queue = (s->shards_per_node - 1) * WINDOW_PIECE_BYTES * USEC_S / (usec_t)path.bytes_per_s;
    sim_trace(s, "COPIES: %s can send %llu B/s", s->nodes[leader].name, (unsigned long long)path.bytes_per_s);
    for (int other = 0; other < s->nodes_count; other++) {
        space_unlimit(s, other);
        network_shape(s, leader, other, path);
    }
    copies_end_absence(s, t->node);
}

static void set_history(struct sim *s, uint64_t bytes) {
    struct command c = {.type = COMMAND_MAILBOX_UPDATE, .mailbox_update = {.fields = SETTINGS_RETAIN}};
    c.mailbox_update.settings = clients_box(s, BOX_LARGE)->settings;
    c.mailbox_update.settings.retain_bytes = bytes / c.mailbox_update.settings.partitions;
    name_copy(c.mailbox_update.name, clients_box(s, BOX_LARGE)->name);
    controller_request(sim_leading_controller(s), &c);
}

/* The history grows while another program has the node's free space, so that not even an empty log helps. */
static void crowded_return(struct story *t) {
    struct sim *s = t->sim;
    set_history(s, 2 * HISTORY_BYTES);
    space_limit(s, t->node, space_reserve(s) + 2 * HISTORY_BYTES);
    pass(t, CALM_US / 4);
    stay_away(t, 50, 70);
    uint64_t starts = (uint64_t)s->shards_per_node * 2 * SEGMENT_BYTES;
    space_take(s, t->node, space_reserve(s) * 5 / 4 + starts);
    pass(t, CALM_US); /* until a running shard has measured its space again */
    copies_end_absence(s, t->node);
    pass(t, 2 * DELAY_US_MAX);
    space_give_back(s, t->node);
    await(t, is_current, OFFER_US_MAX + COPY_US_MAX);
}

static bool has_emptied(const struct story *t) {
    return t->sim->result.counts[RARE_logs_emptied] || is_current(t);
}

/* The third node has the only copy then, and can commit nothing until the emptied replica has caught up. */
static void leaderless_return(struct story *t) {
    struct sim *s = t->sim;
    stay_away(t, 70, 120);
    slow_down_paths(t);
    copies_end_absence(s, t->node);
    await(t, has_emptied, COPY_US_MAX);
    pass(t, sim_between(&s->rng, 0, 2 * s->swarm.sync_max));
    int leader = leader_of(s)->node;
    if (is_current(t) || leader == t->node)
        return;
    sim_count(s, RARE_leader_lost_after_emptying);
    node_lose(s, leader);
    for (int i = 0; i < s->shards_per_node; i++)
        damage_replace_disk(sim_shard(s, leader, i));
    /* The majority needs the replica now, and its files grow by whole segments. */
    t->free_bytes_min = space_reserve(s) / 2 - SEGMENT_BYTES;
    t->excused_bytes += ATTEMPT_BYTES;
    t->judged_from = s->now + COPY_US_MAX;
    pass(t, sim_between(&s->rng, SYNCED_US, USEC_S));
    if (sim_chance(&s->rng, 3000))
        node_power_off(s, t->node, 100 * USEC_MS);
    await(t, is_current, COPY_US_MAX);
    t->judged_from = s->now;
    pass(t, DELAY_US_MAX + POLL_US);
    node_return(s, leader);
}

/* A start does not read them. */
static void flip_old_batches(struct process *p) {
    struct spot newest, spot;
    if (!spot_choose(p, AIM_LAST_HEADER, &newest))
        return;
    for (int tries = 0; tries < 7; tries++)
        if (spot_choose(p, AIM_BATCH, &spot) && spot.segment + 3 < newest.segment &&
            damage_is_bearable(p, &spot))
            damage_flip_at(p, &spot);
}

/* Several batches are damaged, and the replica learns of one. Then it copies what it cannot read. */
static void damaged_return(struct story *t) {
    struct sim *s = t->sim;
    enum aim first = sim_chance(&s->rng, 7000) ? AIM_LAST_HEADER : AIM_BATCH;
    stay_away(t, 0, 20);
    for (int i = 0; i < s->shards_per_node; i++) {
        struct process *p = sim_shard(s, t->node, i);
        process_kill(p, "killed, to find the damage");
        damage_flip(p, first);
        flip_old_batches(p);
    }
    t->excused_bytes += (uint64_t)s->shards_per_node * SEGMENT_BYTES; /* the damaged batches take less */
    copies_end_absence(s, t->node);
}

/* The offer arrives again when the replica is current, and has no room for that old snapshot. */
static void echoed_return(struct story *t) {
    struct sim *s = t->sim;
    stay_away(t, 0, 10);
    s->swarm.offers_repeat_after = ECHO_US;
    copies_end_absence(s, t->node);
    await(t, is_current, COPY_US_MAX);
    s->swarm.offers_repeat_after = 0;
    pass(t, CALM_US);
    space_take(s, t->node, space_reserve(s) * 5 / 4 + 2 * SEGMENT_BYTES);
    pass(t, ECHO_US - CALM_US);
    space_give_back(s, t->node);
}

/* ---- the seed ---- */

static void set_up_clients(struct sim *s) {
    for (int i = 0; i < s->clients->consumers_count; i++) { /* quick consumers, so that no backlog grows */
        struct consumer *c = &s->clients->consumers[i];
        c->lazy = 0;
        c->credit = 40;
        c->think_max = USEC_MS;
    }
    for (int i = 0; i < s->clients->boxes_count; i++) {
        clients_box(s, i)->settings.ttl = 0;
        clients_box(s, i)->settings.max_messages = 0;
    }
    struct mailbox_settings *large = &clients_box(s, BOX_LARGE)->settings;
    large->retain_bytes = HISTORY_BYTES / large->partitions;
    s->clients->publishers[BOX_SMALL].interval = SMALL_US;
}

/* The long pause between two moves of a partition would also delay the rebuild of a destroyed replica. */
static void allow_moves(struct sim *s) {
    s->swarm.cool = USEC_S;
    for (int node = 0; node < s->nodes_count; node++)
        process_kill(sim_controller(s, node), "restarted with a shorter pause between moves");
}

void returns_run(struct sim *s) {
    static const struct {
        void (*run)(struct story *t);
        enum sim_count counter;
    } kinds[] = {{plain_return, RARE_returned},
                 {interrupted_return, RARE_returned_interrupted},
                 {narrow_return, RARE_returned_under_load},
                 {crowded_return, RARE_returned_after_waiting},
                 {leaderless_return, RARE_returned},
                 {echoed_return, RARE_returned},
                 {damaged_return, RARE_returned_damaged}};
    size_t kind = s->seed % (sizeof kinds / sizeof *kinds);
    struct story t = {.sim = s, .node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count)};
    t.free_bytes_min = space_reserve(s);
    set_up_clients(s);
    publish(&t, HISTORY_BYTES);
    for (int node = 0; node < s->nodes_count; node++)
        space_limit(s, node,
                    space_reserve(s) * 5 / 4 + (node == t.node ? HISTORY_BYTES * 2 / 5 : 6 * HISTORY_BYTES));
    kinds[kind].run(&t);
    await(&t, is_current, COPY_US_MAX);
    sim_trace(s, "COPIES: current again: %llu bytes missed, %llu received",
              (unsigned long long)missed_bytes(&t), (unsigned long long)received_bytes(&t));
    check_bytes(&t);
    sim_count(s, kinds[kind].counter);
    if (s->result.counts[RARE_leader_lost_after_emptying])
        allow_moves(s);
}
