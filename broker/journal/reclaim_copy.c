// SPDX-License-Identifier: Apache-2.0
/* Step 2 of reclaim.c: copies what is still referenced in the victim to the end of the journal. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "journal/holes.h"
#include "journal/internal.h"

enum {
    RECLAIM_STEP_BYTES = 1 << 20,
    RECLAIM_STEP_COPIES = 256,       /* each needs a read */
    RECLAIM_PREFETCH_CALLS = 100,    /* then the journal's thread reads: the cache may keep nothing */
    RECLAIM_BAD_PREFETCH_CALLS = 10, /* the same where a prefetch may never succeed */
    RECLAIM_REFUSALS_MAX = 8,        /* failed reads, after which a victim pauses */
};

static void forget_tail(struct journal *j, struct victim_tail *t) {
    j->victim_tails_bytes -= t->body ? t->body->size : 0;
    body_drop(t->body);
    t->body = NULL;
}

void reclaim_forget_tails(struct journal *j) {
    while (j->victim_tails_count)
        forget_tail(j, &j->victim_tails[--j->victim_tails_count]);
    free(j->victim_tails);
    j->victim_tails = NULL;
}

static bool is_at(const struct slot *slot, struct position at) {
    return slot && slot->segment == at.segment && slot->offset == at.offset;
}

enum holder { HOLDER_LOG, HOLDER_STAGED, HOLDER_EARLIER, HOLDERS };

/* NULL: this list of the partition does not reference the record. */
static struct slot *slot_in(struct partition *p, enum holder holder, uint64_t index, struct position at) {
    const struct live_list *list = holder == HOLDER_STAGED ? &p->staging.batches : &p->staging.earlier;
    struct slot *slot = holder == HOLDER_LOG ? partition_slot(p, index, NULL) : live_find(list, index, NULL);
    return is_at(slot, at) ? slot : NULL;
}

struct slot *reclaim_slot_at(struct partition *p, uint64_t index, struct position at) {
    struct slot *slot = NULL;
    for (enum holder holder = 0; !slot && holder < HOLDERS; holder++)
        slot = slot_in(p, holder, index, at);
    return slot;
}

/* NULL: nothing references this record, or it is a hole, which its log takes care of. */
static struct slot *reference_to(struct journal *j, const struct segment *g, const struct scan_item *item) {
    struct position at = {g->number, item->offset};
    bool entry = item->what != SCAN_GAP && record_has_entry(item->record.kind);
    struct partition *p = entry ? partition_find(&j->state, item->record.partition) : NULL;
    struct slot *slot = p ? reclaim_slot_at(p, item->record.index, at) : NULL;
    return slot && !slot_is_hole(slot) ? slot : NULL;
}

void reclaim_move_slots(struct journal *j, struct partition *p, uint64_t index, struct position from,
                        struct slot to) {
    for (enum holder holder = 0; holder < HOLDERS; holder++) {
        struct slot *slot = slot_in(p, holder, index, from);
        if (!slot || (!to.segment && holder == HOLDER_LOG))
            continue;
        slot_move(&j->state, slot, to);
        if (to.segment && slot->flags & SLOT_DEAD)
            segment_note_death(&j->state, to.segment, p);
        if (!to.segment && holder == HOLDER_STAGED)
            p->staging.missing++;
    }
}

static bool is_unread(const struct victim_tail *t) {
    return !t->body && t->error == ERR_OK;
}

static enum err read_victim_entry(struct journal *j, const struct record *r, const struct slot *slot,
                                  struct body **out) {
    struct journal_location at = slot_location(&j->state, r->partition, r->index, r->epoch, slot);
    if (!at.tail_offset)
        return sharing_read_entry(j, &at, NULL, out);
    struct victim_tail *t = &j->victim_tails[slot->tail];
    if (is_unread(t)) {
        t->error = sharing_read_tail(j, &at, &t->body);
        j->victim_tails_bytes += t->body ? t->body->size : 0;
    }
    return t->body ? sharing_read_entry(j, &at, t->body, out) : t->error;
}

/* A refusal of the disk may pass. So a staged batch stays for the next attempt, and so does an entry whose
 * partition has no owner that would close a hole. */
