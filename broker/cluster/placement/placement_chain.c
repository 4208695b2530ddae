// SPDX-License-Identifier: Apache-2.0
/* Evens the numbers of leaders by a chain of moves, when no single move helps. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "cluster/placement/placement_private.h"

enum { CHAIN_NODES_MAX = 256 };

struct chain {
    struct plan *plan;
    struct {
        uint64_t partition; /* led by the row's node, with a replica on the column's node; 0: none */
        member_t to;
    } edge[CHAIN_NODES_MAX][CHAIN_NODES_MAX];
    size_t from[CHAIN_NODES_MAX]; /* the previous node of the path */
};

static void chain_edges(struct chain *c) {
    const struct placement_view *v = c->plan->v;
    for (const struct metadata_partition *p = metadata_partition_next(c->plan->m, 0); p;
         p = metadata_partition_next(c->plan->m, p->id)) {
        int shard;
        const struct placement_node *from = plan_host(c->plan, p->record.leader, &shard);
        if (!from || plan_ignores_numbers(c->plan, p) || !plan_may_balance(c->plan, p))
            continue;
        for (uint32_t i = 0; i < p->record.current.count; i++) {
            const struct placement_node *to = plan_host(c->plan, p->record.current.members[i], &shard);
            if (to && to != from && to->usable && !to->shunned && to->shard_up[shard]) {
                c->edge[from - v->nodes][to - v->nodes].partition = p->id;
                c->edge[from - v->nodes][to - v->nodes].to = p->record.current.members[i];
            }
        }
    }
}

/* Breadth-first search from a node with the most leaders to one with at least two fewer. Returns its
 * position, or count. */
static size_t chain_search(struct chain *c, size_t start) {
    const struct placement_view *v = c->plan->v;
    size_t queue[CHAIN_NODES_MAX], head = 0, tail = 0;
    bool seen[CHAIN_NODES_MAX] = {false};
    seen[start] = true;
    queue[tail++] = start;
    while (head < tail) {
        size_t at = queue[head++];
        if (v->nodes[at].leaders + 2 <= v->nodes[start].leaders)
            return at;
        for (size_t next = 0; next < v->count; next++) {
            if (seen[next] || !c->edge[at][next].partition)
                continue;
            seen[next] = true;
            c->from[next] = at;
            queue[tail++] = next;
        }
    }
    return v->count;
}

static bool chain_apply(struct chain *c, size_t start) {
    struct plan *plan = c->plan;
    size_t end = chain_search(c, start), length = 0;
    if (end == plan->v->count)
        return false;
    for (size_t at = end; at != start; at = c->from[at])
        length++;
    if (plan->count + length > plan->max)
        return false;
    for (size_t at = end; at != start; at = c->from[at]) {
        size_t before = c->from[at];
        const struct metadata_partition *p = metadata_partition(plan->m, c->edge[before][at].partition);
        plan_leader(plan, p, c->edge[before][at].to);
    }
    return true;
}

void plan_chain(struct plan *plan) {
    struct spread s = plan_spread(plan, true);
    if (s.even || plan->v->count > CHAIN_NODES_MAX)
        return;
    struct chain *c = xcalloc(1, sizeof *c);
    c->plan = plan;
    chain_edges(c);
    for (size_t i = 0; i < plan->v->count; i++) {
        const struct placement_node *n = &plan->v->nodes[i];
        if (n->usable && (n->leaders == s.most || s.least + 2 <= n->leaders) && chain_apply(c, i))
            break;
    }
    free(c);
}
