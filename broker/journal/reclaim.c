// SPDX-License-Identifier: Apache-2.0
/*
 * Frees space. The victim is a segment that nobody needs, or the oldest that is worth copying (worth.h):
 *
 *   1. Wait until every partition with information in it has a newer, synced checkpoint (or
 *      drop): journal_needs_checkpoint.
 *   2. Copy what is still referenced to the end of the journal, 1 MiB per step.
 *   3. When the copies are synced, write a REMOVED record.
 *   4. When that is synced, delete the file or keep it as the spare.
 *
 * An unreadable record stays in place, and keeps its segment. That segment pauses while others are reclaimed.
 * While the victim waits for reads, segments without live batches go through steps 1, 3 and 4 beside it.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/holes.h"
#include "journal/internal.h"
#include "journal/worth.h"
#include "testing/mutation.h"

enum {
    RECLAIM_CALLS_PER_MEASUREMENT = 10, /* how often to measure the free space */
    RECLAIM_PAUSE_CALLS = 10,           /* doubles with each setback */
    RECLAIM_SETBACKS_MAX = 9,
    RECLAIM_URGENT_RESERVES = 4, /* with less free space, see journal_reclaim_is_urgent */
    RECLAIM_FUTILE_CALLS = 20,   /* on a full disk; then staged batches go */
    RECLAIM_ASK_AGAIN_PART = 16  /* see has_shrunk */
};

uint32_t journal_mark_dead(struct journal *j, uint64_t partition, uint64_t index) {
    struct partition *p = partition_find(&j->state, partition);
    struct slot *slot = p ? partition_slot(p, index, NULL) : NULL;
    if (!slot || !state_keeps(&j->state, slot->type))
        return 0;
    slot_kill(&j->state, slot);
    if (slot->segment)
        segment_note_death(&j->state, slot->segment, p);
    return slot->flags & SLOT_JOINED ? slot_bytes(&j->state, slot) : 0;
}

void journal_set_aside(struct journal *j, uint64_t partition, bool aside) {
    struct partition *p = partition_find(&j->state, partition);
    if (p)
        p->aside = aside;
    j->carried = 0; /* partitions of this victim may have been checked already */
}

/* ---- partitions that still need a segment ---- */

enum cover { COVER_NONE, COVER_WRITTEN, COVER_SYNCED };

/* Whether newer records repeat what the segment contains about the partition. */
static enum cover covered(const struct journal *j, uint64_t id, const struct segment *g) {
    const struct partition *p = partition_find(&j->state, id);
    if (!p)
        return COVER_SYNCED;
    if (p->dropped && p->forgotten && p->ticket <= j->synced && p->holders == 1)
        return COVER_SYNCED; /* there is no older record left that contradicts its deletion */
    if (p->reset.segment <= g->number && !MUTATED(reclaimed_unsaid))
        return COVER_NONE;
    if (position_before(p->listed, g->wants_after))
        return COVER_NONE;
    return p->ticket <= j->synced || MUTATED(reclaimed_unsynced) ? COVER_SYNCED : COVER_WRITTEN;
}

static bool all_covered(const struct journal *j, const struct segment *g) {
    for (size_t i = 0; i < g->partitions_count; i++)
        if (covered(j, g->partitions[i], g) != COVER_SYNCED)
            return false;
    return true;
}

/* An unreadable checkpoint is tried once for each victim. */
static bool wants_checkpoint(const struct journal *j, uint64_t id, const struct segment *g) {
    return covered(j, id, g) == COVER_NONE && partition_find(&j->state, id)->unreadable_in != j->attempt;
}

/* Whether the victim can expect a further checkpoint or its sync. A covered partition stays covered, so
 * j->covered counts those that need no other check. */
static bool awaits_checkpoints(struct journal *j, const struct segment *g) {
    for (; j->covered < g->partitions_count; j->covered++) {
        uint64_t id = g->partitions[j->covered];
        enum cover cover = covered(j, id, g);
        if (cover == COVER_SYNCED)
            continue;
        if (cover == COVER_WRITTEN || wants_checkpoint(j, id, g))
            return true;
        j->lacks_checkpoint = true;
    }
    return false;
}

/* Whether the turn in which the segment lost its last reference is synced. Discarding staged batches
 * writes nothing, so there may be no such turn. */
