// SPDX-License-Identifier: Apache-2.0
/*
 * Moves the leaders of busy partitions: first between nodes, then between the shards of each node. Both are
 * called bins here.
 *
 * A bin is hot if its load is clearly above the mean and above that of its largest partition. A hot bin sheds
 * partitions: to their followers if possible, else to a new replica, else to a bin that first makes room. No
 * bin ends near the load that the hot one had, so noise in the measurements does not move a partition back.
 */
#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/placement/placement_private.h"

enum {
    HOT_PERCENT = 115,
    GOAL_PERCENT = 105,
    COLD_PERCENT = 50,    /* beside such a bin, all above the mean are hot */
    CEILING_PERCENT = 92, /* of the hot bin's load: no other may rise above it */
    EXCHANGES_MAX = 4     /* partitions of a hot bin for which others are asked to make room */
};

struct bin {
    const struct placement_node *node;
    int shard; /* -1: the whole node */
    bool open; /* it can take leaders */
    bool done;
    uint64_t load, before, largest;
};

/* A busy partition that may move. */
struct item {
    const struct metadata_partition *p;
    uint64_t load;
    struct bin *bin;
    bool moved;
};

struct move {
    struct item *item;
    struct bin *to;
    member_t member; /* the new leader */
    int replaces;    /* position in the set; -1: the member is a replica already */
};

struct round {
    struct plan *plan;
    struct bin *bins;
    size_t bins_count;
    struct item *items; /* the largest first */
    size_t items_count;
    struct move moves[PLACEMENT_STEPS_MAX];
    size_t moves_count;
};

/* ---- one move ---- */

static member_t idlest_shard(const struct plan *plan, const struct placement_node *n) {
    member_t best = 0;
    uint64_t least = UINT64_MAX;
    for (uint32_t s = 0; s < n->shards_count; s++) {
        uint64_t load = usage_of_shard(plan->v->usage, n->shards[s])->load + n->shard_replicas[s];
        if (n->shard_up[s] && load < least) {
            best = n->shards[s];
            least = load;
        }
    }
    return best;
}

/* Completes a move. copy: it may add a replica. False: the partition cannot be led there. */
static bool find_way(const struct plan *plan, struct move *m, bool copy) {
    const struct replica_record *r = &m->item->p->record;
    const struct placement_node *to = m->to->node;
    uint32_t most = 0;
    m->replaces = -1;
    for (uint32_t i = 0; i < r->current.count; i++) {
        int shard;
        const struct placement_node *n = plan_host(plan, r->current.members[i], &shard);
        if (n == to) {
            bool sibling = m->to->shard >= 0;
            m->member = to->shards[sibling ? m->to->shard : shard];
            m->replaces = sibling ? (int)i : -1;
            return sibling ? copy && plan_fits(plan, m->item->p, to) : to->shard_up[shard];
        }
        if (!copy || !n ||
            plan_zone_mates(plan, &r->current, i, to) > plan_zone_mates(plan, &r->current, i, n))
            continue;
        uint32_t weight = 1 + (r->current.members[i] == r->leader ? 0 : n->replicas);
        if (weight > most) {
            most = weight;
            m->replaces = (int)i;
        }
    }
    m->member = m->replaces < 0 ? 0 : idlest_shard(plan, to);
    return m->member && plan_fits(plan, m->item->p, to);
}

static bool has_room(const struct round *r) {
    return r->plan->count + r->moves_count < r->plan->max;
}

static void push(struct round *r, struct move m) {
    m.item->moved = true;
    m.item->bin->load -= m.item->load;
    m.to->load += m.item->load;
    r->moves[r->moves_count++] = m;
}

static void undo_to(struct round *r, size_t count) {
    while (r->moves_count > count) {
        const struct move *m = &r->moves[--r->moves_count];
        m->item->moved = false;
        m->item->bin->load += m->item->load;
        m->to->load -= m->item->load;
    }
}

/* ---- one bin ---- */

/* Moves partitions away until the bin has no more load than `goal`. */
static void shed(struct round *r, struct bin *from, uint64_t goal, uint64_t ceiling, bool copy) {
    for (size_t i = 0; i < r->items_count && from->load > goal && has_room(r); i++) {
        struct item *item = &r->items[i];
        struct move best = {0};
        for (size_t k = 0; item->bin == from && !item->moved && k < r->bins_count; k++) {
            struct move m = {.item = item, .to = &r->bins[k]};
            uint64_t after = m.to->load + item->load;
            if (m.to->open && after <= ceiling && after < from->load &&
                (!best.to || m.to->load < best.to->load) && find_way(r->plan, &m, copy))
                best = m;
        }
        if (best.to)
            push(r, best);
    }
}

