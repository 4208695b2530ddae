// SPDX-License-Identifier: Apache-2.0
/*
 * How a method waits for the cluster without blocking the loop: it runs as a call on a worker thread, or its
 * rest runs when the connection's earlier publishes, requeues and cancellations have taken effect.
 */
#include <stdlib.h>

#include <utlist.h>

#include "amqp/v091/mailboxes.h"
#include "base/xalloc.h"

#define STEPS_USEC (15 * USEC_S) /* calls have the client library's deadline, and publishes have none */

/* ---- calls ---- */

struct declarer channels_declarer(const struct channels *a) {
    struct connection *c = a->connection;
    return (struct declarer){.client = c->client,
                             .user = c->user,
                             .peer = c->stream.peer,
                             .vhost = c->vhost,
                             .prefix = a->prefix,
                             .unbound = &c->unbound};
}

static void run_call(struct job *job) {
    struct call *call = (struct call *)job;
    char method[FRAMING_NAME_BYTES];
    call->by.action = call->method ? framing_method_name(call->method, method) : NULL;
    call->run(call);
    call->by.action = NULL;
}

/* Publishers often declare first, and must not lose their channel there either. */
static bool run_again(struct call *call) {
    const struct connection *c = call->all->connection;
    int code = call->by.error.code;
    if (!call->patient || c->closing || c->stream.left || call->all->phase != PHASE_OPENED ||
        (code != MR_ETIMEOUT && code != MR_EUNKNOWN) || connection_is_overdue(c))
        return false;
    mr_error before = call->by.error;
    call->by.error.code = MR_OK;
    if (jobs_add(c->server->jobs, &call->job))
        return true;
    call->by.error = before;
    return false;
}

static void on_called(struct loop_event *event) {
    struct call *call = (struct call *)event;
    struct channels *a = call->all;
    struct connection *c = a->connection;
    struct channel *ch = call->channel;
    if (run_again(call))
        return;
    a->calls = false;
    if (ch && !c->closing && a->phase == PHASE_OPENED && !ch->closing) {
        if (!call->by.error.code)
            call->reply(ch, call);
        else if (call->by.code == AMQP_NOT_IMPLEMENTED) /* the standard makes it an error of the connection */
            channels_fail(a, call->by.code, call->method, "%s", call->by.error.text);
        else if (call->by.code)
            channel_fail(ch, call->by.code, call->method, "%s", call->by.error.text);
        else
            channel_refuse(ch, call->method, &call->by.error);
    }
    if (call->release)
        call->release(call);
    free(call);
    if (c->closing)
        channels_release(a);
    connection_dirty(c);
    connection_drop(c);
}

void call_start(struct channels *a, struct channel *ch, struct call *call) {
    struct connection *c = a->connection;
    call->job = (struct job){.event.fire = on_called, .run = run_call};
    call->all = a;
    call->channel = ch;
    call->by = channels_declarer(a);
    call->by.owns = owned_queue_find;
    a->calls = true;
    connection_keep(c);
    /* It may have repeated the call at another node long ago, and must not see a later effect. */
    bool given_up = call->awaited && c->stream.left;
    if (given_up || !jobs_add(c->server->jobs, &call->job)) {
        declare_fail(&call->by, AMQP_RESOURCE_ERROR,
                     given_up ? "the client has closed its connection" : "too many requests are in progress");
        loop_post(c->server->loop, &call->job.event);
    }
}

/* ---- steps ---- */

static void on_step(struct loop_event *event) {
    struct step *s = (struct step *)event;
    struct channels *a = s->connection->state;
    if (s->awaited) {
        DL_DELETE(a->steps, s);
        /* a message that has gone with its queue needs no settlement */
        a->step_failed |= s->error.code && s->error.code != MR_ENOTFOUND && s->error.code != MR_ECANCELLED;
    }
    mr_consumer_close_async(s->orphan);
    if (s->subscriber) {
        s->subscriber->fetching = NULL;
        if (s->fetched)
            s->fetched(s->subscriber, s->ready, s->error.code ? &s->error : NULL);
    }
    connection_dirty(s->connection);
    connection_drop(s->connection);
    free(s);
}

