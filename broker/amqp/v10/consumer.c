// SPDX-License-Identifier: Apache-2.0
/*
 * Messages to an AMQP 1.0 client. Its outcomes are settlements:
 *
 *   accepted                                        ack
 *   released, or modified without a flag            release
 *   modified, delivery-failed                       nack; annotation x-opt-delivery-delay: after so many ms
 *   modified, undeliverable-here; rejected          reject
 *   the link is detached                            release what it holds
 *   the connection is lost                          nack what it holds, so that a message that kills its
 *                                                   consumers reaches max-deliveries
 *
 * The cluster sends the consumer no more messages than the link has credit for.
 */
#include <proton/disposition.h>
#include <proton/session.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include <utlist.h>

#include "amqp/v10/engine.h"
#include "amqp/temporary.h"
#include "amqp/value.h"
#include "base/xalloc.h"

#define OUTGOING_BYTES_MAX ((size_t)MIB)  /* limit of a session's bytes that the client has not read */
#define DRAIN_USEC         (50 * USEC_MS) /* if no message arrives for this long, there are no more */

/* A message that the client has not settled: the context of its delivery. */
struct outgoing {
    struct outgoing *next; /* in consumer.decided */
    mr_message *message;
    pn_delivery_t *delivery; /* NULL: the client does not wait for the confirmation */
    bool decided;            /* the client has sent an outcome: */
    int kind;
    int64_t delay;
    struct reply *reply; /* the settlement was sent */
    int result;
};

/* ---- settling ---- */

static void outgoing_free(struct outgoing *o) {
    mr_message_free(o->message);
    free(o);
}

static int64_t delay_of(pn_delivery_t *d) {
    pn_data_t *map = pn_disposition_annotations(pn_delivery_remote(d));
    pn_data_rewind(map);
    if (!pn_data_next(map) || pn_data_type(map) != PN_MAP)
        return 0;
    pn_data_enter(map);
    while (pn_data_next(map)) {
        pn_bytes_t key = pn_data_get_bytes(map);
        bool found = amqp_text_equals(key.start, key.size, "x-opt-delivery-delay");
        if (!pn_data_next(map))
            break;
        if (found) {
            pn_atom_t a = pn_data_get_atom(map);
            return a.type == PN_UINT ? a.u.as_uint : a.type == PN_INT ? a.u.as_int : a.u.as_long;
        }
    }
    return 0;
}

static int kind_of(pn_delivery_t *d, int64_t *delay) {
    pn_disposition_t *outcome = pn_delivery_remote(d);
    switch (pn_delivery_remote_state(d)) {
    case PN_ACCEPTED:
        return MR_ACK;
    case PN_REJECTED:
        return MR_REJECT;
    case PN_MODIFIED:
        if (pn_disposition_is_undeliverable(outcome))
            return MR_REJECT;
        if (!pn_disposition_is_failed(outcome))
            return MR_RELEASE;
        *delay = delay_of(d);
        return MR_NACK;
    default:
        return MR_RELEASE;
    }
}

/* The settlement that the client waits for is stored, or was too late. */
static void on_confirmed(struct loop_event *event) {
    struct reply *r = (struct reply *)event;
    struct outgoing *o = r->owner;
    pn_delivery_t *d = o->delivery;
    if (d) {
        if (o->result == MR_SETTLE_TOO_LATE) {
            pn_condition_t *c = pn_disposition_condition(pn_delivery_local(d));
            pn_condition_set_name(c, "mailroom:too-late");
            pn_condition_set_description(c, "the lease had ended: the message is delivered again");
            pn_delivery_update(d, PN_REJECTED);
        } else {
            pn_delivery_update(d, pn_delivery_remote_state(d));
        }
        pn_delivery_set_context(d, NULL);
        pn_delivery_settle(d);
    }
    outgoing_free(o);
    reply_free(r);
}

static void post_confirmed(void *reply, int result, const mr_error *error) {
    struct reply *r = reply;
    ((struct outgoing *)r->owner)->result = result;
    reply_post(r, error);
}

void consumer_settle(struct consumer *k, pn_delivery_t *d) {
    struct outgoing *o = pn_delivery_get_context(d);
    if (!o || o->decided || !pn_delivery_updated(d) ||
        (!pn_delivery_remote_state(d) && !pn_delivery_settled(d)))
        return;
    o->decided = true;
    o->kind = kind_of(d, &o->delay);
    if (k->decided)
        k->decided_last->next = o;
    else
        k->decided = o;
    k->decided_last = o;
    if (k->confirms && !pn_delivery_settled(d))
        return;
    o->delivery = NULL;
    pn_delivery_set_context(d, NULL);
    pn_delivery_settle(d);
}

