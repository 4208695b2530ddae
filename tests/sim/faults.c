// SPDX-License-Identifier: Apache-2.0
/* Injects faults at the rates that swarm.c has drawn. */
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "clients.h"
#include "copies.h"
#include "damage.h"
#include "moves.h"
#include "scripts.h"
#include "truth.h"

enum {
    SUSPEND_PAUSE_US = 100000,
    DRAIN_SLOW_US = 10000000,    /* so much later, a drain request may still be committed */
    EARLY_DEATH_OF_10000 = 4000, /* share of new leaders that are killed soon, in the theme `leaders` */
    EARLY_DEATH_US_MAX = 10000,  /* plus the time of four syncs */
    BLACKOUT_TRIES = 400,
    BLACKOUT_RETRY_US = 500
};

/* ---- each kind ---- */

static struct process *some_process(struct sim *s, enum process_kind kind) {
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    if (kind == PROCESS_SHARD)
        return sim_shard(s, node, (int)rng_below(&s->rng, (uint64_t)s->shards_per_node));
    return kind == PROCESS_CONTROLLER ? sim_controller(s, node) : sim_gateway(s, node);
}

static void do_kill_shard(struct sim *s) {
    process_kill(some_process(s, PROCESS_SHARD), "killed");
}
static void do_kill_controller(struct sim *s) {
    struct process *leading = sim_leading_controller(s);
    bool kill_leading = leading && sim_chance(&s->rng, 5000);
    process_kill(kill_leading ? leading : some_process(s, PROCESS_CONTROLLER), "killed");
}
static void do_kill_gateway(struct sim *s) {
    process_kill(some_process(s, PROCESS_GATEWAY), "killed");
}
static void do_kill_node(struct sim *s) {
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    if (sim_chance(&s->rng, 5000))
        node_stop(s, node);
    else
        node_kill(s, node);
}

static bool most_shards_sync(const struct sim *s) {
    int shards = 0, syncing = 0;
    for (int i = 0; i < s->processes_count; i++) {
        shards += s->processes[i].kind == PROCESS_SHARD && s->processes[i].up;
        syncing += s->processes[i].kind == PROCESS_SHARD && s->processes[i].up && s->processes[i].syncing;
    }
    return syncing * 2 > shards;
}

/* All nodes lose power. With durability written, preferably while most shards have unsynced data. */
static void on_blackout(struct sim *s, struct event *e) {
    if (s->faults_over)
        return;
    if (e->a && !most_shards_sync(s)) {
        sim_at(s, s->now + BLACKOUT_RETRY_US, on_blackout)->a = e->a - 1;
        return;
    }
    for (int i = 0; i < s->nodes_count; i++)
        node_power_off(s, i, sim_between(&s->rng, 100 * USEC_MS, s->swarm.outage_max / 2));
}

static void do_power_off(struct sim *s) {
    bool more = false; /* with durability written, messages are lost only if a majority loses power at once */
    for (int i = 0; i < s->clients->boxes_count; i++)
        more |= s->clients->boxes[i].settings.durability == DURABILITY_WRITTEN;
    if (sim_chance(&s->rng, more ? 5000 : 500)) {
        sim_at(s, s->now, on_blackout)->a = more ? BLACKOUT_TRIES : 0;
        return;
    }
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    if (more && sim_chance(&s->rng, 5000)) {
        sim_count(s, RARE_volume_dropped);
        node_drop_volume(s, node);
        return;
    }
    node_power_off(s, node, sim_between(&s->rng, 100 * USEC_MS, s->swarm.outage_max));
}

static void do_freeze(struct sim *s) {
    struct process *p = &s->processes[rng_below(&s->rng, (uint64_t)s->processes_count)];
    process_freeze(p, swarm_rate(s, 10 * USEC_MS, s->swarm.outage_max / 2));
}
static void do_link_reset(struct sim *s) {
    struct process *a = &s->processes[rng_below(&s->rng, (uint64_t)s->processes_count)];
    struct process *b = &s->processes[rng_below(&s->rng, (uint64_t)s->processes_count)];
    if (a != b)
        network_reset(s, a, b);
}

static void do_forget(struct sim *s) {
    network_forget(s, (int)rng_below(&s->rng, (uint64_t)s->nodes_count));
}

static const char *const cut_names[] = {"links", "links of the shards", "links of controllers and shards",
                                        "links of gateways"};

