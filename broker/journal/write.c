// SPDX-License-Identifier: Apache-2.0
/* Adds records to the turn and updates the state. */
#include <stdlib.h>

#include "base/check.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "journal/internal.h"

struct position journal_put(struct journal *j, struct partition *p, struct record *r, struct body *body) {
    r->partition = p->id;
    struct position at = body_tail(body) ? sharing_write(j, r, body) : writer_add(&j->writer, r, body);
    if (record_states(r->kind))
        segment_note(segment_head(&j->state), p);
    else
        segment_head(&j->state)->copies += record_space(r->bytes);
    return at;
}

static void write_entry(struct journal *j, uint64_t partition, struct record r, struct body *body,
                        enum urgency urgency) {
    struct partition *p = partition_get(&j->state, partition);
    CHECK(r.index == partition_last(p) + 1 && r.epoch >= partition_last_epoch(p));
    enum urgency before = j->writer.turn->urgency;
    bool is_promise = r.epoch > partition_last_epoch(p); /* as the first entry of an epoch is */
    struct position at = journal_put(j, p, &r, body);
    partition_append(&j->state, p, r.epoch, slot_of(&j->state, at, &r));
    p->dropped = false;
    if (!is_promise)
        j->writer.turn->urgency = before;
    turn_hurry(j->writer.turn, urgency);
}

void journal_write_entry(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t index, uint8_t type,
                         struct body *body) {
    struct record r = {.kind = RECORD_ENTRY, .type = type, .epoch = epoch, .index = index};
    write_entry(j, partition, r, body, type == j->state.batch_type ? URGENCY_BATCH : URGENCY_SHARED);
}

void journal_write_entry_late(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t index,
                              uint8_t type, struct body *body) {
    struct record r = {.kind = RECORD_ENTRY, .type = type, .epoch = epoch, .index = index};
    write_entry(j, partition, r, body, URGENCY_LATE);
    j->writer.turn->write_awaited = true;
}

/* The index is the promise's candidate (with its flag) or the boot. */
static void put_promise(struct journal *j, struct partition *p, uint64_t index, uint8_t flags) {
    struct record r = {.kind = RECORD_PROMISE, .flags = flags, .epoch = p->promise, .index = index};
    journal_put(j, p, &r, NULL);
}

void journal_write_promise(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t candidate) {
    struct partition *p = partition_get(&j->state, partition);
    if (partition_promise(p, epoch, candidate))
        put_promise(j, p, candidate, candidate ? PROMISE_FLAG_CANDIDATE : 0);
}

void journal_write_boot(struct journal *j, uint64_t partition, uint64_t boot) {
    struct partition *p = partition_get(&j->state, partition);
    if (p->boot == boot)
        return;
    p->boot = boot;
    put_promise(j, p, boot, 0);
}

void journal_write_truncate(struct journal *j, uint64_t partition, uint64_t after_index) {
    struct partition *p = partition_get(&j->state, partition);
    CHECK(after_index >= p->base_index);
    if (after_index >= partition_last(p))
        return;
    journal_put(j, p, &(struct record){.kind = RECORD_TRUNCATE, .index = after_index}, NULL);
    partition_truncate(&j->state, p, after_index);
}

void journal_forget(struct journal *j, uint64_t partition) {
    struct partition *p = partition_find(&j->state, partition);
    if (p)
        p->forgotten = true;
}

static void write_damage(struct journal *j, struct partition *p) {
    uint8_t flags = p->promise_lost ? DAMAGE_FLAG_PROMISE_LOST : 0;
    journal_put(j, p, &(struct record){.kind = RECORD_DAMAGE, .flags = flags, .index = p->damaged_from},
                NULL);
}

void journal_put_drop(struct journal *j, struct partition *p) {
    struct record r = {.kind = RECORD_DROP, .epoch = p->promise};
    p->listed = p->reset = journal_put(j, p, &r, NULL);
    p->ticket = j->state.ticket;
    if (p->damaged)
        write_damage(j, p);
}

void journal_write_drop(struct journal *j, uint64_t partition, uint64_t promise) {
    struct partition *p = partition_get(&j->state, partition);
    partition_drop(&j->state, p, promise);
    carry_remember(p, NULL);
    journal_put_drop(j, p);
}

void journal_write_damage(struct journal *j, uint64_t partition, uint64_t from_index) {
    struct partition *p = partition_get(&j->state, partition);
    sharing_distrust(&j->sharing);
    partition_damage(p, from_index, false);
    write_damage(j, p);
}

void journal_write_lost(struct journal *j, uint64_t partition) {
    struct partition *p = partition_get(&j->state, partition);
    partition_damage(p, 0, true);
    write_damage(j, p);
}

/* Write a checkpoint of the current state: bad bytes before it no longer concern the partition, later
 * ones do. */
void journal_write_mended(struct journal *j, uint64_t partition) {
    struct partition *p = partition_get(&j->state, partition);
    partition_mend(p);
    if (!carry_at_once(j, p)) /* then reclaiming asks the owner for a checkpoint */
        segment_find(&j->state, p->checkpoint.segment)->bad = true;
}

