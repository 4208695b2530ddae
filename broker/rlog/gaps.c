// SPDX-License-Identifier: Apache-2.0
/*
 * Receives the batches of a listed snapshot:
 *
 *   1. While the list arrives, each batch is staged: with a record that the journal has, or as missing.
 *   2. room.c admits the missing bytes, or the copy waits.
 *   3. A walk over the staged batches passes those that are there, and asks the leader for each gap. In a
 * damaged log, it first reads a batch that is there.
 *
 * Positions count the bytes of the listed batches.
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/format.h"
#include "journal/staging.h"
#include "replica/batch_list.h"
#include "rlog/rlog.h"

enum gaps_stage { GAPS_LISTING, GAPS_LISTED, GAPS_WALKING, GAPS_MALFORMED };

struct walk_place {
    uint64_t index; /* the next batch has this one or a higher one */
    uint64_t position;
};

struct gaps {
    enum gaps_stage stage;
    struct encoder partial; /* the first bytes of an item of the list, or of a batch */
    struct listed_batch listed;
    struct copy_size size;
    struct walk_place walked;
    struct walk_place gap_end; /* the batches from `walked` up to here are missing */
    bool has_work;
};

/* ---- the list ---- */

static void stage(struct rlog *l, struct gaps *g) {
    struct journal_location batch = {.partition = l->id,
                                     .index = g->listed.index,
                                     .epoch = g->listed.epoch,
                                     .type = g->listed.type,
                                     .bytes = g->listed.bytes};
    enum staged_source source = journal_stage(l->logs->journal, &batch);
    if (source == STAGED_NOWHERE)
        g->size.missing_bytes += record_space(batch.bytes);
    else if (source == STAGED_FROM_LOG)
        g->size.reused_bytes += record_space(batch.bytes);
}

void gaps_list(struct rlog *l, const struct replica_effect *e) {
    if (!l->gaps) {
        install_begin(l);
        l->gaps = xcalloc(1, sizeof *l->gaps);
    }
    struct gaps *g = l->gaps;
    encode_raw(&g->partial, e->piece.bytes->data, e->piece.bytes->size);
    struct decoder d = decoder_of(g->partial.data, g->partial.size);
    while (g->stage == GAPS_LISTING &&
           (e->piece.ends_list || decoder_left(&d) >= BATCH_LIST_ITEM_BYTES_MAX)) {
        enum batch_list_item item = batch_list_next(&d, &g->listed);
        if (item == BATCH_LIST_BATCH && g->listed.index <= e->piece.base_index)
            stage(l, g);
        else
            g->stage = item == BATCH_LIST_END && !decoder_left(&d) ? GAPS_LISTED : GAPS_MALFORMED;
    }
    g->partial.size = g->stage == GAPS_LISTING ? decoder_left(&d) : 0;
    if (g->partial.size)
        memmove(g->partial.data, d.data + d.position, g->partial.size);
    if (g->stage == GAPS_LISTED)
        journal_stage_end(l->logs->journal, l->id);
}

/* ---- the batches ---- */

static enum staged_state batch_at(const struct rlog *l, struct walk_place place,
                                  struct journal_location *out) {
    return journal_staged_from(l->logs->journal, l->id, place.index, out);
}

static void pass(struct walk_place *place, const struct journal_location *batch) {
    place->index = batch->index + 1;
    place->position += batch->bytes;
}

static void write_batch(struct rlog *l, const struct journal_location *batch, struct body *body) {
    uint64_t space = record_space(batch->bytes);
    journal_write_staged(l->logs->journal, batch, body);
    body_drop(body);
    room_promise(l, l->promised_bytes > space ? l->promised_bytes - space : 0);
    install_count(l, batch);
    pass(&l->gaps->walked, batch);
}

