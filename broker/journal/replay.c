// SPDX-License-Identifier: Apache-2.0
#include "journal/replay.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/xalloc.h"
#include "journal/bad_blocks.h"
#include "journal/internal.h"
#include "journal/recover_table.h"
#include "testing/mutation.h"

/* ---- first pass ---- */

void replay_survey(struct replay *r, uint32_t segment, const struct scan *scan, uint32_t from, uint32_t end) {
    for (size_t n = 0; n < scan->count; n++) {
        const struct scan_item *i = &scan->items[n];
        struct position at = {segment, i->offset};
        r->damaged |= i->what != SCAN_RECORD && i->offset >= from && i->offset < end;
        if (i->what == SCAN_GAP || i->offset < from || i->end > end || !record_states(i->record.kind))
            continue;
        struct partition *p = partition_get(r->state, i->record.partition);
        bool rejected = p->reject.segment && !position_before(at, p->reject);
        bool checkpoint = i->record.kind == RECORD_CHECKPOINT && i->what == SCAN_RECORD && !rejected;
        if (!checkpoint && i->record.kind != RECORD_DROP)
            continue;
        p->reset = at;
        p->base_index = checkpoint ? i->record.index : 0;
        p->base_epoch = checkpoint ? i->record.epoch : 0;
        p->checkpoint = (struct slot){0};
        if (checkpoint)
            p->checkpoint = (struct slot){.segment = segment, .offset = i->offset, .bytes = i->record.bytes};
    }
}

/* The checkpoint's body; NULL: it is bad. */
static uint8_t *read_body(struct replay *r, const struct slot *slot, enum err *error) {
    uint8_t header[RECORD_HEADER_BYTES];
    uint32_t seed = segment_seed(r->identity, slot->segment);
    struct record record;
    size_t got = 0;
    uint8_t *body = xmalloc(slot->bytes + 1);
    *error = bad_blocks_read(r->store, slot->segment, slot->offset, header, sizeof header, &got);
    bool good = *error == ERR_OK && got == sizeof header &&
                record_decode(header, seed, slot->offset, &record) && record.bytes == slot->bytes;
    if (good) {
        *error = bad_blocks_read(r->store, slot->segment, slot->offset + sizeof header, body, slot->bytes, &got);
        good = *error == ERR_OK && got == slot->bytes && crc32c(seed, body, got) == record.body_crc;
    }
    uint64_t end = slot->offset + sizeof header + slot->bytes; /* zeros may be right, but the owner reads again */
    if (good && !bad_blocks_within(r->store, slot->segment, slot->offset, end))
        return body;
    free(body);
    return NULL;
}

static bool load_checkpoint(struct replay *r, struct partition *p, enum err *error) {
    struct checkpoint_prefix prefix = {0};
    uint8_t *body = read_body(r, &p->checkpoint, error);
    bool good = body && checkpoint_decode(body, p->checkpoint.bytes, p->base_index, &prefix);
    free(body);
    if (!good) {
        checkpoint_prefix_free(&prefix);
        return false;
    }
    p->promise = prefix.promise;
    p->damaged = prefix.damaged;
    p->promise_lost = prefix.promise_lost;
    p->damaged_from = prefix.damaged_from;

    /* the listed batches and entries; the second pass finds their positions */
    for (size_t i = 0; i < prefix.live_count; i++)
        for (uint64_t n = 0; n < prefix.live[i].count; n++)
            live_append(&p->live, prefix.live[i].first + n, prefix.live[i].epoch, (struct slot){0});
    p->count = (size_t)(prefix.last_index - p->base_index);
    xgrow(&p->entries, &p->capacity, p->count + 1, sizeof *p->entries);
    uint64_t epoch = 0;
    for (size_t i = 0, run = 0; i < p->count; i++) {
        if (run < prefix.tail_count && prefix.tail[run].first == p->base_index + 1 + i)
            epoch = prefix.tail[run++].epoch;
        p->entries[i] = (struct entry_slot){.epoch = epoch};
    }
    checkpoint_prefix_free(&prefix);
    return true;
}

bool replay_checkpoints(struct replay *r, enum err *error) {
    bool all = true;
    struct partition *p, *next;
    *error = ERR_OK;
    HASH_ITER(hh, r->state->partitions, p, next) {
        if (!p->checkpoint.segment || load_checkpoint(r, p, error))
            continue;
        if (*error)
            return false;
        p->reject = p->reset;
        all = false;
    }
    if (all)
        return true;
    HASH_ITER(hh, r->state->partitions, p, next) {
        partition_clear(p);
    }
    return false;
}

