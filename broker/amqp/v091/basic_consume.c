// SPDX-License-Identifier: Apache-2.0
/*
 * Messages to an AMQP 0-9-1 client. Its replies are settlements:
 *
 *   ack                                 ack
 *   nack or reject, with requeue        nack
 *   nack or reject, without requeue     reject
 *   the channel is closed               release what it holds
 *   the connection is lost              nack what it holds, so that a message that kills its consumers
 *                                       reaches max-deliveries
 *
 * The prefetch count is the consumer's credit. It also applies to existing consumers of the channel, as
 * in the standard (RabbitMQ: only to later ones), because Celery changes it while it consumes.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include <utlist.h>

#include "amqp/v091/channel.h"
#include "amqp/value.h"
#include "base/xalloc.h"

#define GET_USEC (20 * USEC_MS) /* basic.get: wait this long for a message */

/* ---- settling ---- */

static void subscriber_free(struct subscriber *k) {
    poller_remove(&k->polled);
    mr_consumer_close_async(k->consumer);
    DL_DELETE(k->channel->subscribers, k);
    k->channel->subscribers_count--;
    free(k);
}

static void settle(struct channel *ch, struct delivery *d, int kind) {
    struct subscriber *k = d->subscriber;
    mr_settle_async(d->message, kind, 0, NULL, NULL, NULL);
    mr_message_free(d->message);
    HASH_DEL(ch->deliveries, d);
    free(d);
    if (--k->unacked == 0 && k->cancelled)
        subscriber_free(k);
}

void basic_settle(struct channel *ch, amqp_method_number_t method, uint64_t tag, bool multiple, int kind) {
    struct delivery *d, *next;
    HASH_FIND(hh, ch->deliveries, &tag, sizeof tag, d);
    if (!d && (!multiple || tag > ch->tag)) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, method, "unknown delivery tag %llu",
                     (unsigned long long)tag);
        return;
    }
    if (!multiple) {
        settle(ch, d, kind);
        return;
    }
    HASH_ITER(hh, ch->deliveries, d, next) {
        if (tag && d->tag > tag)
            break;
        settle(ch, d, kind);
    }
}

/* ---- sending ---- */

static bool has_room(const struct channel *ch) {
    return ch->all->out.size < CHANNELS_OUT_BYTES;
}

static void send_message(struct subscriber *k, mr_message *m) {
    struct channel *ch = k->channel;
    struct channels *a = ch->all;
    struct content c;
    size_t size;
    const void *body = mr_message_payload(m, &size);
    bool again = mr_message_attempt(m) > 1;
    recycle_amqp_pool(&a->pool);
    content_of(m, &a->pool, &a->scratch, &c);
    ch->tag++;
    if (k->gets) {
        amqp_basic_get_ok_t ok = {
            .delivery_tag = ch->tag, .redelivered = again, .exchange = c.exchange, .routing_key = c.key};
        channel_send(ch, AMQP_BASIC_GET_OK_METHOD, &ok);
    } else {
        amqp_basic_deliver_t deliver = {.consumer_tag = framing_text(k->tag),
                                        .delivery_tag = ch->tag,
                                        .redelivered = again,
                                        .exchange = c.exchange,
                                        .routing_key = c.key};
        channel_send(ch, AMQP_BASIC_DELIVER_METHOD, &deliver);
    }
    framing_content(&a->out, ch->number, a->frame_max, c.properties, c.size, body, size);
    if (k->no_ack) {
        mr_ack(m);
        mr_message_free(m);
        return;
    }
    struct delivery *d = xcalloc(1, sizeof *d);
    d->tag = ch->tag;
    d->subscriber = k;
    d->message = m;
    HASH_ADD(hh, ch->deliveries, tag, sizeof d->tag, d);
    k->unacked++;
}

/* ---- credit ---- */

