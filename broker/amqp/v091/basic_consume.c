// SPDX-License-Identifier: Apache-2.0
/* Consumers of an AMQP 0-9-1 client. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v091/mailboxes.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "front/access.h"

enum { WINDOW_FIRST = 64 };   /* see subscriber.window */
enum { FEW_CONSUMERS = 256 }; /* a walk over them is short */

/* Deliveries are written in pieces, so that the client reads the first ones while more are made. */
#define PIECE_BYTES       (128 * KIB)
#define SMALL_PIECE_BYTES (24 * KIB) /* while memory is tight */

static size_t subscriber_bytes(const struct subscriber *k) {
    return sizeof *k + MEMORY_CONSUMER_BYTES + k->arguments.len + k->reading.values.capacity;
}

/* ---- the consumers that a turn visits ---- */

static void add_due(struct subscriber *k) {
    if (!k->gets && !k->cancelled)
        DUE_ADD(k->channel->all->due, k, due);
}

static void remove_due(struct subscriber *k) {
    k->channel->all_due &= !k->prev_due;
    DUE_REMOVE(k->channel->all->due, k, due);
}

/* In the channel's order, which decides who gets a free place of its prefetch limit. */
static void wake_all(struct channel *ch) {
    for (struct subscriber *k = ch->all_due ? NULL : ch->subscribers; k; k = k->next) {
        remove_due(k);
        add_due(k);
    }
    ch->all_due = true;
}

void subscriber_wake(struct subscriber *k) {
    if (prefetch_shared(k->channel))
        wake_all(k->channel);
    else
        add_due(k);
}

/* ---- limits ---- */

static bool may_send(struct subscriber *k) {
    const struct channel *ch = k->channel;
    size_t piece = connection_fetches_ahead(ch->all->connection) ? PIECE_BYTES : SMALL_PIECE_BYTES;
    if (ch->all->out.size >= piece || ch->all->large.payload) {
        ch->all->congested = true;
        return false;
    }
    if (!connection_may_deliver(ch->all->connection, USE_UNACKED, k->unacked) || !prefetch_has_place(k))
        return false;
    if (!prefetch_gives_way(k))
        return true;
    add_due(k);
    return false;
}

void basic_qos(struct channel *ch, const amqp_basic_qos_t *m) {
    if (m->prefetch_size) {
        channels_fail(ch->all, AMQP_NOT_IMPLEMENTED, AMQP_BASIC_QOS_METHOD, "prefetch_size!=0 (%u)",
                      m->prefetch_size);
        return;
    }
    if (m->global)
        ch->prefetch_channel = m->prefetch_count;
    else
        ch->prefetch = m->prefetch_count;
    wake_all(ch);
    channel_ok(ch, AMQP_BASIC_QOS_OK_METHOD);
}

/* ---- the end of a consumer ---- */

void subscriber_retire(struct subscriber *k) {
    struct channel *ch = k->channel;
    struct connection *c = ch->all->connection;
    if (ch->reply_to && strcmp(ch->reply_to->name, k->queue) == 0) {
        owned_queue_release(ch->reply_to);
        ch->reply_to = NULL;
    }
    if (k->gets && k->fetching)
        ch->all->waits = false;
    if (!k->gets && !k->cancelled) {
        c->consumers--;
        HASH_DEL(ch->by_tag, k);
    }
    if (ch->favoured == k)
        ch->favoured = NULL;
    k->cancelled = true;
    remove_due(k);
    consumer_watch_stop(&k->watch);
    if (k->unacked)
        return;
    if (k->fetching) {
        k->fetching->subscriber = NULL;
        k->fetching->orphan = k->consumer;
    } else {
        mr_consumer_close_async(k->consumer);
    }
    DL_DELETE(ch->subscribers, k);
    ch->subscribers_count--;
    account_release(&c->memory[USE_OBJECTS], subscriber_bytes(k));
    reading_free(&k->reading);
    free(k->arguments.data);
    free(k);
}

/* The empty fetch returns when the cluster knows of the cancellation. */
static void cancel(struct subscriber *k) {
    bool lost = k->channel->all->connection->closing;
    if (!k->gets && !k->cancelled) {
        if (lost && k->auto_delete) /* its queue stays for a while, so that the client can come back */
            mr_consumer_abandon(k->consumer);
        else
            mr_consumer_cancel(k->consumer);
        if (k->reads) /* drops what was fetched ahead */
            mr_consumer_stop(k->consumer);
        if (!lost)
            step_fetch(k, 0, NULL);
    }
    subscriber_retire(k);
}