/* No partition of the bin fits elsewhere: find a bin that takes one and sheds smaller ones. */
static void exchange(struct round *r, struct bin *from, uint64_t ceiling) {
    size_t before = r->moves_count, tried = 0;
    for (size_t i = r->items_count; i-- > 0 && tried < EXCHANGES_MAX;) {
        struct item *item = &r->items[i];
        if (item->bin != from || item->moved || from->load - item->load > ceiling)
            continue;
        tried++;
        for (size_t k = 0; k < 2 * r->bins_count && has_room(r); k++) {
            struct move m = {.item = item, .to = &r->bins[k % r->bins_count]};
            bool copy = k >= r->bins_count;
            if (m.to == from || !m.to->open || !find_way(r->plan, &m, copy))
                continue;
            push(r, m);
            shed(r, m.to, ceiling, ceiling, copy);
            if (m.to->load <= ceiling)
                return;
            undo_to(r, before);
        }
    }
}

static void cool_down(struct round *r, struct bin *b, uint64_t mean, bool beside_cold) {
    uint64_t hot = MAX(mean * (beside_cold ? 100 : HOT_PERCENT), b->largest * HOT_PERCENT) / 100;
    uint64_t goal = MAX(mean * (beside_cold ? 100 : GOAL_PERCENT), b->largest * GOAL_PERCENT) / 100;
    uint64_t ceiling = b->load * CEILING_PERCENT / 100;
    size_t before = r->moves_count;
    for (int copy = 0; copy < 2 && b->load > hot; copy++) {
        if (goal < ceiling) /* first the moves that make no other bin hot */
            shed(r, b, goal, goal, copy);
        if (b->load > hot)
            shed(r, b, goal, ceiling, copy);
    }
    if (b->load > hot && r->moves_count == before)
        exchange(r, b, ceiling);
}

/* ---- all bins ---- */

static int by_load(const void *a, const void *b) {
    const struct item *x = a, *y = b;
    if (x->load != y->load)
        return x->load > y->load ? -1 : 1;
    return x->p->id < y->p->id ? -1 : x->p->id > y->p->id;
}

/* only: the bins are the shards of this node; NULL: they are the nodes. */
static void fill(struct round *r, const struct placement_node *only) {
    const struct placement_view *v = r->plan->v;
    r->items_count = r->moves_count = 0;
    r->bins_count = only ? only->shards_count : v->count;
    for (size_t i = 0; i < r->bins_count; i++) {
        const struct placement_node *n = only ? only : &v->nodes[i];
        r->bins[i] = (struct bin){.node = n,
                                  .shard = only ? (int)i : -1,
                                  .open = n->usable && !n->shunned && (!only || n->shard_up[i])};
    }
    for (const struct partition_usage *u = v->usage->partitions; u; u = u->hh.next) {
        const struct metadata_partition *p = u->load ? metadata_partition(r->plan->m, u->partition) : NULL;
        int shard = 0;
        const struct placement_node *n = p ? plan_host(r->plan, v->heading(r->plan->ctx, p), &shard) : NULL;
        if (!n || (only && n != only))
            continue;
        struct bin *b = &r->bins[only ? shard : n - v->nodes];
        b->before = b->load += u->load;
        b->largest = MAX(b->largest, u->load);
        /* The median outlasts the load. Do not move a partition that has become quiet. */
        if (u->load >= USAGE_BUSY && MAX(u->rates[0], u->rates[1]) >= u->load / 4 &&
            plan_may_balance(r->plan, p) && !plan_leader_is_pinned(r->plan, p))
            r->items[r->items_count++] = (struct item){.p = p, .load = u->load, .bin = b};
    }
    qsort(r->items, r->items_count, sizeof *r->items, by_load);
}

static void add_steps(struct round *r) {
    for (size_t i = 0; i < r->moves_count; i++) {
        const struct move *m = &r->moves[i];
        struct placement_step *s = m->replaces < 0
                                       ? plan_leader(r->plan, m->item->p, m->member)
                                       : plan_replace(r->plan, m->item->p, (uint32_t)m->replaces, m->member);
        s->reason = PLACEMENT_LOAD;
        s->from = m->item->p->record.leader;
        s->from_has = m->item->bin->before;
        s->to_has = m->to->before;
    }
}

static void balance(struct round *r, const struct placement_node *only) {
    fill(r, only);
    while (r->items_count && has_room(r)) {
        struct bin *hottest = NULL;
        uint64_t total = 0, open = 0, least = UINT64_MAX;
        for (struct bin *b = r->bins; b < r->bins + r->bins_count; b++) {
            total += b->load;
            open += b->open;
            if (b->open && b->load < least)
                least = b->load;
            if (!b->done && (!hottest || b->load > hottest->load))
                hottest = b;
        }
        if (!hottest || !open)
            break;
        hottest->done = true;
        cool_down(r, hottest, total / open, least * 100 < total / open * COLD_PERCENT);
    }
    add_steps(r);
}

void plan_load(struct plan *plan) {
    struct round r = {.plan = plan};
    r.bins = xcalloc(plan->v->count + NODE_SHARDS_MAX, sizeof *r.bins);
    r.items = xcalloc(HASH_COUNT(plan->v->usage->partitions) + 1, sizeof *r.items);
    balance(&r, NULL);
    bool settled = r.items_count && !r.moves_count;
    for (size_t i = 0; settled && i < plan->v->count; i++)
        if (plan->v->nodes[i].shards_count > 1)
            balance(&r, &plan->v->nodes[i]);
    free(r.items);
    free(r.bins);
}
