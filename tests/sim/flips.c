// SPDX-License-Identifier: Apache-2.0
/*
 * Flips bits on disks, except in the unproven part of a journal. A flush is proven by the next one, which
 * records what was synced before it (broker/journal/format.h). Until then, recovery treats bad bytes in it as
 * a torn write and removes them (README.md of journal/, "What cannot be seen here"). A flip there would
 * remove confirmed entries and promises. No journal of this format can detect this, and no protocol can
 * tolerate it. It is the only disk fault that is not simulated. The proof itself must be synced: without it,
 * the earlier flush is unproven again.
 */
#include <stdio.h>

#include "base/rng.h"
#include "journal/scan.h"
#include "sim.h"

struct flips {
    const struct mem_disk *disk;
    struct position proven;
    char name[64]; /* the flipped byte: file and position */
    size_t at;
};

static void set_proven(struct flips *f, struct position p) {
    if (position_before(f->proven, p))
        f->proven = p;
}

/* Like recovery (recover_files.c), but a segment with a bad header proves nothing. */
static void read_segment(struct flips *f, const char *name) {
    size_t size;
    struct segment_header h;
    struct scan scan;
    const uint8_t *bytes = mem_disk_synced(f->disk, name, &size);
    if (!bytes || size < SEGMENT_HEADER_BYTES || segment_header_decode(bytes, &h) != HEADER_OK)
        return;
    size = size < h.data_bytes ? size : h.data_bytes;
    scan_bytes(bytes, size, segment_seed(h.identity, h.number), SEGMENT_HEADER_BYTES, &scan);
    for (size_t i = 0; i < scan.count; i++) {
        const struct scan_item *item = &scan.items[i];
        if (item->what != SCAN_RECORD)
            continue;
        if (item->record.kind == RECORD_FLUSH)
            set_proven(f, position_of(item->record.index));
        else if (item->record.kind == RECORD_SEGMENTS && h.origin == ORIGIN_RECOVERY)
            set_proven(f, (struct position){h.number, item->offset - RECORD_HEADER_BYTES});
    }
    scan_free(&scan);
}

static bool may_flip(void *ctx, const char *name, size_t at) {
    struct flips *f = ctx;
    uint32_t number = store_name_parse(name);
    if (number && !position_before((struct position){number, (uint32_t)at}, f->proven))
        return false;
    snprintf(f->name, sizeof f->name, "%s", name);
    f->at = at;
    return true;
}

/* Flips a bit in the header of the last proven record about a partition. In a segment without a seal, nothing
 * else shows that the record existed. */
static bool flip_last(struct flips *f, struct process *p) {
    size_t size;
    struct segment_header h;
    struct scan scan;
    store_name(f->proven.segment, f->name);
    const uint8_t *bytes = mem_disk_synced(f->disk, f->name, &size);
    if (!bytes || size < f->proven.offset || segment_header_decode(bytes, &h) != HEADER_OK)
        return false;
    scan_bytes(bytes, f->proven.offset, segment_seed(h.identity, h.number), SEGMENT_HEADER_BYTES, &scan);
    f->at = 0;
    for (size_t i = 0; i < scan.count; i++)
        if (scan.items[i].what == SCAN_RECORD && record_states(scan.items[i].record.kind) &&
            scan.items[i].record.partition != HISTORY_ID)
            f->at = scan.items[i].offset + rng_below(&p->sim->rng, RECORD_HEADER_BYTES);
    scan_free(&scan);
    if (f->at)
        mem_disk_flip_at(p->disk, &p->sim->rng, f->name, f->at);
    return f->at > 0;
}

/* Each proven tail of this segment has the same chance to be chosen as the `seen` ones before. */
static void choose_tail(struct flips *f, struct rng *rng, const char *name, uint64_t *seen) {
    size_t size;
    struct segment_header h;
    struct scan scan;
    const uint8_t *bytes = mem_disk_synced(f->disk, name, &size);
    if (!bytes || size < SEGMENT_HEADER_BYTES || segment_header_decode(bytes, &h) != HEADER_OK)
        return;
    scan_bytes(bytes, size, segment_seed(h.identity, h.number), SEGMENT_HEADER_BYTES, &scan);
    for (size_t i = 0; i < scan.count; i++) {
        const struct scan_item *item = &scan.items[i];
        if (item->record.kind != RECORD_SHARED || position_before(f->proven, (struct position){h.number, item->end}))
            continue;
        if (rng_below(rng, ++*seen) == 0)
            may_flip(f, name, item->offset + rng_below(rng, RECORD_HEADER_BYTES + item->record.bytes));
    }
    scan_free(&scan);
}

static bool flip_tail(struct flips *f, struct process *p) {
    uint64_t seen = 0;
    for (size_t i = 0; i < mem_disk_count(p->disk); i++)
        if (store_name_parse(mem_disk_name(p->disk, i)))
            choose_tail(f, &p->sim->rng, mem_disk_name(p->disk, i), &seen);
    if (!f->at)
        return false;
    mem_disk_flip_at(p->disk, &p->sim->rng, f->name, f->at);
    sim_count(p->sim, RARE_shared_damaged);
    return true;
}

/* Most random bits are in unused space, so seeds with shared bodies often aim at those. */
static bool flip_any(struct flips *f, struct process *p) {
    bool aims = p->sim->swarm.fanouts && sim_chance(&p->sim->rng, 6000);
    if (aims && flip_tail(f, p))
        return true;
    return mem_disk_flip(p->disk, &p->sim->rng, may_flip, f);
}

bool flips_one(struct process *p, bool last) {
    struct flips f = {.disk = p->disk};
    for (size_t i = 0; i < mem_disk_count(p->disk); i++)
        if (store_name_parse(mem_disk_name(p->disk, i)))
            read_segment(&f, mem_disk_name(p->disk, i));
    if (last ? !flip_last(&f, p) : !flip_any(&f, p))
        return false;
    p->flipped_at = p->sim->now;
    sim_trace(p->sim, "%s disk: a bit flips in %s, byte %zu", p->name, f.name, f.at);
    return true;
}