static struct subscriber *find(struct channel *ch, amqp_bytes_t tag) {
    struct subscriber *k = NULL;
    if (tag.len)
        HASH_FIND(hh, ch->by_tag, tag.bytes, tag.len, k);
    return k;
}

static void on_cancelled(struct channels *a, struct channel *ch) {
    amqp_basic_cancel_ok_t ok = {.consumer_tag = bytes_text(a->cancelled)};
    channel_send(ch, AMQP_BASIC_CANCEL_OK_METHOD, &ok);
}

void basic_cancel(struct channel *ch, const amqp_basic_cancel_t *m) {
    struct subscriber *k = find(ch, m->consumer_tag);
    if (k)
        cancel(k);
    if (!m->nowait && channel_name(ch, AMQP_BASIC_CANCEL_METHOD, m->consumer_tag, ch->all->cancelled))
        channels_then(ch->all, ch, on_cancelled);
}

/* Cancels first, so that the requeued messages go to other consumers. */
void basic_consume_close(struct channel *ch) {
    struct subscriber *k, *next;
    DL_FOREACH_SAFE(ch->subscribers, k, next) {
        if (k->fetching)
            k->fetching->fetched = NULL;
        cancel(k);
    }
    deliveries_close(ch);
}

/* ---- turns ---- */

/* False: it has ended. */
static bool subscriber_turn(struct subscriber *k) {
    struct channel *ch = k->channel;
    mr_message *m;
    struct proxy_account *account = &ch->all->connection->holding.account;
    int code = MR_OK;
    while (k->readable && may_send(k) && (code = proxy_next(k->consumer, account, &m, NULL)) == MR_OK) {
        if (!k->reads || reading_selects(&k->reading, m, &ch->all->scratch)) {
            delivery_send(k, m, 0);
        } else if (!connection_skip(ch->all->connection, m)) {
            add_due(k);
            break;
        }
    }
    if (code == MR_ETIMEOUT) {
        k->readable = false;
    } else if (k->readable && (code != MR_OK || mr_consumer_error(k->consumer, NULL) != MR_OK)) {
        /* the cluster has ended it, for example because its mailbox was deleted */
        amqp_basic_cancel_t cancelled = {.consumer_tag = bytes_text(k->tag), .nowait = 1};
        if (ch->all->cancel_notify)
            channel_send(ch, AMQP_BASIC_CANCEL_METHOD, &cancelled);
        subscriber_retire(k);
        return false;
    }
    consumer_watch_recount(k->watch);
    prefetch_set_credit(k);
    return true;
}

/* Those that become due meanwhile wait for the next turn, behind the others: they share the output. */
void basic_consume_turn(struct channels *a) {
    const struct subscriber *last = a->due ? a->due->prev_due : NULL;
    bool socket_has_room = true;
    for (bool more = last; more && !a->congested && a->phase == PHASE_OPENED;) {
        struct subscriber *k = a->due;
        struct channel *ch = k->channel;
        uint32_t consumed = ch->consumed;
        more = k != last;
        counters_add(COUNTER_amqp_visits, 1);
        remove_due(k);
        if (socket_has_room)
            socket_has_room = output_write_early(a);
        if (!subscriber_turn(k))
            continue;
        if (prefetch_shared(ch) && ch->consumed != consumed) { /* the others get the next free place */
            DL_DELETE(ch->subscribers, k);
            DL_APPEND(ch->subscribers, k);
            for (struct subscriber *other = ch->subscribers; other != k; other = other->next)
                add_due(other); /* less credit is left for it */
            if (ch->subscribers_count > FEW_CONSUMERS && connection_yields(a->connection))
                more = false;
        }
        if (k->readable && (a->congested || !connection_may_deliver(a->connection, USE_UNACKED, k->unacked)))
            add_due(k);
    }
}

static void on_readable(void *subscriber) {
    struct subscriber *k = subscriber;
    k->readable = true;
    subscriber_wake(k);
    connection_dirty(k->channel->all->connection);
}

/* ---- opening ---- */

struct opening {
    struct call call;
    struct subscriber subscriber;
    struct queue_mailbox queue;
    mr_consumer_options options;
    char name[3 * CHANNEL_TEXT_BYTES];
    bool nowait, for_replies;
    bool stream_arguments;     /* it has some; other queues refuse them */
    const char *wrong_reading; /* from reading_of_arguments */
};

static bool create_reply_queue(struct opening *o) {
    struct queue_request r = {.queue = o->queue, .exclusive = true};
    settings_default(&r.settings);
    r.settings.durability = DURABILITY_NONE;
    bool created = queue_resolve(&o->call.by, &r.queue) && queue_create(&o->call.by, &r);
    o->queue = r.queue;
    o->call.owned = owned_queue_take(&r);
    return created;
}