static void on_heal(struct sim *s, struct event *e) {
    int from = (int)(e->a & 0xffff), kind = (int)(e->a >> 16);
    sim_trace(s, "the %s %s -> %s work again", cut_names[kind], s->nodes[from].name, s->nodes[e->b].name);
    network_cut(s, (enum sim_cut)kind, from, (int)e->b, false);
}

static void cut_links(struct sim *s, enum sim_cut kind, int from, int to, usec_t duration) {
    if (from == to || s->cut[kind][from][to])
        return;
    sim_trace(s, "the %s %s -> %s are cut for %lld ms", cut_names[kind], s->nodes[from].name,
              s->nodes[to].name, (long long)(duration / USEC_MS));
    network_cut(s, kind, from, to, true);
    struct event *e = sim_at(s, s->now + duration, on_heal);
    e->a = (uint64_t)from | (uint64_t)kind << 16;
    e->b = (uint64_t)to;
}

static void cut_both_ways(struct sim *s, enum sim_cut kind, int a, int b, usec_t duration) {
    cut_links(s, kind, a, b, duration);
    cut_links(s, kind, b, a, duration);
}

static usec_t cut_time(struct sim *s) {
    return swarm_rate(s, 50 * USEC_MS, s->swarm.outage_max);
}

static void do_cut_one_way(struct sim *s) {
    usec_t duration = cut_time(s);
    int to = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    int from = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    cut_links(s, CUT_ALL, from, to, duration);
}

void faults_cut_pair(struct sim *s, int a, int b) {
    cut_both_ways(s, CUT_ALL, a, b, cut_time(s));
}

void faults_cut_off(struct sim *s, uint64_t nodes) {
    usec_t duration = cut_time(s);
    for (int a = 0; a < s->nodes_count; a++)
        for (int b = 0; b < s->nodes_count; b++)
            if ((nodes >> a & 1) && !(nodes >> b & 1))
                cut_both_ways(s, CUT_ALL, a, b, duration);
}

static void do_cut_both(struct sim *s) {
    int a = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    int b = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    faults_cut_pair(s, a, b);
}
static void do_isolate(struct sim *s) {
    faults_cut_off(s, (uint64_t)1 << rng_below(&s->rng, (uint64_t)s->nodes_count));
}

/* Cut connections of one kind: in one or both directions, to one node or to all. */
static void cut_kind(struct sim *s, enum sim_cut kind) {
    int a = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    int only = sim_chance(&s->rng, 5000) ? (int)rng_below(&s->rng, (uint64_t)s->nodes_count) : -1;
    bool out = sim_chance(&s->rng, 8000), in = !out || sim_chance(&s->rng, 7000);
    usec_t duration = swarm_rate(s, 10 * USEC_MS, s->swarm.outage_max);
    for (int b = 0; b < s->nodes_count; b++) {
        if (only >= 0 && b != only)
            continue;
        if (out)
            cut_links(s, kind, a, b, duration);
        if (in)
            cut_links(s, kind, b, a, duration);
    }
}
static void do_cut_shards(struct sim *s) {
    cut_kind(s, CUT_SHARDS);
}
static void do_cut_orders(struct sim *s) {
    cut_kind(s, CUT_ORDERS);
}

static void do_cut_clients(struct sim *s) {
    cut_kind(s, CUT_CLIENTS);
}

static bool leads_partitions(struct process *p) {
    for (uint64_t id = 1; id <= p->sim->partitions_max; id++) {
        struct partition *at = shard_partition(p, id);
        if (at && replica_leading(at->replica))
            return true;
    }
    return false;
}
static void do_kill_leader(struct sim *s) {
    int first = (int)rng_below(&s->rng, (uint64_t)s->processes_count);
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[(first + i) % s->processes_count];
        if (p->kind == PROCESS_SHARD && p->up && leads_partitions(p)) {
            process_kill(p, "killed");
            return;
        }
    }
}

/* Cut off a leader from the other nodes' controllers and gateways, and from some shards. The shards reconnect
 * first, one by one. */
static void do_island(struct sim *s) {
    int first = (int)rng_below(&s->rng, (uint64_t)s->processes_count);
    usec_t longest = sim_between(&s->rng, USEC_S, 2 * USEC_S + s->swarm.outage_max);
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[(first + i) % s->processes_count];
        if (p->kind != PROCESS_SHARD || !p->up || !leads_partitions(p))
            continue;
        for (int b = 0; b < s->nodes_count; b++) {
            if (sim_chance(&s->rng, 7000))
                cut_both_ways(s, CUT_SHARDS, p->node, b, sim_between(&s->rng, 500 * USEC_MS, longest));
            cut_both_ways(s, CUT_ORDERS, p->node, b, longest);
            cut_both_ways(s, CUT_CLIENTS, p->node, b, longest);
        }
        return;
    }
}