/* The replica passes on only the bytes that were asked for. */
void gaps_fill(struct rlog *l, struct body *bytes) {
    struct gaps *g = l->gaps;
    for (size_t at = 0; at < bytes->size;) {
        struct journal_location batch;
        CHECK(batch_at(l, g->walked, &batch) == STAGED_MISSING);
        size_t lacks = batch.bytes - g->partial.size;
        size_t takes = MIN(lacks, bytes->size - at);
        if (takes == batch.bytes) {
            write_batch(l, &batch, body_slice(bytes, at, takes));
        } else {
            encode_raw(&g->partial, bytes->data + at, takes);
            if (takes == lacks)
                write_batch(l, &batch, encoder_body(&g->partial));
        }
        at += takes;
    }
}

static void checked(struct rlog_read *job, usec_t now) {
    struct rlog *l = job->log;
    l->checks_staged = false;
    if (l->gaps)
        l->gaps->has_work = true;
    for (size_t i = 0; i < job->count; i++)
        if (job->errs[i] != ERR_STALE)
            journal_staged_checked(l->logs->journal, &job->at[i], job->errs[i] == ERR_OK);
}

static size_t step_of(const struct rlog *l) {
    return l->logs->step ? l->logs->step / INSTALL_LEAD + 1 : SIZE_MAX;
}

/* Returns the state of the batch at which the walk has stopped. */
static enum staged_state walk(struct rlog *l, struct gaps *g, usec_t now) {
    struct journal_location batch;
    enum staged_state state = batch_at(l, g->walked, &batch);
    for (size_t left = step_of(l); state == STAGED_HELD && left; left--) {
        install_count(l, &batch);
        pass(&g->walked, &batch);
        state = batch_at(l, g->walked, &batch);
    }
    g->has_work = state == STAGED_HELD;
    if (state == STAGED_UNCHECKED && !l->checks_staged) {
        l->checks_staged = true;
        rlog_read_staged(l, batch.index, UINT64_MAX - 1, 0, checked, now);
    }
    return state;
}

static void ask_for_gap(struct rlog *l, struct gaps *g) {
    struct journal_location batch;
    if (g->gap_end.position < g->walked.position)
        g->gap_end = g->walked;
    for (size_t left = step_of(l); left && batch_at(l, g->gap_end, &batch) == STAGED_MISSING; left--)
        pass(&g->gap_end, &batch);
    replica_snapshot_want(l->replica, g->walked.position, g->gap_end.position, l->effects);
}

void gaps_pump(struct rlog *l, usec_t now) {
    struct gaps *g = l->gaps;
    struct replica_offer offer;
    g->has_work = false;
    if (!replica_offered(l->replica, &offer) || g->stage == GAPS_LISTING)
        return;
    if (g->stage == GAPS_MALFORMED) {
        replica_snapshot_refuse(l->replica, 0, l->effects);
        return;
    }
    g->size.state_bytes = offer.state_bytes;
    if (g->stage == GAPS_LISTED && !room_admit(l, &g->size, offer.needed))
        return;
    g->stage = GAPS_WALKING;
    bool is_at_end = offer.has_state && walk(l, g, now) == STAGED_END;
    uint64_t lacks = l->promised_bytes ? rlogs_lack(l->logs, 0, room_claim_of(l, &g->size, offer.needed)) : 0;
    if (is_at_end && journal_misses_staged(l->logs->journal, l->id))
        replica_snapshot_refuse(l->replica, 0, l->effects);
    else if (is_at_end)
        replica_snapshot_install(l->replica, l->effects);
    else if (lacks) /* others have taken the space meanwhile */
        room_refuse(l, l->promised_bytes, lacks + room_cost(l, l->promised_bytes));
    else
        ask_for_gap(l, g);
}

bool gaps_busy(const struct rlog *l) {
    return l->gaps && l->gaps->has_work;
}

void gaps_forget(struct rlog *l) {
    if (l->gaps)
        encoder_free(&l->gaps->partial);
    free(l->gaps);
    l->gaps = NULL;
    room_promise(l, 0);
}
