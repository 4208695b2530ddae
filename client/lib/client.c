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

#include "base/check.h"
#include "base/utf8.h"
#include "base/xalloc.h"

/* time after the deadline for links to close and the thread to end */
#define CLIENT_DRAIN_USEC (200 * USEC_MS)
/* the same in the background, after mr_client_close has returned */
#define CLIENT_LINGER_USEC (60 * USEC_S)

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

void client_lock(mr_client *c) {
    cancel_hold();
    pthread_mutex_lock(&c->lock);
}

void client_unlock(mr_client *c) {
    pthread_mutex_unlock(&c->lock);
    cancel_release(NULL);
}

void client_keep(mr_client *c) {
    atomic_fetch_add(&c->refs, 1);
}

void client_drop(mr_client *c) {
    if (atomic_fetch_sub(&c->refs, 1) > 1)
        return;
    struct mailbox *m, *next;
    HASH_CLEAR(hh_id, c->mailboxes_by_id);
    HASH_CLEAR(hh_id, c->aliases_by_id);
    HASH_CLEAR(hh_lookup, c->lookups);
    HASH_ITER(hh, c->mailboxes, m, next) {
        HASH_DEL(c->mailboxes, m);
        mailbox_free(m);
    }
    heap_free(&c->timers);
    at_limit_free(c);
    router_free(c);
    free(c->replies);
    free(c->completions.items);
    connector_free(&c->connector);
    credentials_free(&c->credentials);
    pthread_cond_destroy(&c->changed);
    pthread_cond_destroy(&c->returned);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

void client_kick(mr_client *c) {
    if (c->kicked || c->ended)
        return;
    c->kicked = true;
    loop_post(c->loop, &c->kick);
}

void client_wake(mr_client *c, usec_t at) {
    if (at >= c->wake_at)
        return;
    c->wake_at = at;
    if (!client_in_turn(c))
        client_kick(c);
}

static void timer_advance(mr_client *c, struct heap_node *timer, usec_t at) {
    if (at == USEC_NEVER || (timer->place && timer->key <= at))
        return;
    heap_put(&c->timers, timer, at);
    client_wake(c, at);
}

void mailbox_wake(struct mailbox *m, usec_t at) {
    m->timer.kind = TIMER_OF_MAILBOX;
    timer_advance(m->client, &m->timer, at);
}

void consumer_wake(mr_consumer *k, usec_t at) {
    k->timer.kind = TIMER_OF_CONSUMER;
    if (k->state != CONSUMER_ENDED)
        timer_advance(k->client, &k->timer, at);
}

uint64_t client_request(mr_client *c) {
    return ++c->request;
}

usec_t backoff_next(mr_client *c, usec_t *backoff, usec_t least, usec_t most) {
    *backoff = *backoff < least ? least : *backoff * 2 > most ? most : *backoff * 2;
    return *backoff / 2 + (usec_t)loop_random(c->loop, (uint64_t)*backoff / 2 + 1);
}

/* --- the thread ------------------------------------------------------------ */

static void on_kick(struct loop_event *event) {
    mr_client *c = (mr_client *)(void *)((char *)event - offsetof(mr_client, kick));
    client_lock(c);
    c->kicked = false;
    client_unlock(c);
}

static void on_timer(struct loop_timer *timer) {
    (void)timer; /* client_turn does the work */
}

/* One that asks for a tick at once may get it in the next turn. */
static void timers_run(mr_client *c, usec_t now) {
    struct heap_node *n;
    for (size_t left = c->timers.count; (n = heap_first(&c->timers)) && n->key <= now && left; left--) {
        heap_remove(&c->timers, n);
        if (n->kind == TIMER_OF_MAILBOX)
            mailbox_tick((struct mailbox *)(void *)((char *)n - offsetof(struct mailbox, timer)), now);
        else
            consumer_tick((mr_consumer *)(void *)((char *)n - offsetof(mr_consumer, timer)), now);
    }
    if (n)
        client_wake(c, n->key);
}

/* Run everything that is due. Each part calls client_wake for its next time. */
static void client_tick(mr_client *c, usec_t now) {
    c->wake_at = USEC_NEVER;
    session_tick(c, now);
    batch_sweep(c, now);
    router_tick(c, now);
    replies_tick(c, now);
    timers_run(c, now);
    calls_tick(c, now);
    flushes_check(c, now);
}

/* ---- callbacks of the program ---- */

void callback_push(mr_client *c, struct callback *b) {
    b->next = NULL;
    if (c->callbacks_last)
        c->callbacks_last->next = b;
    else
        c->callbacks = b;
    c->callbacks_last = b;
    c->callbacks_pushed++;
    c->completing += !b->notice;
}

struct callback *callback_copy(const struct callback *b) {
    return memcpy(xmalloc(sizeof *b), b, sizeof *b);
}

/* Call it without the lock. False: there were none. */
static bool callbacks_run(mr_client *c) {
    client_lock(c);
    struct callback *b = c->callbacks, *next;
    c->callbacks = c->callbacks_last = NULL;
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
        else if (b->target)
            entry_complete(c, &b->entry, NULL, error, b->target);
        else if (b->notice)
            notice_run(c, b->notice, &b->error);
        else if (b->replied)
            b->replied(b->ctx, b->reply, error);
        else
            b->done(b->ctx, error);
        if (b->consumer)
            consumer_drop(b->consumer);
        free(b->target);
        free(b);
    }
    client_lock(c);
    c->callbacks_done += count;
    c->completing -= count - notices;
    completions_end(c);
    client_unlock(c);
    return true;
}