/* Short leaderships (Raft paper, figure 8): some new leaders are killed while they replicate their first
 * entries. */
static void on_early_death(struct sim *s, struct event *e) {
    if (s->faults_over)
        return;
    sim_count(s, FAULT_kill_leader);
    process_kill(e->process, "killed soon after it became the leader");
}

void faults_new_leader(struct process *p) {
    struct sim *s = p->sim;
    if (!s->faults_over && s->swarm.theme == THEME_leaders && sim_chance(&s->rng, EARLY_DEATH_OF_10000))
        sim_at_process(p, s->now + sim_between(&s->rng, 0, EARLY_DEATH_US_MAX + 4 * s->swarm.sync_max),
                       on_early_death);
}

static void on_flap(struct sim *s, struct event *e) {
    int a = (int)(e->a & 0xff), b = (int)(e->a >> 8);
    if (s->faults_over)
        return;
    usec_t duration = sim_between(&s->rng, 50 * USEC_MS, 500 * USEC_MS);
    cut_both_ways(s, CUT_ALL, a, b, duration);
    if (e->b == 0)
        return;
    struct event *next =
        sim_at(s, s->now + duration + sim_between(&s->rng, 10 * USEC_MS, 500 * USEC_MS), on_flap);
    next->a = e->a;
    next->b = e->b - 1;
}

static void do_flap(struct sim *s) {
    uint64_t a = rng_below(&s->rng, (uint64_t)s->nodes_count);
    struct event *e = sim_at(s, s->now, on_flap);
    e->a = a | (a + 1) % (uint64_t)s->nodes_count << 8;
    e->b = 8;
}

static void do_disk_error(struct sim *s) {
    struct process *p = some_process(s, sim_chance(&s->rng, 7000) ? PROCESS_SHARD : PROCESS_CONTROLLER);
    if (p->up)
        mem_disk_fail_after(p->disk, (int)sim_between(&s->rng, 1, 10));
}

static void on_space(struct sim *s, struct event *e) {
    struct process *p = e->ptr;
    sim_trace(s, "%s has space again", p->name);
    mem_disk_limit(p->disk, UINT64_MAX / 2);
}

static void do_disk_full(struct sim *s) {
    struct process *p = some_process(s, PROCESS_SHARD);
    uint64_t room = (uint64_t)sim_between(&s->rng, 0, 8) * s->segment_bytes;
    sim_trace(s, "%s has %llu bytes of disk left", p->name, (unsigned long long)room);
    mem_disk_limit(p->disk, mem_disk_used(p->disk) + room);
    sim_at(s, s->now + swarm_rate(s, s->swarm.outage_max / 8, s->swarm.outage_max), on_space)->ptr = p;
}

/* Repeated, since there may be no leading controller, and an earlier drain request may be committed much
 * later. After the faults, a drain must complete before the node is resumed. */
static void on_resume(struct sim *s, struct event *e) {
    struct process *p = sim_leading_controller(s);
    const struct metadata_node *n =
        p ? metadata_node_named(controller_metadata(p), s->nodes[e->a].name) : NULL;
    bool late = s->now > (usec_t)e->b && !s->faults_over; /* it may be drained by a later fault */
    bool drains = s->faults_over && n && n->state == NODE_DRAINING && members_has_replicas(s, (int)e->a);
    if (!late && !drains && (!n || n->state == NODE_DRAINING))
        members_set_state(s, (int)e->a, NODE_ALIVE);
    struct event *again = sim_at(s, s->now + 200 * USEC_MS, on_resume);
    again->a = e->a;
    again->b = e->b;
}

void faults_drain(struct sim *s, int node, usec_t duration) {
    sim_count(s, FAULT_drain);
    sim_trace(s, "%s is drained", s->nodes[node].name);
    members_set_state(s, node, NODE_DRAINING);
    usec_t at = s->now + duration;
    struct event *e = sim_at(s, at, on_resume);
    e->a = (uint64_t)node;
    e->b = (uint64_t)(at + DRAIN_SLOW_US);
    s->nodes[node].drained_until = at + DRAIN_SLOW_US;
}

bool faults_leave_only(const struct sim *s, int node, int also) {
    for (int other = 0; other < s->nodes_count; other++)
        if (other != node && other != also && s->now >= s->nodes[other].drained_until)
            return false;
    return s->nodes_count > 1;
}

