// SPDX-License-Identifier: Apache-2.0
/* The threads that run a consumer's `consume` callback, and how they are stopped. */
#include <string.h>

#include "client/lib/consume/consume_private.h"

static _Thread_local mr_consumer *working_for;

bool worker_is_caller(const mr_consumer *k) {
    return working_for == k;
}

int worker_options_check(const mr_consumer_options *o, mr_error *error) {
    if (o->threads > MR_THREADS_MAX)
        return error_set(error, MR_EINVALID, "threads is %u, expected at most %d", o->threads,
                         MR_THREADS_MAX);
    if (o->renew_ms < MR_RENEW_NEVER)
        return error_set(error, MR_EINVALID, "renew_ms is %lld, expected 0 or more, or MR_RENEW_NEVER",
                         (long long)o->renew_ms);
    if (o->ended && !o->consume)
        return error_set(error, MR_EINVALID, "'ended' is set, but 'consume' is not");
    return MR_OK;
}

usec_t worker_renewal(const mr_consumer_options *o) {
    if (o->renew_ms > 0)
        return o->renew_ms < USEC_NEVER / USEC_MS ? o->renew_ms * USEC_MS : USEC_NEVER;
    return o->renew_ms == 0 && o->threads ? USEC_NEVER : 0;
}

/* The last thread calls `ended`, and counts as running until that has returned. */
static void worker_leave(mr_consumer *k, const mr_error *why) {
    mr_client *c = k->client;
    client_lock(c);
    if (k->running == 1 && k->ended) {
        client_unlock(c);
        k->ended(k->ctx, why);
        client_lock(c);
    }
    c->consuming->workers--;
    if (--k->running == 0) {
        consumer_dirty(k);
        client_kick(c);
        pthread_cond_broadcast(&k->changed);
    }
    pthread_cond_broadcast(&c->changed);
    client_unlock(c);
}

static void *worker_thread(void *arg) {
    mr_consumer *k = working_for = arg;
    mr_message *m;
    mr_error why;
    struct key_job *job = NULL;
    while (consumer_next(k, INT64_MAX, k->threads > 1 ? &job : NULL, &m, &why) == MR_OK)
        k->consume(k->ctx, k, m);
    if (why.code == MR_EFORKED)
        return NULL;
    worker_leave(k, &why);
    consumer_drop(k);
    return NULL;
}

int workers_spawn(mr_consumer *k, mr_error *error) {
    do {
        pthread_t thread;
        int rc = thread_spawn_for_program(worker_thread, k, &thread);
        if (rc != 0) {
            k->ended = NULL; /* the program gets no consumer */
            return error_set(error, MR_EIO, TEXT_NO_THREAD, strerror(rc));
        }
        pthread_detach(thread);
        atomic_fetch_add(&k->refs, 1); /* the thread begins by waiting for the lock */
        k->client->consuming->workers++;
    } while (++k->running < k->threads);
    return MR_OK;
}

void consumer_stop(mr_consumer *k) {
    if (k->stopped)
        return;
    k->stopped = true;
    credit_init(k, MR_CREDIT_NONE);
    runs_release_all(k);
    consumer_notify(k);
    consumer_dirty(k);
    client_kick(k->client);
}

void mr_consumer_stop(mr_consumer *k) {
    if (!k || client_check(k->client, NULL) != MR_OK)
        return;
    client_lock(k->client);
    consumer_stop(k);
    client_unlock(k->client);
}

void workers_stop(mr_client *c) {
    c->consuming->finishing = true;
    for (mr_consumer *k = c->consuming->consumers; k; k = k->hh.next)
        if (k->consume)
            consumer_stop(k);
}

bool workers_are_stopping(const mr_client *c) {
    return c->consuming->finishing;
}

bool workers_have_ended(const mr_client *c) {
    return !c->consuming->workers;
}

bool workers_finish(mr_client *c, usec_t deadline) {
    uint32_t own = working_for && working_for->client == c; /* a callback may close its client */
    workers_stop(c);
    while (c->consuming->workers > own && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    for (mr_consumer *k = c->consuming->consumers; k; k = k->hh.next)
        k->gave_up |= k->running > 0;
    return c->consuming->workers == own;
}