/* ---- second pass ---- */

static enum err check_record(struct replay *r, struct position at, uint32_t bytes) {
    struct record header;
    struct body *body = NULL;
    enum err e = journal_read_at(r->store, r->identity, at, bytes, &header, &body);
    body_drop(body);
    return e;
}

/* ERR_STALE: the record is a copy that this recovery has yet to write. */
static enum err check_slot(struct replay *r, const struct slot *slot) {
    const struct tail *tail = slot_tail(r->state, slot);
    struct position own = {slot->segment, slot->offset};
    if (!tail)
        return check_record(r, own, slot->bytes);
    struct position shared = {slot->segment, tail->offset};
    if (position_value(shared) != position_value(r->good_tail)) {
        enum err e = check_record(r, shared, tail->bytes);
        if (e != ERR_OK)
            return e;
        r->good_tail = shared;
    }
    return check_record(r, own, JOINED_BYTES);
}

/* A seal lists records whose bodies nobody has read. Few entries have two records, so these are read now. */
static bool is_older_copy_better(struct replay *r, const struct slot *older, const struct slot *newer) {
    if (!older->segment || older->type != newer->type)
        return false;
    enum err e = check_slot(r, newer);
    if (e == ERR_OK || e == ERR_STALE)
        return false;
    return check_slot(r, older) == ERR_OK;
}

/* Note where the bytes of a listed entry are. The newest good copy wins. */
static void found(struct replay *r, struct partition *p, const struct record *record, struct slot now) {
    uint64_t epoch = 0;
    struct slot *slot = partition_slot(p, record->index, &epoch);
    if (!slot || (epoch && epoch != record->epoch)) /* epoch 0: its own record is missing */
        return;
    if (is_older_copy_better(r, slot, &now))
        return;
    if (record->index > p->base_index) {
        p->entries[record->index - p->base_index - 1].epoch = record->epoch;
    } else if (epoch != record->epoch) {
        live_put(&p->live, record->index, record->epoch, *slot);
        slot = live_find(&p->live, record->index, NULL);
    }
    slot_place(slot, now);
    slot->type = record->type;
}

static void append_slot(struct partition *p, uint64_t epoch) {
    xgrow(&p->entries, &p->capacity, p->count + 1, sizeof *p->entries);
    p->entries[p->count++] = (struct entry_slot){.epoch = epoch};
}

static void on_entry(struct replay *r, struct partition *p, const struct record *record, struct slot now) {
    uint64_t last = partition_last(p);
    if (record->index <= p->base_index) { /* the checkpoint before it was lost */
        partition_damage(p, 0, true);
        return;
    }
    if (record->index > last + 1) { /* the entries in between are missing */
        if (MUTATED(damaged_middle_cut))
            return;
        partition_damage(p, last + 1, true);
        if (record->index - last > REPLAY_HOLE_MAX || (p->count == 0 && p->base_index == 0)) {
            p->count = 0;
            p->base_index = record->index - 1;
            p->base_epoch = 0;
        }
        while (partition_last(p) + 1 < record->index)
            append_slot(p, 0);
    }
    if (record->index <= last) { /* a TRUNCATE before it was lost */
        partition_damage(p, record->index, true);
        p->count = (size_t)(record->index - p->base_index - 1);
    }
    append_slot(p, record->epoch);
    found(r, p, record, now);
    p->dropped = false;
}

/* After the latest checkpoint. */
static void apply(struct replay *r, struct partition *p, const struct record *record, struct slot now) {
    switch (record->kind) {
    case RECORD_ENTRY:
        on_entry(r, p, record, now);
        break;
    case RECORD_TRUNCATE:
        if (record->index < p->base_index)
            partition_damage(p, 0, true);
        else if (record->index < partition_last(p))
            p->count = (size_t)(record->index - p->base_index);
        break;
    case RECORD_MOVED:
        found(r, p, record, now);
        break;
    case RECORD_DAMAGE:
        partition_damage(p, record->index, record->flags & DAMAGE_FLAG_PROMISE_LOST);
        break;
    case RECORD_PROMISE: /* the first pass has read all promises */
        if (record->index && !(record->flags & PROMISE_FLAG_CANDIDATE))
            p->boot = record->index;
        break;
    default: /* STAGED: see note_stray */
        break;
    }
}

