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

/* ---- changes of state (states.h) ---- */

static void set_health(struct replica *r, enum log_health health) {
    CHECK(health_may_change(r->health, health));
    r->health = health;
}

static void set_repair(struct replica *r, enum repair_stage stage) {
    CHECK(repair_may_change(r->repair, stage));
    r->repair = stage;
}

/* An earlier repair starts again. */
static void begin_repair(struct replica *r, enum log_health health) {
    set_health(r, health);
    set_repair(r, REPAIR_ASKING);
    r->mend_to = 0;
    r->reply_pending = false;
    r->resend.index = 0;
    r->report_at = 0; /* at the next tick, which is due at once */
    relay_stop(r);
}

static void end_repair(struct replica *r) {
    set_health(r, LOG_WHOLE);
    set_repair(r, REPAIR_NONE);
    r->mend_to = 0;
}

static void regain_promise(struct replica *r) {
    if (r->health == LOG_SET_BACK)
        set_health(r, LOG_TAIL_SUSPECT);
    else if (r->health == LOG_DAMAGED_FORGETFUL)
        set_health(r, LOG_DAMAGED);
}

/* ---- what a damaged replica keeps ---- */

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

/* ---- finding damage ---- */

static void mark(struct replica *r, uint64_t from, struct replica_effects *fx) {
    bool hits_checkpoint = from <= r->log.base_index || from <= r->log.written_base;
    bool everything = !only_copy(r) && (hits_checkpoint || r->log.last_index == 0);
    if (r->snapshot_receive.open) /* it may rely on the damaged batch */
        snapshot_receive_abandon(r, fx);
    begin_repair(r, replica_promise_lost(r) ? LOG_DAMAGED_FORGETFUL : LOG_DAMAGED);
    r->damage++;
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
    r->cut_due = true;
    if (everything) /* only the promise is left */
        log_reset(r, &(struct replica_state){.config = *log_voters(r)});
    else if (from <= r->log.last_index && !only_copy(r))
        log_shorten(r, from - 1);
    if (MUTATED(erased_on_suspicion))
        damage_cut(r, fx);
}

void damage_mark_due(struct replica *r, struct replica_effects *fx) {
    if (r->repair != REPAIR_UNMARKED)
        return;
    if (!replica_tail_suspect(r)) {
        mark(r, r->log.last_index + 1, fx);
        return;
    }
    /* Nothing to write: until MARK_WHOLE, the journal has the earlier boot id. */
    set_repair(r, REPAIR_ASKING);
    r->damage++;
    if (r->health == LOG_SET_BACK)
        r->report_at = 0;
}

bool damage_is_unsynced(const struct replica *r) {
    return !is_whole(r) && r->synced_mark < r->damage_mark;
}

void damage_found(struct replica *r, uint64_t index, struct replica_effects *fx) {
    if (r->snapshot_receive.installing)
        return; /* a snapshot is replacing everything anyway */
    if (leads(r))
        lead_stop(r, fx);
    mark(r, index, fx);
    r->verified = r->verified < r->log.last_index ? r->verified : r->log.last_index;
}

void replica_unreadable(struct replica *r, uint64_t index, usec_t now, struct replica_effects *fx) {
    damage_mark_due(r, fx);
    if (index <= r->log.last_index)
        damage_found(r, index, fx);
}

void damage_overruled(struct replica *r, struct replica_effects *fx) {
    mark(r, 0, fx);
    damage_cut(r, fx);
    log_forget_applied(r, fx);
}

void replica_set_back(struct replica *r, uint64_t damage, struct replica_effects *fx) {
    r->damage = (damage > r->damage ? damage : r->damage) + 1;
    if (only_copy(r))
        return;
    damage_mark_due(r, fx);
    if (leads(r))
        lead_give_up(r, fx);
    bool trusts_entries = is_whole(r) || replica_tail_suspect(r);
    begin_repair(r, trusts_entries ? LOG_SET_BACK : LOG_DAMAGED_FORGETFUL);
    r->current = false;
}

/* ---- lost promises ---- */

void replica_on_restore_promise(struct replica *r, uint64_t epoch, uint64_t damage,
                                struct replica_effects *fx) {
    if (!replica_promise_lost(r) || damage != r->damage)
        return;
    regain_promise(r);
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
    regain_promise(r);
    r->promise = (heard > r->promise ? heard : r->promise) + REPLICA_OUTBID_EPOCHS;
    r->candidate = 0;
    promise_write(r, fx);
}

/* ---- the repair ---- */

static void mark_whole(struct replica *r, struct replica_effects *fx) {
    damage_cut(r, fx);
    fx_journal(r, fx, REPLICA_MARK_WHOLE);
    r->whole_mark = r->mark;
}

void damage_accepted(struct replica *r, struct replica_effects *fx) {
    mark_whole(r, fx);
    end_repair(r);
}

void replica_accept_tail(struct replica *r, struct replica_effects *fx) {
    if (replica_tail_suspect(r))
        damage_accepted(r, fx);
}

void damage_on_append(struct replica *r, const struct replica_append *m) {
    bool answers_report = m->damage == r->damage && m->mend_to;
    if (is_whole(r) || !answers_report)
        return;
    r->mend_to = m->mend_to;
    if (r->repair == REPAIR_ASKING)
        set_repair(r, REPAIR_COPYING);
}

void damage_forget_leader(struct replica *r) {
    r->mend_to = 0;
    if (r->repair == REPAIR_COPYING)
        set_repair(r, REPAIR_ASKING);
}

static bool copy_is_complete(const struct replica *r) {
    if (r->snapshot_receive.installing)
        return false;
    return (r->verified >= r->mend_to && r->log.stored >= r->mend_to) || MUTATED(mended_early);
}

void damage_stored(struct replica *r, usec_t now, struct replica_effects *fx) {
    if (r->repair == REPAIR_COPYING && copy_is_complete(r)) {
        mark_whole(r, fx);
        set_repair(r, REPAIR_SYNCING);
    }
    if (r->repair != REPAIR_SYNCING || r->synced_mark < r->whole_mark)
        return;
    if (r->health == LOG_DAMAGED)
        fx_push(fx, REPLICA_REPORT_MENDED);
    end_repair(r);
    r->reply_pending = r->follow_epoch == r->promise; /* inform the leader */
}
