// SPDX-License-Identifier: Apache-2.0
/*
 * Reads the whole log of a replica that an operator may have to continue alone. Afterwards, that replica can
 * ask nobody, so its other holes have to be found and repaired before. A journal surveys one log at a time.
 * Such a replica has a hole that it cannot apply, or has granted a seal that brings no leader.
 * The operator may come much later, so surveys repeat.
 */
#include "journal/holes.h"
#include "rlog/rlog.h"

enum { LEADERLESS_US = 3000000 };
enum { REST_US_MIN = 5000000, REST_FACTOR = 100 /* times as long as the reads have taken */ };

static void read_on(struct rlog *l, usec_t now);

/* A disk that refuses every read would turn the whole log into holes. */
static void on_read(struct rlog_read *job, usec_t now) {
    struct rlog *l = job->log;
    bool was_refused = job->count && job->errs[0] == ERR_IO && !job->disk_works;
    l->survey.read_to = job->count ? job->at[job->count - 1].index : job->from;
    l->survey.took += now - l->survey.read_at;
    l->logs->surveyed = NULL;
    if ((l->holes || l->survey.leaderless_due) && !was_refused)
        read_on(l, now);
}

static void read_on(struct rlog *l, usec_t now) {
    uint64_t next = journal_entry_from(l->logs->journal, l->id, l->survey.read_to + 1);
    if (!next) {
        if (!l->survey.again_at)
            l->survey.again_at = now + REST_US_MIN + l->survey.took * REST_FACTOR;
        return;
    }
    l->survey.read_at = now;
    l->logs->surveyed = l;
    rlog_read(l, next, UINT64_MAX - 1, l->logs->self, on_read, now);
}

static void resume(struct rlog *l, usec_t now) {
    bool can_ask = l->logs->ask && !replica_only_copy(replica_record(l->replica), l->logs->self);
    if (!can_ask || l->logs->surveyed)
        return;
    if (l->survey.again_at && now >= l->survey.again_at)
        survey_restart(l);
    read_on(l, now);
}

void survey_continue(struct rlog *l, usec_t now) {
    if (journal_hole_from(l->logs->journal, l->id, l->applied + 1))
        resume(l, now);
}

static bool awaits_leader(const struct rlog *l) {
    const struct replica_record *record = replica_record(l->replica);
    uint64_t promise = replica_promise(l->replica);
    return promise > record->epoch && record->version && promise > replica_epoch(l->replica);
}

void survey_pump(struct rlog *l, usec_t now) {
    usec_t due = l->survey.leaderless_due;
    if (!l->logs->ask || !awaits_leader(l)) {
        l->survey.leaderless_due = 0;
        return;
    }
    if (now < due)
        return;
    l->survey.leaderless_due = now + LEADERLESS_US;
    if (due)
        resume(l, now);
}

void survey_restart(struct rlog *l) {
    l->survey.read_to = 0;
    l->survey.took = l->survey.again_at = 0;
}

void survey_forget(struct rlog *l) {
    if (l->logs->surveyed == l)
        l->logs->surveyed = NULL;
}