/* A copy of an entry, but the checkpoint that listed it is lost: the log must contain it again. */
static void restore_copied(struct partition *p, uint64_t index) {
    uint64_t last = partition_last(p);
    if (p->count == 0)
        p->base_index = last = index - 1;
    uint64_t before = index <= p->base_index ? p->base_index + 1 - index : 0;
    uint64_t after = index > last ? index - last : 0;
    partition_damage(p, 0, true);
    if (before + after > REPLAY_HOLE_MAX)
        return;
    xgrow(&p->entries, &p->capacity, p->count + before + after, sizeof *p->entries);
    memmove(p->entries + before, p->entries, p->count * sizeof *p->entries);
    memset(p->entries, 0, before * sizeof *p->entries);
    memset(p->entries + before + p->count, 0, after * sizeof *p->entries);
    p->base_index -= before;
    p->base_epoch = 0;
    p->count += before + after;
}

static void on_bad_body(struct replay *r, struct partition *p, const struct record *record,
                        struct slot now) {
    enum bytes_found bad = FOUND_BAD_COPY;
    if (record->kind == RECORD_ENTRY)
        bad = FOUND_BAD_ENTRY;
    else if (record->kind == RECORD_CHECKPOINT)
        bad = FOUND_BAD_CHECKPOINT;
    enum bytes_action action = bytes_decide(BYTES_PROVEN, bad);
    r->damaged = true;
    now.flags |= SLOT_BAD;
    if (action == BYTES_DAMAGE_CHECKPOINT && p->reached)
        partition_damage(p, 0, true);
    if (action == BYTES_DAMAGE_ENTRY && p->reached && !MUTATED(damaged_middle_cut))
        on_entry(r, p, record, now);
    const struct slot *known = record_has_entry(record->kind) ? partition_slot(p, record->index, NULL) : NULL;
    if (known && !known->segment) /* the disk may read the record later */
        found(r, p, record, now);
}

/* No record lists the staged batches. They are those above the base that a snapshot has brought, and those of
 * a log that the latest checkpoint has emptied. One too many does no harm: the next snapshot releases it. */
static void note_stray(struct replay *r, struct partition *p, const struct record *record, struct slot now) {
    bool was_emptied = !p->reached && p->checkpoint.segment && partition_last(p) == 0;
    if (record->kind != RECORD_STAGED && !was_emptied)
        return;
    if (record->index <= p->base_index || !state_keeps(r->state, record->type))
        return;
    xgrow(&p->strays, &p->strays_capacity, p->strays_count + 1, sizeof *p->strays);
    p->strays[p->strays_count++] = (struct stray){.index = record->index, .epoch = record->epoch, .slot = now};
}

void replay_record(struct replay *r, const struct record *record, uint8_t what, struct position from,
                   struct position now) {
    uint8_t kind = record->kind;
    if (kind == RECORD_SHARED && what == SCAN_RECORD)
        segment_add_tail(segment_find(r->state, now.segment), now.offset, record->bytes);
    struct slot slot = slot_of(r->state, now, record);
    if (record_is_joined(record) && !(slot.flags & SLOT_JOINED))
        what = SCAN_BAD_BODY; /* its tail is bad */
    struct partition *p = partition_find(r->state, record->partition);
    if (!p && kind == RECORD_MOVED && r->damaged) /* the header of its only checkpoint may be bad */
        p = partition_get(r->state, record->partition);
    if (!p || !(record_states(kind) || record_has_entry(kind)))
        return;
    if (record_states(kind))
        segment_note(segment_find(r->state, now.segment), p);
    else
        segment_find(r->state, now.segment)->copies += record_space(record->bytes);
    if (kind == RECORD_PROMISE || kind == RECORD_ENTRY || kind == RECORD_DROP)
        partition_promise(p, record->epoch, record->flags & PROMISE_FLAG_CANDIDATE ? record->index : 0);
    if (!p->reset.segment)
        p->reached = true;
    if (kind == RECORD_DROP)
        p->strays_count = 0;
    if (record_has_entry(kind) && what == SCAN_RECORD)
        note_stray(r, p, record, slot);
    if (!p->reached && position_value(from) == position_value(p->reset)) {
        p->reached = true;
        p->reset = now;
        p->dropped = kind == RECORD_DROP;
        if (kind == RECORD_CHECKPOINT) {
            p->checkpoint.segment = now.segment;
            p->checkpoint.offset = now.offset;
        }
        return;
    }
    /* a checkpoint after the latest one was rejected, because its body is bad */
    if (kind == RECORD_MOVED && r->damaged && !p->reset.segment && !partition_slot(p, record->index, NULL))
        restore_copied(p, record->index);
    if (what == SCAN_BAD_BODY || (p->reached && kind == RECORD_CHECKPOINT))
        on_bad_body(r, p, record, slot);
    else if (p->reached)
        apply(r, p, record, slot);
    else if (record_has_entry(kind))
        found(r, p, record, slot);
}

