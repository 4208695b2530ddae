// SPDX-License-Identifier: Apache-2.0
#include "journal/holes.h"

#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/internal.h"

void partition_note_hole(struct state *s, struct partition *p, uint64_t index) {
    p->holes.first = p->holes.first ? MIN(p->holes.first, index) : index;
    p->holes.last = MAX(p->holes.last, index);
    s->holes_found++;
    if (p->holes.announced)
        return;
    p->holes.announced = true;
    xgrow(&s->with_holes, &s->with_holes_capacity, s->with_holes_count + 1, sizeof *s->with_holes);
    s->with_holes[s->with_holes_count++] = p->id;
}

/* NULL: the log does not use this record. */
static struct slot *slot_at(const struct journal *j, const struct journal_location *at) {
    const struct partition *p = partition_find(&j->state, at->partition);
    struct slot *slot = p && at->segment ? partition_slot(p, at->index, NULL) : NULL;
    return slot && slot->segment == at->segment && slot->offset == at->offset ? slot : NULL;
}

bool journal_note_hole(struct journal *j, const struct journal_location *at) {
    struct slot *slot = slot_at(j, at);
    if (!slot || slot_is_hole(slot))
        return false;
    slot->flags |= SLOT_BAD;
    segment_find(&j->state, slot->segment)->holes++;
    sharing_distrust(&j->sharing);
    partition_note_hole(&j->state, partition_find(&j->state, at->partition), at->index);
    return true;
}

bool journal_next_with_holes(struct journal *j, uint64_t *partition) {
    struct state *s = &j->state;
    if (!s->with_holes_count)
        return false;
    *partition = s->with_holes[--s->with_holes_count];
    struct partition *p = partition_find(s, *partition);
    if (p)
        p->holes.announced = false;
    return true;
}

bool journal_is_hole(const struct journal *j, uint64_t partition, uint64_t index) {
    const struct partition *p = partition_find(&j->state, partition);
    const struct slot *slot = p && p->holes.first ? partition_slot(p, index, NULL) : NULL;
    return slot && slot_is_hole(slot);
}

static uint64_t search(const struct partition *p, uint64_t from, uint64_t to) {
    for (struct live_cursor c = live_from(&p->live, from); c.slot && c.index <= to; live_next(&p->live, &c))
        if (slot_is_hole(c.slot))
            return c.index;
    for (uint64_t index = MAX(from, p->base_index + 1); index <= MIN(to, partition_last(p)); index++)
        if (slot_is_hole(partition_slot(p, index, NULL)))
            return index;
    return 0;
}

uint64_t journal_hole_from(struct journal *j, uint64_t partition, uint64_t index) {
    struct partition *p = partition_find(&j->state, partition);
    if (!p || !p->holes.first)
        return 0;
    prune_finish(&j->state, p);
    uint64_t hole = search(p, MAX(index, p->holes.first), p->holes.last);
    if (index <= p->holes.first)
        p->holes.first = hole;
    if (!hole && index)
        p->holes.last = MIN(p->holes.last, index - 1);
    return hole;
}

uint64_t journal_entry_from(struct journal *j, uint64_t partition, uint64_t index) {
    struct partition *p = partition_get(&j->state, partition);
    prune_finish(&j->state, p);
    struct live_cursor live = live_from(&p->live, index);
    uint64_t next = live.slot ? live.index : MAX(index, p->base_index + 1);
    return next <= partition_last(p) ? next : 0;
}

enum err journal_locate_hole(const struct journal *j, uint64_t partition, uint64_t index,
                             struct journal_location *out) {
    if (!journal_is_hole(j, partition, index))
        return ERR_NOT_FOUND;
    journal_describe(j, partition, index, out);
    return journal_prepare_read(j, out);
}

bool journal_hole_was_read(struct journal *j, const struct journal_location *at) {
    struct slot *slot = slot_at(j, at);
    if (!slot || !slot_is_hole(slot))
        return false;
    slot->flags &= (uint8_t)~SLOT_BAD;
    segment_find(&j->state, slot->segment)->holes--;
    j->statistics.holes_closed++;
    return true;
}

bool journal_write_again(struct journal *j, const struct journal_location *entry, struct body *body) {
    struct partition *p = partition_find(&j->state, entry->partition);
    uint64_t epoch = 0;
    struct slot *slot = p ? partition_slot(p, entry->index, &epoch) : NULL;
    if (!slot)
        return false;
    if (!epoch && entry->index > p->base_index)
        epoch = p->entries[entry->index - p->base_index - 1].epoch = entry->epoch;
    if (epoch != entry->epoch)
        return false;
    struct record copy = {.kind = RECORD_MOVED, .type = entry->type, .epoch = epoch, .index = entry->index};
    struct position to = journal_put(j, p, &copy, body && body->size ? body : NULL);
    struct position from = {slot->segment, slot->offset};
    j->statistics.holes_closed += slot_is_hole(slot);
    slot_lend(&j->state, slot, false);
    slot_move(&j->state, slot, (struct slot){0}); /* the counts of its segment depend on the type */
    slot->type = entry->type;
    slot_move(&j->state, slot, slot_of(&j->state, to, &copy));
    if (slot->flags & SLOT_DEAD)
        segment_note_death(&j->state, to.segment, p);
    if (from.segment) /* an arriving snapshot may reuse the bad record, and would bring it back */
        reclaim_move_slots(j, p, entry->index, from, slot_of(&j->state, to, &copy));
    return true;
}
