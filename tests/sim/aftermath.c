// SPDX-License-Identifier: Apache-2.0
/*
 * When no new faults come, the lasting ones stay: damage, small disks, full memory, narrow paths, and in some
 * seeds a node that is gone or cannot read. Clients must finish their work all the same, if a majority and a
 * good copy remain. Only then does an operator repair the hardware, so that all replicas can become complete.
 */
#include "copies.h"
#include "damage.h"
#include "journal/scrub.h"
#include "shard/process.h"

enum { LASTING_OF_10000 = 1200, LASTING_AFTER_DAMAGE_OF_10000 = 5000 };
enum { POLL_US = 250000, TOURS_US_MAX = 120000000, REPAIR_US_MAX = 15000000, COPY_RETRY_US_MAX = 2000000 };

static bool is_cut_off(const struct sim *s, int node) {
    for (int kind = 0; kind < CUTS; kind++)
        for (int other = 0; other < s->nodes_count; other++)
            if (s->cut[kind][node][other] && s->cut[kind][node][(other + 1) % s->nodes_count])
                return true;
    return false;
}

/* The bytes that shared bodies save count as used, because another replica may need them. */
static uint64_t shared_bytes(struct sim *s, int node) {
    uint64_t bytes = 0;
    for (int i = 0; i < s->shards_per_node; i++) {
        const struct process *p = sim_shard(s, node, i);
        if (p->up && p->journal)
            bytes += journal_shared(p->journal);
    }
    return bytes;
}

static bool lacks_room(struct sim *s, int node) {
    const struct node *n = &s->nodes[node];
    if (n->disk_bytes && n->copy_refused_at && s->now - n->copy_refused_at < COPY_RETRY_US_MAX)
        return true;
    return space_free(s, node) < 2 * space_reserve(s) + shared_bytes(s, node);
}

static bool lacks_memory(struct sim *s, int node) {
    return partial_lacks_memory(sim_shard(s, node, 0));
}

/* A virtual host's share is a limit, like its others. With durability none, the messages stay with their
 * leader. */
static bool memory_stops_publishers(struct sim *s, int node) {
    if (!lacks_memory(s, node))
        return false;
    const struct shard *shard = &sim_shard(s, node, 0)->shard->shard;
    for (const struct hosted_partition *h = shard->partitions; h; h = h->hh.next)
        if (h->settings.durability == DURABILITY_NONE && h->record.leader == shard->self)
            return true;
    return shard->budget.backlog_limit;
}

static uint64_t failed_nodes(struct sim *s) {
    uint64_t nodes = 0;
    for (int node = 0; node < s->nodes_count; node++) {
        const struct node *n = &s->nodes[node];
        bool is_full = lacks_room(s, node) || lacks_memory(s, node);
        if (n->lost || n->reads_fail_until == USEC_NEVER || is_cut_off(s, node) || is_full)
            nodes |= (uint64_t)1 << node;
    }
    return nodes;
}

static bool can_do_without(struct sim *s, uint64_t nodes) {
    inventory_update_all(s);
    return remains_of_all(s, &(struct supposed){.absent_nodes = nodes}) == REMAINS_ENOUGH;
}

bool aftermath_allows_progress(struct sim *s) {
    for (int node = 0; node < s->nodes_count; node++)
        if (memory_stops_publishers(s, node))
            return false;
    return can_do_without(s, failed_nodes(s));
}

/* Does a node that knows no cluster yet have only this address in its `join`? */
static bool is_only_way_in(struct sim *s, int node) {
    for (int other = 0; other < s->nodes_count; other++) {
        const struct process *controller = sim_controller(s, other);
        if (!s->nodes[other].joins || s->nodes[other].joins_at != node)
            continue;
        if (!controller->up || metadata_nodes_count(controller_metadata(controller)) == 0)
            return true;
    }
    return false;
}

void aftermath_begin(struct sim *s) {
    if (s->swarm.theme > THEME_big)
        return;
    if (!sim_chance(&s->rng, s->has_damage ? LASTING_AFTER_DAMAGE_OF_10000 : LASTING_OF_10000))
        return;
    int node = (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
    if (!can_do_without(s, (uint64_t)1 << node) || is_only_way_in(s, node))
        return;
    if (sim_chance(&s->rng, 3000)) {
        sim_count(s, FAULT_reads_end);
        damage_fail_reads(s, node, USEC_NEVER);
        return;
    }
    sim_count(s, FAULT_node_gone);
    sim_trace(s, "%s is gone for good", s->nodes[node].name);
    s->nodes[node].gone = true;
    node_lose(s, node);
}

/* New hardware takes the place of a node that is gone, unless the cluster needs the old disks after all. */
static void replace_node(struct sim *s, int node) {
    struct supposed fault = {.process = sim_controller(s, node), .absent_nodes = (uint64_t)1 << node};
    inventory_update_all(s);
    if (remains_of_all(s, &fault) == REMAINS_ENOUGH)
        members_replace_disks(s, node);
    s->nodes[node].gone = false;
}

void aftermath_repair(struct sim *s) {
    sim_trace(s, "the hardware is repaired");
    network_heal(s);
    for (int node = 0; node < s->nodes_count; node++) {
        space_unlimit(s, node);
        partial_free_memory(sim_shard(s, node, 0));
        if (s->nodes[node].reads_fail_until == USEC_NEVER)
            damage_fail_reads(s, node, s->now);
        if (s->nodes[node].gone)
            replace_node(s, node);
        node_return(s, node);
    }
}

/* ---- the scrub ---- */

static bool has_repairable_damage(struct process *p) {
    if (!p->damaged_at || !p->up)
        return false;
    if (p->kind == PROCESS_CONTROLLER)
        return !controller_is_whole(p);
    return can_do_without(p->sim, 0) && inventory_has_damage(p);
}

static uint64_t tours_of(const struct process *p) {
    return p->journal ? journal_scrub_statistics(p->journal).tours : 0;
}

/* The tour that is under way may have passed the place before the damage came. */
static void await_repair(struct process *p) {
    struct sim *s = p->sim;
    uint64_t goal = tours_of(p) + 2;
    usec_t began = s->now, touring_at = s->now;
    for (; has_repairable_damage(p); sim_until(s, s->now + POLL_US)) {
        if (tours_of(p) < goal)
            touring_at = s->now;
        if (touring_at > began + TOURS_US_MAX)
            sim_violation(s, "scrubbed", "the scrub of %s completes no tour", p->name);
        if (s->now > touring_at + REPAIR_US_MAX)
            sim_violation(s, "scrubbed", "%s still has damage after a whole tour", p->name);
    }
    if (s->now > began)
        sim_count(s, RARE_scrubbed);
}

void aftermath_scrub(struct sim *s) {
    sim_trace(s, "the scrub runs");
    roles_start_scrub(s);
    for (int i = 0; i < s->processes_count; i++)
        await_repair(&s->processes[i]);
}
