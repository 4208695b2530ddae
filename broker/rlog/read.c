// SPDX-License-Identifier: Apache-2.0
/* Reads entries from the journal: for followers that are behind, and to apply them after a restart. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "journal/staging.h"
#include "rlog/rlog.h"

void rlog_read_execute(struct rlog_read *job) {
    for (size_t i = 0; i < job->count; i++) {
        job->errs[i] = journal_read(job->log->logs->journal, &job->at[i], &job->bodies[i]);
        job->at[i].in_flight = NULL;
        job->log->logs->entries_read++;
    }
}

void rlog_read_free(struct rlog_read *job) {
    for (size_t i = 0; i < job->count; i++) {
        body_drop(job->bodies[i]);
        body_drop(job->at[i].in_flight);
    }
    rlog_drop(job->log);
    free(job->at);
    free(job->bodies);
    free(job->errs);
    free(job);
}

void rlog_read_done(struct rlog_read *job, usec_t now) {
    struct rlogs *s = job->log->logs;
    s->reads--;
    if (job->log->replica) {
        rlog_working_on(s, job->log->owner);
        job->done(job, now);
        rlog_working_on(s, NULL);
    }
    rlog_read_free(job);
}

static void start(struct rlog *l, bool staged, uint64_t from, uint64_t to, member_t reader,
                  void (*done)(struct rlog_read *job, usec_t now), usec_t now) {
    size_t room = to - from + 1 < RLOG_FETCH_ENTRIES ? (size_t)(to - from + 1) : RLOG_FETCH_ENTRIES;
    struct rlog_read *job = xcalloc(1, sizeof *job);
    *job = (struct rlog_read){.log = l, .from = from, .to = to, .reader = reader, .done = done};
    l->references++;
    l->logs->reads++;
    job->at = xcalloc(room, sizeof *job->at);
    job->bodies = xcalloc(room, sizeof *job->bodies);
    job->errs = xcalloc(room, sizeof *job->errs);
    for (uint64_t index = from, bytes = 0; index < from + room && bytes < RLOG_FETCH_BYTES; index++) {
        enum err err = (staged ? journal_locate_staged : journal_locate)(l->logs->journal, l->id, index, &job->at[job->count]);
        bool between_live_batches = err == ERR_NOT_FOUND && (reader || staged) && job->count;
        if (err == ERR_OK)
            bytes += job->at[job->count++].bytes;
        else if (!between_live_batches)
            break;
    }
    if (l->logs->read) {
        l->logs->read(l->logs->host, job);
        return;
    }
    rlog_read_execute(job);
    rlog_read_done(job, now);
}

void rlog_read(struct rlog *l, uint64_t from, uint64_t to, member_t reader,
               void (*done)(struct rlog_read *job, usec_t now), usec_t now) {
    start(l, false, from, to, reader, done, now);
}

void rlog_read_staged(struct rlog *l, uint64_t from, void (*done)(struct rlog_read *job, usec_t now), usec_t now) {
    start(l, true, from, UINT64_MAX - 1, 0, done, now);
}

static void fetched(struct rlog_read *job, usec_t now) {
    struct rlog *l = job->log;
    struct entry *entries = xcalloc(job->count + 1, sizeof *entries);
    size_t good = 0;
    for (; good < job->count && job->errs[good] == ERR_OK; good++) {
        const struct journal_location *at = &job->at[good];
        entries[good] = (struct entry){
            .index = at->index, .epoch = at->epoch, .type = at->type, .body = job->bodies[good]};
    }
    enum err err = good == 0 && job->count > 0 ? job->errs[0] : ERR_OK;
    bool lost = good == 0 && err != ERR_STALE && replica_accepts_loss(l->replica, job->from);
    if (err == ERR_STALE) { /* it was moved while it was read: locate it again */
        rlog_fetch(l, job->from, job->to, job->reader, now);
    } else if (lost && job->reader == 0) {
        l->machine->problem(l->owner, RLOG_LOST, job->from);
        entries[0] = (struct entry){
            .index = job->from, .epoch = replica_epoch_at(l->replica, job->from), .type = ENTRY_LOST};
        replica_fetched(l->replica, 0, job->from, entries, 1, false, now, l->effects);
        l->machine->run(l->owner, now);
    } else {
        bool unreadable = err != ERR_OK && err != ERR_NOT_FOUND;
        if (unreadable && !lost)
            l->machine->problem(l->owner, RLOG_UNREADABLE, job->from);
        replica_fetched(l->replica, job->reader, job->from, entries, good, unreadable, now, l->effects);
        l->machine->run(l->owner, now);
    }
    free(entries);
}

void rlog_fetch(struct rlog *l, uint64_t from, uint64_t to, member_t reader, usec_t now) {
    rlog_read(l, from, to, reader, fetched, now);
}

enum err rlog_read_entry(struct rlog *l, uint64_t index, struct entry *out) {
    struct journal_location at;
    enum err err = journal_locate(l->logs->journal, l->id, index, &at);
    *out = (struct entry){.index = index, .epoch = at.epoch, .type = at.type};
    return err == ERR_OK ? journal_read(l->logs->journal, &at, &out->body) : err;
}

void rlog_unreadable(struct rlog *l, uint64_t index, usec_t now) {
    l->machine->problem(l->owner, RLOG_UNREADABLE, index);
    replica_unreadable(l->replica, index, now, l->effects);
}
