// SPDX-License-Identifier: Apache-2.0
/*
 * Exchanges. With the default exchange "", the routing key is the mailbox. All others are in a table of the
 * controllers' metadata. This process reads it when necessary, and again when its copy is TABLE_USEC old.
 *
 * The reply to queue.bind is sent when all nodes use the new binding. So messages that are published after
 * that, on any node, reach the mailbox.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v091/channel.h"
#include "amqp/value.h"
#include "base/xalloc.h"

#define TABLE_USEC  (40 * USEC_MS) /* an older copy is not used */
#define SPREAD_USEC (60 * USEC_MS) /* afterwards, all nodes use a new table */

struct exchange_table {
    const mr_exchange_list *list; /* NULL: not read yet */
    mr_error error;               /* of the last attempt */
    usec_t asked_at;              /* the list was current at this time */
    uint64_t changes;             /* number of changes through this process, */
    uint64_t seen;                /* and how many of them are in the list */
    bool reading;
};

/* ---- reading the table ---- */

struct reading {
    struct job job;
    struct connection *connection; /* its client reads the table */
    uint64_t version, changes;
    usec_t asked_at;
    const mr_exchange_list *list;
    mr_error error;
};

static struct exchange_table *table_of(struct server *s) {
    if (!s->exchanges)
        s->exchanges = xcalloc(1, sizeof *s->exchanges);
    return s->exchanges;
}

static void run_reading(struct job *job) {
    struct reading *r = (struct reading *)job;
    mr_exchanges(r->connection->client, r->version, MR_TIMEOUT_DEFAULT, &r->list, &r->error);
}

/* Without a new list, for example because no controller responds, the old one stays in use. */
static void on_read(struct loop_event *event) {
    struct reading *r = (struct reading *)event;
    struct server *s = r->connection->server;
    struct exchange_table *t = s->exchanges;
    struct connection *c;
    t->reading = false;
    t->asked_at = r->asked_at;
    t->error = r->error;
    t->seen = r->changes;
    if (r->list) {
        mr_info_free(t->list);
        t->list = r->list;
    }
    DL_FOREACH(s->connections, c)
    if (c->protocol == &protocol_091 && ((struct channels *)c->state)->unrouted)
        connection_dirty(c);
    connection_drop(r->connection);
    free(r);
}

static void read_table(struct connection *c) {
    struct exchange_table *t = table_of(c->server);
    if (t->reading)
        return;
    struct reading *r = xcalloc(1, sizeof *r);
    r->job = (struct job){.event.fire = on_read, .run = run_reading};
    r->connection = c;
    r->version = t->list ? t->list->version : 0;
    r->changes = t->changes;
    r->asked_at = loop_now(c->server->loop);
    t->reading = true;
    connection_keep(c);
    if (!jobs_add(c->server->jobs, &r->job))
        loop_post(c->server->loop, &r->job.event);
}

static bool is_current(const struct exchange_table *t, usec_t at) {
    return t->asked_at && t->asked_at + TABLE_USEC >= at && t->seen == t->changes;
}

/* ---- routing ---- */

enum routed exchange_route(struct channel *ch, usec_t arrived_at) {
    struct channels *a = ch->all;
    struct connection *c = a->connection;
    struct exchange_table *t = table_of(c->server);
    usec_t now = loop_now(c->server->loop);
    struct address address;
    if (!ch->exchange[0]) {
        a->routes.count = 0;
        if (channel_address(framing_text(ch->key), &address))
            route_add(&a->routes, address.mailbox);
        return ROUTED;
    }
    if (!is_current(t, now + TABLE_USEC / 2)) /* read it again before it is too old */
        read_table(c);
    if (!is_current(t, arrived_at))
        return ROUTE_LATER;
    if (!t->list && t->error.code)
        channel_refuse(ch, AMQP_BASIC_PUBLISH_METHOD, &t->error);
    else if (!route_find(t->list, ch->exchange, ch->key, &a->routes))
        channel_fail(ch, AMQP_NOT_FOUND, AMQP_BASIC_PUBLISH_METHOD, "no exchange '%s'", ch->exchange);
    else
        return ROUTED;
    return ROUTE_FAILED;
}

/* ---- changes ---- */

struct change {
    struct call call;
    char exchange[MR_NAME_BYTES_MAX + 1], mailbox[MR_NAME_BYTES_MAX + 1], key[CHANNEL_TEXT_BYTES];
    int type;
    bool auto_delete, passive, nowait;
};

static void check_exists(mr_client *client, const char *exchange, mr_error *error) {
    const mr_exchange_list *list;
    struct routes routes = {0};
    if (mr_exchanges(client, 0, MR_TIMEOUT_DEFAULT, &list, error) != MR_OK)
        return;
    if (!route_find(list, exchange, "", &routes))
        *error = (mr_error){.code = MR_ENOTFOUND, .text = "exchange not found"};
    free(routes.mailboxes);
    mr_info_free(list);
}

static void run_change(struct job *job) {
    struct change *x = (struct change *)job;
    mr_client *client = x->call.connection->client;
    mr_error *error = &x->call.error;
    switch (x->call.method) {
    case AMQP_EXCHANGE_DECLARE_METHOD:
        if (x->passive)
            check_exists(client, x->exchange, error);
        else
            mr_exchange_create(client, x->exchange, x->type, x->auto_delete, MR_TIMEOUT_DEFAULT, error);
        break;
    case AMQP_EXCHANGE_DELETE_METHOD:
        if (mr_exchange_delete(client, x->exchange, MR_TIMEOUT_DEFAULT, error) == MR_ENOTFOUND)
            error->code = MR_OK; /* deleting is idempotent, like in RabbitMQ */
        break;
    case AMQP_QUEUE_BIND_METHOD:
        mr_exchange_bind(client, x->exchange, x->key, x->mailbox, MR_TIMEOUT_DEFAULT, error);
        break;
    default:
        mr_exchange_unbind(client, x->exchange, x->key, x->mailbox, MR_TIMEOUT_DEFAULT, error);
    }
}

