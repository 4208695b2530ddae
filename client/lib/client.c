// SPDX-License-Identifier: Apache-2.0
/*
 * Opens and closes clients, and runs the client's thread. One turn:
 *
 *   handle frames, wake-ups by calling threads, timers   (with the lock)
 *   client_turn: send what is ready                      (with the lock)
 *   run the program's callbacks                          (without)
 */
#include "client/lib/client.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/minmax.h"
#include "base/utf8.h"
#include "base/xalloc.h"

#define CLIENT_BUFFER_BYTES_DEFAULT (64 * MIB)

/* time after the deadline for links to close and the thread to end */
#define CLIENT_DRAIN_USEC (200 * USEC_MS)
/* the same in the background, after mr_client_close has returned */
#define CLIENT_LINGER_USEC (60 * USEC_S)

/* --- the thread ------------------------------------------------------------ */

/* Run everything that is due. Each part calls client_wake for its next time. */
static void client_tick(mr_client *c, usec_t now) {
    session_tick(c, now);
    publisher_tick(c, now);
    replies_tick(c, now);
    client_timers_run(c, now);
    calls_tick(c, now);
    flushes_check(c, now);
}

/* ---- callbacks of the program ---- */

/* Call it without the lock. False: there were none. */
static bool callbacks_run(mr_client *c) {
    client_lock(c);
    struct callback *b = callbacks_take(c), *next;
    client_unlock(c);
    if (!b)
        return false;
    uint32_t count = 0, notices = 0;
    for (; b; b = next, count++) {
        const mr_error *error = b->error.code ? &b->error : NULL;
        next = b->next;
        notices += b->notice != 0;
        if (b->settled)
            b->settled(b->ctx, b->result, error);
        else if (b->opened)
            b->opened(b->ctx, b->consumer, error);
        else if (b->fetched)
            b->fetched(b->ctx, b->ready, error);
        else if (b->owned)
            b->owned(b->ctx, (mr_temporary *)b->consumer, error);
        else if (b->notice)
            notice_run(c, b->notice, &b->error);
        else if (b->replied)
            b->replied(b->ctx, b->reply, error);
        else
            b->done(b->ctx, error);
        if (b->consumer)
            consumer_drop(b->consumer);
        free(b);
    }
    client_lock(c);
    callbacks_end(c, count, notices);
    completions_end(c);
    client_unlock(c);
    return true;
}

static void client_turn(void *ctx, struct loop *loop) {
    mr_client *c = ctx;
    client_lock(c);
    if (turns_have_ended(c)) {
        client_unlock(c);
        return;
    }
    usec_t now = loop_now(loop);
    consumers_begin_turn(c, now);
    if (client_take_tick(c, now))
        client_tick(c, now);
    if (session_begin_turn(c))
        publisher_pump(c, now);
    consumers_note_turn(c, now);
    consumers_pump_dirty(c, now);
    if (session_is_open(c)) {
        calls_pump(c, now); /* a request sees what consumers did before it */
        session_end_turn(c, now);
    }
    drain_check(c, now);
    client_plan_turn(c, consumers_acks_due(c, now));
    bool stands_in = turns_stand_in(c), is_closing = c->stopping;
    client_unlock(c);
    if (stands_in)
        return;
    bool has_called = batch_free_done(c);
    has_called |= callbacks_run(c);
    if (!is_closing || !has_called)
        return;
    client_lock(c);
    client_kick(c); /* consumers may have waited for these callbacks */
    client_unlock(c);
}

/* With fork_hold. */
static void loop_closes_on_fork(const struct loop *loop, bool closes) {
    fork_closes(loop_descriptor(loop), closes);
    fork_closes(loop_inbox_descriptor(loop), closes);
}

static void client_loop_free(mr_client *c) {
    fork_hold();
    loop_closes_on_fork(c->loop, false);
    loop_free(c->loop);
    fork_release();
}

static void *client_thread(void *arg) {
    mr_client *c = arg;
    turns_run(c);
    client_lock(c);
    turns_end(c);
    publisher_leave(c);
    session_hang_up(c);
    client_unlock(c);
    while (batch_free_done(c) || callbacks_run(c)) { /* the last message may end a flush */
    }
    client_lock(c);
    consumers_forget(c);
    client_unlock(c);
    loop_turn(c->loop, 0); /* events posted earlier still point here */
    bool drained = loop_drain(c->loop, CLIENT_DRAIN_USEC);
    if (drained)
        client_loop_free(c);
    client_lock(c);
    credentials_end(c);
    c->life->stopped = true;
    c->life->lingers = !drained;
    pthread_cond_broadcast(&c->changed);
    client_unlock(c);
    if (!drained && loop_drain(c->loop, CLIENT_LINGER_USEC))
        client_loop_free(c); /* otherwise one of nng's threads still uses a part of it; it is never freed */
    client_drop(c);
    return NULL;
}

