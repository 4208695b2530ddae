// SPDX-License-Identifier: Apache-2.0
#include "journal/staging.h"

#include "base/check.h"
#include "journal/internal.h"
#include "testing/mutation.h"

/* ---- listing a snapshot ---- */

void journal_stage_begin(struct journal *j, uint64_t partition) {
    journal_stage_pause(j, partition);
    struct partition *p = partition_get(&j->state, partition);
    p->staging = (struct staging){.open = true, .earlier = p->staging.batches};
}

static bool is_batch(const struct state *s, const struct slot *slot, uint64_t epoch,
                     const struct journal_location *batch) {
    if (!slot || slot_is_hole(slot) || MUTATED(nothing_reused))
        return false;
    if (MUTATED(reuse_ignores_epoch))
        return true;
    return epoch == batch->epoch && slot->type == batch->type && slot_bytes(s, slot) == batch->bytes;
}

/* Releases the earlier batches up to this one, and returns its slot if it is among them. */
static struct slot pass_earlier(struct state *s, struct staging *g, const struct journal_location *batch) {
    struct slot found = {0};
    for (struct live_cursor c = live_from(&g->earlier, g->listed_to + 1); c.slot && c.index <= batch->index;
         live_next(&g->earlier, &c)) {
        if (c.index == batch->index && is_batch(s, c.slot, c.epoch, batch))
            found = *c.slot;
        slot_move(s, c.slot, (struct slot){0});
    }
    g->listed_to = batch->index;
    return found;
}

enum staged_source journal_stage(struct journal *j, const struct journal_location *batch) {
    struct partition *p = partition_get(&j->state, batch->partition);
    struct staging *g = &p->staging;
    CHECK(g->open && batch->index > g->listed_to);
    uint64_t epoch = 0;
    struct slot *own = partition_slot(p, batch->index, &epoch);
    struct slot slot = pass_earlier(&j->state, g, batch);
    enum staged_source source = slot.segment ? STAGED_EARLIER : STAGED_NOWHERE;
    if (source == STAGED_NOWHERE && is_batch(&j->state, own, epoch, batch)) {
        source = STAGED_FROM_LOG;
        slot_place(&slot, *own);
        slot_lend(&j->state, own, true);
    }
    if (!(slot.flags & SLOT_JOINED))
        slot.bytes = batch->bytes;
    slot.type = batch->type;
    slot_hold(&j->state, &slot);
    live_append(&g->batches, batch->index, batch->epoch, slot);
    g->missing += source == STAGED_NOWHERE;
    return source;
}

void journal_stage_end(struct journal *j, uint64_t partition) {
    prune_list(&j->state, &partition_get(&j->state, partition)->staging.earlier);
}

void journal_write_staged(struct journal *j, const struct journal_location *batch, struct body *body) {
    struct partition *p = partition_get(&j->state, batch->partition);
    struct slot *slot = live_find(&p->staging.batches, batch->index, NULL);
    CHECK(slot && !slot->segment && slot->bytes == body->size);
    struct record r = {
        .kind = RECORD_STAGED, .type = batch->type, .epoch = batch->epoch, .index = batch->index};
    struct position at = journal_put(j, p, &r, body);
    slot->flags = SLOT_CHECKED;
    slot_move(&j->state, slot, slot_of(&j->state, at, &r));
    p->staging.missing--;
}

/* ---- between snapshots ---- */

/* The log's slot of the same record, or NULL. `own` moves through the live batches, so the calls must ascend.
 */
static struct slot *slot_in_log(const struct partition *p, struct live_cursor *own,
                                const struct live_cursor *c) {
    while (own->slot && own->index < c->index)
        live_next(&p->live, own);
    struct slot *slot = c->index > p->base_index ? partition_slot(p, c->index, NULL) : own->slot;
    return slot && slot->segment == c->slot->segment && slot->offset == c->slot->offset ? slot : NULL;
}

/* A record with two slots counts twice in its segment, which would keep that from being reclaimed. */
static void keep_records(struct state *s, struct partition *p, struct live_list *list) {
    struct live_cursor own = live_from(&p->live, 0);
    for (struct live_cursor c = live_from(list, 0); c.slot; live_next(list, &c)) {
        struct slot *in_log = slot_in_log(p, &own, &c);
        if (in_log)
            slot_lend(s, in_log, false);
        if (c.slot->segment && !in_log)
            live_append(&p->staging.batches, c.index, c.epoch, *c.slot);
        else
            slot_release(s, c.slot);
    }
    live_free(list);
}

void journal_stage_pause(struct journal *j, uint64_t partition) {
    struct partition *p = partition_find(&j->state, partition);
    if (!p || !p->staging.open)
        return;
    struct staging old = p->staging;
    p->staging = (struct staging){0};
    prune_finish(&j->state, p);
    keep_records(&j->state, p, &old.batches);
    keep_records(&j->state, p, &old.earlier);
}