static void note_failed_read(struct journal *j, const struct segment *g, const struct scan_item *item,
                             enum err e) {
    struct partition *p = partition_find(&j->state, item->record.partition);
    struct journal_location at = {
        .partition = p->id, .index = item->record.index, .segment = g->number, .offset = item->offset};
    if (!segment_needs_renewal(g))
        journal_say(j, LOG_ERROR, g->number, "the record at byte %u %s", item->offset,
                    e == ERR_IO ? "cannot be read" : "is wrong");
    if (e != ERR_IO || !p->aside)
        journal_note_hole(j, &at);
    if (e != ERR_IO)
        reclaim_move_slots(j, p, at.index, (struct position){at.segment, at.offset}, (struct slot){0});
    else if (!g->nameless) /* without a file, a read costs the disk nothing */
        j->refusals++;
}

/* Returns the number of copied bytes. */
static size_t copy_record(struct journal *j, const struct segment *g, const struct scan_item *item) {
    struct position from = {g->number, item->offset};
    struct slot *slot = reference_to(j, g, item);
    struct body *body = NULL;
    if (!slot)
        return 0;
    struct partition *p = partition_find(&j->state, item->record.partition);
    const struct slot old = *slot;
    uint64_t bytes_before = j->writer.turn->bytes;
    enum err e = read_victim_entry(j, &item->record, slot, &body);
    if (e != ERR_OK) {
        note_failed_read(j, g, item, e);
        return 0;
    }
    bool is_in_log = slot_in(p, HOLDER_LOG, item->record.index, from);
    struct record copy = {.kind = is_in_log ? RECORD_MOVED : RECORD_STAGED,
                          .type = slot->type,
                          .epoch = item->record.epoch,
                          .index = item->record.index};
    struct position to = journal_put(j, p, &copy, body->size ? body : NULL);
    reclaim_move_slots(j, p, copy.index, from, slot_of(&j->state, to, &copy));
    body_drop(body);
    if (!(old.flags & SLOT_JOINED))
        return copy.bytes + RECORD_HEADER_BYTES;
    if (!g->tails[old.tail].refs)
        forget_tail(j, &j->victim_tails[old.tail]);
    return j->writer.turn->bytes - bytes_before;
}

static void list_slot(struct journal *j, const struct partition *p, uint64_t index, uint64_t epoch,
                      const struct slot *slot) {
    struct scan *s = &j->copies;
    if (slot->segment != j->victim)
        return;
    const struct tail *tail = slot_tail(&j->state, slot);
    struct record r = {.kind = RECORD_ENTRY, .partition = p->id, .epoch = epoch, .index = index};
    r.tail_offset = tail ? tail->offset : 0;
    xgrow(&s->items, &s->capacity, s->count + 1, sizeof *s->items);
    s->items[s->count++] = (struct scan_item){.record = r, .offset = slot->offset};
}

/* Visits every slot of the journal, but needs nothing from the disk. */
static void list_from_memory(struct journal *j) {
    for (const struct partition *p = j->state.partitions; p; p = p->hh.next) {
        const struct live_list *lists[] = {&p->live, &p->staging.batches, &p->staging.earlier};
        for (size_t k = 0; k < sizeof lists / sizeof *lists; k++)
            for (struct live_cursor c = live_from(lists[k], 0); c.slot; live_next(lists[k], &c))
                list_slot(j, p, c.index, c.epoch, c.slot);
        for (size_t i = 0; i < p->count; i++)
            list_slot(j, p, p->base_index + 1 + i, p->entries[i].epoch, &p->entries[i].slot);
    }
}

/* The next records of the seal; without a valid seal, all referenced records of the segment. */
static void load_copies(struct journal *j, const struct segment *g) {
    uint64_t identity = j->writer.identity;
    size_t most = j->state.step < RECLAIM_STEP_CHECKS ? j->state.step : RECLAIM_STEP_CHECKS;
    bool sealed = j->seal.left || seal_open(&j->store, identity, g->number, g->bytes, g->end, &j->seal);
    j->copied = 0;
    j->copies_loaded = true;
    if (sealed && seal_read(&j->seal, most, &j->copies))
        return;
    seal_close(&j->seal);
    scan_free(&j->copies);
    list_from_memory(j);
}

