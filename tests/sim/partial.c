// SPDX-License-Identifier: Apache-2.0
/* Faults after which a node still answers: a stalled disk, a slow or narrow path, full memory. */
#include "clients.h"
#include "proto/batch_body.h"
#include "shard/process.h"
#include "sim.h"

static int some_node(struct sim *s) {
    return (int)rng_below(&s->rng, (uint64_t)s->nodes_count);
}

static usec_t some_end(struct sim *s) {
    return s->now + sim_between(&s->rng, s->swarm.outage_max / 4, 2 * s->swarm.outage_max);
}

/* A second stall never ends an earlier one sooner, because writes and reads already wait for that end. */
void partial_disk_stall(struct sim *s) {
    int node = some_node(s);
    usec_t until = some_end(s);
    sim_count(s, FAULT_disk_stall);
    sim_trace(s, "the disk of %s stalls until %lld ms", s->nodes[node].name, (long long)(until / USEC_MS));
    for (int i = 0; i < s->processes_count; i++)
        if (s->processes[i].node == node)
            s->processes[i].stalled_until = MAX(s->processes[i].stalled_until, until);
}

void partial_hang_reads_of(struct sim *s, int node, usec_t until) {
    sim_trace(s, "the reads of %s hang until %lld ms", s->nodes[node].name, (long long)(until / USEC_MS));
    for (int i = 0; i < s->shards_per_node; i++)
        sim_shard(s, node, i)->reads_hang_until = MAX(sim_shard(s, node, i)->reads_hang_until, until);
}

void partial_reads_hang(struct sim *s) {
    int node = some_node(s);
    sim_count(s, FAULT_reads_hang);
    partial_hang_reads_of(s, node, some_end(s));
}

static void on_path_healed(struct sim *s, struct event *e) {
    network_shape(s, (int)e->a, (int)e->b, (struct sim_path){0});
}

void partial_slow_path(struct sim *s) {
    struct sim_path path = {0};
    int from = some_node(s);
    usec_t until = some_end(s);
    uint64_t kind = rng_below(&s->rng, 3);
    if (kind == 0)
        path.bytes_per_s = (uint64_t)sim_between(&s->rng, 5000, 200000);
    else if (kind == 1)
        path.latency = sim_between(&s->rng, 20 * USEC_MS, 400 * USEC_MS);
    else
        path.frame_bytes_max = (size_t)sim_between(&s->rng, 300, 1500);
    sim_count(s, FAULT_slow_path);
    for (int to = 0; to < s->nodes_count; to++) {
        if (to == from || sim_chance(&s->rng, 2500))
            continue;
        sim_trace(s, "the path %s -> %s: %llu B/s, %lld ms, frames up to %zu", s->nodes[from].name,
                  s->nodes[to].name, (unsigned long long)path.bytes_per_s,
                  (long long)(path.latency / USEC_MS), path.frame_bytes_max);
        network_shape(s, from, to, path);
        struct event *e = sim_at(s, until, on_path_healed);
        e->a = (uint64_t)from;
        e->b = (uint64_t)to;
    }
}

bool partial_lacks_memory(const struct process *p) {
    return p->up && p->memory_taken_in == p->incarnation + 1;
}

void partial_free_memory(struct process *p) {
    if (!partial_lacks_memory(p))
        return;
    struct budget *b = &p->shard->shard.budget;
    p->memory_taken_in = 0;
    budget_set(b, b->limit, b->shards);
    shares_apply(&p->shard->shard, false);
    process_schedule_turn(p);
}

static bool is_only_shortage(const struct process *p) {
    for (int i = 0; i < p->sim->processes_count; i++)
        if (&p->sim->processes[i] != p && partial_lacks_memory(&p->sim->processes[i]))
            return false;
    return true;
}

/* A shortage that outlasts the faults stays until aftermath_repair. In every third seed, one shortage does.
 */
static void on_memory_free(struct sim *s, struct event *e) {
    bool lasts = s->faults_over || (s->seed % 3 == 0 && is_only_shortage(e->process));
    if (s->sites || !lasts)
        partial_free_memory(e->process);
}

void partial_memory_full(struct sim *s) {
    enum { SHARE_SEEDS = 3, SPARE_BYTES = 256 }; /* in every third seed, only the host's share is full */
    struct process *p = sim_shard(s, some_node(s), 0);
    partial_fill_memory(p);
    if (!p->up || s->seed % SHARE_SEEDS != 1)
        return;
    struct shard *shard = &p->shard->shard;
    shard->budget.backlog_limit = budget_node_backlog(&shard->budget) + SPARE_BYTES;
    shares_apply(shard, true);
    s->clients->shortages.had_small_share = true;
}

void partial_fill_memory(struct process *p) {
    struct sim *s = p->sim;
    if (!p->up)
        return;
    sim_count(s, FAULT_memory_full);
    sim_trace(s, "%s has no memory left", p->name);
    p->memory_taken_in = p->incarnation + 1;
    p->shard->shard.budget.backlog_limit = p->shard->shard.budget.cache_limit = 0;
    sim_at_process(p, some_end(s), on_memory_free);
}

void partial_written(struct process *p, struct partition *at, const struct entry *e) {
    struct batch_header h;
    if (e->type != ENTRY_BATCH || !replica_leading(at->replica))
        return;
    if (!peers_memory_full(at->user) && shares_state(at->user) < SHARE_FULL)
        return;
    batch_read_header(body_head(e->body), &h);
    if (h.count && h.version != BATCH_VERSION_MERGED &&
        !(h.flags & (BATCH_FLAG_DEAD_LETTER | BATCH_FLAG_MOVED)))
        sim_violation(p->sim, "bounded", "p%d: %s accepts a batch although a replica has no memory",
                      (int)at->id, p->name);
}
