// SPDX-License-Identifier: Apache-2.0
/*
 * Declaring and deleting exchanges, and their bindings. The client library routes the messages. Its calls
 * return when all nodes use the change, so messages that are published after the reply follow it.
 */
#include <stdlib.h>
#include <string.h>

#include "amqp/arguments.h"
#include "amqp/v091/mailboxes.h"
#include "base/log.h"
#include "base/xalloc.h"

struct exchange_name {
    char declared[CHANNEL_TEXT_BYTES], stored[MR_NAME_BYTES_MAX + 1];
};

/* A method about an exchange, on a worker thread. */
struct change {
    struct call call;
    amqp_method_number_t ok;              /* the reply; 0: the client wants none */
    struct exchange_name exchange, other; /* `other` is the target of a binding */
    mr_exchange_options options;
    bool if_unused;
    mr_binding_options binding;
    struct queue_mailbox queue;
    char key[CHANNEL_TEXT_BYTES];
    amqp_pool_t pool; /* for the texts of `options` and `binding` */
};

/* ---- on a worker thread ---- */

static bool exists(struct call *call, const struct exchange_name *name) {
    mr_exchange_options options = {.struct_size = sizeof options, .name = name->stored, .passive = 1};
    if (mr_exchange_declare(call->client, &options, MR_TIMEOUT_DEFAULT, &call->error) == MR_ENOTFOUND)
        call_not_found(call, "exchange", name->declared);
    return call->error.code == MR_OK;
}

static const mr_exchange *find(const mr_exchange_list *list, const char *name) {
    for (size_t i = 0; list && i < list->count; i++)
        if (strcmp(list->exchanges[i]->name, name) == 0)
            return list->exchanges[i];
    return NULL;
}

/* An operator may have given it an alternate that the program does not know, as RabbitMQ's policies do. */
static void on_mismatch(struct change *x) {
    const mr_exchange_options *o = &x->options;
    const struct connection *c = x->call.all->connection;
    const mr_exchange_list *list = NULL;
    mr_error cause = x->call.error;
    const mr_binding_options none = {.struct_size = sizeof none, .exchange = o->name};
    if (mr_binding_find(x->call.client, &none, MR_TIMEOUT_DEFAULT, &list, &x->call.error) != MR_OK)
        return;
    const mr_exchange *has = find(list, o->name);
    const char *differs = o->alternate ? "alternate-exchange" : NULL;
    if (!has || has->type != o->type || has->delayed != o->delayed)
        differs = "type";
    else if (has->internal != o->internal)
        differs = "internal";
    if (differs)
        call_fail(&x->call, AMQP_PRECONDITION_FAILED,
                  "inequivalent arg '%s' for exchange '%s' in vhost '%s': %s", differs, x->exchange.declared,
                  c->vhost, cause.text);
    else
        log_event(LOG_WARN, EVENT_DECLARE_MISMATCH, o->name,
                  "user '%s' declared exchange '%s' without its alternate, which it keeps", c->user, o->name);
    mr_info_free(list);
}

static void run_declare(struct call *call) {
    struct change *x = (struct change *)call;
    const char *name = x->exchange.declared;
    if (x->options.passive) {
        exists(call, &x->exchange);
    } else if (bytes_start_with(bytes_text(name), "amq.") && !exists(call, &x->exchange)) {
        if (call->code)
            call_fail(call, AMQP_ACCESS_REFUSED, "exchange name '%s' contains reserved prefix 'amq.*'", name);
    } else if (mr_exchange_declare(call->client, &x->options, MR_TIMEOUT_DEFAULT, &call->error) ==
               MR_EEXISTS) {
        on_mismatch(x);
    }
}

static void run_delete(struct call *call) {
    struct change *x = (struct change *)call;
    int code = (x->if_unused ? mr_exchange_delete_unused : mr_exchange_delete)(call->client, x->exchange.stored,
                                                                               MR_TIMEOUT_DEFAULT, &call->error);
    if (code == MR_ENOTFOUND) /* deleting is idempotent, like in RabbitMQ */
        call->error.code = MR_OK;
    else if (code == MR_EEXISTS)
        call_fail(call, AMQP_PRECONDITION_FAILED, "exchange '%s' in vhost '%s' in use", x->exchange.declared,
                  call->all->connection->vhost);
}

/* Only the bindings of a headers exchange keep their arguments. So those of release 0.1, which stored none,
 * are found again. */
static int change_binding(struct change *x,
                          int (*change)(mr_client *, const mr_binding_options *, int64_t, mr_error *)) {
    const mr_exchange_list *list = NULL;
    amqp_bytes_t name = bytes_text(x->exchange.declared);
    if ((x->binding.headers_count || x->binding.match_any) &&
        mr_binding_find(x->call.client, &x->binding, MR_TIMEOUT_DEFAULT, &list, &x->call.error) != MR_OK)
        return x->call.error.code;
    const mr_exchange *exchange = find(list, x->exchange.stored);
    if (exchange ? exchange->type != MR_EXCHANGE_HEADERS
                 : bytes_equal(name, "amq.direct") || bytes_equal(name, "amq.fanout") ||
                       bytes_equal(name, "amq.topic")) {
        x->binding.headers_count = 0;
        x->binding.match_any = 0;
    }
    mr_info_free(list);
    return change(x->call.client, &x->binding, MR_TIMEOUT_DEFAULT, &x->call.error);
}

