// SPDX-License-Identifier: Apache-2.0
/* queue.declare, queue.delete and queue.purge. front/declare.h has the rules. */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v091/mailboxes.h"
#include "base/xalloc.h"

/* A method about a queue. */
struct request {
    struct call call;
    struct queue_request q;
    amqp_pool_t pool;
    bool nowait;
    bool by_alias; /* the client has named an address of direct reply-to by its alias */
};

/* ---- on a worker thread ---- */

static void run_declare(struct call *call) {
    struct queue_request *q = &((struct request *)call)->q;
    declare_queue(&call->by, q);
    struct owned_queue *owned = owned_queue_take(q);
    if (owned)
        LL_PREPEND(call->all->owned, owned);
}

static void run_delete(struct call *call) {
    struct queue_request *q = &((struct request *)call)->q;
    if (delete_queue(&call->by, q) && q->deleted && !q->queue.subscription[0])
        owned_queue_forget(call);
}

static void run_purge(struct call *call) {
    purge_queue(&call->by, &((struct request *)call)->q);
}

/* ---- on the loop ---- */

static void send_reply(struct channel *ch, struct call *call) {
    struct request *r = (struct request *)call;
    uint32_t messages = framing_count(r->q.counts.messages);
    amqp_queue_declare_ok_t declared = {.queue = bytes_text(r->q.queue.name),
                                        .message_count = messages,
                                        .consumer_count = r->q.counts.consumers};
    amqp_queue_delete_ok_t deleted = {.message_count = messages};
    amqp_queue_purge_ok_t purged = {.message_count = messages};
    if (r->nowait)
        return;
    if (r->by_alias)
        properties_alias_key(&declared.queue, &r->pool);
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

static void release_declaration(struct call *call) {
    empty_amqp_pool(&((struct request *)call)->pool);
}

void queue_declare(struct channel *ch, const amqp_queue_declare_t *m) {
    struct request r = {.call = {.method = AMQP_QUEUE_DECLARE_METHOD,
                                 .patient = !m->exclusive,
                                 .run = run_declare,
                                 .release = release_declaration},
                        .q.server_named = !m->queue.len && !m->passive,
                        .by_alias = route_name_is_generated(QUEUE_REPLY_ALIAS, m->queue.bytes, m->queue.len),
                        .nowait = m->nowait};
    struct declarer reader = channels_declarer(ch->all);
    if (r.q.server_named)
        queue_generate_name(ch, QUEUE_NAMED, r.q.queue.name);
    else if (!channel_queue(ch, r.call.method, m->queue, r.q.queue.name))
        return;
    memcpy(ch->queue, r.q.queue.name, sizeof ch->queue);
    init_amqp_pool(&r.pool, AMQP_FRAME_MIN_SIZE);
    if (bytes_equal(m->queue, CONTENT_REPLY_TO)) {
        r.q.counts.consumers = 1;
        send_reply(ch, &r.call);
    } else if (queue_read(&reader, m, &r.pool, &r.q)) {
        start(ch, &r);
    } else {
        release_declaration(&r.call);
        channel_fail(ch, reader.code, r.call.method, "%s", reader.error.text);
    }
}

void queue_delete(struct channel *ch, const amqp_queue_delete_t *m) {
    struct request r = {.call = {.method = AMQP_QUEUE_DELETE_METHOD, .run = run_delete},
                        .q = {.if_unused = m->if_unused, .if_empty = m->if_empty},
                        .nowait = m->nowait};
    if (channel_queue(ch, r.call.method, m->queue, r.q.queue.name))
        start(ch, &r);
}

void queue_purge(struct channel *ch, const amqp_queue_purge_t *m) {
    struct request r = {.call = {.method = AMQP_QUEUE_PURGE_METHOD, .run = run_purge}, .nowait = m->nowait};
    if (channel_queue(ch, r.call.method, m->queue, r.q.queue.name))
        start(ch, &r);
}