/* ---- checkpoints ---- */

static size_t encode_prefix(struct encoder *e, const struct partition *p, const struct journal_checkpoint *c,
                            size_t runs, size_t runs_bytes) {
    struct checkpoint_prefix prefix = {.promise = p->promise,
                                       .damaged = p->damaged,
                                       .promise_lost = p->promise_lost,
                                       .damaged_from = p->damaged_from,
                                       .live_bytes = runs_bytes,
                                       .live_count = runs,
                                       .last_index = c->install && !c->keeps_log ? c->base_index : partition_last(p)};
    if (c->base_epoch > prefix.promise)
        prefix.promise = c->base_epoch;
    size_t capacity = 0;
    for (uint64_t index = c->base_index + 1; index <= prefix.last_index; index++) {
        uint64_t epoch = p->entries[index - p->base_index - 1].epoch;
        if (prefix.tail_count && prefix.tail[prefix.tail_count - 1].epoch == epoch)
            continue;
        xgrow(&prefix.tail, &capacity, prefix.tail_count + 1, sizeof *prefix.tail);
        prefix.tail[prefix.tail_count++] = (struct checkpoint_run){index, 0, epoch};
    }
    size_t runs_at = checkpoint_encode(e, c->base_index, &prefix);
    free(prefix.tail);
    return runs_at;
}

enum err journal_put_checkpoint(struct journal *j, struct partition *p, const struct journal_checkpoint *c,
                                struct live_runs *runs, bool repeated) {
    struct encoder e = {0};
    struct body *list = runs_finish(runs), *body = c->body;
    size_t runs_at = encode_prefix(&e, p, c, runs->count, list->size), size = body ? body->size : 0;
    if (e.size + list->size + size > RECORD_BODY_BYTES_MAX) {
        encoder_free(&e);
        body_drop(list);
        return ERR_TOO_LARGE;
    }
    size_t unsummed = size - c->sum.bytes;
    struct record_part parts[] = {{e.data, runs_at, NULL, NULL},
                                  {list->data, list->size, list, &runs->crc},
                                  {e.data + runs_at, e.size - runs_at, NULL, NULL},
                                  {body ? body->data : NULL, unsummed, body, NULL},
                                  {body ? body->data + unsummed : NULL, c->sum.bytes, body, &c->sum.crc}};
    struct record r = {
        .kind = RECORD_CHECKPOINT, .partition = p->id, .epoch = c->base_epoch, .index = c->base_index};
    struct position at = writer_add_parts(&j->writer, &r, parts, sizeof parts / sizeof *parts);
    segment_note(segment_head(&j->state), p);
    encoder_free(&e);
    if (!repeated)
        partition_rebase(&j->state, p, c, list);
    body_drop(list);
    partition_promise(p, c->base_epoch, 0);
    checkpoint_count(&j->state, p, -1);
    p->checkpoint = slot_of(&j->state, at, &r);
    checkpoint_count(&j->state, p, 1);
    carry_remember(p, body);
    p->reset = at;
    p->listed = runs->since.segment ? runs->since : at;
    p->ticket = j->state.ticket;
    /* records before the checkpoint may be deleted */
    if (p->boot)
        put_promise(j, p, p->boot, 0);
    if (p->candidate)
        put_promise(j, p, p->candidate, PROMISE_FLAG_CANDIDATE);
    return ERR_OK;
}

enum err journal_write_checkpoint(struct journal *j, uint64_t partition, const struct journal_checkpoint *c) {
    struct partition *p = partition_get(&j->state, partition);
    CHECK(c->install || (c->base_index >= p->base_index && c->base_index <= partition_last(p)));
    struct live_runs own = {0}, *runs = c->runs ? c->runs : &own;
    prune_finish(&j->state, p);
    if (c->keeps_log && c->base_index < p->base_index)
        partition_lower_base(p, c->base_index);
    enum err e = partition_resolve(p, c, runs) ? journal_put_checkpoint(j, p, c, runs, false) : ERR_NOT_FOUND;
    runs_free(runs);
    return e;
}

bool journal_list_live(struct journal *j, uint64_t partition, const struct journal_checkpoint *c) {
    struct partition *p = partition_get(&j->state, partition);
    prune_finish(&j->state, p);
    if (!c->runs->since.segment)
        c->runs->since = (struct position){segment_head(&j->state)->number, segment_head(&j->state)->end};
    return partition_resolve(p, c, c->runs);
}

/* ---- steps ---- */

void journal_set_step(struct journal *j, size_t batches) {
    j->state.step = batches;
}

bool journal_unfinished(const struct journal *j) {
    return j->state.prunings || j->carry;
}

void journal_continue(struct journal *j) {
    prune_step(&j->state);
    if (j->carry)
        carry_step(j);
}

bool journal_pruning(const struct journal *j, uint64_t partition) {
    const struct partition *p = j->state.prunings ? partition_find(&j->state, partition) : NULL;
    return p && p->pruning;
}