static bool prepare_for_stream(struct opening *o) {
    struct subscriber *k = &o->subscriber;
    struct declarer *by = &o->call.by;
    k->of_stream = true;
    k->reads = !o->queue.subscription[0];
    if (k->reads && k->gets)
        return declare_fail(by, AMQP_NOT_IMPLEMENTED,
                            "basic.get not supported by stream queues queue '%s' in vhost '%s'", k->queue,
                            by->vhost);
    if (o->wrong_reading)
        return declare_fail(by, AMQP_PRECONDITION_FAILED, "invalid arg %s", o->wrong_reading);
    if (!k->reads && o->stream_arguments)
        return declare_fail(by, AMQP_PRECONDITION_FAILED,
                            "a subscription has no filter, and takes " STREAM_OFFSET
                            " only when it is declared: queue '%s'",
                            k->queue);
    if (k->reads)
        reading_options(&k->reading, &o->options);
    return true;
}

static void run_open(struct call *call) {
    struct opening *o = (struct opening *)call;
    struct queue_mailbox *q = &o->queue;
    if (!(o->for_replies
              ? create_reply_queue(o)
              : declare_permitted(&call->by, MAY_CONSUME, "queue", q->name) && queue_open(&call->by, q)))
        return;
    if (q->settings.stream && !prepare_for_stream(o))
        return;
    if (!q->settings.stream && o->stream_arguments) { /* its acks would remove the workers' jobs */
        declare_fail(&call->by, AMQP_PRECONDITION_FAILED,
                     "invalid arg: queue '%s' in vhost '%s' is no stream, so it takes neither " STREAM_OFFSET
                     " nor x-stream-filter",
                     q->name, call->by.vhost);
        return;
    }
    o->options.subscription = q->subscription[0] ? q->subscription : NULL;
    o->options.owner = call->owned ? call->owned->temporary : NULL;
    int code = mr_consumer_open(call->by.client, q->mailbox, &o->options, MR_TIMEOUT_DEFAULT,
                                &o->subscriber.consumer, &call->by.error);
    if (code == MR_OK && o->options.owner)
        proxy_ack_lazily(o->subscriber.consumer);
    else if (code == MR_ENOTFOUND && !q->settings.no_default)
        declare_not_found(&call->by, "queue", q->name);
    else if (code == MR_EINUSE)
        declare_fail(&call->by, AMQP_ACCESS_REFUSED, "queue '%s' in vhost '%s' in exclusive use", q->name,
                     call->all->connection->vhost);
}

static void release_opening(struct call *call) {
    struct opening *o = (struct opening *)call;
    mr_consumer_close_async(o->subscriber.consumer);
    reading_free(&o->subscriber.reading);
    free(o->subscriber.arguments.data);
    if (o->for_replies)
        owned_queue_release(call->owned);
}

static void on_opened(struct channel *ch, struct call *call) {
    struct opening *o = (struct opening *)call;
    struct subscriber *k = xmalloc(sizeof *k);
    amqp_basic_consume_ok_t ok = {.consumer_tag = bytes_text(o->subscriber.tag)};
    call->release = NULL;
    *k = o->subscriber;
    k->auto_delete = o->queue.settings.auto_delete;
    k->quorum = o->queue.settings.quorum;
    ch->subscribers_count++;
    account_charge(&ch->all->connection->memory[USE_OBJECTS], subscriber_bytes(k));
    if (o->for_replies)
        ch->reply_to = call->owned;
    if (k->gets) {
        DL_PREPEND(ch->subscribers, k);
        basic_get_from(k);
        return;
    }
    DL_APPEND(ch->subscribers, k);
    HASH_ADD_STR(ch->by_tag, tag, k);
    k->serial = ++ch->all->connection->serial;
    ch->all->connection->consumers++;
    prefetch_consuming(k);
    k->watch = consumer_watch_new(ch->all->connection, k->consumer, on_readable, k);
    k->readable = true; /* it stays set until the consumer has no more messages */
    add_due(k);
    if (!o->nowait)
        channel_send(ch, AMQP_BASIC_CONSUME_OK_METHOD, &ok);
}

