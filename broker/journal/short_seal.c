// SPDX-License-Identifier: Apache-2.0
#include "journal/short_seal.h"

#include "base/minmax.h"
#include "journal/internal.h"

enum {
    RECORDS_PER_REFERENCE = 4, /* a seal with fewer records stays */
    DEAD_STEP_PART = 16,       /* so does a seal with fewer dead records than this part of a step, */
    DEAD_MIN = 8,              /* plus these */
    MISSES_MAX = 100,
    READ_RECORDS = 1024
};

void short_seal_end(struct short_seal *s) {
    seal_close(&s->old);
    encoder_free(&s->index);
    *s = (struct short_seal){.attempt = s->attempt};
}

/* ---- which segment ---- */

static bool may_change(const struct journal *j, const struct segment *g) {
    return g->number != j->victim && !g->holes && !segment_needs_renewal(g) && !journal_full(j);
}

static bool has_long_seal(const struct journal *j, const struct segment *g) {
    uint64_t dead_min = DEAD_MIN + reclaim_step(j) / DEAD_STEP_PART;
    return g->records >= RECORDS_PER_REFERENCE * (uint64_t)g->refs + dead_min;
}

static bool is_sealed(struct journal *j, const struct segment *g) {
    struct store_view file;
    return store_view(&j->store, g->number, &file) && file.seal != STORE_UNSEALED && file.bytes == g->bytes;
}

static struct segment *choose(struct journal *j) {
    for (size_t i = 0; i < j->state.segments_count; i++) {
        struct segment *g = j->state.segments[i];
        if (g->number >= j->writer.proven.segment)
            break;
        if (!has_long_seal(j, g) || !may_change(j, g) || !is_sealed(j, g))
            continue;
        j->short_seal.segment = g->number;
        j->short_seal.attempt++;
        return g;
    }
    return NULL;
}

static enum journal_progress give_up(struct short_seal *s, struct segment *g) {
    g->records = 0;
    short_seal_end(s);
    return JOURNAL_WORKED;
}

/* ---- which records ---- */

static void end_run(struct short_seal *s) {
    if (!s->skipped_bytes)
        return;
    struct record run = {.kind = RECORD_FLUSH, .bytes = s->skipped_bytes - RECORD_HEADER_BYTES};
    seal_add(&s->index, &run);
    s->count++;
    s->skipped_bytes = 0;
}

static void skip(struct short_seal *s, const struct scan_item *item) {
    uint32_t bytes = item->end - item->offset;
    if (s->skipped_bytes + bytes > RECORD_BODY_BYTES_MAX)
        end_run(s);
    s->skipped_bytes += bytes;
}

static void list(struct short_seal *s, const struct scan_item *item) {
    end_run(s);
    seal_add(&s->index, &item->record);
    s->count++;
}

/* One entry of each partition stays, so that the partition's tombstone outlasts the segment. */
static bool is_needed(struct journal *j, const struct scan_item *item) {
    struct short_seal *s = &j->short_seal;
    const struct record *r = &item->record;
    if (!record_has_entry(r->kind))
        return r->kind != RECORD_FLUSH;
    struct partition *p = partition_find(&j->state, r->partition);
    if (!p)
        return true;
    bool is_first = r->kind == RECORD_ENTRY && p->listed_in != s->attempt;
    if (is_first)
        p->listed_in = s->attempt;
    bool is_referenced = reclaim_slot_at(p, r->index, (struct position){s->segment, item->offset}) != NULL;
    s->referenced += is_referenced;
    return is_first || is_referenced || p->reset.segment <= s->segment;
}

/* False: the old seal is malformed. */
static bool sift(struct journal *j) {
    struct short_seal *s = &j->short_seal;
    struct scan part = {0};
    bool is_good = true;
    for (size_t left = reclaim_step(j); is_good && left && s->old.left; left -= part.count) {
        is_good = seal_read(&s->old, MIN(left, (size_t)READ_RECORDS), &part);
        for (size_t i = 0; i < part.count; i++)
            (is_needed(j, &part.items[i]) ? list : skip)(s, &part.items[i]);
    }
    scan_free(&part);
    return is_good;
}

/* ---- writing ---- */

/* The seal follows a flush that proves the records on which the choice rests. */
static void write_seal(struct journal *j) {
    struct short_seal *s = &j->short_seal;
    writer_touch(&j->writer);
    writer_seal(&j->writer, s->segment, s->count, s->old.end, &s->index);
}

static enum journal_progress open_old(struct journal *j, struct segment *g) {
    struct short_seal *s = &j->short_seal;
    if (!store_prefetch(&j->store, g->number, g->bytes, g->bytes))
        return ++s->misses < MISSES_MAX ? JOURNAL_WAITS : give_up(s, g);
    if (!seal_open(&j->store, j->writer.identity, g->number, g->bytes, g->end, &s->old))
        return give_up(s, g);
    s->old_count = s->old.left;
    return JOURNAL_WORKED;
}

static enum journal_progress go_on(struct journal *j, struct segment *g) {
    struct short_seal *s = &j->short_seal;
    const struct segment *head = segment_head(&j->state);
    if (!sift(j))
        return give_up(s, g);
    if (s->old.left)
        return JOURNAL_WORKED;
    end_run(s);
    s->decided_at = (struct position){head->number, head->end};
    return JOURNAL_WORKED;
}

enum journal_progress short_seal_step(struct journal *j) {
    struct short_seal *s = &j->short_seal;
    struct segment *g = s->segment ? segment_find(&j->state, s->segment) : choose(j);
    if (!g || !may_change(j, g)) {
        bool had_begun = s->segment != 0;
        short_seal_end(s);
        return had_begun ? JOURNAL_WORKED : JOURNAL_IDLE;
    }
    if (!s->old.index)
        return open_old(j, g);
    if (!s->decided_at.segment)
        return go_on(j, g);
    if (position_before(j->writer.proven, s->decided_at))
        return JOURNAL_WAITS;
    if (s->count < s->old_count)
        write_seal(j);
    g->records = s->referenced;
    short_seal_end(s);
    return JOURNAL_WORKED;
}