/* How many messages the subscriber may hold; 0: as many as it settles quickly. */
static uint32_t credit_of(const struct subscriber *k) {
    const struct channel *ch = k->channel;
    uint32_t held = HASH_COUNT(ch->deliveries), credit = ch->prefetch;
    if (k->cancelled)
        return MR_CREDIT_NONE;
    if (k->gets)
        return k->get_until ? k->unacked + 1 : k->unacked ? k->unacked : MR_CREDIT_NONE;
    if (k->no_ack)
        return 0;
    if (!credit) /* grows in steps, so that it does not change with each message */
        credit = (k->unacked / CHANNEL_WINDOW + 2) * CHANNEL_WINDOW;
    if (ch->prefetch_channel) {
        uint32_t left = ch->prefetch_channel > held ? ch->prefetch_channel - held : 0;
        if (credit > k->unacked + left)
            credit = k->unacked + left;
    }
    return credit ? credit : MR_CREDIT_NONE;
}

static void set_credit(struct subscriber *k) {
    uint32_t credit = credit_of(k);
    if (credit == k->credit)
        return;
    k->credit = credit;
    mr_consumer_credit(k->consumer, credit, NULL);
}

static bool may_send(const struct subscriber *k) {
    const struct channel *ch = k->channel;
    if (k->cancelled || !has_room(ch))
        return false;
    if (k->gets)
        return k->get_until && k->get != GET_COUNTS;
    return k->no_ack || ((!ch->prefetch || k->unacked < ch->prefetch) &&
                         (!ch->prefetch_channel || HASH_COUNT(ch->deliveries) < ch->prefetch_channel));
}

void basic_qos(struct channel *ch, const amqp_basic_qos_t *m) {
    amqp_basic_qos_ok_t ok = {0};
    if (m->prefetch_size) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, AMQP_BASIC_QOS_METHOD, "prefetch_size is not supported");
        return;
    }
    if (m->global)
        ch->prefetch_channel = m->prefetch_count;
    else
        ch->prefetch = m->prefetch_count;
    channel_send(ch, AMQP_BASIC_QOS_OK_METHOD, &ok);
}

/* ---- turns ---- */

/* The cluster has ended the consumer, for example because its mailbox was deleted. */
static void on_ended(struct subscriber *k, const mr_error *error) {
    struct channel *ch = k->channel;
    amqp_basic_cancel_t m = {.consumer_tag = framing_text(k->tag), .nowait = 1};
    if (k->gets && k->get_until) {
        ch->all->waits = false;
        channel_refuse(ch, AMQP_BASIC_GET_METHOD, error);
        return;
    }
    if (!k->gets && ch->all->cancel_notify)
        channel_send(ch, AMQP_BASIC_CANCEL_METHOD, &m);
    k->cancelled = true;
    poller_remove(&k->polled);
    if (k->unacked == 0)
        subscriber_free(k);
}

/* Ends basic.get after its reply. */
static void end_get(struct subscriber *k, bool found) {
    amqp_basic_get_empty_t m = {0};
    if (!found)
        channel_send(k->channel, AMQP_BASIC_GET_EMPTY_METHOD, &m);
    k->get_until = 0;
    k->get = GET_WAITS;
    set_credit(k);
    k->channel->all->waits = false;
    connection_dirty(k->channel->all->connection);
}

static void on_counted(struct channel *ch, uint64_t messages) {
    struct subscriber *k;
    ch->all->waits = true;
    DL_FOREACH(ch->subscribers, k)
    if (k->get == GET_COUNTS)
        k->get = messages ? GET_WAITS : GET_EMPTY;
}

/* basic.get has received no message in time. */
static void on_get_timeout(struct subscriber *k) {
    k->get_until = loop_now(k->channel->all->connection->server->loop) + GET_USEC;
    if (k->get == GET_EMPTY && k->channel->publications) { /* the channel's own messages count */
        k->get = GET_WAITS;
    } else if (k->get == GET_EMPTY) {
        end_get(k, false);
    } else if (k->get == GET_WAITS) {
        k->get = GET_COUNTS;
        queue_count(k->channel, &k->address, on_counted);
    }
}

static void subscriber_turn(struct subscriber *k) {
    struct connection *c = k->channel->all->connection;
    mr_message *m;
    mr_error error;
    int code = MR_OK;
    while (may_send(k) && (code = mr_consumer_next(k->consumer, 0, &m, &error)) == MR_OK) {
        if (k->gets) /* before the acknowledgement; otherwise the cluster would send another message */
            end_get(k, true);
        send_message(k, m);
    }
    if (code != MR_OK && code != MR_ETIMEOUT) {
        on_ended(k, &error);
        return;
    }
    if (k->get == GET_EMPTY || (k->get_until && loop_now(c->server->loop) >= k->get_until))
        on_get_timeout(k);
    if (k->channel->closing)
        return;
    if (k->get_until)
        connection_wake(c, k->get_until);
    set_credit(k);
    k->channel->all->blocked |= !has_room(k->channel);
    if (k->polled.poller)
        poller_change(&k->polled, may_send(k) ? EPOLLIN : 0);
}