static bool released(const struct journal *j, const struct segment *g) {
    bool idle = turn_empty(j->writer.turn) && j->in_flight_count == 0;
    return g->release <= j->synced || idle || MUTATED(reclaimed_unsynced);
}

static bool is_unneeded(const struct journal *j, const struct segment *g) {
    return g->refs == 0 && g->checkpoints == 0 && released(j, g) && all_covered(j, g);
}

static void want_newer_checkpoints(const struct journal *j, struct segment *g) {
    const struct segment *head = segment_head(&j->state);
    g->wants_after = (struct position){head->number, head->end};
}

/* A start cannot tell whose records a cut or missing file had, and trusts only partitions with a newer
 * checkpoint. The segment's own partitions must have one already. */
static void want_all_checkpoints(struct journal *j, struct segment *g) {
    for (struct partition *p = j->state.partitions; p; p = p->hh.next)
        if (p->holders && !p->dropped && p->reset.segment <= g->number)
            segment_add_holder(g, p);
}

/* ---- the victim ---- */

void journal_set_compacting(struct journal *j, bool compacting) {
    j->compacting = compacting;
}

/* Whether so many more batches have died that it pays to request newer checkpoints again. */
static bool has_shrunk(const struct segment *g) {
    return g->live + g->bytes / RECLAIM_ASK_AGAIN_PART <= g->live_when_wanted;
}

static uint64_t expected_space(const struct segment *g) {
    return g->not_worthwhile && !has_shrunk(g) ? worth_held_space(g) : worth_live_space(g);
}

static void victim_clear(struct journal *j) {
    reclaim_forget_tails(j);
    scan_free(&j->copies);
    seal_close(&j->seal);
    j->copies_loaded = j->victim_is_cold = j->lacks_checkpoint = false;
    j->victim = j->refusals = 0;
    j->cold_since = 0;
    j->attempt++;
    j->copied = j->covered = j->carried = 0;
}

void reclaim_pause_victim(struct journal *j, struct segment *g) {
    if (g->refs - g->holes < j->readable_refs)
        g->setbacks = 0;
    else if (g->setbacks < RECLAIM_SETBACKS_MAX)
        g->setbacks++;
    g->paused_until = j->reclaims + ((uint64_t)RECLAIM_PAUSE_CALLS << g->setbacks);
    g->awaits_holes = g->holes > 0;
    if (segment_needs_renewal(g) && !j->lacks_checkpoint && !journal_full(j))
        want_all_checkpoints(j, g);
    victim_clear(j);
}

static bool is_paused(const struct journal *j, const struct segment *g) {
    bool has_healed = g->awaits_holes && !g->holes;
    return j->reclaims < g->paused_until && !has_healed;
}

static bool is_renewable(const struct journal *j, const struct segment *g) {
    return segment_needs_renewal(g) && worth_copies_fit(j, g->held + g->checkpoints);
}

/* Which of the segments that are worth copying wait, because freeing them now would write too much. */
enum thrift {
    THRIFT_NONE,   /* the disk needs the space */
    THRIFT_COPIES, /* those whose copies rest */
    THRIFT_ALL     /* also those that need large checkpoints */
};

static uint64_t gain_of(const struct segment *g) {
    return g->bytes - MIN(expected_space(g), (uint64_t)g->bytes);
}

/* One round of checkpoints frees all waiting segments, so these wait until together they pay for it. */
static enum thrift choose_thrift(const struct journal *j, unsigned threshold) {
    uint64_t gain = 0, resting_gain = 0, checkpoints = 0;
    for (size_t i = 0; i < j->state.segments_count; i++) {
        const struct segment *g = j->state.segments[i];
        checkpoints += g->checkpoints;
        if (g->number >= j->writer.proven.segment || !g->bytes) /* a lost file has no size */
            continue;
        if (!worth_copying(j, g, expected_space(g), threshold))
            continue;
        if (worth_copies_rest(j, g, expected_space(g)))
            resting_gain += gain_of(g);
        else
            gain += gain_of(g);
    }
    if (!worth_can_wait(j, gain + resting_gain))
        return THRIFT_NONE;
    return checkpoints > worth_checkpoint_bytes(j, gain) ? THRIFT_ALL : THRIFT_COPIES;
}

