// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/leader_caches.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "mailbox/leader/caches.h"
#include "shard/core/limits/layer.h"

enum {
    BORROWED_PERCENT = 75, /* of the unused backlog; the rest is for its growth while caches shrink */
    LEAST_PART = 4,        /* of budget.cache_limit: the room beside a full backlog */
    STEP_PART = 8          /* smaller changes are not worth a new level, or waking a leader */
};

static uint64_t room_bytes(const struct shard *s) {
    const struct budget *b = &s->budget;
    if (s->leader_caches.fixed_room_bytes)
        return s->leader_caches.fixed_room_bytes;
    if (!b->limit)
        return UINT64_MAX;
    uint64_t unused = saturating_sub(b->backlog_limit, budget_node_backlog(b));
    uint64_t of_node = unused * BORROWED_PERCENT / 100;
    uint64_t share = MAX(of_node / b->shards, b->cache_limit / LEAST_PART);
    return MAX(saturating_sub(of_node, s->leader_caches.siblings_bytes), share);
}

uint64_t leader_caches_free_bytes(const struct shard *s) {
    return saturating_sub(room_bytes(s), s->leader_caches.granted_bytes);
}

static uint64_t find_level(const struct leader_caches *all, uint64_t room) {
    uint64_t *claims = NULL;
    size_t count = 0, capacity = 0;
    for (const struct hosted_partition *h = all->claimants; h; h = h->cache_claim.next) {
        xgrow(&claims, &capacity, count + 1, sizeof *claims);
        claims[count++] = h->cache_claim.wanted_bytes;
    }
    uint64_t level = caches_level(claims, count, room);
    free(claims);
    return level;
}

static void grant(struct leader_caches *all, struct cache_claim *c) {
    all->granted_bytes -= c->granted_bytes;
    c->granted_bytes = all->level_bytes ? MIN(c->wanted_bytes, all->level_bytes) : c->wanted_bytes;
    all->granted_bytes += c->granted_bytes;
}

/* A new level leaves one step of the room free, and holds until the grants are a step more or less. */
static void review_level(struct shard *s) {
    struct leader_caches *all = &s->leader_caches;
    uint64_t room = room_bytes(s), step = room / STEP_PART;
    bool is_too_high = all->granted_bytes > room && all->level_bytes != 1;
    bool is_too_low = all->level_bytes && all->granted_bytes < room - 2 * step;
    if (!is_too_high && !is_too_low)
        return;
    all->level_bytes = find_level(all, room - step);
    for (struct hosted_partition *h = all->claimants; h; h = h->cache_claim.next)
        grant(all, &h->cache_claim);
    all->has_news = true;
}

/* Whether the leader works with a limit that is far from its grant. */
static bool is_misinformed(const struct hosted_partition *h) {
    const struct cache_claim *c = &h->cache_claim;
    uint64_t told = h->partition ? h->partition->pressure.cache_bytes_max : 0;
    if (c->granted_bytes == c->wanted_bytes)
        return told && told < c->wanted_bytes;
    uint64_t known = told ? told : c->wanted_bytes, step = c->granted_bytes / STEP_PART;
    return known > c->granted_bytes + step || known + step < c->granted_bytes;
}

size_t leader_caches_claim(struct hosted_partition *h) {
    struct leader_caches *all = &h->shard->leader_caches;
    struct cache_claim *c = &h->cache_claim;
    uint64_t wanted = h->partition ? mailbox_caches(h->partition->mailbox).wanted_bytes : 0;
    if (!wanted && !c->wanted_bytes)
        return 0;
    if (!c->wanted_bytes)
        DL_APPEND2(all->claimants, h, cache_claim.prev, cache_claim.next);
    else if (!wanted)
        DL_DELETE2(all->claimants, h, cache_claim.prev, cache_claim.next);
    c->wanted_bytes = wanted;
    grant(all, c);
    review_level(h->shard);
    all->has_news |= is_misinformed(h);
    return c->granted_bytes < wanted ? c->granted_bytes : 0;
}

bool leader_caches_turn(struct shard *s) {
    struct leader_caches *all = &s->leader_caches;
    bool has_touched = false;
    review_level(s);
    for (struct hosted_partition *h = all->claimants; all->has_news && h; h = h->cache_claim.next) {
        if (!is_misinformed(h))
            continue;
        shard_touch(h);
        shard_working_on(s, 0);
        has_touched = true;
    }
    all->has_news = false;
    return has_touched;
}