/* Call it after the credit was reduced; otherwise each settlement would bring another message. */
static void settle_decided(struct consumer *k) {
    struct outgoing *o = k->decided, *next;
    mr_error error;
    k->decided = k->decided_last = NULL;
    for (; o; o = next) {
        next = o->next;
        if (!o->delivery) {
            mr_settle_async(o->message, o->kind, o->delay, NULL, NULL, NULL);
            outgoing_free(o);
            continue;
        }
        o->reply = reply_new(k->engine->connection, o, on_confirmed);
        if (mr_settle_async(o->message, o->kind, o->delay, post_confirmed, o->reply, &error) != MR_OK)
            reply_post(o->reply, &error);
    }
}

/* ---- sending ---- */

static void send_message(struct consumer *k, mr_message *m) {
    size_t size;
    const char *payload = mr_message_payload(m, &size);
    k->tag++;
    pn_delivery_t *d = pn_delivery(k->link, pn_dtag((const char *)&k->tag, sizeof k->tag));
    outgoing_head(m, &k->head);
    pn_link_send(k->link, (const char *)k->head.data, k->head.size);
    pn_link_send(k->link, payload, size);
    if (k->settled) {
        mr_ack(m);
        mr_message_free(m);
        pn_delivery_settle(d);
    } else {
        struct outgoing *o = xcalloc(1, sizeof *o);
        o->message = m;
        o->delivery = d;
        pn_delivery_set_context(d, o);
    }
    pn_link_advance(k->link);
}

static bool has_room(const struct consumer *k) {
    return pn_link_credit(k->link) > 0 &&
           pn_session_outgoing_bytes(pn_link_session(k->link)) < OUTGOING_BYTES_MAX;
}

/* Drain: the client wants all available messages, and then its remaining credit is cancelled. */
static void drain(struct consumer *k, bool sent) {
    usec_t now = loop_now(k->engine->connection->server->loop);
    if (!pn_link_get_drain(k->link) || pn_link_credit(k->link) <= 0) {
        k->drained_at = 0;
        return;
    }
    if (sent || !k->drained_at)
        k->drained_at = now + DRAIN_USEC;
    if (now < k->drained_at) {
        connection_wake(k->engine->connection, k->drained_at);
        return;
    }
    pn_link_drained(k->link);
    k->drained_at = 0;
}

/* Many clients grant INT_MAX for "unlimited". So the messages that wait in this process have a limit of their
 * own. It grows in steps, so that it does not change with each message. */
static uint32_t credit_of(pn_link_t *link) {
    enum { STEP = 1024 };
    int64_t unsettled = pn_link_unsettled(link), credit = pn_link_credit(link) + unsettled;
    int64_t most = (unsettled / STEP + 2) * STEP;
    credit = credit < most ? credit : most;
    return credit < 0 ? 0 : credit < MR_CREDIT_MAX ? (uint32_t)credit : MR_CREDIT_MAX;
}

void consumer_turn(struct consumer *k) {
    mr_message *m;
    mr_error error;
    int code = MR_OK;
    bool sent = false;
    if (!k->consumer || pn_link_state(k->link) & PN_LOCAL_CLOSED)
        return;
    while (has_room(k) && (code = mr_consumer_next(k->consumer, 0, &m, &error)) == MR_OK) {
        send_message(k, m);
        sent = true;
    }
    if (code != MR_OK && code != MR_ETIMEOUT) {
        engine_refuse(k->link, engine_condition(code), error.text);
        poller_remove(&k->polled);
        return;
    }
    drain(k, sent);
    uint32_t credit = credit_of(k->link);
    if (credit != k->credit) {
        k->credit = credit;
        mr_consumer_credit(k->consumer, credit ? credit : MR_CREDIT_NONE, NULL);
    }
    settle_decided(k);
    poller_change(&k->polled, has_room(k) ? EPOLLIN : 0);
}

/* ---- the link ---- */

static void on_ready(struct polled *polled) {
    struct consumer *k = (struct consumer *)((char *)polled - offsetof(struct consumer, polled));
    connection_dirty(k->engine->connection);
}

