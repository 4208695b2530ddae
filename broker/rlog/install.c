// SPDX-License-Identifier: Apache-2.0
/*
 * Installs a leader's snapshot. Its state arrives before its batches. So the state is summed and decoded in
 * steps while the batches are staged, and little is left to do after the last one.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/runs.h"
#include "journal/staging.h"
#include "rlog/rlog.h"

enum { LOWERED_MAX = 1 << 20 }; /* each entry between a snapshot's base and a later own one takes memory */

struct arrival {
    struct live_runs runs;
    struct journal_sum sum; /* of the first bytes of the state machine's part */
    size_t credit;          /* batches for the next step */
};

static void sum_more(struct journal_sum *sum, const struct decoder *state, size_t most) {
    size_t left = decoder_left(state) - sum->bytes, bytes = MIN(left, most);
    sum->crc = crc32c(sum->crc, state->data + state->position + sum->bytes, bytes);
    sum->bytes += bytes;
}

void install_begin(struct rlog *l) {
    if (l->arrival)
        return;
    l->arrival = xcalloc(1, sizeof *l->arrival);
    l->may_have_staged = true;
    struct journal *j = l->logs->journal;
    struct journal_partition jp;
    if (journal_get(j, l->id, &jp) && jp.dropped) /* a restart finds no staged batches of a tombstone */
        CHECK(journal_write_checkpoint(j, l->id, &(struct journal_checkpoint){.install = true}) == ERR_OK);
    journal_stage_begin(j, l->id);
}

void install_count(struct rlog *l, const struct journal_location *batch) {
    struct arrival *a = l->arrival;
    size_t step = l->logs->step;
    runs_add(&a->runs, batch->index, batch->epoch);
    a->credit += INSTALL_LEAD;
    if (!step || a->credit < step / INSTALL_LEAD)
        return;
    struct decoder state = replica_arriving_state(l->replica);
    if (state.size && state.size >= a->sum.bytes) {
        sum_more(&a->sum, &state, a->credit * JOURNAL_STEP_ITEM_BYTES);
        if (l->machine->prepare)
            l->machine->prepare(l->owner, &state, a->credit);
    }
    a->credit = 0;
}

/* Each chunk was checked on its way, so an unreadable state is a bug. */
static struct decoder machine_part(struct rlog *l, const struct replica_effect *e) {
    struct decoder d = decoder_of(e->install.state->data, e->install.state->size);
    struct replica_state head;
    if (replica_newer(&d))
        l->machine->problem(l->owner, RLOG_NEWER, e->install.base_index);
    CHECK(replica_decode(&d, &head));
    free((void *)(uintptr_t)head.epochs);
    rlog_announce(l, d.size);
    return d;
}

/* An open snapshot has staged the batches that it needs already. */
void install_keep_batches(struct rlog *l, uint64_t from) {
    rlog_announce(l, 0);
    if (!l->arrival)
        journal_stage_log(l->logs->journal, l->id, from);
    l->may_have_staged = true;
}

/* A damaged log may have lost the base's epoch. */
static bool keeps_log(const struct rlog *l, const struct replica_effect *e) {
    struct journal_partition jp = {0};
    struct journal_location base = {0};
    journal_get(l->logs->journal, l->id, &jp);
    if (!e->install.keeps_log || e->install.base_index >= jp.last_index)
        return false;
    if (jp.base_index > e->install.base_index + LOWERED_MAX)
        return false;
    journal_describe(l->logs->journal, l->id, e->install.base_index, &base);
    return base.epoch ? base.epoch == e->install.base_epoch : jp.last_epoch >= e->install.base_epoch;
}

void install_empty(struct rlog *l, const struct replica_effect *e) {
    struct journal *j = l->logs->journal;
    struct journal_checkpoint c = {.body = e->install.state, .install = true, .keeps_log = keeps_log(l, e)};
    draft_cancel(l);
    if (!c.keeps_log)
        install_keep_batches(l, 1);
    CHECK(journal_write_checkpoint(j, l->id, &c) == ERR_OK);
    install_pause(l);
}

void install_pause(struct rlog *l) {
    install_forget(l);
    rlog_announce(l, 0);
    journal_stage_pause(l->logs->journal, l->id);
}

void rlog_forget_staged(struct rlog *l) {
    if (l->arrival || !(l->may_have_staged || l->wait.lacks_bytes))
        return;
    l->may_have_staged = false;
    room_end_wait(l);
    journal_forget_staged(l->logs->journal, l->id);
}

/* The snapshot is complete: in the journal, it replaces everything at once. */
void install_write(struct rlog *l, const struct replica_effect *e) {
    install_begin(l);
    room_end_wait(l);
    struct arrival *a = l->arrival;
    struct decoder state = machine_part(l, e);
    draft_cancel(l);
    sum_more(&a->sum, &state, SIZE_MAX);
    struct journal_checkpoint c = {.base_index = e->install.base_index,
                                   .base_epoch = e->install.base_epoch,
                                   .body = e->install.state,
                                   .install = true,
                                   .keeps_log = keeps_log(l, e),
                                   .runs = &a->runs,
                                   .sum = a->sum};
    CHECK(journal_write_checkpoint(l->logs->journal, l->id, &c) == ERR_OK);
}

/* The snapshot is synced. */
void install_restore(struct rlog *l, const struct replica_effect *e) {
    struct decoder state = machine_part(l, e);
    CHECK(l->machine->restore(l->owner, &state));
    l->checkpoint_bytes = state.size;
    l->checkpoint_base = l->applied = e->install.base_index;
    restart_checkpointed(l);
    install_forget(l);
}

void install_forget(struct rlog *l) {
    gaps_forget(l);
    if (!l->arrival)
        return;
    if (l->machine->prepare)
        l->machine->prepare(l->owner, NULL, 0);
    runs_free(&l->arrival->runs);
    free(l->arrival);
    l->arrival = NULL;
}