static void send_ok(struct channel *ch, amqp_method_number_t method) {
    amqp_queue_bind_ok_t ok = {0}; /* these replies have no fields; their numbers follow the requests' */
    channel_send(ch, method + 1, &ok);
}

static bool is_bound(const mr_exchange_list *list, const struct change *x) {
    const mr_exchange *e = route_exchange(list, x->exchange);
    for (size_t i = 0; e && i < e->bindings_count; i++)
        if (strcmp(e->bindings[i]->key, x->key) == 0 && strcmp(e->bindings[i]->mailbox, x->mailbox) == 0)
            return true;
    return false;
}

static void on_changed(struct channel *ch, struct call *call) {
    struct change *x = (struct change *)call;
    struct connection *c = call->connection;
    struct exchange_table *t = table_of(c->server);
    usec_t now = loop_now(c->server->loop);
    if (call->method == AMQP_QUEUE_BIND_METHOD && !(is_current(t, now) && is_bound(t->list, x))) {
        ch->all->waits = true;
        ch->all->bound_at = now + SPREAD_USEC;
        ch->all->bound = x->nowait ? 0 : ch->number;
        connection_wake(c, ch->all->bound_at);
    } else if (!x->nowait) {
        send_ok(ch, call->method);
    }
    t->changes++;
}

void exchange_turn(struct channels *a) {
    struct channel *ch = a->channels[a->bound];
    if (!a->bound_at)
        return;
    if (loop_now(a->connection->server->loop) < a->bound_at) {
        connection_wake(a->connection, a->bound_at);
        return;
    }
    a->bound_at = 0;
    a->waits = false;
    if (ch && !ch->closing)
        send_ok(ch, AMQP_QUEUE_BIND_METHOD);
}

/* False: the channel has failed. */
static bool name_exchange(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name,
                          struct change *x) {
    struct address address;
    if (!name.len)
        channel_fail(ch, AMQP_ACCESS_REFUSED, method,
                     "the default exchange has all queues and cannot be changed");
    else if (!channel_address(name, &address) || address.subscription[0])
        channel_fail(ch, AMQP_PRECONDITION_FAILED, method, "the exchange's name is too long");
    else
        memcpy(x->exchange, address.mailbox, sizeof x->exchange);
    return !ch->closing;
}

static int type_of(amqp_bytes_t name) {
    static const char *const names[] = {"direct", "fanout", "topic"};
    for (int i = 0; i <= MR_EXCHANGE_TOPIC; i++)
        if (amqp_text_equals(name.bytes, name.len, names[i]))
            return i;
    return -1;
}

static void start(struct channel *ch, amqp_method_number_t method, const struct change *x) {
    struct change *own = xmalloc(sizeof *own);
    *own = *x;
    channel_call(ch, &own->call, method, run_change, on_changed);
}

void exchange_declare(struct channel *ch, const amqp_exchange_declare_t *m) {
    struct change x = {
        .type = type_of(m->type), .auto_delete = m->auto_delete, .passive = m->passive, .nowait = m->nowait};
    if (!name_exchange(ch, AMQP_EXCHANGE_DECLARE_METHOD, m->exchange, &x))
        return;
    if (m->arguments.num_entries && !m->passive) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, AMQP_EXCHANGE_DECLARE_METHOD,
                     "exchange '%s': arguments are not supported", x.exchange);
        return;
    }
    if (m->internal || (x.type < 0 && !m->passive)) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, AMQP_EXCHANGE_DECLARE_METHOD,
                     "exchange '%s': only direct, fanout and topic exchanges are supported", x.exchange);
        return;
    }
    start(ch, AMQP_EXCHANGE_DECLARE_METHOD, &x);
}

void exchange_delete(struct channel *ch, const amqp_exchange_delete_t *m) {
    struct change x = {.nowait = m->nowait};
    if (name_exchange(ch, AMQP_EXCHANGE_DELETE_METHOD, m->exchange, &x))
        start(ch, AMQP_EXCHANGE_DELETE_METHOD, &x);
}

static void change_binding(struct channel *ch, amqp_method_number_t method, amqp_bytes_t exchange,
                           amqp_bytes_t queue, amqp_bytes_t key, bool nowait) {
    struct change x = {.nowait = nowait};
    struct address address;
    if (!channel_queue(ch, method, queue, &address) || !name_exchange(ch, method, exchange, &x))
        return;
    if (!framing_copy(key, x.key, sizeof x.key)) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, method, "the routing key contains a zero byte");
        return;
    }
    memcpy(x.mailbox, address.mailbox, sizeof x.mailbox);
    start(ch, method, &x);
}

void queue_bind(struct channel *ch, const amqp_queue_bind_t *m) {
    change_binding(ch, AMQP_QUEUE_BIND_METHOD, m->exchange, m->queue, m->routing_key, m->nowait);
}

void queue_unbind(struct channel *ch, const amqp_queue_unbind_t *m) {
    change_binding(ch, AMQP_QUEUE_UNBIND_METHOD, m->exchange, m->queue, m->routing_key, false);
}
