// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/usage.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "base/xalloc.h"

enum { SMALL_BYTES = 1 << 20, SMALL_MEMORY_BYTES = 64 << 10 };

static void shard_usage_free(struct shard_usage *s) {
    free(s->waits);
    free(s->faults);
    free(s->bounds.items);
    free(s);
}

void usage_free(struct usage *u) {
    HASH_FREE_ALL(u->partitions, free);
    HASH_FREE_ALL(u->shards, shard_usage_free);
}

const struct partition_usage *usage_of(const struct usage *u, uint64_t partition) {
    static const struct partition_usage none;
    const struct partition_usage *p = NULL;
    if (u)
        HASH_FIND(hh, u->partitions, &partition, sizeof partition, p);
    return p ? p : &none;
}

const struct shard_usage *usage_of_shard(const struct usage *u, member_t member) {
    static const struct shard_usage none;
    const struct shard_usage *s = NULL;
    if (u)
        HASH_FIND(hh, u->shards, &member, sizeof member, s);
    return s ? s : &none;
}

struct shard_usage *usage_shard(struct usage *u, member_t member) {
    struct shard_usage *s;
    HASH_FIND(hh, u->shards, &member, sizeof member, s);
    if (!s) {
        s = xcalloc(1, sizeof *s);
        s->member = member;
        HASH_ADD(hh, u->shards, member, sizeof s->member, s);
    }
    return s;
}

/* ---- load ---- */

struct partition_usage *usage_add(struct usage *u, uint64_t partition, uint64_t work, usec_t period,
                                  uint64_t bytes) {
    struct partition_usage *p;
    HASH_FIND(hh, u->partitions, &partition, sizeof partition, p);
    if (!p) {
        p = xcalloc(1, sizeof *p);
        p->partition = partition;
        HASH_ADD(hh, u->partitions, partition, sizeof p->partition, p);
    }
    p->work += work;
    p->period += work ? period : 0;
    p->bytes = bytes;
    return p;
}

void usage_add_shard(struct usage *u, member_t member, uint64_t work, usec_t period, struct disk_usage disk) {
    struct shard_usage *s = usage_shard(u, member);
    uint64_t rate = work * USEC_S / (uint64_t)period;
    s->load = rate || s->busy ? (s->load + rate) / 2 : 0;
    s->busy = rate > 0;
    s->disk = disk;
}

static int by_value(const void *a, const void *b) {
    const uint64_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/* False: it had no work in any window. */
static bool roll_partition(struct partition_usage *p, usec_t window) {
    uint64_t sorted[USAGE_WINDOWS];
    memmove(p->rates + 1, p->rates, sizeof p->rates - sizeof *p->rates);
    p->rates[0] = p->work * USEC_S / (uint64_t)MAX(p->period, window);
    p->work = 0;
    p->period = 0;
    memcpy(sorted, p->rates, sizeof sorted);
    qsort(sorted, USAGE_WINDOWS, sizeof *sorted, by_value);
    p->load = sorted[USAGE_WINDOWS / 2];
    return sorted[USAGE_WINDOWS - 1] > 0;
}

void usage_roll(struct usage *u, const struct metadata *m, usec_t window) {
    struct partition_usage *p, *next_partition;
    struct shard_usage *s, *next_shard;
    HASH_ITER(hh, u->partitions, p, next_partition) {
        bool is_large = p->bytes >= SMALL_BYTES || p->memory_bytes >= SMALL_MEMORY_BYTES;
        if ((roll_partition(p, window) || is_large) && metadata_partition(m, p->partition))
            continue;
        HASH_DEL(u->partitions, p);
        free(p);
    }
    HASH_ITER(hh, u->shards, s, next_shard) {
        if (metadata_node_of(m, s->member, NULL))
            continue;
        HASH_DEL(u->shards, s);
        shard_usage_free(s);
    }
}

uint64_t usage_node_load(const struct usage *u, const struct node_info *n) {
    uint64_t load = 0;
    for (uint32_t i = 0; i < n->shards_count; i++)
        load += usage_of_shard(u, n->shards[i])->load;
    return load;
}

/* ---- disks ---- */

struct disk_usage usage_node_disk(const struct usage *u, const struct node_info *n) {
    struct disk_usage all = {0};
    for (uint32_t i = 0; i < n->shards_count; i++) {
        const struct disk_usage *d = &usage_of_shard(u, n->shards[i])->disk;
        all.used += d->used;
        if (d->reserve && (!all.reserve || d->free < all.free)) {
            all.free = d->free;
            all.reserve = d->reserve;
        }
    }
    return all;
}

/* The more data a disk has, the longer it takes to move it, so the margin grows with it. */
bool disk_filling(const struct disk_usage *d) {
    return d->free < 3 * d->reserve + d->used / 4;
}

bool disk_fits(const struct disk_usage *d, uint64_t bytes) {
    return !d->reserve || d->free >= bytes + 4 * d->reserve + (d->used + bytes) / 3;
}

/* A partition's bytes leave out the journal's records, and a disk takes space in whole segments. */
uint64_t disk_needed(const struct disk_usage *d, uint64_t bytes, enum room_claim claim) {
    return room_wanted(claim, bytes + bytes / 8, d->used, d->reserve) + d->reserve / 4;
}

bool disk_holds(const struct disk_usage *d, uint64_t bytes, enum room_claim claim) {
    return !d->reserve || d->free >= disk_needed(d, bytes, claim);
}

/* ---- memory ---- */

/* Each shard reports the sum of its node. */
struct memory_usage usage_node_memory(const struct usage *u, const struct node_info *n) {
    struct memory_usage most = {0};
    for (uint32_t i = 0; i < n->shards_count; i++) {
        const struct memory_usage *m = &usage_of_shard(u, n->shards[i])->memory;
        if (m->limit && m->used >= most.used)
            most = *m;
    }
    return most;
}

bool memory_holds(const struct memory_usage *m, uint64_t bytes, enum room_claim claim) {
    return !m->limit || m->used + room_wanted(claim, bytes, m->used, 0) <= m->limit;
}

bool usage_holds(const struct disk_usage *d, const struct memory_usage *m, const struct partition_usage *copy,
                 enum room_claim claim) {
    return disk_holds(d, copy->bytes, claim) && memory_holds(m, copy->memory_bytes, claim);
}

/* ---- copies that wait for room ---- */

static int by_partition(const void *a, const void *b) {
    const struct copy_wait *x = a, *y = b;
    return (x->partition > y->partition) - (x->partition < y->partition);
}

void usage_set_waits(struct usage *u, member_t member, struct copy_wait *waits, size_t count) {
    struct shard_usage *s = usage_shard(u, member);
    qsort(waits, count, sizeof *waits, by_partition);
    free(s->waits);
    s->waits = waits;
    s->waits_count = count;
    s->optional_waits = 0;
    for (size_t i = 0; i < count; i++)
        s->optional_waits += waits[i].is_optional;
}

const struct copy_wait *usage_waits(const struct usage *u, member_t member, uint64_t partition) {
    const struct shard_usage *s = usage_of_shard(u, member);
    const struct copy_wait key = {.partition = partition};
    return s->waits_count ? bsearch(&key, s->waits, s->waits_count, sizeof key, by_partition) : NULL;
}