/* Appends the items of `old` up to this index, and then the slot of the log, unless `old` had that index. */
static void merge(struct state *s, struct partition *p, const struct live_list *old, struct live_cursor *c,
                  uint64_t index, struct entry_slot own) {
    bool is_wanted = own.slot.segment && state_keeps(s, own.slot.type);
    for (; c->slot && c->index <= index; live_next(old, c)) {
        live_append(&p->staging.batches, c->index, c->epoch, *c->slot);
        is_wanted &= c->index < index;
    }
    if (!is_wanted)
        return;
    own.slot.flags &= SLOT_JOINED;
    slot_hold(s, &own.slot);
    live_append(&p->staging.batches, index, own.epoch, own.slot);
}

void journal_stage_log(struct journal *j, uint64_t partition, uint64_t from) {
    struct state *s = &j->state;
    struct partition *p = partition_get(s, partition);
    journal_stage_pause(j, partition);
    prune_finish(s, p);
    struct live_list old = p->staging.batches;
    struct live_cursor c = live_from(&old, 0);
    p->staging.batches = (struct live_list){0};
    for (struct live_cursor own = live_from(&p->live, from); own.slot; live_next(&p->live, &own))
        merge(s, p, &old, &c, own.index, (struct entry_slot){*own.slot, own.epoch});
    for (size_t i = from > p->base_index ? from - p->base_index - 1 : 0; i < p->count; i++)
        merge(s, p, &old, &c, p->base_index + 1 + i, p->entries[i]);
    merge(s, p, &old, &c, UINT64_MAX, (struct entry_slot){0});
    live_free(&old);
}

void journal_forget_staged(struct journal *j, uint64_t partition) {
    struct partition *p = partition_find(&j->state, partition);
    if (p)
        partition_forget_staged(&j->state, p);
}

void staging_give_way(struct state *s, uint64_t bytes) {
    uint64_t released = 0;
    for (struct partition *p = s->partitions; p; p = p->hh.next) {
        while (!p->staging.open && p->staging.batches.count && released < bytes) {
            struct slot slot = live_pop(&p->staging.batches);
            slot_release(s, &slot);
            released += record_space(slot_bytes(s, &slot));
        }
    }
}

/* ---- questions ---- */

enum staged_state journal_staged_from(const struct journal *j, uint64_t partition, uint64_t index,
                                      struct journal_location *out) {
    const struct partition *p = partition_find(&j->state, partition);
    struct live_cursor c = live_from(&p->staging.batches, index);
    if (!c.slot)
        return STAGED_END;
    *out = slot_location(&j->state, partition, c.index, c.epoch, c.slot);
    if (!c.slot->segment)
        return STAGED_MISSING;
    bool is_trusted = !p->damaged || (c.slot->flags & SLOT_CHECKED) || MUTATED(damaged_bytes_reused);
    return is_trusted ? STAGED_HELD : STAGED_UNCHECKED;
}

enum err journal_locate_staged(const struct journal *j, uint64_t partition, uint64_t index,
                               struct journal_location *out) {
    if (journal_staged_from(j, partition, index, out) == STAGED_END || out->index != index)
        return ERR_NOT_FOUND;
    return journal_prepare_read(j, out);
}

void journal_staged_checked(struct journal *j, const struct journal_location *at, bool readable) {
    struct staging *g = &partition_get(&j->state, at->partition)->staging;
    struct slot *slot = live_find(&g->batches, at->index, NULL);
    if (!slot || slot->segment != at->segment || slot->offset != at->offset)
        return;
    if (readable) {
        slot->flags |= SLOT_CHECKED;
    } else {
        slot_move(&j->state, slot, (struct slot){0});
        sharing_distrust(&j->sharing);
        g->missing++;
    }
}

bool journal_has_staged(const struct journal *j, uint64_t partition) {
    const struct partition *p = partition_find(&j->state, partition);
    return p && p->staging.batches.count;
}

bool journal_misses_staged(const struct journal *j, uint64_t partition) {
    const struct partition *p = partition_find(&j->state, partition);
    return p && p->staging.open && p->staging.missing;
}

/* A dead copy has no part in journal_shared, and its tail is freed only with all other copies. */
static uint64_t space_of(const struct state *s, const struct slot *slot) {
    bool is_dead_copy = slot->flags & SLOT_JOINED && slot->flags & SLOT_DEAD;
    if (is_dead_copy && slot_tail(s, slot)->users)
        return record_space(JOINED_BYTES);
    return record_space(slot_bytes(s, slot) / (is_dead_copy ? slot_tail(s, slot)->refs : 1));
}

uint64_t journal_log_space(struct journal *j, uint64_t partition) {
    struct partition *p = partition_get(&j->state, partition);
    uint64_t bytes = p->checkpoint.bytes;
    prune_finish(&j->state, p);
    for (size_t i = 0; i < p->live.count; i++)
        bytes += space_of(&j->state, &p->live.items[i]);
    for (size_t i = 0; i < p->count; i++)
        bytes += space_of(&j->state, &p->entries[i].slot);
    return bytes;
}