static bool needs_large_checkpoints(const struct journal *j, const struct segment *g) {
    uint64_t bytes = 0, most = worth_checkpoint_bytes(j, gain_of(g));
    for (size_t i = 0; i < g->partitions_count && bytes <= most; i++)
        if (covered(j, g->partitions[i], g) == COVER_NONE)
            bytes += partition_find(&j->state, g->partitions[i])->checkpoint.bytes;
    return bytes > most;
}

static bool is_put_off(const struct journal *j, const struct segment *g, enum thrift thrift) {
    if (thrift == THRIFT_NONE)
        return false;
    if (worth_copies_rest(j, g, expected_space(g)))
        return true;
    return thrift == THRIFT_ALL && needs_large_checkpoints(j, g);
}

/* The segment that is being reclaimed; NULL: none is worth it. */
static struct segment *victim(struct journal *j) {
    struct segment *chosen = j->victim ? segment_find(&j->state, j->victim) : NULL;
    if (chosen)
        return chosen;
    victim_clear(j);
    struct segment *bad = NULL;
    unsigned threshold = worth_threshold(j);
    j->copies_into_reserve |= journal_full(j);
    enum thrift thrift = choose_thrift(j, threshold);
    for (size_t i = 0; i + 1 < j->state.segments_count; i++) {
        struct segment *g = j->state.segments[i];
        if (g->number >= j->writer.proven.segment)
            break; /* not completely synced */
        if (is_unneeded(j, g)) {
            chosen = g;
            bad = NULL;
            break;
        }
        if (is_paused(j, g))
            continue;
        if (is_renewable(j, g) && (!bad || g->paused_until < bad->paused_until))
            bad = g;
        if (!chosen && worth_copying(j, g, expected_space(g), threshold) && !is_put_off(j, g, thrift))
            chosen = g;
    }
    if (!chosen && !j->leaving_count)
        j->copies_into_reserve = false;
    bool is_retry = bad && bad->paused_until; /* damage that lasts must not keep space from being freed */
    if (bad && !(chosen && is_retry))
        chosen = bad;
    j->readable_refs = chosen ? chosen->refs - chosen->holes : 0;
    j->victim = chosen ? chosen->number : 0;
    return chosen;
}

static size_t ask_for_victim(struct journal *j, void (*each)(void *ctx, uint64_t partition), void *ctx) {
    struct segment *g = victim(j);
    size_t wanted = 0;
    if (!g || !awaits_checkpoints(j, g))
        return 0;
    size_t looks = g->partitions_count - j->covered;
    looks = looks < RECLAIM_STEP_CHECKS ? looks : RECLAIM_STEP_CHECKS;
    uint64_t *ids = xcalloc(looks, sizeof *ids);
    for (size_t i = 0; i < looks; i++)
        if (wants_checkpoint(j, g->partitions[j->covered + i], g))
            ids[wanted++] = g->partitions[j->covered + i];
    for (size_t i = 0; i < wanted; i++)
        each(ctx, ids[i]);
    free(ids);
    return wanted;
}

/* ---- segments that overtake the victim ---- */

static bool victim_awaits_reads(const struct journal *j) {
    return j->victim && (j->cold_since || j->refusals);
}

static bool may_overtake(const struct journal *j, const struct segment *g) {
    return g->number != j->victim && g->number < j->writer.proven.segment && !g->live &&
           g->checkpoints * 100 < (uint64_t)g->bytes * WORTH_ROOMY_PERCENT &&
           worth_copies_fit(j, g->checkpoints);
}

static size_t list_for_overtakers(struct journal *j, uint64_t ids[RECLAIM_STEP_CHECKS]) {
    size_t count = 0;
    for (size_t i = j->state.segments_count; i-- > 0;) { /* the oldest may wait for reads too */
        struct segment *g = j->state.segments[i];
        if (!may_overtake(j, g))
            continue;
        if (g->refs && !g->wants_after.segment && !j->state.prunings && all_covered(j, g))
            want_newer_checkpoints(j, g);
        for (size_t k = 0; k < g->partitions_count && count < RECLAIM_STEP_CHECKS; k++)
            if (wants_checkpoint(j, g->partitions[k], g))
                ids[count++] = g->partitions[k];
    }
    return count;
}

