// SPDX-License-Identifier: Apache-2.0
/* The methods about exchanges and bindings. front/declare.h has the rules. */
#include <stdlib.h>

#include "amqp/v091/channel.h"
#include "base/xalloc.h"

typedef bool exchange_rule(struct declarer *d, struct exchange_request *x);

struct change {
    struct call call;
    amqp_method_number_t ok; /* the reply; 0: the client wants none */
    exchange_rule *rule;
    struct exchange_request request;
    amqp_pool_t pool;
};

/* On a worker thread. */
static void run(struct call *call) {
    struct change *x = (struct change *)call;
    x->rule(&call->by, &x->request);
}

static void send_reply(struct channel *ch, struct call *call) {
    const struct change *x = (struct change *)call;
    if (x->ok)
        channel_ok(ch, x->ok);
}

static void release(struct call *call) {
    empty_amqp_pool(&((struct change *)call)->pool);
}

/* The functions that fill it may fail the channel or its declarer; `start` then frees it. */
static struct change *change_new(struct channel *ch, amqp_method_number_t method, amqp_method_number_t ok,
                                 amqp_bytes_t exchange) {
    struct change *x = xcalloc(1, sizeof *x);
    x->call = (struct call){.method = method,
                            .run = run,
                            .reply = send_reply,
                            .release = release,
                            .by = channels_declarer(ch->all)};
    x->ok = ok;
    init_amqp_pool(&x->pool, AMQP_FRAME_MIN_SIZE);
    channel_name(ch, method, exchange, x->request.exchange.declared);
    return x;
}

static void start(struct channel *ch, struct change *x, exchange_rule *rule) {
    x->rule = rule;
    x->call.awaited = x->ok != 0;
    x->call.patient = rule == declare_exchange || rule == declare_binding;
    if (x->call.by.code)
        channel_fail(ch, x->call.by.code, x->call.method, "%s", x->call.by.error.text);
    bool is_done = !ch->closing && rule == declare_exchange && exchange_is_repeated(&x->call.by, &x->request);
    if (is_done)
        send_reply(ch, &x->call);
    if (is_done || ch->closing) {
        release(&x->call);
        free(x);
    } else {
        call_start(ch->all, ch, &x->call);
    }
}

void exchange_declare(struct channel *ch, const amqp_exchange_declare_t *m) {
    struct change *x = change_new(ch, AMQP_EXCHANGE_DECLARE_METHOD,
                                  m->nowait ? 0 : AMQP_EXCHANGE_DECLARE_OK_METHOD, m->exchange);
    exchange_read(&x->call.by, m, &x->pool, &x->request);
    start(ch, x, declare_exchange);
}

void exchange_delete(struct channel *ch, const amqp_exchange_delete_t *m) {
    struct change *x = change_new(ch, AMQP_EXCHANGE_DELETE_METHOD,
                                  m->nowait ? 0 : AMQP_EXCHANGE_DELETE_OK_METHOD, m->exchange);
    x->request.if_unused = m->if_unused;
    start(ch, x, delete_exchange);
}

/* The fields that the four methods have in common. */
struct binding_method {
    amqp_bytes_t exchange, target, key;
    const amqp_table_t *arguments;
    amqp_method_number_t ok;
};

static struct binding_method binding_of(amqp_method_number_t method, const void *fields) {
    const amqp_queue_bind_t *qb = fields;
    const amqp_queue_unbind_t *qu = fields;
    const amqp_exchange_bind_t *xb = fields;
    const amqp_exchange_unbind_t *xu = fields;
    switch (method) {
    case AMQP_QUEUE_BIND_METHOD:
        return (struct binding_method){qb->exchange, qb->queue, qb->routing_key, &qb->arguments,
                                       qb->nowait ? 0 : AMQP_QUEUE_BIND_OK_METHOD};
    case AMQP_QUEUE_UNBIND_METHOD:
        return (struct binding_method){qu->exchange, qu->queue, qu->routing_key, &qu->arguments,
                                       AMQP_QUEUE_UNBIND_OK_METHOD};
    case AMQP_EXCHANGE_BIND_METHOD:
        return (struct binding_method){xb->source, xb->destination, xb->routing_key, &xb->arguments,
                                       xb->nowait ? 0 : AMQP_EXCHANGE_BIND_OK_METHOD};
    default:
        return (struct binding_method){xu->source, xu->destination, xu->routing_key, &xu->arguments,
                                       xu->nowait ? 0 : AMQP_EXCHANGE_UNBIND_OK_METHOD};
    }
}

void exchange_binding(struct channel *ch, amqp_method_number_t method, const void *fields) {
    struct binding_method m = binding_of(method, fields);
    struct change *x = change_new(ch, method, m.ok, m.exchange);
    struct exchange_request *r = &x->request;
    r->to_exchange = method >> 16 != AMQP_QUEUE_CLASS;
    if (r->to_exchange)
        channel_name(ch, method, m.target, r->other.declared);
    else
        channel_queue(ch, method, m.target, r->queue.name);
    /* without a queue and a key, the last declared queue stands for both */
    channel_name(ch, method, m.target.len || m.key.len ? m.key : bytes_text(ch->queue), r->key);
    binding_read(&x->call.by, m.arguments, &x->pool, r);
    bool binds = method == AMQP_QUEUE_BIND_METHOD || method == AMQP_EXCHANGE_BIND_METHOD;
    start(ch, x, binds ? declare_binding : delete_binding);
}
