// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps the requests of many jobs in flight. Each request has its own deadline, so none may wait for long
 * behind the others. The window therefore starts with one job, grows with each quick reply, and shrinks with
 * each slow one.
 */
#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"

enum { QUICK_PART = 16 }; /* a quick reply takes at most this part of its request's time */

struct flight_job {
    struct flight_job *prev, *next;                 /* in flight.jobs: all whose `done` is still due */
    struct flight_job *waiting_prev, *waiting_next; /* in flight.waiting, in the order of their requests */
    const struct flight_job *parent; /* not NULL: the job has not started, because it needs this one */
    unsigned depth;
    flight_run run;
    flight_done done;
    struct call_log log;
    usec_t sent;
    mr_error error;
    max_align_t copy[];
};

static bool is_waiting(const struct flight_job *j) {
    return j->log.answered < j->log.count;
}

static bool has_ended(const struct flight_job *j) {
    return !j->parent && !is_waiting(j);
}

static void job_run(struct flight *f, struct flight_job *j) {
    error_clear(&j->error);
    j->sent = clock_now();
    calls_replay(&j->log);
    j->error.code = j->run(f->client, j->copy, &j->error);
    calls_replay(NULL);
    if (is_waiting(j))
        DL_APPEND2(f->waiting, j, waiting_prev, waiting_next);
    else
        f->stopped |= j->error.code != MR_OK;
}

static void start_children(struct flight *f, const struct flight_job *parent) {
    for (struct flight_job *j = parent->next; j && j->depth > parent->depth; j = j->next) {
        if (!j->parent || !has_ended(j->parent))
            continue;
        bool may_run = j->parent->error.code == MR_OK;
        j->parent = NULL;
        if (may_run)
            job_run(f, j);
        else
            error_set(&j->error, MR_ECANCELLED, "an earlier request has failed");
    }
}

/* Goes on with the job of the oldest request. Returns false if its reply is missing, and `waits` is false. */
static bool take_reply(struct flight *f, bool waits) {
    struct flight_job *j = f->waiting;
    struct logged_call *call = &j->log.calls[j->log.answered];
    if (!waiter_wait(call->waiter, waits ? call->deadline + CLIENT_GRACE_USEC : 0)) {
        if (!waits)
            return false;
        waiter_drop(call->waiter);
        call->waiter = NULL;
    }
    if (clock_now() - j->sent <= (call->deadline - j->sent) / QUICK_PART)
        f->window = MIN(f->window + 1, f->most ? f->most : FLIGHT_JOBS_MAX);
    else if (f->window > 1)
        f->window--;
    j->log.answered++;
    DL_DELETE2(f->waiting, j, waiting_prev, waiting_next);
    job_run(f, j);
    if (has_ended(j))
        start_children(f, j);
    return true;
}

static void report_oldest(struct flight *f) {
    struct flight_job *j = f->jobs;
    DL_DELETE(f->jobs, j);
    f->count--;
    if (j->error.code && !f->error.code)
        f->error = j->error;
    if (j->done)
        j->done(j->copy, &j->error);
    f->stopped |= f->error.code != MR_OK;
    for (size_t i = 0; i < j->log.count; i++)
        if (j->log.calls[i].waiter)
            waiter_drop(j->log.calls[i].waiter);
    free(j->log.calls);
    free(j);
}

/* Other threads may share the client, and each needs room for its requests. */
static bool is_full(const struct flight *f) {
    client_lock(f->client);
    bool is_crowded = calls_count(f->client) >= CLIENT_CALLS_MAX / 2;
    client_unlock(f->client);
    return is_crowded || f->count >= f->window;
}

/* Handles the replies that have come. Waits for more until the window has room, or with `all` until the end.
 */
static void advance(struct flight *f, bool all) {
    while (f->jobs) {
        if (!is_waiting(f->jobs))
            report_oldest(f);
        else if (!take_reply(f, all || f->stopped || is_full(f)))
            break;
    }
}

bool flight_add_below(struct flight *f, unsigned depth, flight_run run, flight_done done, const void *job,
                      size_t size) {
    f->window = MAX(f->window, 1);
    advance(f, false);
    if (f->stopped)
        return false;
    struct flight_job *j = xcalloc(1, sizeof *j + size);
    j->run = run;
    j->done = done;
    memcpy(j->copy, job, size);
    j->depth = depth;
    DL_APPEND(f->jobs, j);
    f->count++;
    const struct flight_job *above = j;
    while (depth && above != f->jobs && above->depth >= depth)
        above = above->prev;
    if (above->depth < depth && !has_ended(above))
        j->parent = above;
    else
        job_run(f, j);
    return true;
}

bool flight_add(struct flight *f, flight_run run, flight_done done, const void *job, size_t size) {
    return flight_add_below(f, 0, run, done, job, size);
}

int flight_finish(struct flight *f) {
    advance(f, true);
    return f->error.code;
}