void replay_lost(struct replay *r, uint64_t summary) {
    struct partition *p, *next;
    r->damaged = true;
    r->suspect |= summary;
    HASH_ITER(hh, r->state->partitions, p, next) {
        if ((p->reached || !p->reset.segment) && (summary & summary_bit(p->id)))
            partition_damage(p, partition_last(p) + 1, true);
    }
}

/* The partitions that may be in the gap before item n. If the flushes on both sides are consecutive,
 * only those of the first one; otherwise any. */
static uint64_t gap_summary(const struct scan *scan, size_t n, const struct record *flush) {
    for (size_t i = n + 1; flush && i < scan->count; i++)
        if (scan->items[i].what != SCAN_GAP && scan->items[i].record.kind == RECORD_FLUSH)
            return scan->items[i].record.epoch == flush->epoch + 1 ? flush->partition : UINT64_MAX;
    return UINT64_MAX;
}

void replay_segment(struct replay *r, uint32_t segment, const struct scan *scan, uint32_t from,
                    uint32_t end) {
    const struct record *flush = NULL;
    uint32_t covered = from;
    for (size_t n = 0; n < scan->count; n++) {
        const struct scan_item *i = &scan->items[n];
        if (i->offset < from || i->offset >= end)
            continue;
        covered = i->end;
        if (i->what == SCAN_GAP) {
            CHECK(bytes_decide(BYTES_PROVEN, FOUND_GAP) == BYTES_DAMAGE_FLUSH);
            if (!MUTATED(gap_ignored))
                replay_lost(r, gap_summary(scan, n, flush));
        } else if (i->record.kind == RECORD_FLUSH) {
            flush = &i->record;
        } else {
            struct position at = {segment, i->offset};
            replay_record(r, &i->record, i->what, at, at);
        }
    }
    if (covered < end) {
        CHECK(bytes_decide(BYTES_PROVEN, FOUND_END) == BYTES_DAMAGE_FLUSH);
        replay_lost(r, UINT64_MAX);
    }
}

static int by_index_then_newest(const void *a, const void *b) {
    const struct stray *x = a, *y = b;
    if (x->index != y->index)
        return x->index < y->index ? -1 : 1;
    struct position first = {x->slot.segment, x->slot.offset}, second = {y->slot.segment, y->slot.offset};
    return position_before(first, second) - position_before(second, first);
}

static void stage_strays(struct state *s, struct partition *p) {
    if (p->strays_count)
        qsort(p->strays, p->strays_count, sizeof *p->strays, by_index_then_newest);
    for (size_t i = 0; i < p->strays_count && !p->dropped; i++) {
        const struct stray *stray = &p->strays[i];
        uint64_t epoch = 0;
        bool is_in_log = partition_slot(p, stray->index, &epoch) && epoch == stray->epoch;
        bool is_older_copy = i && stray[-1].index == stray->index;
        if (is_in_log || is_older_copy)
            continue;
        live_append(&p->staging.batches, stray->index, stray->epoch, stray->slot);
        slot_hold(s, &stray->slot);
    }
    free(p->strays);
    p->strays = NULL;
    p->strays_count = p->strays_capacity = 0;
}

/* Without its epoch, no other replica can identify an entry. */
static void finish_slot(struct state *s, struct partition *p, uint64_t index, uint64_t epoch,
                        const struct slot *slot) {
    slot_hold(s, slot);
    if (slot_is_hole(slot))
        partition_note_hole(s, p, index);
    if (slot_is_hole(slot) && !epoch)
        partition_damage(p, index, false);
}

static void finish_partition(struct state *s, struct partition *p) {
    stage_strays(s, p);
    checkpoint_count(s, p, 1);
    for (struct live_cursor c = live_from(&p->live, 0); c.slot; live_next(&p->live, &c))
        finish_slot(s, p, c.index, c.epoch, c.slot);
    for (size_t i = 0; i < p->count; i++)
        finish_slot(s, p, p->base_index + 1 + i, p->entries[i].epoch, &p->entries[i].slot);
}

void replay_finish(struct replay *r) {
    struct partition *p, *next;
    HASH_ITER(hh, r->state->partitions, p, next) {
        finish_partition(r->state, p);
        r->damaged |= p->damaged || p->holes.first;
    }
}