/* Report the actual properties of the link, without filters or copies. */
static void grant(struct consumer *k) {
    pn_terminus_t *source = pn_link_source(k->link);
    pn_terminus_set_type(source, PN_SOURCE);
    pn_terminus_set_address(
        source, k->temporary[0] ? k->temporary : pn_terminus_get_address(pn_link_remote_source(k->link)));
    pn_terminus_set_dynamic(source, k->temporary[0]);
    pn_terminus_copy(pn_link_target(k->link), pn_link_remote_target(k->link));
    pn_link_set_snd_settle_mode(k->link, pn_link_remote_snd_settle_mode(k->link));
    pn_link_set_rcv_settle_mode(k->link, pn_link_remote_rcv_settle_mode(k->link));
    pn_link_open(k->link);
}

static void on_joined(struct loop_event *event) {
    struct reply *r = (struct reply *)event;
    struct consumer *k = r->owner;
    if (!k) {
        mr_consumer_close_async(r->consumer);
    } else if (r->error.code) {
        engine_refuse(k->link, engine_condition(r->error.code), r->error.text);
    } else {
        k->consumer = r->consumer;
        k->polled = (struct polled){.fd = mr_consumer_fd(k->consumer), .fire = on_ready};
        poller_add(r->connection->server->poller, &k->polled);
        grant(k);
    }
    if (k)
        k->opening = NULL;
    reply_free(r);
}

static void post_joined(void *reply, mr_consumer *consumer, const mr_error *error) {
    struct reply *r = reply;
    r->consumer = consumer;
    reply_post(r, error);
}

static void join(struct consumer *k, const struct address *address) {
    struct connection *c = k->engine->connection;
    const char *container = pn_connection_remote_container(k->engine->driver.connection);
    char name[64];
    mr_error error;
    snprintf(name, sizeof name, "%.30s from %.27s", container ? container : "?", c->stream.peer);
    mr_consumer_options options = {.struct_size = sizeof options,
                                   .name = name,
                                   .subscription = address->subscription[0] ? address->subscription : NULL,
                                   .credit = MR_CREDIT_NONE};
    k->opening = reply_new(c, k, on_joined);
    if (mr_consumer_open_async(c->client, address->mailbox, &options, MR_TIMEOUT_DEFAULT, post_joined,
                               k->opening, &error) != MR_OK)
        reply_post(k->opening, &error);
}

static void on_created(struct temporary *t) {
    struct consumer *k = t->owner;
    struct address address = {0};
    if (!k) {
        temporary_delete(t->connection, t->mailbox);
        return;
    }
    k->creating = NULL;
    if (t->error.code) {
        engine_refuse(k->link, engine_condition(t->error.code), t->error.text);
        return;
    }
    strcpy(k->temporary, t->mailbox);
    strcpy(address.mailbox, t->mailbox);
    join(k, &address);
}

void consumer_open(struct engine *e, pn_link_t *link) {
    pn_terminus_t *source = pn_link_remote_source(link);
    const char *name = pn_terminus_get_address(source);
    bool dynamic = pn_terminus_is_dynamic(source);
    struct address address;
    if (!dynamic && (!name || !address_of(name, strlen(name), &address))) {
        engine_refuse(link, "amqp:not-found", "expected MAILBOX or MAILBOX/SUBSCRIPTION as source");
        return;
    }
    struct consumer *k = xcalloc(1, sizeof *k);
    k->engine = e;
    k->link = link;
    k->settled = pn_link_remote_snd_settle_mode(link) == PN_SND_SETTLED;
    k->confirms = pn_link_remote_rcv_settle_mode(link) == PN_RCV_SECOND;
    pn_link_set_context(link, k);
    DL_APPEND(e->consumers, k);
    if (dynamic)
        k->creating = temporary_create(e->connection, "reply", k, on_created);
    else
        join(k, &address);
}

void consumer_close(struct consumer *k, bool clean) {
    for (pn_delivery_t *d = pn_unsettled_head(k->link); d; d = pn_unsettled_next(d)) {
        struct outgoing *o = pn_delivery_get_context(d);
        if (!o)
            continue;
        pn_delivery_set_context(d, NULL);
        o->delivery = NULL;
        if (o->decided) /* settle_decided or on_confirmed frees it */
            continue;
        mr_settle_async(o->message, clean ? MR_RELEASE : MR_NACK, 0, NULL, NULL, NULL);
        outgoing_free(o);
    }
    settle_decided(k);
    if (k->opening)
        k->opening->owner = NULL;
    if (k->creating)
        k->creating->owner = NULL;
    if (k->temporary[0])
        temporary_delete(k->engine->connection, k->temporary);
    poller_remove(&k->polled);
    mr_consumer_close_async(k->consumer);
    DL_DELETE(k->engine->consumers, k);
    encoder_free(&k->head);
    free(k);
}