static int by_id(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static size_t ask_for_overtakers(struct journal *j, void (*each)(void *ctx, uint64_t partition), void *ctx) {
    uint64_t *ids = xcalloc(RECLAIM_STEP_CHECKS, sizeof *ids), cold_since = j->cold_since;
    size_t count = list_for_overtakers(j, ids), asked = 0;
    qsort(ids, count, sizeof *ids, by_id);
    for (size_t i = 0; i < count; i++) {
        if (i && ids[i] == ids[i - 1])
            continue;
        const struct partition *p = partition_find(&j->state, ids[i]);
        if (p->dropped || p->aside) {
            journal_carry(j, p->id);
        } else {
            each(ctx, p->id);
            asked++;
        }
        j->cold_since = cold_since; /* a cached checkpoint does not end the victim's wait */
    }
    free(ids);
    return asked;
}

size_t journal_needs_checkpoint(struct journal *j, void (*each)(void *ctx, uint64_t partition), void *ctx) {
    size_t asked = ask_for_victim(j, each, ctx);
    return victim_awaits_reads(j) ? asked + ask_for_overtakers(j, each, ctx) : asked;
}

/* ---- deleting ---- */

static void remove_segment(struct journal *j, uint32_t number) {
    struct segment *g = segment_take(&j->state, number);
    CHECK(g->refs == 0);
    /* delete tombstones with the last segment that needs them */
    for (size_t i = 0; i < g->partitions_count; i++) {
        struct partition *p = partition_find(&j->state, g->partitions[i]);
        if (p && p->dropped && p->forgotten && p->reset.segment == number)
            partition_delete(&j->state, p);
    }
    xgrow(&j->leaving, &j->leaving_capacity, j->leaving_count + 1, sizeof *j->leaving);
    j->leaving[j->leaving_count++] = (struct leaving){g, j->state.ticket};
    writer_add(&j->writer, &(struct record){.kind = RECORD_REMOVED, .index = number}, NULL);
    if (number == j->victim)
        victim_clear(j);
}

static bool remove_overtaker(struct journal *j) {
    for (size_t i = 0; i < j->state.segments_count; i++) {
        const struct segment *g = j->state.segments[i];
        if (may_overtake(j, g) && is_unneeded(j, g)) {
            remove_segment(j, g->number);
            return true;
        }
    }
    return false;
}

static bool remove_left(struct journal *j) {
    size_t kept = 0, before = j->leaving_count;
    for (size_t i = 0; i < before; i++) {
        struct leaving l = j->leaving[i];
        if (l.ticket > j->synced && !MUTATED(reclaimed_unsynced)) {
            j->leaving[kept++] = l;
            continue;
        }
        j->execute(j->executor, job_chore(&j->store, JOB_REMOVE, l.segment->number));
        if (segment_needs_renewal(l.segment)) {
            j->files_renewed++;
            journal_say(j, LOG_INFO, l.segment->number, "repaired: other files now have all that is needed of this one");
        }
        segment_free(l.segment);
        j->statistics.reclaimed++;
    }
    j->leaving_count = kept;
    return kept < before;
}

/* Tombstones and partitions that were set aside have no owner that could write a checkpoint. */
static bool carry_ownerless(struct journal *j, const struct segment *g) {
    size_t carried = 0;
    for (size_t n = 0; n < RECLAIM_STEP_CHECKS && j->carried < g->partitions_count; n++) {
        const struct partition *p = partition_find(&j->state, g->partitions[j->carried++]);
        if (!p || !(p->dropped || p->aside) || !wants_checkpoint(j, p->id, g))
            continue;
        journal_carry(j, p->id);
        if (wants_checkpoint(j, p->id, g)) { /* a large or cold checkpoint: ask again */
            j->carried--;
            return carried > 0;
        }
        carried++;
    }
    return carried > 0 || j->carried < g->partitions_count;
}

/* Every newer record is synced, but too much of the segment is still referenced. Perhaps it was consumed
 * after the last checkpoints, so request newer ones, once. */
static bool skip_victim(struct journal *j, struct segment *g) {
    bool goes_on = j->copied > 0 ? worth_copies_fit(j, g->held)
                                 : worth_copying(j, g, worth_held_space(g), worth_threshold(j));
    if (goes_on || is_renewable(j, g))
        return false;
    g->not_worthwhile = g->wants_after.segment && !has_shrunk(g);
    if (!g->not_worthwhile) {
        want_newer_checkpoints(j, g);
        g->live_when_wanted = g->live;
    }
    victim_clear(j);
    return true;
}

static bool space_is_steady(const struct journal *j) {
    enum { AMPLE_RESERVES = 2, STEADY_PART = 1024 };
    const struct store *s = &j->store;
    uint64_t known = journal_space(j), measured = journal_measured_space(j), bytes, total;
    if (!j->space_is_prompt || known < AMPLE_RESERVES * journal_reserve(j))
        return false;
    if (s->disk->space(s->disk, s->folder, &bytes, &total) != 0)
        return false;
    return (bytes > measured ? bytes - measured : measured - bytes) < known / STEADY_PART;
}

void journal_watch_space(struct journal *j) {
    if (!space_is_steady(j))
        journal_measure(j);
}

bool journal_measuring(const struct journal *j) {
    return atomic_load(&j->store.measuring);
}

void journal_measure(struct journal *j) {
    if (atomic_exchange(&j->store.measuring, true))
        return;
    struct journal_job *job = job_chore(&j->store, JOB_MEASURE, 0);
    job->hooks = &j->hooks;
    j->execute(j->executor, job);
}

/* Freed space shows only after a while, so staged batches go in portions. */
static void relieve_full_disk(struct journal *j, bool has_victim) {
    j->futile_reclaims = journal_full(j) && !has_victim ? j->futile_reclaims + 1 : 0;
    if (j->futile_reclaims < RECLAIM_FUTILE_CALLS)
        return;
    j->futile_reclaims = 0;
    staging_give_way(&j->state, journal_reserve(j) / 2);
}

bool journal_reclaim_is_urgent(const struct journal *j) {
    bool is_short = journal_space(j) < RECLAIM_URGENT_RESERVES * journal_reserve(j);
    return is_short && j->victim && !victim_awaits_reads(j);
}

static enum journal_progress free_step(struct journal *j) {
    /* other programs use the disk too: measure in every tenth call, and in every call while it is full */
    bool due = ++j->reclaims % RECLAIM_CALLS_PER_MEASUREMENT == 0 || journal_full(j);
    if (due)
        journal_measure(j);

    const struct segment *head = segment_head(&j->state);
    if (head->nameless || (head->bad && !journal_full(j)))
        writer_rotate(&j->writer);
    sharing_expire(&j->sharing);
    bool worked = remove_left(j);
    struct segment *g = store_failed(&j->store) ? NULL : victim(j);
    relieve_full_disk(j, g);
    if (!g)
        return worked ? JOURNAL_WORKED : j->leaving_count ? JOURNAL_WAITS : JOURNAL_IDLE;
    if (victim_awaits_reads(j) && remove_overtaker(j))
        return JOURNAL_WORKED;
    if (carry_ownerless(j, g))
        return JOURNAL_WORKED;
    bool may_lose_references = g->refs > 0 && j->state.prunings;
    if (awaits_checkpoints(j, g) || may_lose_references)
        return worked ? JOURNAL_WORKED : JOURNAL_WAITS;
    bool copies_help = !j->lacks_checkpoint || segment_needs_renewal(g);
    if (g->refs > g->holes && copies_help)
        return skip_victim(j, g) || reclaim_copy_step(j, g) ? JOURNAL_WORKED : JOURNAL_WAITS;
    if (g->refs > 0 || j->lacks_checkpoint) {
        reclaim_pause_victim(j, g);
        return JOURNAL_WORKED;
    }
    if (!released(j, g))
        return worked ? JOURNAL_WORKED : JOURNAL_WAITS;
    remove_segment(j, g->number);
    return JOURNAL_WORKED;
}

enum journal_progress journal_reclaim(struct journal *j) {
    if (j->folder_gone)
        return JOURNAL_IDLE;
    enum journal_progress freeing = free_step(j);
    enum journal_progress sealing = store_failed(&j->store) ? JOURNAL_IDLE : short_seal_step(j);
    return freeing == JOURNAL_IDLE ? sealing : freeing;
}