static struct opening *opening_new(struct channel *ch, amqp_method_number_t method, const char *queue,
                                   bool no_ack) {
    struct opening *o = xcalloc(1, sizeof *o);
    struct subscriber *k = &o->subscriber;
    o->call =
        (struct call){.method = method, .run = run_open, .reply = on_opened, .release = release_opening};
    *k = (struct subscriber){
        .channel = ch, .window = WINDOW_FIRST, .no_ack = no_ack, .gets = method == AMQP_BASIC_GET_METHOD};
    /* the limits of a tight supply apply only to an open consumer */
    k->credit = connection_fetches_ahead(ch->all->connection) ? prefetch_credit(k) : MR_CREDIT_NONE;
    snprintf(k->queue, sizeof k->queue, "%s", queue);
    memcpy(o->queue.name, k->queue, sizeof k->queue);
    o->options = (mr_consumer_options){.struct_size = sizeof o->options, .credit = k->credit};
    connection_identify(ch->all->connection, &o->options);
    snprintf(o->name, sizeof o->name, "%s", o->options.name);
    o->options.name = o->name;
    return o;
}

bool subscriber_check_room(struct channel *ch, amqp_method_number_t method) {
    struct connection *c = ch->all->connection;
    char text[ERR_DETAIL_BYTES];
    if (connection_has_room(c, USE_OBJECTS, sizeof(struct subscriber) + MEMORY_CONSUMER_BYTES))
        return true;
    channel_fail(ch, AMQP_RESOURCE_ERROR, method, "%s",
                 connection_refusal_for_memory(c, "another consumer", text));
    return false;
}

void subscriber_open_for_get(struct channel *ch, const char *queue, bool no_ack) {
    struct opening *o = opening_new(ch, AMQP_BASIC_GET_METHOD, queue, no_ack);
    o->options.flags = MR_CONSUMER_PASSIVE;
    call_start(ch->all, ch, &o->call);
}

/* False: the channel or connection has failed. */
static bool may_consume(struct channel *ch, const amqp_basic_consume_t *m, int64_t *priority) {
    const amqp_method_number_t method = AMQP_BASIC_CONSUME_METHOD;
    const amqp_field_value_t *given = table_get(&m->arguments, "x-priority");
    const struct subscriber *same = find(ch, m->consumer_tag);
    if (same)
        channels_fail(ch->all, AMQP_NOT_ALLOWED, method, "attempt to reuse consumer tag '%s'", same->tag);
    else if (ch->subscribers_count >= CHANNEL_CONSUMERS_MAX)
        channel_fail(ch, AMQP_RESOURCE_ERROR, method, "too many consumers, at most %d per channel",
                     CHANNEL_CONSUMERS_MAX);
    else if (given && !field_integer(given, priority))
        channel_fail(ch, AMQP_PRECONDITION_FAILED, method, "invalid arg 'x-priority': expected an integer");
    else if (bytes_equal(m->queue, CONTENT_REPLY_TO) && (!m->no_ack || ch->reply_to))
        channel_fail(ch, AMQP_PRECONDITION_FAILED, method, "reply consumer %s",
                     ch->reply_to ? "already set" : "cannot acknowledge");
    else
        return subscriber_check_room(ch, method);
    return false;
}

void basic_consume(struct channel *ch, const amqp_basic_consume_t *m) {
    const amqp_method_number_t method = AMQP_BASIC_CONSUME_METHOD;
    char tag[CHANNEL_TEXT_BYTES], queue[CHANNEL_TEXT_BYTES];
    bool for_replies = bytes_equal(m->queue, CONTENT_REPLY_TO);
    int64_t priority = 0;
    if (!channel_name(ch, method, m->consumer_tag, tag) || !channel_queue(ch, method, m->queue, queue) ||
        !may_consume(ch, m, &priority))
        return;
    if (!tag[0])
        queue_random_name("amq.ctag-", tag);
    if (for_replies)
        queue_generate_name(ch, QUEUE_REPLY_TO, queue);
    struct opening *o = opening_new(ch, method, queue, m->no_ack);
    memcpy(o->subscriber.tag, tag, sizeof tag);
    o->subscriber.exclusive = m->exclusive;
    o->subscriber.arguments = listing_table(&m->arguments);
    o->wrong_reading =
        reading_of_arguments(&o->subscriber.reading, &m->arguments,
                             loop_wall(ch->all->connection->server->loop), &o->stream_arguments);
    o->nowait = m->nowait;
    o->for_replies = for_replies;
    o->options.flags = m->exclusive ? MR_CONSUMER_EXCLUSIVE : 0;
    o->options.flags |= m->no_ack ? PROXY_CONSUMER_AUTOMATIC : 0;
    o->options.priority = (int32_t)(priority > INT32_MAX   ? INT32_MAX
                                    : priority < INT32_MIN ? INT32_MIN
                                                           : priority);
    call_start(ch->all, ch, &o->call);
}
