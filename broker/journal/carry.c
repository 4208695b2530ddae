// SPDX-License-Identifier: Apache-2.0
/* Repeats a partition's latest checkpoint. A large one is read and summed in steps, one partition at a time.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/large.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/internal.h"

struct carry {
    uint64_t partition;
    struct position at;    /* of the checkpoint */
    struct encoder record; /* as far as it is read */
    uint32_t crc;          /* of its body so far */
    struct journal_sum sum;
    struct live_runs runs;
};

/* True: the runs are complete. */
static bool list_live(const struct partition *p, struct live_runs *runs, size_t most) {
    struct live_cursor c = live_from(&p->live, runs->open.first + runs->open.count);
    for (; c.slot && most; most--, live_next(&p->live, &c))
        runs_add(runs, c.index, c.epoch);
    return !c.slot;
}

static void repeat(struct journal *j, struct partition *p, struct body *body, struct carry *done) {
    struct journal_checkpoint c = {
        .base_index = p->base_index, .base_epoch = p->base_epoch, .body = body, .sum = done->sum};
    CHECK(journal_put_checkpoint(j, p, &c, &done->runs, true) == ERR_OK);
    body_drop(body);
}

void carry_remember(struct partition *p, struct body *body) {
    body_drop(p->kept);
    p->kept = NULL;
    p->unreadable_in = 0;
    if (p->checkpoint.segment && !p->base_index)
        p->kept = body ? body_keep(body) : body_new(0);
}

bool journal_checkpoint_unreadable(const struct journal *j, uint64_t partition) {
    const struct partition *p = partition_find(&j->state, partition);
    return p && p->unreadable_in;
}

static void note_unreadable(struct journal *j, struct partition *p) {
    if (!p->unreadable_in)
        journal_say(j, LOG_ERROR, p->checkpoint.segment, "cannot read the checkpoint of partition %" PRIu64,
                    p->id);
    p->unreadable_in = j->attempt;
    store_distrust(&j->store, p->checkpoint.segment);
}

bool carry_at_once(struct journal *j, struct partition *p) {
    struct carry c = {0};
    if (p->dropped) {
        journal_put_drop(j, p);
        return true;
    }
    struct body *body = p->kept ? body_keep(p->kept) : NULL;
    enum err e = body ? ERR_OK : journal_read_checkpoint(j, p->id, &body);
    if (e != ERR_OK && e != ERR_NOT_FOUND) {
        note_unreadable(j, p);
        return false;
    }
    prune_finish(&j->state, p);
    list_live(p, &c.runs, SIZE_MAX);
    repeat(j, p, body, &c);
    return true;
}

void journal_carry(struct journal *j, uint64_t partition) {
    struct partition *p = partition_find(&j->state, partition);
    if (!p || p->pruning)
        return;
    if (p->kept) {
        carry_at_once(j, p);
        return;
    }
    struct position at = {p->checkpoint.segment, p->checkpoint.offset};
    size_t bytes = RECORD_HEADER_BYTES + (size_t)p->checkpoint.bytes;
    bool is_small = p->checkpoint.bytes / JOURNAL_STEP_ITEM_BYTES <= j->state.step;
    bool is_on_disk = at.segment && position_before(at, j->writer.proven);
    if (!is_small && (j->carry || !is_on_disk))
        return;
    if (is_on_disk && reclaim_awaits_disk(j, store_prefetch(&j->store, at.segment, at.offset, bytes)))
        return;
    if (is_small) {
        carry_at_once(j, p);
    } else {
        j->carry = xmalloc(sizeof *j->carry);
        *j->carry = (struct carry){.partition = partition, .at = at};
        j->carry->crc = segment_seed(j->writer.identity, at.segment);
    }
}

void carry_end(struct journal *j) {
    if (!j->carry)
        return;
    encoder_free(&j->carry->record);
    runs_free(&j->carry->runs);
    free(j->carry);
    j->carry = NULL;
}

/* False: the record cannot be read, or its checksum is wrong. */
static bool read_part(struct journal *j, struct carry *c, size_t total) {
    struct encoder *e = &c->record;
    struct record header;
    size_t from = e->size ? e->size : RECORD_HEADER_BYTES,
           end = from + j->state.step * JOURNAL_STEP_ITEM_BYTES, got = 0;
    end = MIN(end, total);
    large_grow(&e->data, &e->capacity, total, 1);
    enum err err =
        store_read(&j->store, c->at.segment, c->at.offset + e->size, e->data + e->size, end - e->size, &got);
    e->size += got;
    if (err != ERR_OK || e->size < end)
        return false;
    c->crc = crc32c(c->crc, e->data + from, end - from);
    size_t summed = RECORD_HEADER_BYTES + (size_t)get_u32(e->data + RECORD_HEADER_BYTES) + c->sum.bytes;
    if (summed < end)
        c->sum = (struct journal_sum){c->sum.bytes + end - summed,
                                      crc32c(c->sum.crc, e->data + summed, end - summed)};
    uint32_t seed = segment_seed(j->writer.identity, c->at.segment);
    return end < total || (record_decode(e->data, seed, c->at.offset, &header) && header.body_crc == c->crc);
}

void carry_step(struct journal *j) {
    struct carry *c = j->carry;
    struct partition *p = partition_find(&j->state, c->partition);
    bool is_latest = p && p->checkpoint.segment == c->at.segment && p->checkpoint.offset == c->at.offset;
    size_t total = is_latest ? RECORD_HEADER_BYTES + (size_t)p->checkpoint.bytes : 0;
    if (c->record.size < total) {
        if (read_part(j, c, total))
            return;
        note_unreadable(j, p);
    } else if (is_latest) {
        if (!list_live(p, &c->runs, j->state.step))
            return;
        struct body *record = encoder_body(&c->record);
        repeat(j, p, body_slice(record, total - c->sum.bytes, c->sum.bytes), c);
        body_drop(record);
    }
    carry_end(j);
}
