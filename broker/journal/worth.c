// SPDX-License-Identifier: Apache-2.0
#include "journal/worth.h"

#include "base/minmax.h"

enum {
    AMPLE_PER_DEAD_BYTE = 8,
    WRITTEN_PER_RECOPIED_BYTE = 32,
    TRIFLE_STEPS = 2,        /* bytes of checkpoints or copies that nothing waits for, by reclaim_step */
    CHECKPOINTS_PERCENT = 50 /* the least threshold for a segment without entries */
};

/* Headers and padding count, so that a segment of fresh copies is never worth copying again. */
static uint64_t space_of(const struct segment *g, uint64_t bytes, uint64_t records) {
    uint64_t tails = MIN(records, g->tails_count);
    return bytes + (records + tails) * record_space(1) + g->checkpoints;
}

uint64_t worth_live_space(const struct segment *g) {
    return space_of(g, g->live, g->live_refs);
}

uint64_t worth_held_space(const struct segment *g) {
    return space_of(g, g->held, g->refs);
}

/* Copies would need framing too, and may leave up to half of their segment unused. */
static uint64_t whole_space(const struct segment *g) {
    return MAX(saturating_sub(g->end, g->framing), g->bytes / 2);
}

static uint64_t dead_space(const struct state *s) {
    uint64_t dead = 0;
    for (size_t i = 0; i + 1 < s->segments_count; i++)
        dead += saturating_sub(whole_space(s->segments[i]), worth_live_space(s->segments[i]));
    return dead;
}

uint64_t journal_needed(const struct journal *j) {
    uint64_t needed = atomic_load(&j->store.has_spare) ? atomic_load(&j->store.next_bytes) : 0;
    for (size_t i = 0; i < j->state.segments_count; i++) {
        const struct segment *g = j->state.segments[i];
        bool is_head = i + 1 == j->state.segments_count;
        bool can_shrink = !is_head && worth_live_space(g) * 100 < whole_space(g) * WORTH_FULL_PERCENT;
        needed += can_shrink ? worth_live_space(g) : g->bytes;
    }
    return needed;
}

/* The free space is ample if it is half of the disk, or far more than copying could free. The latter spares
 * the segment that the consumers of a backlog are just emptying. */
unsigned worth_threshold(const struct journal *j) {
    uint64_t reserve = journal_reserve(j), space = journal_space(j);
    uint64_t room = saturating_sub(journal_full(j) ? MIN(space, reserve) : space, reserve / 4 * 3);
    uint64_t half = saturating_sub(atomic_load(&j->store.disk_bytes) / 2, reserve / 4 * 3);
    unsigned percent = WORTH_ROOMY_PERCENT;
    if (room < half) {
        uint64_t ample = MIN(half, AMPLE_PER_DEAD_BYTE * dead_space(&j->state));
        if (room < ample)
            percent = WORTH_FULL_PERCENT - (unsigned)((WORTH_FULL_PERCENT - percent) * room / ample);
    }
    return j->compacting ? MAX(percent, WORTH_COMPACTING_PERCENT) : percent;
}

bool worth_copies_fit(const struct journal *j, uint64_t bytes) {
    return !journal_full(j) || bytes <= journal_writable(j) / 4 * 3;
}

/* Copies take space before they free more. They must not make the disk full, nor use up the reserve of a full
 * one, even if all journals on the disk copy at once. */
static uint64_t spare_space(const struct journal *j) {
    if (j->copies_into_reserve)
        return journal_writable(j) / 4 * 3 / j->journals;
    return saturating_sub(journal_space(j), journal_reserve(j) + journal_unmeasured(j)) / j->journals;
}

bool worth_copying(const struct journal *j, const struct segment *g, uint64_t needed, unsigned threshold) {
    if (needed * 100 / g->bytes < (g->refs ? WORTH_ROOMY_PERCENT : CHECKPOINTS_PERCENT))
        return worth_copies_fit(j, needed);
    bool is_short = threshold > WORTH_ROOMY_PERCENT;
    return is_short && needed * 100 / whole_space(g) < threshold && needed <= spare_space(j);
}

bool worth_can_wait(const struct journal *j, uint64_t bytes) {
    uint64_t room = saturating_sub(journal_space(j), STORE_TIGHT_RESERVES * journal_reserve(j)) / j->journals;
    return !j->compacting && !journal_full(j) && bytes < room / AMPLE_PER_DEAD_BYTE;
}

bool worth_copies_rest(const struct journal *j, const struct segment *g, uint64_t needed) {
    uint64_t again = MIN(needed, g->copies);
    uint64_t written = (uint64_t)(segment_head(&j->state)->number - g->number) * g->bytes;
    return again > TRIFLE_STEPS * reclaim_step(j) && written < WRITTEN_PER_RECOPIED_BYTE * again;
}

uint64_t worth_checkpoint_bytes(const struct journal *j, uint64_t freed) {
    return MAX(freed / WORTH_CHECKPOINTS, (uint64_t)(TRIFLE_STEPS * reclaim_step(j)));
}
