// SPDX-License-Identifier: Apache-2.0
/*
 * Installs a leader's snapshot. Its state arrives before its batches. So the state is summed and decoded in
 * steps while the batches are staged, and little is left to do after the last one.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/xalloc.h"
#include "journal/runs.h"
#include "rlog/rlog.h"

enum { LEAD = 4 }; /* the decoding visits so many batches for each one that arrives */

struct arrival {
    struct live_runs runs;
    struct journal_sum sum; /* of the first bytes of the state machine's part */
    size_t credit;          /* batches for the next step */
};

static void sum_more(struct journal_sum *sum, const struct decoder *state, size_t most) {
    size_t left = decoder_left(state) - sum->bytes, bytes = left < most ? left : most;
    sum->crc = crc32c(sum->crc, state->data + state->position + sum->bytes, bytes);
    sum->bytes += bytes;
}

void install_stage(struct rlog *l, const struct entry *batch) {
    struct arrival *a = l->arrival = l->arrival ? l->arrival : xcalloc(1, sizeof *a);
    size_t step = l->logs->step;
    journal_write_staged(l->logs->journal, l->id, batch->epoch, batch->index, batch->type, batch->body);
    runs_add(&a->runs, batch->index, batch->epoch);
    a->credit += LEAD;
    if (!step || a->credit < step / LEAD)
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

/* The snapshot is complete: in the journal, it replaces everything at once. */
void install_write(struct rlog *l, const struct replica_effect *e) {
    struct arrival empty = {0}, *a = l->arrival ? l->arrival : &empty;
    struct decoder state = machine_part(l, e);
    CHECK(a->runs.batches == e->install.live_count);
    draft_cancel(l);
    sum_more(&a->sum, &state, SIZE_MAX);
    struct journal_checkpoint c = {.base_index = e->install.base_index,
                                   .base_epoch = e->install.base_epoch,
                                   .body = e->install.state,
                                   .install = true,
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
    install_forget(l);
}

void install_forget(struct rlog *l) {
    if (!l->arrival)
        return;
    if (l->machine->prepare)
        l->machine->prepare(l->owner, NULL, 0);
    runs_free(&l->arrival->runs);
    free(l->arrival);
    l->arrival = NULL;
}
