// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/near_bounds.h"

#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "model/vhosts.h"
#include "shard/core/limits/layer.h"

/* Of each kind, the report keeps the fullest. */
static void add(struct near_bounds *all, struct memory_bound bound) {
    struct memory_bound *emptiest = NULL;
    size_t of_kind = 0;
    if (bound.percent < BOUND_NEAR_PERCENT)
        return;
    for (struct memory_bound *b = all->items; b < all->items + all->count; b++) {
        if (b->kind != bound.kind)
            continue;
        of_kind++;
        if (!emptiest || b->percent < emptiest->percent)
            emptiest = b;
    }
    if (of_kind < BOUNDS_OF_KIND_MAX)
        all->items[all->count++] = bound;
    else if (bound.percent > emptiest->percent)
        *emptiest = bound;
}

static void add_node(const struct shard *s, struct near_bounds *all) {
    const struct budget *b = &s->budget;
    uint32_t percent = (uint32_t)(budget_node_backlog(b) * 100 / MAX(b->backlog_limit, 1));
    add(all, (struct memory_bound){.kind = BOUND_BACKLOG, .percent = percent, .stops = b->full});
    add(all, (struct memory_bound){
                 .kind = BOUND_HISTORIES, .percent = histories_percent(s), .stops = histories_are_full(s)});
}

static void add_share(void *all, const Mr__VhostMemory *m, uint32_t percent) {
    struct memory_bound bound = {.kind = BOUND_SHARE, .percent = percent, .stops = m->state != SHARE_FREE};
    memcpy(bound.prefix, m->prefix, strlen(m->prefix));
    add(all, bound);
}

static void add_partitions(const struct shard *s, struct near_bounds *all) {
    for (const struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        uint32_t percent = h->memory.state_percent;
        if (percent >= BOUND_NEAR_PERCENT)
            add(all, (struct memory_bound){.kind = BOUND_PARTITION,
                                           .partition = h->id,
                                           .percent = percent,
                                           .stops = percent >= 100});
    }
}

/* ---- the largest backlogs ---- */

struct mailbox_sum {
    const char *name;
    struct backlog backlog;
    uint64_t history_bytes;
    UT_hash_handle hh;
};

static bool counts_against(const struct mailbox_sum *sum, const struct memory_bound *bound) {
    if (bound->kind == BOUND_SHARE)
        return vhost_contains(bound->prefix, sum->name);
    return bound->kind == BOUND_BACKLOG || (bound->kind == BOUND_HISTORIES && sum->history_bytes);
}

static void add_backlogs(const struct shard *s, struct near_bounds *all) {
    struct mailbox_sum *sums = xcalloc(HASH_COUNT(s->partitions) + 1, sizeof *sums), *by_name = NULL, *sum;
    size_t count = 0;
    for (const struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        HASH_FIND_STR(by_name, h->name, sum);
        if (!sum) {
            sum = &sums[count++];
            sum->name = h->name;
            sum->backlog.partition = h->id;
            HASH_ADD_KEYPTR(hh, by_name, sum->name, strlen(sum->name), sum);
        }
        sum->backlog.bytes += h->memory.backlog_bytes;
        sum->backlog.id_bytes += h->memory.id_bytes;
        sum->history_bytes += h->memory.history_bytes;
    }
    HASH_CLEAR(hh, by_name);
    for (struct memory_bound *bound = all->items; bound < all->items + all->count; bound++)
        for (size_t i = 0; i < count; i++)
            if (counts_against(&sums[i], bound))
                bound_add_backlog(bound, sums[i].backlog);
    free(sums);
}

/* ---- the report ---- */

static void fill_message(struct near_bounds *all, size_t i) {
    struct memory_bound *bound = &all->items[i];
    Mr__MemoryBound *m = all->list[i] = &all->messages[i];
    *m = *NEW(memory_bound, .kind = bound->kind, .prefix = bound->prefix, .partition = bound->partition,
              .percent = bound->percent, .stops = bound->stops, .largest = all->backlog_lists[i]);
    for (size_t k = 0; k < BOUND_BACKLOGS_MAX && bound->largest[k].bytes; k++) {
        const struct backlog *b = &bound->largest[k];
        all->backlogs[i][k] =
            *NEW(backlog, .partition = b->partition, .bytes = b->bytes, .id_bytes = b->id_bytes);
        m->largest[m->n_largest++] = &all->backlogs[i][k];
    }
}

void near_bounds_find(struct shard *s, struct near_bounds *out) {
    out->count = 0;
    if (s->budget.limit)
        add_node(s, out);
    shares_each_percent(s, add_share, out);
    if (out->count)
        add_backlogs(s, out);
    if (s->budget.large_states)
        add_partitions(s, out);
    for (size_t i = 0; i < out->count; i++)
        fill_message(out, i);
}
