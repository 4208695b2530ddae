// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses the bytes to damage. No bit flips in the unproven part of a journal. A flush is proven by the next
 * one, which records what was synced before it (broker/journal/format.h). Until then, recovery treats bad
 * bytes in it as a torn write and removes them (README.md of journal/, "What cannot be seen here"). A flip
 * there would remove confirmed entries and promises. No journal of this format can detect this, and no
 * protocol can tolerate it. It is the only disk fault that is not simulated. The proof itself must be synced:
 * without it, the earlier flush is unproven again.
 */
#include <stdio.h>

#include "check.h"
#include "damage.h"
#include "journal/scan.h"

enum { SECTOR_BYTES = 4096, TRIES = 100, RECENT_ENTRIES = 8 };

struct segment_view {
    struct segment_header header;
    struct scan scan;
    bool sealed;
};

/* Of the synced bytes. Without the file, or with a bad header, the scan is empty. The caller frees the scan.
 */
static struct segment_view view_segment(const struct process *p, uint32_t number) {
    struct segment_view v = {0};
    char file[64];
    size_t size;
    store_name(number, file);
    const uint8_t *bytes = mem_disk_synced(p->disk, file, &size);
    if (!bytes || size < SEGMENT_HEADER_BYTES || segment_header_decode(bytes, &v.header) != HEADER_OK)
        return v;
    if (v.header.number != number) /* a reused file, whose new header is not synced yet */
        return v;
    uint32_t seed = segment_seed(v.header.identity, v.header.number);
    size_t end = size < v.header.data_bytes ? size : v.header.data_bytes;
    scan_bytes(bytes, end, seed, SEGMENT_HEADER_BYTES, &v.scan);
    struct seal seal;
    if (end + SEAL_HEADER_BYTES > size || !seal_header_decode(bytes + end, &seal))
        return v;
    if (!mem_disk_is_sound(p->disk, file, end, size) ||
        !mem_disk_is_sound(p->disk, file, 0, SEGMENT_HEADER_BYTES))
        return v;
    v.sealed = end + SEAL_HEADER_BYTES + seal.bytes <= size &&
               seal_check(bytes + end, seed, &seal, bytes + end + SEAL_HEADER_BYTES);
    return v;
}

/* Like recovery (recover_files.c). */
static struct position proven_by(const struct process *p, uint32_t number) {
    struct segment_view v = view_segment(p, number);
    struct position proven = {0};
    for (size_t i = 0; i < v.scan.count; i++) {
        const struct scan_item *item = &v.scan.items[i];
        struct position at = {0};
        if (item->what == SCAN_RECORD && item->record.kind == RECORD_FLUSH)
            at = position_of(item->record.index);
        else if (item->what == SCAN_RECORD && item->record.kind == RECORD_SEGMENTS &&
                 v.header.origin == ORIGIN_RECOVERY)
            at = (struct position){number, item->offset - RECORD_HEADER_BYTES};
        proven = position_before(proven, at) ? at : proven;
    }
    scan_free(&v.scan);
    return proven;
}

static uint32_t newest_segment(const struct process *p) {
    uint32_t newest = 0;
    for (size_t i = 0; i < mem_disk_count(p->disk); i++) {
        uint32_t number = store_name_parse(mem_disk_name(p->disk, i));
        newest = number > newest ? number : newest;
    }
    return newest;
}

static struct position proven_end(const struct process *p) {
    struct position proven = {0};
    for (uint32_t newest = newest_segment(p); newest && !proven.segment; newest--)
        proven = proven_by(p, newest);
    return proven;
}

static bool is_proven(const struct spot *spot, struct position proven) {
    return !spot->segment ||
           position_before((struct position){spot->segment, (uint32_t)spot->to - 1}, proven);
}

static struct spot byte_at(uint32_t segment, size_t at) {
    struct spot spot = {.segment = segment, .from = at, .to = at + 1};
    store_name(segment, spot.file);
    return spot;
}

/* A seal repeats the headers of its segment's records, but not the bodies. */
static bool hides_record(const struct spot *spot, const struct scan_item *item, bool sealed) {
    if (spot->from >= item->end || item->offset >= spot->to)
        return false;
    if (item->what == SCAN_GAP || item->record.kind == RECORD_CHECKPOINT ||
        item->record.kind == RECORD_SEGMENTS)
        return true;
    return !sealed && spot->from < item->offset + RECORD_HEADER_BYTES;
}

static bool hides_identifiers(const struct process *p, const struct spot *spot, struct position proven) {
    if (p->kind != PROCESS_SHARD || !spot->segment || spot->from < SEGMENT_HEADER_BYTES ||
        !is_proven(spot, proven))
        return true;
    struct segment_view v = view_segment(p, spot->segment);
    bool hides = spot->to > v.scan.end;
    for (size_t i = 0; i < v.scan.count; i++)
        hides |= hides_record(spot, &v.scan.items[i], v.sealed && spot->segment < proven.segment);
    scan_free(&v.scan);
    return hides;
}

/* ---- the aims ---- */

static bool any_byte(struct process *p, struct spot *out) {
    const char *file = mem_disk_name(p->disk, rng_below(&p->sim->rng, mem_disk_count(p->disk)));
    size_t size;
    const uint8_t *bytes = mem_disk_synced(p->disk, file, &size);
    if (!size)
        return false;
    *out = byte_at(store_name_parse(file), rng_below(&p->sim->rng, size));
    snprintf(out->file, sizeof out->file, "%s", file);
    return bytes[out->from]; /* zeros are mostly unused space */
}

