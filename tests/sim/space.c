// SPDX-License-Identifier: Apache-2.0
/* The disk of a node, which its shards share with another program. Its size outlasts restarts. */
#include "copies.h"
#include "shard/process.h"

/* Real segments shrink with the free space, but these are too small for that. So where the reserve is judged,
 * it has more of them. */
enum { RESERVE_SEGMENTS = 4, JUDGED_RESERVE_SEGMENTS = 16 };

uint64_t space_reserve(const struct sim *s) {
    uint64_t segments = s->swarm.theme == THEME_returns ? JUDGED_RESERVE_SEGMENTS : RESERVE_SEGMENTS;
    return segments * s->segment_bytes;
}

uint64_t space_used(struct sim *s, int node) {
    uint64_t used = 0;
    for (int i = 0; i < s->shards_per_node; i++)
        used += mem_disk_used(sim_shard(s, node, i)->disk);
    return used;
}

uint64_t space_free(struct sim *s, int node) {
    const struct node *n = &s->nodes[node];
    if (!n->disk_bytes)
        return UINT64_MAX;
    uint64_t used = space_used(s, node) + n->foreign_bytes;
    return used < n->disk_bytes ? n->disk_bytes - used : 0;
}

static struct mem_space measure(void *ctx) {
    const struct process *p = ctx;
    return (struct mem_space){space_free(p->sim, p->node), p->sim->nodes[p->node].disk_bytes};
}

void space_attach(struct process *shard) {
    mem_disk_share(shard->disk, measure, shard);
}

void space_limit(struct sim *s, int node, uint64_t free_bytes) {
    struct node *n = &s->nodes[node];
    n->foreign_bytes = 0;
    n->disk_bytes = space_used(s, node) + free_bytes;
    sim_count(s, FAULT_small_disk);
    sim_trace(s, "%s has a disk of %llu bytes, with %llu free", n->name, (unsigned long long)n->disk_bytes,
              (unsigned long long)free_bytes);
}

void space_unlimit(struct sim *s, int node) {
    s->nodes[node].disk_bytes = 0;
}

void space_take(struct sim *s, int node, uint64_t free_bytes) {
    struct node *n = &s->nodes[node];
    if (!n->disk_bytes || space_free(s, node) <= free_bytes)
        return;
    n->foreign_bytes += space_free(s, node) - free_bytes;
    sim_count(s, FAULT_space_taken);
    sim_trace(s, "another program leaves %llu bytes to %s", (unsigned long long)free_bytes, n->name);
}

void space_give_back(struct sim *s, int node) {
    s->nodes[node].foreign_bytes = 0;
    sim_trace(s, "the other program at %s frees its space", s->nodes[node].name);
}

/* Judges a copy when it is admitted, by the free space that its shard knows. */
void space_check_copy(struct process *p, uint64_t partition, uint64_t offer) {
    const struct partition *at = shard_partition(p, partition);
    if (!at || !at->log->promised_bytes || !intake_is_optional(at->user))
        return;
    uint64_t *judged = &p->judged_offers[partition % SIM_JUDGED_OFFERS];
    if (*judged == offer)
        return;
    *judged = offer;
    struct journal_statistics journal;
    journal_statistics(p->journal, &journal);
    uint64_t free_bytes = journal_measured_space(p->journal);
    if (free_bytes < at->log->promised_bytes + space_reserve(p->sim) + journal.total_bytes / 5)
        sim_violation(p->sim, "reserve", "p%d: a copy that no majority needs leaves %s no working room",
                      (int)partition, p->name);
}
