// SPDX-License-Identifier: Apache-2.0
/*
 * queue.declare, queue.delete and queue.purge. A declaration creates the mailbox if it is missing. An
 * existing one keeps its settings, so that programs can use mailboxes that an operator has created.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/arguments.h"
#include "amqp/v091/mailboxes.h"
#include "base/log.h"
#include "base/xalloc.h"

enum { DECLARE_ATTEMPTS = 8 /* others may create and delete the mailbox meanwhile */ };

/* A method about a queue, on a worker thread. */
struct request {
    struct call call;
    struct queue_mailbox queue;
    mr_settings settings;
    bool passive, exclusive, server_named, nowait, if_unused, if_empty;
    struct queue_counts counts;
};

/* ---- on a worker thread ---- */

/* Release 0.1 gave durability none and one replica to each queue that was to end by itself. */
static bool was_temporary(const struct request *r) {
    const mr_settings *has = &r->queue.settings;
    return !has->declared_name[0] && has->replicas == 1 &&
           (r->exclusive || r->settings.auto_delete || r->settings.expires_ms);
}

static bool compare(struct request *r) {
    const struct queue_mailbox *q = &r->queue;
    const struct connection *c = r->call.all->connection;
    if (r->settings.durability == MR_SYNCED && q->settings.durability == MR_NONE && !was_temporary(r)) {
        call_fail(&r->call, AMQP_PRECONDITION_FAILED,
                  "inequivalent arg 'durable' for queue '%s' in vhost '%s': received 'true' but current is "
                  "'false' (durability none)",
                  q->name, c->vhost);
        return false;
    }
    const char *differs = arguments_mismatch(&r->settings, &q->settings);
    if (!differs && r->exclusive != (q->owned != NULL))
        differs = "exclusive";
    if (differs)
        log_event(
            LOG_WARN, EVENT_DECLARE_MISMATCH, q->mailbox,
            "user '%s' declared queue '%s' with another value of '%s'; mailbox %s keeps its settings and "
            "durability %s",
            c->user, q->name, differs, q->mailbox, mr_durability_name(q->settings.durability));
    return true;
}

static void declare(struct request *r) {
    struct call *call = &r->call;
    struct queue_mailbox *q = &r->queue;
    /* a responder may ask whether its caller still waits */
    bool replies = bytes_start_with(bytes_text(q->name), QUEUE_REPLY_TO);
    if (!queue_resolve(call, q))
        return;
    if (q->exists) {
        if (replies || (queue_unlocked(call, q) && (r->passive || compare(r))))
            queue_count(call, q, &r->counts);
        if (call->error.code == MR_EDENIED && replies) { /* it exists, and only its user may look at it */
            call->error.code = MR_OK;
            r->counts.consumers = 1;
        }
    } else if (r->passive || replies) {
        call_not_found(call, "queue", q->name);
    } else if (!r->server_named && bytes_start_with(bytes_text(q->name), "amq.")) {
        call_fail(call, AMQP_ACCESS_REFUSED, "queue name '%s' contains reserved prefix 'amq.*'", q->name);
    } else if (queue_create(call, q, &r->settings, r->exclusive) && q->owned) {
        LL_PREPEND(call->all->owned, q->owned);
    }
    if (call->error.code || !q->subscription[0] || r->counts.subscribed)
        return;
    if (!r->passive)
        mr_subscription_create(call->client, q->mailbox, q->subscription, MR_FROM_NEW, 0, MR_TIMEOUT_DEFAULT,
                               &call->error);
    else if (!r->counts.incomplete)
        call_not_found(call, "queue", q->name);
}

static void run_declare(struct call *call) {
    int attempts = 0;
    do
        declare((struct request *)call);
    while ((call->error.code == MR_EEXISTS || call->error.code == MR_ENOTFOUND) &&
           ++attempts < DECLARE_ATTEMPTS);
}

static bool may_delete(struct request *r) {
    const struct queue_counts *n = &r->counts;
    const char *obstacle = NULL;
    if (r->if_empty && (n->ready || n->delayed || n->scheduled))
        obstacle = "not empty";
    else if (r->if_unused && n->consumers)
        obstacle = "in use";
    else if ((r->if_empty || r->if_unused) && n->incomplete)
        obstacle = "has no leader that could count its messages and consumers";
    if (obstacle)
        call_fail(&r->call, AMQP_PRECONDITION_FAILED, "queue '%s' in vhost '%s' %s", r->queue.name,
                  r->call.all->connection->vhost, obstacle);
    return !obstacle;
}

