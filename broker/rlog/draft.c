// SPDX-License-Identifier: Apache-2.0
/*
 * Encodes the state for a checkpoint, or as a snapshot for a follower that is too far behind for the log. A
 * large state takes one step in each turn, while the log goes on. Nothing is written before the last step, so
 * a crash only loses the work. A log has one draft at a time, so no checkpoint passes the base of an
 * unfinished snapshot.
 *
 * A copy at a standby site always lags. If its link broke just after a checkpoint, it would need a snapshot.
 * So a complete draft waits until that copy has its base, within the bounds of keep.c.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/large.h"
#include "base/xalloc.h"
#include "rlog/core.h"
#include "testing/mutation.h"

static void begin(struct rlog *l, member_t peer, uint64_t base) {
    struct draft *d = l->draft = xmalloc(sizeof *d);
    *d = (struct draft){.peer = peer, .base = base};
    rlog_announce(l, l->checkpoint_bytes);
    if (peer)
        replica_snapshot_head(l->replica, base, &d->state);
    else
        replica_encode(l->replica, base, &d->state);
    d->stepped = l->logs->step && l->machine->begin && l->machine->begin(l->owner, &d->state, l->logs->step);
    if (!d->stepped)
        d->live = l->machine->checkpoint(l->owner, &d->state, &d->live_count);
}

static void end(struct rlog *l) {
    struct draft *d = l->draft;
    if (d->stepped)
        l->machine->end(l->owner);
    encoder_free(&d->state);
    encoder_free(&d->list);
    runs_free(&d->runs);
    large_free(d->live);
    free(d);
    l->draft = NULL;
}

/* True: the state is complete. */
static bool encode_part(struct rlog *l, struct draft *d) {
    size_t most = l->logs->step, count = 0;
    if (!d->stepped)
        return true;
    large_grow(&d->live, &d->live_capacity, d->live_count + most, sizeof *d->live);
    large_grow(&d->state.data, &d->state.capacity, d->state.size + most * JOURNAL_STEP_ITEM_BYTES, 1);
    bool complete = l->machine->step(l->owner, &d->state, most, d->live + d->live_count, &count);
    d->live_count += count;
    return complete;
}

static struct journal_live index_at(const void *list, size_t i) {
    return (struct journal_live){.index = ((const uint64_t *)list)[i]};
}

static void write_checkpoint(struct rlog *l, struct draft *d) {
    struct journal *j = l->logs->journal;
    struct journal_checkpoint c = {.base_index = d->base, .live_at = index_at, .runs = &d->runs};
    c.base_epoch = replica_epoch_at(l->replica, d->base);
    c.sum = d->sum;
    c.body = encoder_body(&d->state);
    l->checkpoint_bytes = c.body->size;
    l->checkpoint_base = d->base;
    enum err err = journal_write_checkpoint(j, l->id, &c);
    CHECK(err == ERR_OK || err == ERR_TOO_LARGE);
    body_drop(c.body);
    end(l);
    if (err == ERR_OK) {
        l->checkpoint_unflushed = c.base_index;
        rlog_mark_unflushed(l);
    } else {
        l->machine->problem(l->owner, RLOG_TOO_LARGE, c.base_index);
    }
}

static void checkpoint_step(struct rlog *l, struct draft *d) {
    struct journal *j = l->logs->journal;
    if (journal_pruning(j, l->id))
        return;
    bool complete = encode_part(l, d);
    struct journal_checkpoint c = {.base_index = d->base,
                                   .live_at = index_at,
                                   .live_list = d->live,
                                   .live_count = d->live_count,
                                   .runs = &d->runs};
    CHECK(journal_list_live(j, l->id, &c));
    d->live_count = 0;
    d->sum.crc = crc32c(d->sum.crc, d->state.data + d->sum.bytes, d->state.size - d->sum.bytes);
    d->sum.bytes = d->state.size;
    if (!complete)
        return;
    if (d->stepped)
        l->machine->end(l->owner);
    d->stepped = false;
    d->waits = true;
    if (d->urgent || !draft_awaits_standby(l) || !keep_log(l))
        write_checkpoint(l, d);
}

uint64_t draft_awaits_standby(const struct rlog *l) {
    const struct draft *d = l->draft;
    return d && d->waits && replica_standby_lacks(l->replica, l->checkpoint_base, d->base) ? d->state.size
                                                                                           : 0;
}

/* The entries behind a lost one were made for a state that had it. The state machine allows for that, but a
 * checkpoint does not record the loss, so a start could not apply those entries to it. */
static bool reads_behind_a_loss(const struct rlog *l) {
    return l->applied < l->end_at_loss && l->applied < replica_last_index(l->replica);
}