static void client_turn(void *ctx, struct loop *loop) {
    mr_client *c = ctx;
    client_lock(c);
    if (c->ended) {
        client_unlock(c);
        return;
    }
    usec_t now = loop_now(loop);
    if (now >= c->wake_at)
        client_tick(c, now);
    bool visits = sites_refuse(c);
    if (session_is_open(c) && !visits) {
        router_pump(c, now);
        sender_pump(c, now);
    } else if (c->refused.code) {
        session_fail_all(c, c->refused.code, c->refused.text);
    }
    consumers_pump(c, now);
    if (session_is_open(c)) {
        calls_pump(c, now); /* a request sees what consumers did before it */
        session_turn(c, now);
    }
    drain_check(c, now);
    usec_t next = c->consumers_dirty && now < c->acks_at && c->acks_at < c->wake_at ? c->acks_at : c->wake_at;
    if (c->timer.at != next || !loop_timer_started(&c->timer))
        loop_timer_start(loop, &c->timer, next);
    client_unlock(c);
    batch_free_done(c);
    callbacks_run(c);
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
    c->ended = true;
    if (!c->sites.refusal[0]) {
        router_report(c, USEC_NEVER);
        mailboxes_leave(c);
    }
    session_end(c);
    connector_forget(&c->connector);
    client_unlock(c);
    loop_timer_stop(c->loop, &c->timer);
    batch_free_done(c);
    while (callbacks_run(c)) { /* the last message may end a flush */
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
    c->stopped = true;
    c->lingers = !drained;
    pthread_cond_broadcast(&c->changed);
    client_unlock(c);
    if (!drained && loop_drain(c->loop, CLIENT_LINGER_USEC))
        client_loop_free(c); /* otherwise one of nng's threads still uses a part of it; it is never freed */
    client_drop(c);
    return NULL;
}

static int thread_start(mr_client *c, mr_error *error) {
    fork_hold();
    c->loop = loop_try_new(&(struct loop_options){.turn = client_turn, .ctx = c});
    int cause = errno;
    if (c->loop)
        loop_closes_on_fork(c->loop, true);
    fork_release();
    if (!c->loop)
        return error_set(error, MR_EIO, TEXT_NO_FD, strerror(cause));
    client_lock(c); /* until c->thread is set */
    int rc = thread_spawn(client_thread, c, &c->thread);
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
    c->notice = o->notice;
    c->notice_ctx = o->ctx;
    c->buffer_max = o->buffer_bytes ? o->buffer_bytes : CLIENT_BUFFER_BYTES_DEFAULT;
    c->any_id = o->flags & MR_CLIENT_ANY_ID;
    c->sites.any = o->flags & MR_CLIENT_ANY_SITE;
    if (o->site && name_check("site", o->site, error) != MR_OK)
        return MR_EINVALID;
    name_copy(c->sites.wanted, o->site ? o->site : "");
    if (o->name)
        utf8_copy(c->name, sizeof c->name, o->name);
    else
        snprintf(c->name, sizeof c->name, "%s-%d", program_invocation_short_name, (int)getpid());
    const char *servers = o->servers ? o->servers : getenv("MAILROOM_SERVER");
    char *named = NULL;
    int code = credentials_open(c, o->credentials, o->credentials_text, &named, error);
    if (code != MR_OK)
        return code;
    if (!servers || !*servers)
        servers = named ? named : "127.0.0.1";
    code = connector_init(&c->connector, servers, error);
    free(named);
    return code;
}

static mr_client *client_new(void) {
    mr_client *c = xcalloc(1, sizeof *c);
    atomic_init(&c->refs, 1);
    CHECK(pthread_mutex_init(&c->lock, NULL) == 0);
    steady_cond_init(&c->changed);
    steady_cond_init(&c->returned);
    c->kick.fire = on_kick;
    c->timer.fire = on_timer;
    c->wake_at = USEC_NEVER;
    snprintf(c->trouble, sizeof c->trouble, "not connected yet");
    return c;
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
    mr_client *c = client_new();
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

int mr_client_wait(mr_client *c, int64_t timeout_ms, mr_error *error) {
    usec_t deadline;
    int code = client_poll_start(c, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    client_lock(c);
    while (!session_is_open(c) && !c->refused.code && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    if (c->refused.code)
        code = error_from(error, &c->refused);
    else if (!session_is_open(c))
        code = error_set(error, MR_ETIMEOUT, TEXT_TIMED_OUT, waiting_for(c, NULL));
    client_unlock(c);
    return code;
}

size_t mr_client_message_limit(mr_client *c) {
    if (client_check(c, NULL) != MR_OK)
        return 0;
    client_lock(c);
    size_t limit = session_is_open(c) ? c->session->message_bytes : 0;
    client_unlock(c);
    return limit;
}

int mr_client_blocked(mr_client *c) {
    if (client_check(c, NULL) != MR_OK)
        return MR_OK;
    client_lock(c);
    if (c->blocked && clock_now() >= c->blocked_until)
        c->blocked = MR_OK;
    int code = c->blocked;
    client_unlock(c);
    return code;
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
    publish_fail_all(c, MR_ECANCELLED, TEXT_CLOSED);
    calls_fail_all(c, MR_ECANCELLED, TEXT_CLOSED);
    consumers_abort(c, MR_ECANCELLED, TEXT_CLOSED);
    consumers_close(c);
    c->closed = true;
    loop_stop(c->loop);
    deadline = clock_now() + CLIENT_GRACE_USEC;
    while (!c->stopped && steady_wait(&c->changed, &c->lock, deadline)) {
    }
    bool stopped = c->stopped && !c->lingers;
    c->notice = NULL;
    client_unlock(c);
    if (stopped)
        pthread_join(c->thread, NULL);
    else
        pthread_detach(c->thread); /* a callback or a link holds it up; what it uses lives until then */
    client_drop(c);
    return code;
}
