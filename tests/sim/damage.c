// SPDX-License-Identifier: Apache-2.0
/*
 * Damages the disks of all nodes, as long as a majority and one good copy of each entry remain. Only
 * damage_all_copies goes further. Read errors of whole disks destroy nothing, so they have no limit.
 */
#include "damage.h"
#include "scripts.h"

#include "check.h"

enum { LOOK_US = 500000 };
enum { CRASH_AT_WRITE_OF_10000 = 40, ERRORS_AT_READ_OF_10000 = 4000 };

static int some_node(struct sim *s) {
    return (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
}

static struct process *some_shard(struct sim *s, int node) {
    return sim_shard(s, node, (int)rng_below(&s->rng, (uint64_t)s->shards_per_node));
}

static struct process *some_process(struct sim *s) {
    int node = some_node(s);
    return sim_chance(&s->rng, 8500) ? some_shard(s, node) : sim_controller(s, node);
}

static void on_look(struct sim *s, struct event *e) {
    inventory_update_all(s);
    sim_at(s, s->now + LOOK_US, on_look);
}

static void note_damage(struct process *p, bool hides) {
    struct sim *s = p->sim;
    if (!s->has_damage)
        sim_at(s, s->now + LOOK_US, on_look);
    s->has_damage = true;
    p->damaged_at = s->now;
    p->has_hidden_damage |= hides;
    p->had_hidden_damage |= hides;
    inventory_disk_changed(p);
}

/* A running process reads little of its disk. */
static void maybe_restart(struct process *p) {
    if (sim_chance(&p->sim->rng, p->sim->swarm.theme == THEME_damage ? 4000 : 1000))
        process_kill(p, "killed, to find the damage");
}

bool damage_is_bearable(struct process *p, const struct spot *spot) {
    if (spot && spot->hides && faults_leave_only(p->sim, p->node, -1))
        return false;
    inventory_update_all(p->sim);
    return remains_of_all(p->sim, &(struct supposed){.process = p, .spot = spot}) == REMAINS_ENOUGH;
}

static bool choose_bearable(struct process *p, enum aim aim, struct spot *out) {
    return spot_choose(p, aim, out) && damage_is_bearable(p, out);
}

/* ---- flipped bits ---- */

void damage_flip_at(struct process *p, const struct spot *spot) {
    struct sim *s = p->sim;
    sim_count(s, FAULT_bit_flip);
    sim_trace(s, "%s disk: a bit flips in %s, byte %zu%s", p->name, spot->file, spot->from,
              spot->hides ? ", which may hide identifiers" : "");
    mem_disk_flip_at(p->disk, &s->rng, spot->file, spot->from);
    note_damage(p, spot->hides);
}

bool damage_flip(struct process *p, enum aim aim) {
    struct spot spot;
    if (!choose_bearable(p, aim, &spot))
        return false;
    if (aim == AIM_TAIL)
        sim_count(p->sim, RARE_shared_damaged);
    damage_flip_at(p, &spot);
    return true;
}

static void flip_body_on_each_node(struct sim *s) {
    int flipped = 0;
    for (int node = 0; node < s->nodes_count; node++)
        flipped += damage_flip(some_shard(s, node), sim_chance(&s->rng, 5000) ? AIM_BATCH : AIM_BODY);
    if (flipped == s->nodes_count)
        sim_count(s, RARE_damaged_everywhere);
}

void damage_bit_flip(struct sim *s) {
    struct process *p = some_process(s);
    if (damage_flip(p, AIM_UNCOMMITTED)) { /* there seldom is such an entry */
        maybe_restart(p);
        return;
    }
    if (s->swarm.theme == THEME_damage && sim_chance(&s->rng, 2500)) {
        if (damage_flip(p, AIM_LAST_HEADER))
            process_kill(p, "killed, to find the damage");
        return;
    }
    if (s->swarm.fanouts && sim_chance(&s->rng, 5000))
        damage_flip(p, AIM_TAIL);
    else if (sim_chance(&s->rng, 5000))
        damage_flip(p, AIM_ANY);
    else
        flip_body_on_each_node(s);
    maybe_restart(p);
}

/* The journal has found the checkpoint intact, so the replica itself must record the damage. */
void damage_after_start(struct process *p) {
    struct sim *s = p->sim;
    bool is_due = s->swarm.theme == THEME_damage && s->faults_started && !s->faults_over;
    if (is_due && p->kind == PROCESS_SHARD && sim_chance(&s->rng, 500))
        damage_flip(p, AIM_CHECKPOINT);
}

static void flip_copies(struct sim *s, uint64_t partition, uint64_t index, enum remains least) {
    int first = (int)rng_below(&s->rng, (uint64_t)s->processes_count);
    for (int i = 0; i < s->processes_count; i++) {
        struct process *p = &s->processes[(first + i) % s->processes_count];
        struct spot spot;
        if (p->kind != PROCESS_SHARD || !spot_in_entry(p, partition, index, &spot))
            continue;
        if (remains_of(s, partition, &(struct supposed){.process = p, .spot = &spot}) <= least)
            damage_flip_at(p, &spot);
    }
}

/* The replica cannot trust its log any more, but must keep the batch for the others. */
static void damage_last_holder(struct sim *s, uint64_t partition, uint64_t index) {
    for (struct process *p = s->processes; p < s->processes + s->processes_count; p++) {
        struct spot spot;
        if (p->kind != PROCESS_SHARD || !spot_in_entry(p, partition, index, &spot) ||
            !spot_choose(p, AIM_CHECKPOINT, &spot))
            continue;
        if (remains_of_all(s, &(struct supposed){.process = p, .spot = &spot}) == REMAINS_NO_LOG)
            return;
        sim_count(s, RARE_last_holder_damaged);
        damage_flip_at(p, &spot);
        process_kill(p, "killed, to find the damage");
        return;
    }
}

/* Of a recent batch, which consumers may still need. Most seeds spare one copy. */
void damage_all_copies(struct sim *s) {
    const struct box *b = clients_box(s, (int)rng_below(&s->rng, (uint64_t)s->clients->boxes_count));
    if (!b->first_partition)
        return;
    uint64_t partition = (uint64_t)b->first_partition + rng_below(&s->rng, b->settings.partitions);
    const struct log *l = check_log(s, partition);
    uint64_t back = 1 + rng_below(&s->rng, 2 * BATCH_MESSAGES_SIM_MAX);
    if (back > l->next_offset || b->settings.durability == DURABILITY_NONE)
        return;
    uint64_t index = l->offsets[l->next_offset - back].index;
    inventory_update_all(s);
    sim_count(s, FAULT_all_copies);
    flip_copies(s, partition, index, s->swarm.spares_no_copy ? REMAINS_NO_BATCH : REMAINS_ENOUGH);
    if (sim_chance(&s->rng, 2500))
        damage_last_holder(s, partition, index);
    maybe_restart(some_shard(s, some_node(s)));
}

/* ---- read errors ---- */

static void on_sectors_readable(struct sim *s, struct event *e) {
    struct process *p = e->ptr;
    sim_trace(s, "%s disk: its bad sectors can be read again", p->name);
    mem_disk_mend_sectors(p->disk);
    inventory_disk_changed(p);
}

static void spoil_sector(struct process *p, bool passes) {
    struct sim *s = p->sim;
    struct spot spot;
    if (!choose_bearable(p, AIM_SECTOR, &spot))
        return;
    sim_count(s, FAULT_bad_sector);
    sim_trace(s, "%s disk: %s cannot be read from byte %zu to %zu%s", p->name, spot.file, spot.from, spot.to,
              spot.hides ? ", which may hide identifiers" : "");
    mem_disk_spoil_sector(p->disk, spot.file, spot.from, spot.to);
    note_damage(p, spot.hides);
    if (passes)
        sim_at(s, s->now + swarm_rate(s, 50 * USEC_MS, s->swarm.outage_max), on_sectors_readable)->ptr = p;
    maybe_restart(p);
}

void damage_sector(struct sim *s) {
    bool passes = sim_chance(&s->rng, 3000);
    if (sim_chance(&s->rng, 7000)) {
        spoil_sector(some_process(s), passes);
        return;
    }
    for (int node = 0; node < s->nodes_count; node++)
        spoil_sector(some_shard(s, node), passes);
}

static void update_reads(struct sim *s, int node) {
    for (struct process *p = s->processes; p < s->processes + s->processes_count; p++)
        if (p->node == node && p->disk)
            mem_disk_fail_reads(p->disk, s->now < s->nodes[node].reads_fail_until);
}

static void on_readable(struct sim *s, struct event *e) {
    update_reads(s, (int)e->a);
}

void damage_fail_reads(struct sim *s, int node, usec_t until) {
    sim_trace(s, "the reads of %s fail until %lld ms", s->nodes[node].name, (long long)(until / USEC_MS));
    s->nodes[node].reads_fail_until = until;
    update_reads(s, node);
    if (until != USEC_NEVER)
        sim_at(s, until, on_readable)->a = (uint64_t)node;
}

void damage_read_errors(struct sim *s) {
    bool everywhere = sim_chance(&s->rng, 5000);
    int one = some_node(s);
    usec_t until = s->now + swarm_rate(s, 100 * USEC_MS, s->swarm.outage_max);
    sim_count(s, FAULT_read_errors);
    for (int node = 0; node < s->nodes_count; node++)
        if (everywhere || node == one)
            damage_fail_reads(s, node, until);
}

/* ---- faults at the steps of a catch-up, which are too short for faults at random times ---- */

static void on_crash(struct sim *s, struct event *e) {
    if (!s->faults_over)
        process_kill(e->ptr, "killed before it confirms a write");
}

/* With one readable copy, the repair would end before the leader has to wait. */
static void fail_all_reads_briefly(struct sim *s) {
    usec_t until = s->now + sim_between(&s->rng, 100 * USEC_MS, 600 * USEC_MS);
    sim_count(s, FAULT_read_errors);
    for (int node = 0; node < s->nodes_count; node++)
        if (s->nodes[node].reads_fail_until < until)
            damage_fail_reads(s, node, until);
}

void damage_effect(struct process *p, const struct partition *at, const struct replica_effect *e) {
    struct sim *s = p->sim;
    if (!s->swarm.reads_cold || s->swarm.theme > THEME_big)
        return;
    if (!s->faults_started || s->faults_over || s->now < s->nodes[p->node].reads_fail_until)
        return;
    bool follower_writes = e->type == REPLICA_WRITE && !replica_leading(at->replica);
    if (follower_writes && sim_chance(&s->rng, CRASH_AT_WRITE_OF_10000))
        sim_at(s, s->now + sim_between(&s->rng, 0, s->swarm.sync_max / 2), on_crash)->ptr = p;
    bool reads_for_follower = e->type == REPLICA_FETCH && e->fetch.reader;
    if (reads_for_follower && sim_chance(&s->rng, ERRORS_AT_READ_OF_10000))
        fail_all_reads_briefly(s);
}

/* ---- lost files and disks ---- */

void damage_delete_file(struct sim *s) {
    struct process *p = some_process(s);
    struct spot spot;
    if (!choose_bearable(p, AIM_FILE, &spot))
        return;
    sim_count(s, FAULT_file_deleted);
    sim_trace(s, "%s disk: %s is deleted", p->name, spot.file);
    mem_disk_delete(p->disk, spot.file);
    note_damage(p, true);
    maybe_restart(p);
}

void damage_replace_disk(struct process *p) {
    process_kill(p, "its disk is replaced");
    mem_disk_wipe(p->disk);
    inventory_forget(p);
    p->damaged_at = 0;
    p->has_hidden_damage = p->had_hidden_damage = false;
}

void damage_wipe(struct sim *s) {
    struct process *shard = some_shard(s, some_node(s));
    damage_wipe_at(shard, sim_chance(&s->rng, 5000));
}

bool damage_wipe_at(struct process *shard, bool whole_node) {
    struct sim *s = shard->sim;
    struct process *controller = sim_leading_controller(s);
    if (s->swarm.theme == THEME_restores) /* a new disk would not know that another one was set back */
        return false;
    /* while the cluster forms, or a mailbox is being created, this disk may have the only copy of some data
     */
    if (!controller || controller_voters(controller)->count < 3 || !controller_all_applied(controller))
        return false;
    inventory_update_all(s);
    struct supposed fault = {.process = shard, .absent_nodes = (uint64_t)whole_node << shard->node};
    if (remains_of_all(s, &fault) != REMAINS_ENOUGH)
        return false;
    sim_count(s, FAULT_wipe);
    sim_trace(s, "%s disk wiped", whole_node ? s->nodes[shard->node].name : shard->name);
    if (whole_node)
        members_replace_disks(s, shard->node);
    else
        damage_replace_disk(shard);
    return true;
}