/* Whether the spot hits the seal of a segment whose successor was the newest one, and is deleted. */
static bool hides_deletion(struct process *p, const struct spot *spot) {
    if (spot->segment < newest_segment(p))
        return false;
    struct segment_view v = view_segment(p, spot->segment);
    scan_free(&v.scan);
    return v.sealed && spot->to > v.header.data_bytes;
}

static bool any_sector(struct process *p, struct spot *out) {
    if (!any_byte(p, out) || !out->segment)
        return false;
    out->from -= out->from % SECTOR_BYTES;
    out->to = out->from + SECTOR_BYTES;
    return !hides_deletion(p, out);
}

/* Only the seal of the segment before shows that the newest one has existed. */
static bool any_segment(struct process *p, struct position proven, struct spot *out) {
    if (!any_byte(p, out) || !out->segment)
        return false;
    out->from = 0;
    out->to = UINT32_MAX;
    if (out->segment < proven.segment)
        return true;
    struct segment_view before = view_segment(p, out->segment - 1);
    scan_free(&before.scan);
    return before.sealed;
}

/* In a segment without a seal, nothing else shows that the record existed. */
static bool last_header(struct process *p, struct position proven, struct spot *out) {
    struct segment_view v = view_segment(p, proven.segment);
    size_t at = 0;
    for (size_t i = 0; i < v.scan.count && v.scan.items[i].end <= proven.offset; i++) {
        const struct scan_item *item = &v.scan.items[i];
        if (item->what == SCAN_RECORD && record_states(item->record.kind) &&
            item->record.partition != HISTORY_ID)
            at = item->offset;
    }
    scan_free(&v.scan);
    *out = byte_at(proven.segment, at + rng_below(&p->sim->rng, RECORD_HEADER_BYTES));
    return at;
}

static bool last_checkpoint(struct process *p, struct position proven, struct spot *out) {
    bool found = false;
    for (uint32_t segment = proven.segment; segment && !found; segment--) {
        struct segment_view v = view_segment(p, segment);
        for (size_t i = 0; i < v.scan.count; i++) {
            const struct scan_item *item = &v.scan.items[i];
            if (item->what != SCAN_RECORD || item->record.kind != RECORD_CHECKPOINT ||
                item->record.partition > p->sim->partitions_max)
                continue;
            *out = byte_at(segment, item->offset + RECORD_HEADER_BYTES);
            found = true;
        }
        scan_free(&v.scan);
    }
    return found;
}

static bool byte_of_body(struct process *p, const struct stored_entry *e, bool shared, struct spot *out) {
    if (!e || !e->good || !e->synced || !e->at.bytes || (shared && !e->at.tail_offset))
        return false;
    size_t bytes = e->at.tail_offset ? JOINED_BYTES : e->at.bytes;
    size_t record = shared ? e->at.tail_offset : e->at.offset;
    *out = byte_at(e->at.segment, record + RECORD_HEADER_BYTES + rng_below(&p->sim->rng, bytes));
    return true;
}

/* Recent entries are preferred, because they may be uncommitted or undelivered. */
static const struct stored_entry *some_entry(struct process *p) {
    struct rng *rng = &p->sim->rng;
    uint64_t partition = 0, seen = 0;
    for (uint64_t id = 1; id <= p->sim->partitions_max; id++)
        if (inventory_of(p, id)->last && rng_below(rng, ++seen) == 0)
            partition = id;
    if (!partition)
        return NULL;
    uint64_t last = inventory_of(p, partition)->last;
    uint64_t range = last > RECENT_ENTRIES && sim_chance(rng, 5000) ? RECENT_ENTRIES : last;
    return inventory_entry(p, partition, last - rng_below(rng, range));
}

static bool is_committed(const struct log *l, const struct journal_location *at) {
    return at->index <= l->applied && l->slots[at->index].epoch == at->epoch;
}

static bool any_body(struct process *p, enum aim aim, struct spot *out) {
    const struct stored_entry *e = some_entry(p);
    if (!e || (aim == AIM_BATCH && e->at.type != ENTRY_BATCH))
        return false;
    if (aim == AIM_UNCOMMITTED && is_committed(check_log(p->sim, e->at.partition), &e->at))
        return false;
    return byte_of_body(p, e, aim == AIM_TAIL, out);
}

static bool may_flip(const struct process *p, const struct spot *spot, struct position proven) {
    return is_proven(spot, proven) && mem_disk_is_sound(p->disk, spot->file, spot->from, spot->to);
}

static bool try_aim(struct process *p, enum aim aim, struct position proven, struct spot *out) {
    switch (aim) {
    case AIM_ANY:
        return any_byte(p, out) && may_flip(p, out, proven);
    case AIM_LAST_HEADER:
        return last_header(p, proven, out) && may_flip(p, out, proven);
    case AIM_CHECKPOINT:
        return last_checkpoint(p, proven, out) && may_flip(p, out, proven);
    case AIM_SECTOR:
        return any_sector(p, out);
    case AIM_FILE:
        return any_segment(p, proven, out);
    default:
        return any_body(p, aim, out) && may_flip(p, out, proven);
    }
}

bool spot_choose(struct process *p, enum aim aim, struct spot *out) {
    if (!mem_disk_count(p->disk))
        return false;
    inventory_update_shard(p);
    struct position proven = proven_end(p);
    for (int tries = aim == AIM_LAST_HEADER || aim == AIM_CHECKPOINT ? 1 : TRIES; tries > 0; tries--) {
        if (!try_aim(p, aim, proven, out))
            continue;
        out->hides = hides_identifiers(p, out, proven);
        return true;
    }
    return false;
}

bool spot_in_entry(struct process *p, uint64_t partition, uint64_t index, struct spot *out) {
    return byte_of_body(p, inventory_entry(p, partition, index), false, out) &&
           may_flip(p, out, proven_end(p));
}
