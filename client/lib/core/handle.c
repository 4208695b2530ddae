// SPDX-License-Identifier: Apache-2.0
/* A client's handle: its references, its lock, and the checks at the start of each public function. */
#include <stdlib.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "client/lib/core/core_private.h"

mr_client *client_new(const struct client_handlers *handlers) {
    mr_client *c = xcalloc(1, sizeof *c);
    c->handlers = handlers;
    c->core = xcalloc(1, sizeof *c->core);
    c->core->client = c;
    atomic_init(&c->core->refs, 1);
    CHECK(pthread_mutex_init(&c->lock, NULL) == 0);
    steady_cond_init(&c->changed);
    steady_cond_init(&c->core->returned);
    client_timers_init(c);
    return c;
}

void client_keep(mr_client *c) {
    atomic_fetch_add(&c->core->refs, 1);
}

void client_drop(mr_client *c) {
    if (atomic_fetch_sub(&c->core->refs, 1) > 1)
        return;
    c->handlers->free(c);
    heap_free(&c->core->timers);
    pthread_cond_destroy(&c->changed);
    pthread_cond_destroy(&c->core->returned);
    pthread_mutex_destroy(&c->lock);
    free(c->core);
    free(c);
}

void client_lock(mr_client *c) {
    cancel_hold();
    pthread_mutex_lock(&c->lock);
}

void client_unlock(mr_client *c) {
    pthread_mutex_unlock(&c->lock);
    cancel_release(NULL);
}

uint64_t client_request(mr_client *c) {
    return ++c->core->request;
}

int client_check(mr_client *c, mr_error *error) {
    if (!c)
        return argument_check(c, "client", error);
    if (atomic_load_explicit(&forked, memory_order_relaxed))
        return error_set(error, MR_EFORKED, "%s", err_text(ERR_FORKED));
    return MR_OK;
}

int client_check_poll(mr_client *c, int64_t timeout_ms, mr_error *error) {
    int code = client_check(c, error);
    if (code == MR_OK && client_in_turn(c))
        return error_set(error, MR_EUSAGE, "blocking call inside a callback on the client's thread");
    return code == MR_OK && timeout_ms ? client_check_loop(c, error) : code;
}

int client_check_wait(mr_client *c, mr_error *error) {
    return client_check_poll(c, MR_TIMEOUT_DEFAULT, error);
}

int client_wait_start(mr_client *c, int64_t timeout_ms, usec_t *deadline, mr_error *error) {
    error_clear(error);
    int code = client_check_wait(c, error);
    return code == MR_OK ? deadline_of(c, timeout_ms, deadline, error) : code;
}

int client_poll_start(mr_client *c, int64_t timeout_ms, usec_t *deadline, mr_error *error) {
    error_clear(error);
    int code = client_check_poll(c, timeout_ms, error);
    return code == MR_OK ? deadline_of(c, timeout_ms, deadline, error) : code;
}

int client_async_start(mr_client *c, int64_t timeout_ms, struct callback *b, mr_error *error) {
    error_clear(error);
    int code = client_check(c, error);
    if (code == MR_OK && !b->done && !b->owned)
        code = argument_check(NULL, "the callback", error);
    return code == MR_OK ? deadline_of(c, timeout_ms, &b->until, error) : code;
}