static struct step *step_new(struct channels *a) {
    struct step *s = xcalloc(1, sizeof *s);
    s->event.fire = on_step;
    s->connection = a->connection;
    s->awaited = true;
    DL_APPEND(a->steps, s);
    connection_keep(a->connection);
    return s;
}

/* On any thread. */
static void post_fetched(void *step, uint64_t ready, const mr_error *error) {
    struct step *s = step;
    s->ready = ready;
    if (error)
        s->error = *error;
    loop_post(s->connection->server->loop, &s->event);
}

static void post_settled(void *step, int result, const mr_error *error) {
    static const mr_error late = {.code = MR_ETOOLATE};
    post_fetched(step, 0, result == MR_SETTLE_TOO_LATE ? &late : error);
}

void step_settle(struct channels *a, mr_message *message, int kind) {
    struct step *s = step_new(a);
    mr_error error;
    if (proxy_settle(message, kind, 0, NULL, post_settled, s, &error) != MR_OK)
        post_fetched(s, 0, &error);
}

void step_fetch(struct subscriber *k, uint32_t most,
                void (*fetched)(struct subscriber *k, uint64_t ready, const mr_error *error)) {
    struct step *s = k->fetching = step_new(k->channel->all);
    mr_error error;
    s->subscriber = k;
    s->fetched = fetched;
    if (mr_consumer_fetch_async(k->consumer, most, MR_TIMEOUT_DEFAULT, post_fetched, s, &error) != MR_OK)
        post_fetched(s, 0, &error);
}

void steps_abandon(struct channels *a) {
    for (; a->steps; a->steps = a->steps->next) {
        a->steps->awaited = false;
        a->step_failed = true;
    }
}

/* ---- the rest of a method ---- */

bool channels_settled(const struct channels *a) {
    return connection_published(a->connection) && !a->steps && !a->calls && !a->settling;
}

void channels_then(struct channels *a, struct channel *ch, channel_rest rest) {
    if (channels_settled(a)) {
        rest(a, ch);
        return;
    }
    a->rest = rest;
    a->rest_channel = ch;
    a->rest_until = loop_now(a->connection->server->loop) + STEPS_USEC;
    connection_wake(a->connection, a->rest_until);
}

void channels_await(struct channels *a, struct channel *ch, channel_rest rest) {
    channels_then(a, ch, rest);
    a->rest_until = USEC_NEVER;
}

void channel_then(struct channel *ch, channel_rest rest) {
    basic_publish_turn(ch);
    if (!ch->publications) {
        rest(ch->all, ch);
        return;
    }
    ch->rest = rest;
    ch->all->resting++;
}

void channel_check_rest(struct channel *ch) {
    if (ch->rest && !ch->publications)
        DUE_ADD(ch->all->rested, ch, rested);
}

channel_rest channel_take_rest(struct channel *ch) {
    channel_rest rest = ch->rest;
    DUE_REMOVE(ch->all->rested, ch, rested);
    ch->all->resting -= rest != NULL;
    ch->rest = NULL;
    return rest;
}

static void resume_connection(struct channels *a) {
    channel_rest rest = a->rest;
    if (!rest)
        return;
    if (loop_now(a->connection->server->loop) >= a->rest_until)
        steps_abandon(a);
    else if (a->rest_until != USEC_NEVER)
        connection_wake(a->connection, a->rest_until);
    if (!channels_settled(a))
        return;
    a->rest = NULL;
    if (a->phase != PHASE_CLOSED && !(a->rest_channel && a->rest_channel->closing))
        rest(a, a->rest_channel);
}

void channels_resume(struct channels *a) {
    if (a->committing)
        tx_commit(a->committing);
    if (a->committing)
        return;
    resume_connection(a);
    while (a->rested && !a->rest && !a->calls && !a->waits && a->phase == PHASE_OPENED) {
        struct channel *ch = a->rested;
        channel_take_rest(ch)(a, ch);
    }
}