static void run_bind(struct call *call) {
    struct change *x = (struct change *)call;
    bool to_queue = !x->binding.to_exchange;
    if (to_queue && !(queue_resolve(call, &x->queue) && queue_unlocked(call, &x->queue)))
        return;
    bool missing = (to_queue && !x->queue.exists) || change_binding(x, mr_binding_add) == MR_ENOTFOUND;
    if (missing && exists(call, &x->exchange))
        call_not_found(call, to_queue ? "queue" : "exchange", to_queue ? x->queue.name : x->other.declared);
}

static void run_unbind(struct call *call) {
    struct change *x = (struct change *)call;
    if (!x->binding.to_exchange &&
        !(queue_resolve(call, &x->queue) && x->queue.exists && queue_unlocked(call, &x->queue)))
        return;
    if (change_binding(x, mr_binding_remove) == MR_ENOTFOUND)
        call->error.code = MR_OK;
}

/* ---- on the loop ---- */

static void send_reply(struct channel *ch, struct call *call) {
    const struct change *x = (struct change *)call;
    if (x->ok)
        channel_ok(ch, x->ok);
}

static void release(struct call *call) {
    empty_amqp_pool(&((struct change *)call)->pool);
}

static void read_name(struct channel *ch, struct change *x, amqp_bytes_t name, struct exchange_name *out) {
    if (!channel_name(ch, x->call.method, name, out->declared))
        return;
    route_exchange_name(ch->all->prefix, out->declared, out->stored);
    if (route_is_default(out->stored))
        channel_fail(ch, AMQP_ACCESS_REFUSED, x->call.method,
                     "operation not permitted on the default exchange");
}

/* The functions that fill it may fail the channel; `start` then frees it. */
static struct change *change_new(struct channel *ch, amqp_method_number_t method, amqp_method_number_t ok,
                                 amqp_bytes_t exchange) {
    struct change *x = xcalloc(1, sizeof *x);
    x->call = (struct call){.method = method, .reply = send_reply, .release = release};
    x->ok = ok;
    init_amqp_pool(&x->pool, AMQP_FRAME_MIN_SIZE);
    read_name(ch, x, exchange, &x->exchange);
    return x;
}

static void start(struct channel *ch, struct change *x, void (*run)(struct call *call)) {
    x->call.run = run;
    x->call.awaited = x->ok != 0;
    x->call.patient = run == run_declare || run == run_bind;
    if (ch->closing) {
        release(&x->call);
        free(x);
    } else {
        call_start(ch->all, ch, &x->call);
    }
}

static void refuse_argument(struct channel *ch, const struct change *x, struct wrong_argument wrong) {
    if (wrong.name)
        channel_fail(ch, AMQP_PRECONDITION_FAILED, x->call.method,
                     "invalid arg '%s' for exchange '%s' in vhost '%s': expected %s", wrong.name,
                     x->exchange.declared, ch->all->connection->vhost, wrong.expected);
}

void exchange_declare(struct channel *ch, const amqp_exchange_declare_t *m) {
    struct change *x = change_new(ch, AMQP_EXCHANGE_DECLARE_METHOD,
                                  m->nowait ? 0 : AMQP_EXCHANGE_DECLARE_OK_METHOD, m->exchange);
    struct wrong_argument wrong = arguments_exchange(m, ch->all->prefix, &x->pool, &x->options);
    x->options.name = x->exchange.stored;
    if (wrong.name && strcmp(wrong.name, "type") == 0)
        channel_fail(ch, AMQP_PRECONDITION_FAILED, x->call.method, "unknown exchange type '%s'",
                     pool_text(&x->pool, m->type));
    else
        refuse_argument(ch, x, wrong);
    start(ch, x, run_declare);
}

void exchange_delete(struct channel *ch, const amqp_exchange_delete_t *m) {
    struct change *x = change_new(ch, AMQP_EXCHANGE_DELETE_METHOD,
                                  m->nowait ? 0 : AMQP_EXCHANGE_DELETE_OK_METHOD, m->exchange);
    x->if_unused = m->if_unused;
    if (bytes_start_with(m->exchange, "amq."))
        channel_fail(ch, AMQP_ACCESS_REFUSED, x->call.method,
                     "deletion of system exchange '%s' in vhost '%s' not allowed", x->exchange.declared,
                     ch->all->connection->vhost);
    start(ch, x, run_delete);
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
    bool to_queue = method >> 16 == AMQP_QUEUE_CLASS;
    x->binding = (mr_binding_options){.struct_size = sizeof x->binding,
                                      .exchange = x->exchange.stored,
                                      .target = to_queue ? x->queue.mailbox : x->other.stored,
                                      .to_exchange = !to_queue,
                                      .key = x->key};
    if (to_queue)
        channel_queue(ch, method, m.target, x->queue.name);
    else
        read_name(ch, x, m.target, &x->other);
    /* without a queue and a key, the last declared queue stands for both */
    channel_name(ch, method, m.target.len || m.key.len ? m.key : bytes_text(ch->queue), x->key);
    refuse_argument(ch, x, arguments_binding(m.arguments, &x->pool, &x->binding));
    start(ch, x,
          method == AMQP_QUEUE_BIND_METHOD || method == AMQP_EXCHANGE_BIND_METHOD ? run_bind : run_unbind);
}
