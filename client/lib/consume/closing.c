// SPDX-License-Identifier: Apache-2.0
/* The program's calls that wait for a consumer's settlements, or end the consumer. */
#include "client/lib/consume/consume_private.h"

int mr_consumer_flush(mr_consumer *k, int64_t timeout_ms, mr_error *error) {
    error_clear(error);
    if (!k)
        return argument_check(k, "consumer", error);
    mr_client *c = k->client;
    struct flush f;
    usec_t deadline;
    int code = client_poll_start(c, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    client_lock(c);
    settle_hurry(k);
    flush_begin(&k->settlements.backlog, &f);
    while (f.left && steady_wait(&k->changed, &c->lock, deadline)) {
    }
    flush_end(&k->settlements.backlog, &f);
    if (f.left)
        code =
            error_set(error, MR_ETIMEOUT,
                      "timed out waiting for settlements to be confirmed; the library keeps retrying them%s",
                      while_unreachable(c));
    else if (!callbacks_wait(c, deadline))
        code = error_set(error, MR_ETIMEOUT, TEXT_BLOCKED);
    client_unlock(c);
    return code;
}

/* The consumer leaves when the callbacks of the publishes so far have had their chance to settle. */
static void leave_after_publishes(mr_consumer *k, usec_t deadline) {
    mr_client *c = k->client;
    usec_t leave_by = consumers_leave_by(deadline, clock_now());
    k->awaits_publishes = true;
    consumer_leave(k);
    client_kick(c);
    while (k->running && steady_wait(&k->changed, &c->lock, deadline)) {
    }
    if (runs_handed(k))
        c->handlers->await_publishes(c, leave_by);
    k->awaits_publishes = false;
    consumer_dirty(k);
    client_kick(c);
}

int mr_consumer_close(mr_consumer *k, int64_t timeout_ms, mr_error *error) {
    error_clear(error);
    if (!k)
        return MR_OK;
    mr_client *c = k->client;
    usec_t deadline;
    int code = client_check_poll(c, timeout_ms, error);
    if (code == MR_OK && worker_is_caller(k))
        code = error_set(error, MR_EUSAGE, "a consumer cannot be closed in its own callback");
    if (code != MR_OK)
        return code;
    if (deadline_of(c, timeout_ms, &deadline, NULL) != MR_OK)
        deadline = clock_now();
    client_lock(c);
    leave_after_publishes(k, deadline);
    while ((k->state != CONSUMER_ENDED || k->running) && steady_wait(&k->changed, &c->lock, deadline)) {
    }
    if (!settle_idle(k) || k->running) {
        code = error_set(error, MR_EUNKNOWN, "closed before all %s: messages may be delivered again%s",
                         k->running ? "callbacks had returned" : "settlements were confirmed",
                         while_unreachable(c));
        k->gave_up = true;
        settle_cancel(k, MR_EUNKNOWN, "the consumer was closed before the reply");
    }
    consumer_abandon(k);
    client_unlock(c);
    consumer_drop(k);
    return code;
}

void mr_consumer_abandon(mr_consumer *k) {
    if (!k || client_check(k->client, NULL) != MR_OK)
        return;
    client_lock(k->client);
    k->lost = true;
    credit_init(k, MR_CREDIT_NONE);
    consumer_dirty(k);
    client_kick(k->client);
    client_unlock(k->client);
}

void mr_consumer_close_async(mr_consumer *k) {
    if (!k || client_check(k->client, NULL) != MR_OK)
        return;
    mr_client *c = k->client;
    client_keep(c);
    client_lock(c);
    bool has_handle = !k->orphan; /* mr_client_close can take it before the callback that brings it runs */
    if (has_handle)
        consumer_abandon(k);
    client_unlock(c);
    if (has_handle)
        consumer_drop(k);
    client_drop(c);
}