void basic_consume_turn(struct channel *ch) {
    struct subscriber *k, *next;
    DL_FOREACH_SAFE(ch->subscribers, k, next) {
        if (k->consumer && !k->cancelled)
            subscriber_turn(k);
        if (ch->closing)
            return;
    }
}

/* ---- consumers ---- */

static void on_ready(struct polled *polled) {
    struct subscriber *k = (struct subscriber *)((char *)polled - offsetof(struct subscriber, polled));
    connection_dirty(k->channel->all->connection);
}

static void begin_get(struct subscriber *k) {
    struct connection *c = k->channel->all->connection;
    k->channel->all->waits = true;
    k->get_until = loop_now(c->server->loop) + GET_USEC;
    connection_dirty(c);
}

static void on_joined(struct loop_event *event) {
    struct reply *r = (struct reply *)event;
    struct subscriber *k = r->owner;
    if (!k) {
        mr_consumer_close_async(r->consumer);
        reply_free(r);
        return;
    }
    struct channel *ch = k->channel;
    amqp_basic_consume_ok_t ok = {.consumer_tag = framing_text(k->tag)};
    ch->all->waits = false;
    k->opening = NULL;
    if (r->error.code) {
        amqp_method_number_t method = k->gets ? AMQP_BASIC_GET_METHOD : AMQP_BASIC_CONSUME_METHOD;
        subscriber_free(k);
        channel_refuse(ch, method, &r->error);
        reply_free(r);
        return;
    }
    k->consumer = r->consumer;
    k->polled = (struct polled){.fd = mr_consumer_fd(k->consumer), .events = EPOLLIN, .fire = on_ready};
    poller_add(r->connection->server->poller, &k->polled);
    if (k->gets)
        begin_get(k);
    else if (!k->nowait)
        channel_send(ch, AMQP_BASIC_CONSUME_OK_METHOD, &ok);
    reply_free(r);
}

static void post_joined(void *reply, mr_consumer *consumer, const mr_error *error) {
    struct reply *r = reply;
    r->consumer = consumer;
    reply_post(r, error);
}

/* NULL: the channel has failed. */
static struct subscriber *subscriber_open(struct channel *ch, amqp_method_number_t method,
                                          amqp_bytes_t queue) {
    struct address address;
    struct connection *c = ch->all->connection;
    mr_error error;
    if (!channel_queue(ch, method, queue, &address))
        return NULL;
    if (ch->subscribers_count == CHANNEL_CONSUMERS_MAX) {
        channel_fail(ch, AMQP_RESOURCE_ERROR, method, "too many consumers, at most %d per channel",
                     CHANNEL_CONSUMERS_MAX);
        return NULL;
    }
    struct subscriber *k = xcalloc(1, sizeof *k);
    k->channel = ch;
    k->address = address;
    k->credit = MR_CREDIT_NONE;
    DL_APPEND(ch->subscribers, k);
    ch->subscribers_count++;
    ch->all->waits = true;
    k->opening = reply_new(c, k, on_joined);
    mr_consumer_options options = {.struct_size = sizeof options,
                                   .subscription = address.subscription[0] ? address.subscription : NULL,
                                   .credit = MR_CREDIT_NONE};
    if (mr_consumer_open_async(c->client, address.mailbox, &options, MR_TIMEOUT_DEFAULT, post_joined,
                               k->opening, &error) != MR_OK)
        reply_post(k->opening, &error);
    return k;
}

static struct subscriber *find(struct channel *ch, const char *tag) {
    struct subscriber *k;
    DL_FOREACH(ch->subscribers, k)
    if (!k->gets && !k->cancelled && strcmp(k->tag, tag) == 0)
        return k;
    return NULL;
}