static bool checkpoint(struct rlog *l, uint64_t lowest_base) {
    uint64_t base = MUTATED(checkpoint_ahead) ? replica_last_index(l->replica) : l->applied;
    if (l->draft && !l->draft->waits)
        return false;
    bool urgent = draft_awaits_standby(l), was_carried = l->kept.asked > RLOG_STANDBY_PATIENCE;
    keep_end(l);
    if (l->draft && !urgent && replica_counts(l->replica)) {
        if (was_carried) /* the journal does not ask again for the entries after this draft */
            l->checkpoint_due = l->applied;
        write_checkpoint(l, l->draft);
        return true;
    }
    if (l->draft)
        end(l);
    if (base < lowest_base || !replica_counts(l->replica) || reads_behind_a_loss(l))
        return false;
    l->dead = l->dead_shared_bytes = 0;
    restart_checkpointed(l);
    begin(l, 0, base);
    l->draft->urgent = urgent;
    checkpoint_step(l, l->draft);
    return true;
}

bool rlog_checkpoint(struct rlog *l) {
    return checkpoint(l, l->checkpoint_base + 1);
}

bool rlog_checkpoint_again(struct rlog *l) {
    return checkpoint(l, l->checkpoint_base);
}

/* A batch whose bytes are lost is listed too: its fetch waits for the repair. */
static void list_batches(struct rlog *l, struct draft *d) {
    for (size_t i = 0; i < d->live_count; i++) {
        struct journal_location at = {0};
        journal_describe(l->logs->journal, l->id, d->live[i], &at);
        struct listed_batch batch = {
            .index = d->live[i], .epoch = at.epoch, .bytes = at.bytes ? at.bytes : 1, .type = at.type};
        batch_list_add(&d->list, &d->listed, batch);
        d->listed_bytes += batch.bytes;
        runs_add(&d->runs, batch.index, batch.epoch);
    }
    d->live_count = 0;
}

static void add_asker(struct rlog *l, member_t peer) {
    xgrow(&l->askers, &l->askers_capacity, l->askers_count + 1, sizeof *l->askers);
    l->askers[l->askers_count++] = peer;
}

static bool snapshot_is_due(const struct rlog *l) {
    return l->askers_count && !l->withholds_snapshots;
}

static void snapshot_step(struct rlog *l, struct draft *d, usec_t now) {
    bool complete = encode_part(l, d);
    if (l->lists_snapshots)
        list_batches(l, d);
    CHECK(!d->live_count); /* batches travel only with a list */
    if (!complete)
        return;
    if (l->machine->snapshot_fits &&
        !l->machine->snapshot_fits(l->owner, d->state.size, d->runs.bytes.size)) {
        l->withholds_snapshots = true;
        add_asker(l, d->peer);
        end(l);
        return;
    }
    struct replica_snapshot snapshot = {.base_index = d->base, .state = encoder_body(&d->state)};
    if (l->lists_snapshots) {
        batch_list_end(&d->list);
        snapshot.list = encoder_body(&d->list);
        snapshot.batch_bytes = d->listed_bytes;
    }
    replica_snapshot(l->replica, d->peer, &snapshot);
    body_drop(snapshot.state);
    body_drop(snapshot.list);
    end(l);
    replica_pump(l->replica, now, l->effects); /* there may be no other event for a long time */
}

void draft_snapshot(struct rlog *l, member_t peer, usec_t now) {
    for (size_t i = 0; i < l->askers_count; i++)
        if (l->askers[i] == peer)
            return;
    if (l->draft && l->draft->peer == peer)
        end(l);
    add_asker(l, peer);
    if (!l->draft)
        draft_pump(l, now);
}

void draft_pump(struct rlog *l, usec_t now) {
    if (!replica_sends(l->replica))
        l->askers_count = 0;
    if (l->draft && l->draft->waits && snapshot_is_due(l))
        end(l);
    if (!l->draft && snapshot_is_due(l))
        begin(l, l->askers[--l->askers_count], l->applied);
    struct draft *d = l->draft;
    if (!d || d->waits)
        return;
    bool is_wanted = d->peer ? replica_sends(l->replica) : replica_counts(l->replica);
    if (!is_wanted)
        end(l);
    else if (d->peer)
        snapshot_step(l, d, now);
    else
        checkpoint_step(l, d);
}

void draft_cancel(struct rlog *l) {
    if (l->draft)
        end(l);
    free(l->askers);
    l->askers = NULL;
    l->askers_count = l->askers_capacity = 0;
}

bool rlog_busy(const struct rlog *l) {
    return (l->draft && !l->draft->waits) || snapshot_is_due(l) || gaps_busy(l) ||
           journal_pruning(l->logs->journal, l->id);
}