static void do_drain(struct sim *s) {
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    for (const struct process *p = s->processes; p < s->processes + s->processes_count; p++)
        if (p->has_hidden_damage && p->node != node && faults_leave_only(s, p->node, node))
            return;
    faults_drain(s, node, sim_between(&s->rng, 200 * USEC_MS, s->swarm.outage_max));
}

void faults_cut_orders(struct sim *s, int node, usec_t duration) {
    sim_count(s, FAULT_cut_orders);
    for (int i = 0; i < s->nodes_count; i++)
        cut_links(s, CUT_ORDERS, i, node, duration);
}

static bool any_frozen(const struct sim *s) {
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].frozen_until > s->now)
            return true;
    return false;
}

/* All hosts were suspended, like virtual machines: their clocks have advanced. */
static void on_resumed(struct sim *s, struct event *e) {
    (void)e;
    if (s->faults_over || any_frozen(s)) {
        s->publishers_paused = !s->faults_over;
        if (!s->faults_over)
            sim_at(s, s->now + SUSPEND_PAUSE_US, on_resumed);
        return;
    }
    usec_t by = sim_chance(&s->rng, 5000) ? sim_between(&s->rng, USEC_S, 20 * USEC_S)
                                          : sim_between(&s->rng, 600 * USEC_S, 2 * 3600 * USEC_S);
    sim_trace(s, "the cluster was suspended for %lld ms", (long long)(by / USEC_MS));
    for (int i = 0; i < s->nodes_count; i++) {
        s->nodes[i].boot_offset += by;
        s->nodes[i].wall_offset += by;
    }
    for (int i = 0; i < s->processes_count; i++)
        process_schedule_turn(&s->processes[i]);
    for (int i = 0; i < s->clients->publishers_count; i++)
        publisher_abandon_batches(s, &s->clients->publishers[i]);
    if (s->suspended + by >= MAILBOX_PRODUCER_IDLE_S * USEC_S)
        network_reset_held_publishes(s); /* as in do_suspend: their producers may have expired */
    s->resumed_at = s->now;
    s->suspended += by;
    s->publishers_paused = false;
}

/* Before the suspension, publishers pause and clients disconnect: no earlier publish may arrive after it,
 * when the state of its producer may have expired. */
static void do_suspend(struct sim *s) {
    if (s->publishers_paused)
        return;
    s->publishers_paused = true;
    clients_disconnect_all(s);
    sim_at(s, s->now + SUSPEND_PAUSE_US, on_resumed);
}

static void (*const kinds[SIM_COUNTS])(struct sim *) = {
    [FAULT_kill_shard] = do_kill_shard,
    [FAULT_kill_controller] = do_kill_controller,
    [FAULT_kill_gateway] = do_kill_gateway,
    [FAULT_kill_node] = do_kill_node,
    [FAULT_power_off] = do_power_off,
    [FAULT_freeze] = do_freeze,
    [FAULT_link_reset] = do_link_reset,
    [FAULT_cut_one_way] = do_cut_one_way,
    [FAULT_cut_both] = do_cut_both,
    [FAULT_cut_shards] = do_cut_shards,
    [FAULT_cut_orders] = do_cut_orders,
    [FAULT_cut_clients] = do_cut_clients,
    [FAULT_island] = do_island,
    [FAULT_kill_leader] = do_kill_leader,
    [FAULT_isolate] = do_isolate,
    [FAULT_split] = splits_brief,
    [FAULT_forget] = do_forget,
    [FAULT_flap] = do_flap,
    [FAULT_disk_error] = do_disk_error,
    [FAULT_disk_full] = do_disk_full,
    [FAULT_bit_flip] = damage_bit_flip,
    [FAULT_all_copies] = damage_all_copies,
    [FAULT_bad_sector] = damage_sector,
    [FAULT_read_errors] = damage_read_errors,
    [FAULT_file_deleted] = damage_delete_file,
    [FAULT_wipe] = damage_wipe,
    [FAULT_clock_jump] = do_clock_jump,
    [FAULT_consumer_death] = clients_kill_consumer,
    [FAULT_consumer_moves] = clients_move_consumer,
    [FAULT_drain] = do_drain,
    [FAULT_join] = members_join,
    [FAULT_remove] = members_remove,
    [FAULT_suspend] = do_suspend,
    [FAULT_mailbox_delete] = life_delete,
    [FAULT_mailbox_update] = life_update,
    [FAULT_purge] = life_purge,
    [FAULT_subscribe] = life_subscribe,
    [FAULT_unsubscribe] = life_unsubscribe,
    [FAULT_disk_stall] = partial_disk_stall,
    [FAULT_reads_hang] = partial_reads_hang,
    [FAULT_consumer_unplugged] = clients_unplug_consumer,
    [FAULT_slow_path] = partial_slow_path,
    [FAULT_memory_full] = partial_memory_full,
    [FAULT_set_back] = set_back_disks,
    [FAULT_move] = moves_inject,
    [FAULT_resize] = life_resize,
    [FAULT_upgrade] = releases_upgrade,
    [FAULT_go_back] = releases_downgrade,
};

