// SPDX-License-Identifier: Apache-2.0
#include "journal/job.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/minmax.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "journal/scrub_job.h"

/* The writes of a turn and the turns themselves are ordered by segment, so each segment is synced
 * once, after the last write to it. */
static bool write_turn(struct journal_job *job, uint32_t *dirty) {
    for (size_t i = 0; i < job->writes_count; i++) {
        const struct job_write *w = &job->writes[i];
        if (*dirty && *dirty != w->segment && store_sync(job->store, *dirty) != 0)
            return false;
        *dirty = 0;
        if (w->begin_bytes && store_begin(job->store, w->segment, w->begin_bytes) != 0)
            return false;
        if (store_write(job->store, w->segment, w->offset, w->pieces, w->count) != 0)
            return false;
        *dirty = w->segment;
    }
    return true;
}

static void note_written(const struct journal_job *job, struct job_unsynced *u) {
    u->last = job;
    u->urgency = MAX(u->urgency, job->urgency);
    job->store->written_ticket = job->ticket;
    if (job->hooks->written)
        job->hooks->written(job->hooks->ctx, job->ticket);
}

bool job_try_turn(struct journal_job *job, struct job_unsynced *u) {
    const struct job_write *w = job->writes;
    if (job->writes_count != 1 || w->begin_bytes)
        return false;
    if (store_try_write(job->store, w->segment, w->offset, w->pieces, w->count) != 0)
        return false;
    u->segment = w->segment;
    note_written(job, u);
    return true;
}

bool job_write_turns(struct journal_job *list, struct job_unsynced *u) {
    for (struct journal_job *job = list; job; job = job->next) {
        if (job->kind != JOB_TURN)
            continue;
        if (!write_turn(job, &u->segment)) {
            *u = (struct job_unsynced){0};
            return false;
        }
        note_written(job, u);
    }
    if (list && u->segment && u->urgency != URGENCY_LATE)
        store_write_ahead(list->store, u->segment);
    return !list || !store_failed(list->store);
}

bool job_sync_turns(struct job_unsynced *u) {
    const struct journal_job *last = u->last;
    uint32_t dirty = u->segment;
    *u = (struct job_unsynced){0};
    if (!last)
        return true;
    if (dirty && !MUTATED(completed_before_sync) && store_sync(last->store, dirty) != 0)
        return false;
    last->hooks->completed(last->hooks->ctx, last->ticket);
    return true;
}

bool job_run_turns(struct journal_job *list) {
    struct job_unsynced u = {0};
    return job_write_turns(list, &u) && job_sync_turns(&u);
}

void job_run_chore(struct journal_job *job) {
    CHECK(job->kind != JOB_TURN);
    if (job->kind == JOB_SCRUB) {
        scrub_job_run(job);
        return;
    }
    if (job->kind == JOB_SEAL)
        store_seal(job->store, job->segment, &(struct iovec){job->data, job->size}, 1);
    else if (job->kind == JOB_RESERVE)
        store_reserve(job->store);
    else if (job->kind == JOB_FETCH)
        store_fetch(job->store);
    else if (job->kind == JOB_REMOVE)
        store_retire(job->store, job->segment);
    bool was_full = job->store->full;
    store_measure(job->store);
    if (!was_full && job->store->full && job->hooks && job->hooks->filled)
        job->hooks->filled(job->hooks->ctx);
    journal_job_forget(job);
}

struct journal_job *journal_job_link(struct journal_job *a, struct journal_job *b) {
    if (!a)
        return b;
    struct journal_job *last = a;
    while (last->next)
        last = last->next;
    last->next = b;
    return a;
}

struct journal_job *journal_job_unlink(struct journal_job *job) {
    struct journal_job *rest = job->next;
    job->next = NULL;
    return rest;
}

void journal_job_forget(struct journal_job *job) {
    if (job->kind == JOB_TURN || job->kind == JOB_SCRUB)
        return; /* the turn or the scrub owns it */
    free(job->data);
    free(job);
}

struct journal_job *job_chore(struct store *s, enum job_kind kind, uint32_t segment) {
    struct journal_job *job = xmalloc(sizeof *job);
    *job = (struct journal_job){.store = s, .kind = kind, .segment = segment};
    return job;
}
