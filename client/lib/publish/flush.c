// SPDX-License-Identifier: Apache-2.0
/* Waits for the messages that were accepted earlier, and reports those that have failed unseen. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "client/lib/publish/publish_private.h"

static void publisher_flush_begin(mr_client *c, struct flush *f) {
    flush_begin(&c->publishing->backlog, f);
    regroup_note_flush(c);
    f->reported = c->publishing->reported;
}

static int flush_result(mr_client *c, const struct flush *f, mr_error *error) {
    if (!f->left)
        return publisher_report_failures(c, f->reported, error);
    return error_set(error, MR_ETIMEOUT, "timed out waiting for receipts: %s", waiting_for(c, NULL));
}

void flushes_check(mr_client *c, usec_t now) {
    struct flush *f, *next;
    DL_FOREACH_SAFE(c->publishing->backlog.flushes, f, next) {
        if (!f->callback)
            continue;
        if (f->left && now < f->callback->until) {
            client_wake(c, f->callback->until);
            continue;
        }
        flush_result(c, f, &f->callback->error);
        callback_push(c, f->callback);
        client_kick(c);
        flush_end(&c->publishing->backlog, f);
        c->publishing->flushes--;
        free(f);
    }
}

static void flush_wait(mr_client *c, struct flush *f, usec_t deadline) {
    publisher_flush_begin(c, f);
    while (f->left && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    flush_end(&c->publishing->backlog, f);
}

void publisher_flush(mr_client *c, usec_t deadline) {
    flush_wait(c, &(struct flush){0}, deadline);
}

int mr_client_flush(mr_client *c, int64_t timeout_ms, mr_error *error) {
    usec_t deadline;
    int code = client_poll_start(c, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    client_lock(c);
    struct flush f;
    flush_wait(c, &f, deadline);
    code = flush_result(c, &f, error);
    client_unlock(c);
    return code;
}

int mr_client_flush_async(mr_client *c, int64_t timeout_ms, mr_done done, void *ctx, mr_error *error) {
    struct callback callback = {.done = done, .ctx = ctx};
    int code = client_async_start(c, timeout_ms, &callback, error);
    if (code != MR_OK)
        return code;
    client_lock(c);
    if (c->stopping) {
        code = error_set(error, MR_ECANCELLED, TEXT_CLOSING);
    } else if (c->publishing->flushes >= CLIENT_CALLS_MAX) {
        code = error_set(error, MR_EBUSY, "too many flushes in progress, at most %d", CLIENT_CALLS_MAX);
    } else {
        struct flush *f = xmalloc(sizeof *f);
        publisher_flush_begin(c, f);
        f->callback = callback_copy(&callback);
        c->publishing->flushes++;
        client_wake(c, f->left ? callback.until : 0);
        client_kick(c);
    }
    client_unlock(c);
    return code;
}
