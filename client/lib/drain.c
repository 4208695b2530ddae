// SPDX-License-Identifier: Apache-2.0
/*
 * The first half of closing a client: workers finish, consumers leave, and what is open gets its result.
 * mr_client_close waits for these steps. mr_client_drain_async checks them in each turn.
 */
#include "client/lib/client.h"

/* The callback of a publish may settle a message, so its consumer must still be there. */
static void dismiss_consumers(mr_client *c, usec_t now) {
    bool results_are_delivered = publisher_is_idle(c) && !callbacks_owe_results(c);
    if (results_are_delivered || now >= c->life->leave_by)
        consumers_dismiss(c);
    else
        client_wake(c, c->life->leave_by);
}

static void drain_begin(mr_client *c, usec_t deadline) {
    usec_t now = clock_now();
    c->life->leave_by = consumers_leave_by(deadline, now);
    c->stopping = true;
    consumers_leave(c);
    dismiss_consumers(c, now);
    flushes_check(c, now); /* a flush of nothing waits for a turn, and there may be no further one */
    client_wake(c, 0);
    pthread_cond_broadcast(&c->changed); /* for publishers that wait for room */
}

static bool drain_is_over(const mr_client *c) {
    if (c->life->drained)
        return true;
    return publisher_is_idle(c) && consumers_ended(c) && !calls_count(c) && !callbacks_owe_results(c);
}

static int drain_result(const mr_client *c, bool finished, mr_error *error) {
    if (!finished)
        return error_set(error, MR_EUNKNOWN,
                         "closed before all callbacks had returned: messages may be delivered again");
    if (!drain_is_over(c))
        return error_set(error, MR_EUNKNOWN,
                         "closed before all requests were answered: they may have been applied%s",
                         while_unreachable(c));
    if (consumers_have_dropped_acks(c))
        return error_set(
            error, MR_EUNKNOWN,
            "a consumer has ended before its acks were confirmed: messages may be delivered again");
    return publisher_unseen_error(c, error);
}

int drain_wait(mr_client *c, usec_t deadline, mr_error *error) {
    bool finished = workers_finish(c, deadline); /* their jobs may still publish */
    drain_begin(c, deadline);
    while (!drain_is_over(c) && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    return drain_result(c, finished, error);
}

void drain_check(mr_client *c, usec_t now) {
    struct callback *b = c->life->drain;
    if (c->stopping)
        dismiss_consumers(c, now);
    if (!c->draining)
        return;
    if (workers_have_ended(c) && !c->stopping)
        drain_begin(c, b->until);
    c->life->drained = c->stopping && drain_is_over(c);
    if (!c->life->drained && now < b->until) {
        client_wake(c, b->until);
        return;
    }
    drain_result(c, workers_have_ended(c), &b->error);
    c->draining = false;
    c->life->drain = NULL;
    callback_push(c, b);
}

int mr_client_drain_async(mr_client *c, int64_t timeout_ms, mr_done done, void *ctx, mr_error *error) {
    struct callback callback = {.done = done, .ctx = ctx};
    int code = client_async_start(c, timeout_ms, &callback, error);
    if (code != MR_OK)
        return code;
    client_lock(c);
    if (workers_are_stopping(c)) {
        code = error_set(error, MR_ECANCELLED, TEXT_CLOSING);
    } else {
        c->draining = true;
        c->life->drain = callback_copy(&callback);
        workers_stop(c);
        if (workers_have_ended(c))
            drain_begin(c, callback.until);
        client_kick(c);
    }
    client_unlock(c);
    return code;
}