static int thread_start(mr_client *c, mr_error *error) {
    fork_hold();
    c->loop = loop_try_new(&(struct loop_options){.turn = client_turn, .ctx = c, .auxiliary = true});
    int cause = errno;
    if (c->loop)
        loop_closes_on_fork(c->loop, true);
    fork_release();
    if (!c->loop)
        return error_set(error, MR_EIO, TEXT_NO_FD, strerror(cause));
    client_lock(c); /* until c->life->thread is set */
    int rc = thread_spawn(client_thread, c, &c->life->thread);
    if (rc == 0) {
        client_keep(c);
        client_wake(c, 0);
    }
    client_unlock(c);
    if (rc == 0)
        return MR_OK;
    client_loop_free(c);
    return error_set(error, MR_EIO, TEXT_NO_THREAD, strerror(rc));
}

/* --- open ------------------------------------------------------------------ */

static int client_set(mr_client *c, const mr_client_options *o, mr_error *error) {
    if (o->timeout_ms < 0)
        return error_set(error, MR_EINVALID, "timeout_ms is %lld, expected 0 or more",
                         (long long)o->timeout_ms);
    c->timeout_ms = o->timeout_ms ? o->timeout_ms : CLIENT_TIMEOUT_MS_DEFAULT;
    notices_direct(c, o->notice, o->ctx);
    c->buffer_max = o->buffer_bytes ? o->buffer_bytes : CLIENT_BUFFER_BYTES_DEFAULT;
    if (o->name)
        utf8_copy(c->name, sizeof c->name, o->name);
    else
        snprintf(c->name, sizeof c->name, "%s-%d", program_invocation_short_name, (int)getpid());
    return client_sessions_new(c, o, error);
}

int mr_client_open(const mr_client_options *options, mr_client **client, mr_error *error) {
    NO_CANCEL;
    error_clear(error);
    if (argument_check(client, "client", error) != MR_OK)
        return MR_EINVALID;
    *client = NULL;
    if (atomic_load(&forked))
        return error_set(error, MR_EFORKED, "%s", err_text(ERR_FORKED));
    mr_client_options o;
    int code = options_copy(&o, sizeof o, options, "options", error);
    if (code == MR_OK)
        code = flags_check(o.flags, MR_CLIENT_ANY_ID | MR_CLIENT_ANY_SITE, "options.flags", error);
    if (code == MR_OK)
        code = host_check_memory(error);
    if (code != MR_OK)
        return code;
    mr_client *c = client_new(&library_handlers);
    c->life = xcalloc(1, sizeof *c->life);
    publisher_new(c, &o);
    client_consuming_new(c);
    code = client_set(c, &o, error);
    if (code == MR_OK &&
        getrandom(c->producer.bytes, sizeof c->producer.bytes, 0) != sizeof c->producer.bytes)
        code = error_set(error, MR_EIO, TEXT_NO_RANDOM, strerror(errno));
    if (code == MR_OK)
        code = host_start(error);
    if (code == MR_OK)
        code = thread_start(c, error);
    if (code != MR_OK)
        client_drop(c);
    else
        *client = c;
    return code;
}

int mr_client_count(mr_client *c, mr_client_counters *counters, mr_error *error) {
    error_clear(error);
    int code = client_check(c, error);
    if (code != MR_OK)
        return code;
    if (!counters)
        return argument_check(counters, "counters", error);
    size_t size = counters->struct_size;
    if (size < sizeof size)
        return error_set(error, MR_EINVALID, "counters: struct_size is %zu, expected the size of the struct",
                         size);
    client_lock(c);
    mr_client_counters now = {.struct_size = size};
    session_fill_counters(c, &now);
    publisher_fill_counters(c, &now);
    consumers_fill_counters(c, &now);
    client_unlock(c);
    memset(counters, 0, size);
    memcpy(counters, &now, MIN(size, sizeof now));
    return MR_OK;
}

/* --- close ----------------------------------------------------------------- */

int mr_client_close(mr_client *c, int64_t timeout_ms, mr_error *error) {
    NO_CANCEL;
    error_clear(error);
    if (!c)
        return MR_OK;
    usec_t deadline;
    int code = client_check_poll(c, 0, error);
    if (code != MR_OK)
        return code;
    if (deadline_of(c, timeout_ms, &deadline, NULL) != MR_OK)
        deadline = clock_now();
    mr_client_return_loop(c);
    client_lock(c);
    code = drain_wait(c, deadline, error);
    drain_check(c, USEC_NEVER);
    session_fail_all(c, MR_ECANCELLED, TEXT_CLOSED);
    consumers_close(c);
    c->closed = true;
    loop_stop(c->loop);
    deadline = clock_now() + CLIENT_GRACE_USEC;
    while (!c->life->stopped && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    bool stopped = c->life->stopped && !c->life->lingers;
    notices_direct(c, NULL, NULL);
    client_unlock(c);
    if (stopped)
        pthread_join(c->life->thread, NULL);
    else
        pthread_detach(c->life->thread); /* a callback or a link holds it up; what it uses lives until then */
    client_drop(c);
    return code;
}
