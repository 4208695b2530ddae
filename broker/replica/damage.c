// SPDX-License-Identifier: Apache-2.0
/*
 * Damaged replicas. The mark is written to the journal first, so that a crash during the repair never
 * makes an incomplete log look complete. Only then is a leader informed. Each damage has a number. The
 * leader's reply names the report that it answers, so a reply to an earlier one does not end the
 * repair.
 *
 * The log in memory ends before the damage. The journal keeps the rest, which may be the last copy. A leader's
 * entries replace that one by one, and what is left goes when the repair is complete.
 */
#include "replica/core.h"

bool replica_only_copy(const struct replica_record *record, member_t self) {
    return !record->activating && record->current.count == 1 && record->current.members[0] == self;
}

/* Nothing can repair it, so it must not delete anything. */
static bool only_copy(const struct replica *r) {
    return !r->config_in_log && replica_only_copy(&r->record, r->self);
}

bool replica_accepts_loss(const struct replica *r, uint64_t index) {
    return index <= r->accepted_to && only_copy(r);
}

void replica_limit_loss(struct replica *r, uint64_t index) {
    if (index <= r->accepted_to)
        r->accepted_to = index - 1;
}

static void begin_empty(struct replica *r, bool keeps_log, struct replica_effects *fx) {
    if (r->snapshot_receive.open)
        snapshot_receive_abandon(r, fx);
    log_empty(r, REPLICA_INSTALL, keeps_log, fx);
}

void damage_before_append(struct replica *r, struct replica_effects *fx) {
    if (r->cut_due && !r->log.last_index)
        begin_empty(r, true, fx);
}

/* Deletes from the journal what the log in memory has given up. */
static void damage_cut(struct replica *r, struct replica_effects *fx) {
    if (!r->cut_due)
        return;
    r->cut_due = false;
    if (r->log.last_index)
        fx_journal(r, fx, REPLICA_TRUNCATE)->index = r->log.last_index;
    else
        begin_empty(r, false, fx);
}

static void mark(struct replica *r, uint64_t from, struct replica_effects *fx) {
    bool everything =
        !only_copy(r) && (from <= r->log.base_index || from <= r->log.written_base || r->log.last_index == 0);
    if (r->snapshot_receive.open) /* it may rely on the damaged batch */
        snapshot_receive_abandon(r, fx);
    relay_stop(r);
    r->damage++;
    r->tail_suspect = r->whole_written = false;
    r->mend_to = 0;
    r->damage_marked = true;
    r->damage_mark = r->mark;
    if (!MUTATED(damage_unmarked)) {
        struct replica_effect *e = fx_journal(r, fx, REPLICA_MARK_DAMAGED);
        e->damage.number = r->damage;
        e->damage.from = from;
        e->damage.everything = everything;
        r->damage_mark = r->mark;
    }
    if (r->promise)
        promise_record(r, fx);
    r->report_at = 0; /* at the next tick, which is due at once */
    r->resend.index = 0;
    r->cut_due = true;
    if (everything) /* only the promise is left */
        log_reset(r, &(struct replica_state){.config = *log_voters(r)});
    else if (from <= r->log.last_index && !only_copy(r))
        log_shorten(r, from - 1);
    if (MUTATED(erased_on_suspicion))
        damage_cut(r, fx);
}

void damage_mark_due(struct replica *r, struct replica_effects *fx) {
    if (!r->damaged || r->damage_marked)
        return;
    if (r->tail_suspect) { /* nothing to write: until MARK_WHOLE, the journal has the earlier boot id */
        r->damage++;
        r->damage_marked = true;
        r->report_at = r->promise_lost ? 0 : r->report_at;
        return;
    }
    mark(r, r->log.last_index + 1, fx);
}

void damage_found(struct replica *r, uint64_t index, struct replica_effects *fx) {
    if (r->snapshot_receive.installing)
        return; /* a snapshot is replacing everything anyway */
    if (r->leading)
        lead_stop(r, fx);
    r->damaged = true;
    r->reply_pending = false;
    mark(r, index, fx);
    r->verified = r->verified < r->log.last_index ? r->verified : r->log.last_index;
}

void damage_overruled(struct replica *r, struct replica_effects *fx) {
    r->damaged = true;
    r->reply_pending = false;
    mark(r, 0, fx);
    damage_cut(r, fx);
    log_forget_applied(r, fx);
}

void replica_set_back(struct replica *r, uint64_t damage, struct replica_effects *fx) {
    r->damage = (damage > r->damage ? damage : r->damage) + 1;
    if (only_copy(r))
        return;
    damage_mark_due(r, fx);
    if (r->leading) {
        lead_stop(r, fx);
        r->cannot = !r->config_in_log;
    }
    relay_stop(r);
    r->tail_suspect = r->tail_suspect || !r->damaged;
    r->damaged = r->damage_marked = r->promise_lost = true;
    r->whole_written = r->reply_pending = r->current = false;
    r->mend_to = r->resend.index = 0;
    r->report_at = 0;
}

void replica_accept_tail(struct replica *r, struct replica_effects *fx) {
    if (r->tail_suspect)
        damage_accepted(r, fx);
}

void replica_on_restore_promise(struct replica *r, uint64_t epoch, uint64_t damage,
                                struct replica_effects *fx) {
    if (!r->promise_lost || damage != r->damage)
        return;
    r->promise_lost = false;
    r->restored = epoch;
    if (epoch <= r->promise)
        return; /* the journal already has this promise */
    r->promise = epoch;
    promise_write(r, fx);
}

/* No controller can restore the promises of a voter of the metadata group. So the voter promises a far
 * higher epoch than it can have promised before. The others then have to elect a leader above that,
 * and a candidate that it had voted for earlier cannot win. */
void damage_outbid(struct replica *r, uint64_t heard, struct replica_effects *fx) {
    r->promise_lost = false;
    r->promise = (heard > r->promise ? heard : r->promise) + REPLICA_OUTBID_EPOCHS;
    r->candidate = 0;
    promise_write(r, fx);
}

void damage_accepted(struct replica *r, struct replica_effects *fx) {
    damage_cut(r, fx);
    fx_journal(r, fx, REPLICA_MARK_WHOLE);
    r->damaged = r->promise_lost = r->tail_suspect = r->whole_written = false;
    r->mend_to = 0;
}

void replica_unreadable(struct replica *r, uint64_t index, usec_t now, struct replica_effects *fx) {
    damage_mark_due(r, fx);
    if (index <= r->log.last_index)
        damage_found(r, index, fx);
}

void damage_stored(struct replica *r, usec_t now, struct replica_effects *fx) {
    if (!r->damaged)
        return;
    bool there =
        r->mend_to && ((r->verified >= r->mend_to && r->log.stored >= r->mend_to) || MUTATED(mended_early));
    if (there && !r->whole_written && !r->snapshot_receive.installing) {
        damage_cut(r, fx);
        fx_journal(r, fx, REPLICA_MARK_WHOLE);
        r->whole_written = true;
        r->whole_mark = r->mark;
    }
    if (!r->whole_written || r->synced_mark < r->whole_mark)
        return;
    if (!r->tail_suspect)
        fx_push(fx, REPLICA_REPORT_MENDED);
    r->damaged = r->tail_suspect = r->whole_written = false;
    r->mend_to = 0;
    r->reply_pending = r->follow_epoch == r->promise; /* inform the leader */
}