static void run_delete(struct call *call) {
    struct request *r = (struct request *)call;
    struct queue_mailbox *q = &r->queue;
    if (queue_resolve(call, q) && q->exists && queue_unlocked(call, q) && queue_count(call, q, &r->counts) &&
        may_delete(r)) {
        if (q->subscription[0])
            mr_subscription_delete(call->client, q->mailbox, q->subscription, MR_TIMEOUT_DEFAULT,
                                   &call->error);
        else if (mr_mailbox_delete(call->client, q->mailbox, MR_TIMEOUT_DEFAULT, &call->error) == MR_OK)
            queue_forget(call, q);
    }
    if (call->error.code == MR_ENOTFOUND) /* deleting is idempotent, like in RabbitMQ */
        call->error.code = MR_OK;
}

static void run_purge(struct call *call) {
    struct request *r = (struct request *)call;
    char address[ROUTE_ADDRESS_BYTES];
    if (!queue_open(call, &r->queue))
        return;
    route_address(call->all->prefix, r->queue.name, address);
    mr_mailbox_purge_ready(call->client, address, MR_TIMEOUT_DEFAULT, &r->counts.ready, &call->error);
}

/* ---- on the loop ---- */

static void send_reply(struct channel *ch, struct call *call) {
    const struct request *r = (struct request *)call;
    uint32_t messages = framing_count(r->counts.ready + r->counts.delayed);
    amqp_queue_declare_ok_t declared = {
        .queue = bytes_text(r->queue.name), .message_count = messages, .consumer_count = r->counts.consumers};
    amqp_queue_delete_ok_t deleted = {.message_count = messages};
    amqp_queue_purge_ok_t purged = {.message_count = messages};
    if (r->nowait)
        return;
    if (call->method == AMQP_QUEUE_DECLARE_METHOD)
        channel_send(ch, AMQP_QUEUE_DECLARE_OK_METHOD, &declared);
    else if (call->method == AMQP_QUEUE_DELETE_METHOD)
        channel_send(ch, AMQP_QUEUE_DELETE_OK_METHOD, &deleted);
    else
        channel_send(ch, AMQP_QUEUE_PURGE_OK_METHOD, &purged);
}

static void start(struct channel *ch, const struct request *r) {
    struct request *own = xmalloc(sizeof *own);
    *own = *r;
    own->call.reply = send_reply;
    own->call.awaited = !r->nowait;
    call_start(ch->all, ch, &own->call);
}

/* False: the channel has failed. */
static bool read_settings(struct channel *ch, const amqp_queue_declare_t *m, struct request *r) {
    struct wrong_argument wrong = arguments_read(m, ch->all->prefix, &r->settings);
    if (field_equals(table_get(&m->arguments, "x-queue-type"), "stream"))
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, r->call.method,
                     "queue '%s': streams are not supported, use a mailbox with --retain and subscriptions",
                     r->queue.name);
    else if (wrong.name)
        channel_fail(ch, AMQP_PRECONDITION_FAILED, r->call.method,
                     "invalid arg '%s' for queue '%s' in vhost '%s': expected %s", wrong.name, r->queue.name,
                     ch->all->connection->vhost, wrong.expected);
    return !ch->closing;
}

void queue_declare(struct channel *ch, const amqp_queue_declare_t *m) {
    struct request r = {.call = {.method = AMQP_QUEUE_DECLARE_METHOD,
                                 .patient = !m->exclusive,
                                 .run = run_declare},
                        .passive = m->passive,
                        .exclusive = m->exclusive,
                        .server_named = !m->queue.len && !m->passive,
                        .nowait = m->nowait};
    if (r.server_named)
        queue_generate_name(ch, QUEUE_NAMED, r.queue.name);
    else if (!channel_queue(ch, r.call.method, m->queue, r.queue.name))
        return;
    memcpy(ch->queue, r.queue.name, sizeof ch->queue);
    if (bytes_equal(m->queue, CONTENT_REPLY_TO)) {
        r.counts.consumers = 1;
        send_reply(ch, &r.call);
    } else if (m->passive || read_settings(ch, m, &r)) {
        start(ch, &r);
    }
}

void queue_delete(struct channel *ch, const amqp_queue_delete_t *m) {
    struct request r = {.call = {.method = AMQP_QUEUE_DELETE_METHOD, .run = run_delete},
                        .nowait = m->nowait,
                        .if_unused = m->if_unused,
                        .if_empty = m->if_empty};
    if (channel_queue(ch, r.call.method, m->queue, r.queue.name))
        start(ch, &r);
}

void queue_purge(struct channel *ch, const amqp_queue_purge_t *m) {
    struct request r = {.call = {.method = AMQP_QUEUE_PURGE_METHOD, .run = run_purge}, .nowait = m->nowait};
    if (channel_queue(ch, r.call.method, m->queue, r.queue.name))
        start(ch, &r);
}
