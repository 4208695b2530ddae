// SPDX-License-Identifier: Apache-2.0
/* Reads entries from the journal: for followers that are behind, and to apply them after a restart. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "journal/holes.h"
#include "journal/staging.h"
#include "rlog/rlog.h"
#include "testing/mutation.h"

void rlog_read_execute(struct rlog_read *job) {
    for (size_t i = 0; i < job->count; i++) {
        job->errs[i] = journal_read(job->log->logs->journal, &job->at[i], &job->bodies[i]);
        job->disk_works |= job->errs[i] == ERR_OK && !job->at[i].in_flight;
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

static void note_holes(struct rlogs *s, const struct rlog_read *job) {
    for (size_t i = 0; i < job->count; i++) {
        bool has_failed = job->errs[i] == ERR_DAMAGED || job->errs[i] == ERR_IO;
        if (has_failed)
            journal_note_hole(s->journal, &job->at[i]);
    }
}

/* The operator has not seen a refusal of the disk that comes after the recovery, and it may pass. */
static void accept_no_new_refusal(const struct rlog_read *job) {
    struct rlog *l = job->log;
    for (size_t i = 0; l->replica && i < job->count; i++)
        if (job->errs[i] == ERR_IO && !journal_is_hole(l->logs->journal, l->id, job->at[i].index))
            replica_limit_loss(l->replica, job->at[i].index);
}

enum err rlog_read_error(const struct rlog_read *job) {
    if (job->count && job->errs[0] == ERR_OK)
        return ERR_OK;
    /* Only a search leaves out the holes that a checkpoint is still releasing. */
    if (journal_hole_from(job->log->logs->journal, job->log->id, job->from) == job->from)
        return MUTATED(bad_taken_for_absent) ? ERR_NOT_FOUND : ERR_DAMAGED;
    return job->count || job->met_hole || job->has_waited ? ERR_STALE : ERR_NOT_FOUND;
}

struct entry rlog_read_result(const struct rlog_read *job, size_t i) {
    const struct journal_location *at = &job->at[i];
    return (struct entry){.index = at->index, .epoch = at->epoch, .type = at->type, .body = job->bodies[i]};
}

void rlog_read_done(struct rlog_read *job, usec_t now) {
    struct rlogs *s = job->log->logs;
    s->reads--;
    accept_no_new_refusal(job);
    note_holes(s, job);
    if (job->log->replica) {
        rlog_working_on(s, job->log->owner);
        job->done(job, now);
        rlog_working_on(s, NULL);
    }
    rlog_read_free(job);
}

struct rlog_read *rlog_read_new(struct rlog *l, uint64_t from, uint64_t to, member_t reader,
                                void (*done)(struct rlog_read *job, usec_t now)) {
    struct rlog_read *job = xcalloc(1, sizeof *job);
    *job = (struct rlog_read){.log = l, .from = from, .to = to, .reader = reader, .done = done};
    l->references++;
    return job;
}

typedef enum err locator(const struct journal *j, uint64_t partition, uint64_t index, struct journal_location *out);

static void make_room(struct rlog_read *job, size_t entries) {
    job->at = xcalloc(entries, sizeof *job->at);
    job->bodies = xcalloc(entries, sizeof *job->bodies);
    job->errs = xcalloc(entries, sizeof *job->errs);
}

static void submit(struct rlog_read *job, usec_t now) {
    struct rlogs *s = job->log->logs;
    s->reads++;
    if (s->read) {
        s->read(s->host, job);
        return;
    }
    rlog_read_execute(job);
    rlog_read_done(job, now);
}

static void start(struct rlog_read *job, locator *locate, usec_t now) {
    struct rlog *l = job->log;
    uint64_t from = job->from, to = job->to;
    size_t room = to - from + 1 < RLOG_FETCH_ENTRIES ? (size_t)(to - from + 1) : RLOG_FETCH_ENTRIES;
    bool may_skip = job->reader || locate == journal_locate_staged;
    make_room(job, room);
    for (uint64_t index = from, bytes = 0; index < from + room && bytes < RLOG_FETCH_BYTES; index++) {
        enum err err = locate(l->logs->journal, l->id, index, &job->at[job->count]);
        bool between_live_batches = err == ERR_NOT_FOUND && may_skip && job->count;
        job->met_hole = err == ERR_DAMAGED && !job->count;
        if (err == ERR_OK)
            bytes += job->at[job->count++].bytes;
        else if (!between_live_batches)
            break;
    }
    submit(job, now);
}

void rlog_read_list(struct rlog *l, const uint64_t *indexes, size_t count, size_t bytes_max,
                    void (*done)(struct rlog_read *job, usec_t now), void *ctx, usec_t now) {
    struct rlog_read *job = rlog_read_new(l, indexes[0], indexes[count - 1], 0, done);
    job->ctx = ctx;
    make_room(job, count);
    size_t bytes = 0;
    while (job->count < count && bytes < bytes_max &&
           journal_locate(l->logs->journal, l->id, indexes[job->count], &job->at[job->count]) == ERR_OK)
        bytes += job->at[job->count++].bytes;
    submit(job, now);
}

void rlog_read(struct rlog *l, uint64_t from, uint64_t to, member_t reader,
               void (*done)(struct rlog_read *job, usec_t now), usec_t now) {
    start(rlog_read_new(l, from, to, reader, done), journal_locate, now);
}

void rlog_read_staged(struct rlog *l, uint64_t from, uint64_t to, member_t reader,
                      void (*done)(struct rlog_read *job, usec_t now), usec_t now) {
    start(rlog_read_new(l, from, to, reader, done), journal_locate_staged, now);
}

void rlog_read_hole(struct rlog *l, uint64_t index, void (*done)(struct rlog_read *job, usec_t now), usec_t now) {
    start(rlog_read_new(l, index, index, 0, done), journal_locate_hole, now);
}

static void fetched(struct rlog_read *job, usec_t now) {
    struct rlog *l = job->log;
    enum err err = rlog_read_error(job);
    if (err == ERR_STALE) {
        rlog_fetch(l, job->from, job->to, job->reader, now);
        return;
    }
    bool is_lost = err != ERR_OK && !job->reader && replica_accepts_loss(l->replica, job->from);
    if (!is_lost && rlog_await_repair(job)) {
        replica_fetch_waits(l->replica, job->reader);
        return;
    }
    struct entry *entries = xcalloc(job->count + 1, sizeof *entries);
    size_t good = 0;
    for (; good < job->count && job->errs[good] == ERR_OK; good++)
        entries[good] = rlog_read_result(job, good);
    if (is_lost) {
        l->machine->problem(l->owner, RLOG_LOST, job->from);
        l->lost_to = job->from;
        l->end_at_loss = replica_last_index(l->replica);
        entries[good++] = (struct entry){
            .index = job->from, .epoch = replica_epoch_at(l->replica, job->from), .type = ENTRY_LOST};
    }
    replica_fetched(l->replica, job->reader, job->from, entries, good, err == ERR_DAMAGED, now, l->effects);
    l->machine->run(l->owner, now);
    free(entries);
}

void rlog_fetch(struct rlog *l, uint64_t from, uint64_t to, member_t reader, usec_t now) {
    rlog_read(l, from, to, reader, fetched, now);
}

enum err rlog_read_entry(struct rlog *l, uint64_t index, struct entry *out) {
    struct journal_location at;
    enum err err = journal_locate(l->logs->journal, l->id, index, &at);
    *out = (struct entry){.index = index, .epoch = at.epoch, .type = at.type};
    return err == ERR_OK ? journal_load(l->logs->journal, &at, &out->body) : err;
}