/* These kinds are counted where they happen. */
static bool counted_elsewhere(enum sim_count kind) {
    return kind == FAULT_disk_error || kind == FAULT_consumer_death || kind == FAULT_consumer_moves ||
           kind == FAULT_bit_flip || kind == FAULT_wipe || kind == FAULT_drain || kind >= FAULT_forming_death;
}

void faults_inject(struct sim *s, enum sim_count kind) {
    if (!counted_elsewhere(kind))
        sim_count(s, kind);
    kinds[kind](s);
}

static void on_fault(struct sim *s, struct event *e) {
    enum sim_count kind = (enum sim_count)e->a;
    if (s->faults_over)
        return;
    sim_at(s, s->now + sim_between(&s->rng, 0, 2 * s->swarm.interval[kind]), on_fault)->a = kind;
    faults_inject(s, kind);
}

void faults_start(struct sim *s) {
    for (int i = 0; i < SIM_COUNTS; i++)
        if (s->swarm.interval[i] && kinds[i])
            sim_at(s, s->now + sim_between(&s->rng, 0, 2 * s->swarm.interval[i]), on_fault)->a = (uint64_t)i;
    scripts_start(s);
    ambush_start(s);
    if (s->swarm.copies)
        copies_start(s);
    if (s->lasting)
        lasting_start(s);
    if (s->sick)
        sick_start(s);
    if (s->swarm.theme == THEME_catch_up)
        catch_up_start(s);
}

/* Suspended processes are not resumed early: new messages would overtake those in their inbox. */
void faults_stop(struct sim *s) {
    sim_trace(s, "calm");
    if (s->swarm.interval[FAULT_join])
        members_join(s);
    s->faults_over = true;
    s->ambushes_left = 0;
    scripts_stop(s);
    s->publishers_paused = false;
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].disk) /* an error that is still to come would be a new fault */
            mem_disk_fail_after(s->processes[i].disk, 0);
    aftermath_begin(s);
}

/* ---- has the cluster recovered? ---- */

bool faults_partition_recovered(struct sim *s, const struct metadata *m, const struct metadata_partition *p,
                                char *reason, size_t size) {
    const struct metadata_mailbox *b = metadata_mailbox(m, p->mailbox);
    if (p->record.activating || p->record.current.count < metadata_replicas(m, &b->settings) ||
        p->record.current.count > b->settings.replicas) {
        snprintf(reason, size, "p%d epoch %llu: %u replicas%s", (int)p->id,
                 (unsigned long long)p->record.epoch, p->record.current.count,
                 p->record.activating ? ", activating" : "");
        return false;
    }
    for (uint32_t i = 0; i < p->record.current.count; i++) {
        struct process *q = truth_process_of(s, p->record.current.members[i]);
        if (!q) {
            snprintf(reason, size, "p%d has a replica on a disk that no running shard has", (int)p->id);
            return false;
        }
        struct partition *copy = shard_partition(q, p->id);
        if (!copy || !replica_counts(copy->replica)) {
            snprintf(reason, size, "p%d on %s is %s", (int)p->id, q->name,
                     !copy                            ? "not there"
                     : replica_damaged(copy->replica) ? "damaged"
                                                      : "installing");
            return false;
        }
    }
    return true;
}

bool faults_settled(struct sim *s, char *reason, size_t size) {
    struct process *c = sim_leading_controller(s);
    const struct metadata_partition *p = NULL;
    if (!c) {
        snprintf(reason, size, "no controller leads");
        return false;
    }
    const struct metadata *m = controller_metadata(c);
    while ((p = metadata_partition_next(m, p ? p->id : 0)))
        if (!faults_partition_recovered(s, m, p, reason, size))
            return false;
    if (!members_settled(s, reason, size) || !releases_settled(s, reason, size))
        return false;
    if (metadata_drops_count(m)) {
        const struct metadata_drop *d = metadata_drop_at(m, 0);
        snprintf(reason, size, "%zu drops are not done (first: p%d)", metadata_drops_count(m),
                 (int)d->partition);
        return false;
    }
    return true;
}