static void on_reply_to(struct channel *ch) {
    struct subscriber *k = subscriber_open(ch, AMQP_BASIC_CONSUME_METHOD, framing_text(ch->reply_to));
    if (!k)
        return;
    k->no_ack = true;
    memcpy(k->tag, ch->reply_tag, sizeof k->tag);
}

void basic_consume(struct channel *ch, const amqp_basic_consume_t *m) {
    char tag[CHANNEL_TEXT_BYTES];
    if (!framing_copy(m->consumer_tag, tag, sizeof tag) || (tag[0] && find(ch, tag))) {
        channels_fail(ch->all, AMQP_NOT_ALLOWED, AMQP_BASIC_CONSUME_METHOD,
                      "the consumer tag is in use, or invalid");
        return;
    }
    if (m->exclusive) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, AMQP_BASIC_CONSUME_METHOD,
                     "exclusive consumers are not supported, create the mailbox with --dispatch exclusive");
        return;
    }
    if (amqp_text_equals(m->queue.bytes, m->queue.len, CONTENT_REPLY_TO)) {
        if (!m->no_ack || ch->reply_to[0]) {
            channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_CONSUME_METHOD,
                         "%s has one consumer per channel, without acknowledgements", CONTENT_REPLY_TO);
            return;
        }
        snprintf(ch->reply_tag, sizeof ch->reply_tag, "%s", tag[0] ? tag : CONTENT_REPLY_TO);
        queue_temporary(ch, ch->reply_to, on_reply_to);
        return;
    }
    struct subscriber *k = subscriber_open(ch, AMQP_BASIC_CONSUME_METHOD, m->queue);
    if (!k)
        return;
    k->no_ack = m->no_ack;
    k->nowait = m->nowait;
    if (tag[0])
        memcpy(k->tag, tag, sizeof tag);
    else
        snprintf(k->tag, sizeof k->tag, "mailroom.%u.%llu", ch->number, (unsigned long long)++ch->consumers);
}

void basic_cancel(struct channel *ch, const amqp_basic_cancel_t *m) {
    char tag[CHANNEL_TEXT_BYTES];
    amqp_basic_cancel_ok_t ok = {.consumer_tag = m->consumer_tag};
    struct subscriber *k = framing_copy(m->consumer_tag, tag, sizeof tag) ? find(ch, tag) : NULL;
    if (!m->nowait)
        channel_send(ch, AMQP_BASIC_CANCEL_OK_METHOD, &ok);
    if (!k)
        return;
    k->cancelled = true;
    set_credit(k);
    poller_remove(&k->polled);
    if (k->unacked == 0)
        subscriber_free(k);
}

void basic_get(struct channel *ch, const amqp_basic_get_t *m) {
    struct address address;
    struct subscriber *k;
    mr_message *message = NULL;
    mr_error error;
    if (!channel_queue(ch, AMQP_BASIC_GET_METHOD, m->queue, &address))
        return;
    DL_FOREACH(ch->subscribers, k) /* find the one of an earlier basic.get */
    if (k->gets && !k->cancelled && k->no_ack == m->no_ack &&
        memcmp(&k->address, &address, sizeof address) == 0)
        break;
    if (k) {
        int code =
            mr_consumer_next(k->consumer, 0, &message, &error); /* without credit, there is no message */
        mr_message_free(message);
        if (code == MR_OK || code == MR_ETIMEOUT) {
            begin_get(k);
            return;
        }
        on_ended(k, &error); /* its mailbox was deleted meanwhile */
    }
    k = subscriber_open(ch, AMQP_BASIC_GET_METHOD, m->queue);
    if (!k)
        return;
    k->gets = true;
    k->no_ack = m->no_ack;
}

/* Unacknowledged messages count as failed deliveries, as in RabbitMQ: many programs close the connection when
 * they fail. */
void basic_consume_close(struct channel *ch) {
    struct delivery *d, *next;
    HASH_ITER(hh, ch->deliveries, d, next)
    settle(ch, d, MR_NACK);
    while (ch->subscribers) {
        struct subscriber *k = ch->subscribers;
        if (k->opening)
            k->opening->owner = NULL;
        if (k->opening || (k->get_until && k->get != GET_COUNTS)) /* its reply is pending */
            ch->all->waits = false;
        subscriber_free(k);
    }
}
