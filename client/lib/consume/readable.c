// SPDX-License-Identifier: Apache-2.0
/* Waiting for a consumer's next message: in a thread, on the descriptor of mr_consumer_fd, or as a proxy. */
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "client/lib/consume/consume_private.h"

static bool hands_out(const mr_consumer *k) {
    return !k->stopped && !k->leaving && k->state != CONSUMER_ENDED;
}

void consumer_update_fd(mr_consumer *k) {
    bool readable = k->queue || !hands_out(k);
    if (k->fd_set == readable)
        return;
    uint64_t n = 1;
    k->fd_set = readable;
    if (readable && k->readable)
        k->readable(k->readable_ctx);
    if (k->fd < 0)
        return;
    ssize_t rc = k->fd_set ? write(k->fd, &n, sizeof n) : read(k->fd, &n, sizeof n);
    CHECK(rc == sizeof n);
}

/* A thread that takes a message wakes the next one. A worker's thread takes no message of a busy key, so it
 * must not use up the wake-up of a thread in mr_consumer_next. */
static void wake_takers(mr_consumer *k) {
    if (!hands_out(k)) {
        pthread_cond_broadcast(&k->available);
        pthread_cond_broadcast(&k->lines.available);
    } else if (k->queue) {
        pthread_cond_signal(&k->available);
        pthread_cond_signal(&k->lines.available);
    }
}

void consumer_notify(mr_consumer *k) {
    pthread_cond_broadcast(&k->changed);
    wake_takers(k);
    if (k->state == CONSUMER_ENDED && k->fd_set && k->readable) /* a proxy without room would not notice */
        k->readable(k->readable_ctx);
    consumer_update_fd(k);
}

int mr_consumer_fd(mr_consumer *k) {
    if (!k || client_check(k->client, NULL) != MR_OK)
        return -1;
    client_lock(k->client);
    if (k->fd < 0) {
        fork_hold();
        k->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        fork_closes(k->fd, true);
        fork_release();
        k->fd_set = false;
        consumer_update_fd(k);
    }
    int fd = k->fd;
    client_unlock(k->client);
    return fd;
}

void consumer_set_readable(mr_consumer *k, void (*readable)(void *ctx), void *ctx) {
    k->readable = readable;
    k->readable_ctx = ctx;
    k->client->consuming->has_proxies = true;
    if (readable && k->fd_set)
        readable(ctx);
    consumer_notify(k);
}

static int next_locked(mr_consumer *k, usec_t deadline, struct key_job **job, mr_message **message,
                       mr_error *error) {
    if (job && *job) {
        order_end_job(k, *job);
        *job = NULL;
    }
    for (;;) {
        if (k->state == CONSUMER_ENDED)
            return error_set(error, k->end.code, "%s", k->end.text);
        if (k->leaving)
            return error_set(error, MR_ECANCELLED, "the consumer is closing");
        if (k->stopped)
            return error_set(error, MR_ECANCELLED, "the consumer was stopped");
        *message = run_pop(k, k->by_key ? job : NULL, clock_now());
        if (*message) {
            struct taken_job taken = delivered_job(*message);
            taken_add(&taken);
            k->client->consuming->delivered++;
            k->is_on_loop = !k->readable && turns_are_mine(k->client);
            return MR_OK;
        }
        k->takers++;
        order_note_idle_thread(k);
        credit_used_up(k);
        surplus_resume(k);
        bool in_time = steady_wait(job ? &k->lines.available : &k->available, &k->client->lock, deadline);
        k->takers--;
        if (!in_time)
            return error_set(error, MR_ETIMEOUT, "no message arrived in time%s",
                             while_unreachable(k->client));
    }
}

int consumer_next(mr_consumer *k, int64_t timeout_ms, struct key_job **job, mr_message **message,
                  mr_error *error) {
    error_clear(error);
    if (argument_check(message, "message", error) != MR_OK)
        return MR_EINVALID;
    *message = NULL;
    if (!k)
        return argument_check(k, "consumer", error);
    mr_client *c = k->client;
    usec_t deadline = 0;
    int code = timeout_ms == 0 ? client_check(c, error) : client_check_wait(c, error);
    if (code == MR_OK && timeout_ms != 0)
        code = deadline_of(c, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    client_lock(c);
    atomic_fetch_add(&k->refs, 1);
    code = next_locked(k, deadline, job, message, error);
    wake_takers(k);
    consumer_update_fd(k);
    client_unlock(c);
    consumer_drop(k);
    return code;
}

void consumer_set_worker(mr_consumer *k, uint64_t worker) {
    k->worker = worker;
}

int mr_consumer_next(mr_consumer *k, int64_t timeout_ms, mr_message **message, mr_error *error) {
    return consumer_next(k, timeout_ms, NULL, message, error);
}
