// SPDX-License-Identifier: Apache-2.0
/* The queue of the program's callbacks, which also carries its notices. */
#include <string.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "client/lib/core/core_private.h"

/* Late settlements beyond this many in one turn are only counted. The other kinds are bounded by their
 * causes: one for each session, consumer or delivery. */
enum { NOTICES_QUEUED_MAX = 1024 };

void callback_push(mr_client *c, struct callback *b) {
    b->next = NULL;
    if (c->core->callbacks_last)
        c->core->callbacks_last->next = b;
    else
        c->core->callbacks = b;
    c->core->callbacks_last = b;
    c->core->callbacks_pushed++;
    c->core->results_owed += !b->notice;
}

struct callback *callback_copy(const struct callback *b) {
    return memcpy(xmalloc(sizeof *b), b, sizeof *b);
}

struct callback *callbacks_take(mr_client *c) {
    struct callback *first = c->core->callbacks;
    c->core->callbacks = c->core->callbacks_last = NULL;
    return first;
}

void callbacks_end(mr_client *c, uint32_t count, uint32_t notices) {
    c->core->callbacks_done += count;
    c->core->results_owed -= count - notices;
    CHECK(c->core->callbacks_done <= c->core->callbacks_pushed);
}

bool callbacks_owe_results(const mr_client *c) {
    return c->core->results_owed > 0;
}

bool callbacks_wait(mr_client *c, usec_t deadline) {
    uint64_t pushed = c->core->callbacks_pushed;
    while (c->core->callbacks_done < pushed)
        if (!steady_wait(&c->changed, &c->lock, deadline))
            return false;
    return true;
}

/* ---- notices ---- */

void notices_direct(mr_client *c, mr_notice notice, void *ctx) {
    c->core->notice = notice;
    c->core->notice_ctx = ctx;
}

bool notices_are_wanted(const mr_client *c) {
    return c->core->notice != NULL;
}

bool notices_have_room(const mr_client *c) {
    return c->core->notice && c->core->callbacks_pushed - c->core->callbacks_done < NOTICES_QUEUED_MAX;
}

void notice_push(mr_client *c, int kind, const mr_error *detail) {
    if (!c->core->notice)
        return;
    callback_push(c, callback_copy(&(struct callback){.notice = kind, .error = *detail}));
    client_kick(c);
}

void notice_run(mr_client *c, int kind, const mr_error *detail) {
    client_lock(c);
    mr_notice notice = c->core->notice;
    void *ctx = c->core->notice_ctx;
    client_unlock(c);
    if (notice)
        notice(ctx, kind, detail);
}