static uint64_t copy_order(const struct scan_item *item) {
    uint32_t group = item->record.tail_offset ? item->record.tail_offset : item->offset;
    return (uint64_t)group << 32 | item->offset;
}

static int by_copy_order(const void *a, const void *b) {
    return (copy_order(a) > copy_order(b)) - (copy_order(a) < copy_order(b));
}

/* The copies of one tail move together. In their old order, each new segment might need all tails again. */
static void group_by_tail(struct journal *j, const struct segment *g) {
    if (!g->tails_count || !j->copies.count)
        return;
    qsort(j->copies.items, j->copies.count, sizeof *j->copies.items, by_copy_order);
    if (!j->victim_tails)
        j->victim_tails = xcalloc(g->tails_count, sizeof *j->victim_tails);
    j->victim_tails_count = g->tails_count;
}

/* The owner reads uncached bytes only just after the disk has answered the journal's thread. A stalled disk
 * would otherwise silence the owner, whose messages in memory are then lost in a failover. */
bool reclaim_awaits_disk(struct journal *j, bool cached) {
    if (j->awaits_fetch && !j->store.fetching) {
        j->awaits_fetch = false;
        j->fetched_at = j->reclaims;
    }
    if (cached || !j->cold_since)
        j->cold_since = cached ? 0 : j->reclaims;
    j->victim_is_cold |= !cached;
    const struct segment *g = segment_find(&j->state, j->victim);
    unsigned most = g && g->bad ? RECLAIM_BAD_PREFETCH_CALLS : RECLAIM_PREFETCH_CALLS;
    if (cached || j->reclaims - j->cold_since < most)
        return !cached;
    if (j->fetched_at == j->reclaims)
        return false;
    if (!j->awaits_fetch) {
        j->awaits_fetch = true;
        j->store.fetching = true;
        j->execute(j->executor, job_chore(&j->store, JOB_FETCH, 0));
    }
    return true;
}

/* Finds where the next step ends in j->copies. False: some of its records are not in memory yet. */
static bool prefetch_step(struct journal *j, const struct segment *g, size_t *end) {
    size_t bytes = 0, copies = 0;
    bool cached = true;
    const struct tail *counted = NULL;
    for (*end = j->copied; *end < j->copies.count && bytes < RECLAIM_STEP_BYTES &&
                           copies < RECLAIM_STEP_COPIES && *end - j->copied < RECLAIM_STEP_CHECKS;) {
        const struct slot *slot = reference_to(j, g, &j->copies.items[(*end)++]);
        if (!slot)
            continue;
        const struct tail *tail = slot_tail(&j->state, slot);
        if (tail && tail != counted && is_unread(&j->victim_tails[slot->tail])) {
            cached &=
                store_prefetch(&j->store, g->number, tail->offset, RECORD_HEADER_BYTES + (size_t)tail->bytes);
            bytes += tail->bytes;
            counted = tail;
        }
        size_t size = RECORD_HEADER_BYTES + (size_t)(tail ? JOINED_BYTES : slot->bytes);
        cached &= store_prefetch(&j->store, g->number, slot->offset, size);
        bytes += size;
        copies++;
    }
    return cached;
}

/* The seal follows the data, and is smaller. */
bool reclaim_copy_step(struct journal *j, struct segment *g) {
    size_t end;
    unsigned refusals = j->refusals;
    if (!j->copies_loaded && reclaim_awaits_disk(j, store_prefetch(&j->store, g->number, g->bytes, g->bytes)))
        return false;
    if (!j->copies_loaded || (j->copied == j->copies.count && j->seal.left)) {
        load_copies(j, g);
        group_by_tail(j, g);
    }
    if (reclaim_awaits_disk(j, prefetch_step(j, g, &end)))
        return false;
    while (g->refs > 0 && j->copied < end && j->refusals == refusals)
        j->statistics.moved_bytes += copy_record(j, g, &j->copies.items[j->copied++]);
    if (j->victim_is_cold) /* the disk works until the next call */
        prefetch_step(j, g, &end);
    bool was_refused = j->refusals > refusals, is_through = j->copied == j->copies.count && !j->seal.left;
    if (g->refs > 0 && (is_through || j->refusals >= RECLAIM_REFUSALS_MAX))
        reclaim_pause_victim(j, g);
    return !was_refused;
}
