// SPDX-License-Identifier: Apache-2.0
/*
 * Messages from an AMQP 0-9-1 client. With confirms, a message gets its reply when each mailbox has
 * stored it:
 *
 *   stored                                ack
 *   refused, or unknown mailbox           nack
 *   no mailbox, with `mandatory`          return with 312, then ack
 *   no binding of the exchange matches    ack
 *
 * Without confirms, a refusal closes the channel with the reason. Messages to an unknown mailbox are
 * dropped, like in RabbitMQ: it is no error to send a reply to a client that has ended.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v091/channel.h"
#include "base/xalloc.h"

struct copy {
    struct transit transit;
    struct publication *publication;
};

/* A message that is being published to one or more mailboxes. */
struct publication {
    struct publication *prev, *next; /* in channel.publications */
    struct channel *channel;         /* NULL: it has ended */
    uint64_t number;                 /* for the client's confirm */
    bool mandatory, done;
    char exchange[CHANNEL_TEXT_BYTES], key[CHANNEL_TEXT_BYTES];
    struct encoder properties, body; /* with `mandatory`: to return it */
    size_t sent;                     /* copies that were passed to the client library */
    size_t waiting;                  /* copies without a result, plus 1 while some are not sent */
    size_t missing;                  /* mailboxes that do not exist */
    mr_error *error;                 /* any other error; NULL: none */
    size_t count;
    struct copy copies[];
};

/* ---- results ---- */

static void publication_free(struct publication *m) {
    encoder_free(&m->properties);
    encoder_free(&m->body);
    free(m->error);
    free(m);
}

static void copy_done(struct publication *m) {
    if (--m->waiting)
        return;
    m->done = true;
    if (m->channel)
        m->channel->decided++;
    else
        publication_free(m);
}

static void add_error(struct publication *m, mr_error *error) {
    if (error->code == MR_ENOTFOUND) {
        m->missing++;
    } else if (!m->error) {
        m->error = error;
        return;
    }
    free(error);
}

static void on_decided(struct transit *t) {
    struct publication *m = ((struct copy *)t)->publication;
    if (t->error)
        add_error(m, t->error);
    copy_done(m);
}

/* True: ack. False: nack, or the channel has failed. */
static bool is_accepted(struct channel *ch, const struct publication *m) {
    bool routed = m->missing < m->count;
    if (m->error && (!ch->confirms || m->error->code == MR_EDENIED))
        channel_refuse(ch, AMQP_BASIC_PUBLISH_METHOD, m->error);
    if (m->error)
        return false;
    if (routed || !m->mandatory)
        return routed || m->exchange[0];
    amqp_basic_return_t r = {.reply_code = AMQP_NO_ROUTE,
                             .reply_text = framing_text("NO_ROUTE"),
                             .exchange = framing_text(m->exchange),
                             .routing_key = framing_text(m->key)};
    channel_send(ch, AMQP_BASIC_RETURN_METHOD, &r);
    framing_content(&ch->all->out, ch->number, ch->all->frame_max, m->properties.data, m->properties.size,
                    m->body.data, m->body.size);
    return true;
}

static void send_ack(struct channel *ch, uint64_t number, bool multiple) {
    amqp_basic_ack_t m = {.delivery_tag = number, .multiple = multiple};
    if (ch->confirms && number)
        channel_send(ch, AMQP_BASIC_ACK_METHOD, &m);
}

/* One ack can confirm several messages if no older one waits. */
void basic_publish_turn(struct channel *ch) {
    struct publication *m, *next;
    uint64_t acked = 0;
    bool oldest = true;
    DL_FOREACH_SAFE(ch->publications, m, next) {
        if (ch->decided == 0)
            break;
        if (!m->done) {
            oldest = false;
            continue;
        }
        DL_DELETE(ch->publications, m);
        ch->decided--;
        uint64_t number = m->number;
        bool accepted = is_accepted(ch, m);
        publication_free(m);
        if (ch->closing)
            return;
        if (accepted && oldest) {
            acked = number;
            continue;
        }
        send_ack(ch, acked, true);
        acked = 0;
        amqp_basic_nack_t nack = {.delivery_tag = number};
        if (accepted)
            send_ack(ch, number, false);
        else if (ch->confirms && number)
            channel_send(ch, AMQP_BASIC_NACK_METHOD, &nack);
    }
    send_ack(ch, acked, true);
    if (!ch->arriving && !ch->all->stuck && !ch->all->unrouted && ch->body.capacity > CONNECTION_FRAME_BYTES)
        encoder_free(&ch->body);
}

/* ---- publishing ---- */

static void send_copies(struct channels *a, struct publication *m) {
    mr_error error;
    for (; m->sent < m->count; m->sent++) {
        struct copy *copy = &m->copies[m->sent];
        copy->publication = m;
        copy->transit.decided = on_decided;
        int code = connection_publish(a->connection, &copy->transit, a->routes.mailboxes[m->sent],
                                      &a->incoming.publication, &error);
        if (code == MR_EBUSY) {
            a->stuck = m;
            connection_wake(a->connection, loop_now(a->connection->server->loop) + CONNECTION_RETRY_USEC);
            return;
        }
        if (code == MR_OK) {
            m->waiting++;
        } else {
            mr_error *e = xmalloc(sizeof *e);
            *e = error;
            add_error(m, e);
        }
    }
    a->stuck = NULL;
    copy_done(m);
}

static void publish(struct channel *ch, usec_t arrived_at) {
    struct channels *a = ch->all;
    const char *wrong = content_parse(&a->incoming, &a->pool, ch->exchange, ch->key, ch->reply_to,
                                      ch->properties.data, ch->properties.size);
    if (wrong) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD, "%s", wrong);
        return;
    }
    enum routed routed = exchange_route(ch, arrived_at);
    if (routed == ROUTE_LATER) {
        a->waits = true;
        a->unrouted = ch;
        a->unrouted_at = arrived_at;
    }
    if (routed != ROUTED)
        return;
    a->incoming.publication.payload = ch->body.data;
    a->incoming.publication.payload_size = ch->body.size;
    struct publication *m = xcalloc(1, sizeof *m + a->routes.count * sizeof *m->copies);
    m->channel = ch;
    m->number = ch->confirms ? ++ch->published : 0;
    m->count = a->routes.count;
    m->waiting = 1;
    memcpy(m->exchange, ch->exchange, sizeof m->exchange);
    if (ch->mandatory) {
        m->mandatory = true;
        memcpy(m->key, ch->key, sizeof m->key);
        m->properties = ch->properties;
        m->body = ch->body;
        ch->properties = ch->body = (struct encoder){0};
    }
    DL_APPEND(ch->publications, m);
    send_copies(a, m);
}

void basic_publish_again(struct channels *a) {
    struct channel *ch = a->unrouted;
    if (a->stuck)
        send_copies(a, a->stuck);
    if (!ch)
        return;
    a->unrouted = NULL;
    a->waits = false;
    publish(ch, a->unrouted_at);
}

static void on_complete(struct channel *ch) {
    ch->arriving = ARRIVING_NONE;
    publish(ch, loop_now(ch->all->connection->server->loop));
}

/* ---- arriving ---- */

void basic_publish(struct channel *ch, const amqp_basic_publish_t *m) {
    if (m->immediate) {
        channels_fail(ch->all, AMQP_NOT_IMPLEMENTED, AMQP_BASIC_PUBLISH_METHOD,
                      "`immediate` is not supported");
        return;
    }
    if (!framing_copy(m->exchange, ch->exchange, sizeof ch->exchange) ||
        !framing_copy(m->routing_key, ch->key, sizeof ch->key)) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD, "a name contains a zero byte");
        return;
    }
    ch->mandatory = m->mandatory;
    ch->arriving = ARRIVING_HEADER;
}

void basic_header(struct channel *ch, const struct framed *f) {
    uint64_t most = ch->all->connection->server->config->message_bytes_max;
    if (ch->arriving != ARRIVING_HEADER || f->size < FRAMING_CONTENT_BYTES + 2 ||
        framing_u16(f->payload) != AMQP_BASIC_CLASS) {
        channels_fail(ch->all, AMQP_UNEXPECTED_FRAME, 0, "unexpected or malformed content header");
        return;
    }
    ch->body_size = framing_u64(f->payload + 4);
    if (ch->body_size > most) {
        channel_fail(ch, AMQP_CONTENT_TOO_LARGE, AMQP_BASIC_PUBLISH_METHOD,
                     "the message has %llu bytes, expected at most %llu", (unsigned long long)ch->body_size,
                     (unsigned long long)most);
        return;
    }
    ch->properties.size = ch->body.size = 0;
    encode_raw(&ch->properties, f->payload + FRAMING_CONTENT_BYTES, f->size - FRAMING_CONTENT_BYTES);
    ch->arriving = ARRIVING_BODY;
    if (!ch->body_size)
        on_complete(ch);
}

void basic_body(struct channel *ch, const struct framed *f) {
    if (ch->arriving != ARRIVING_BODY || f->size > ch->body_size - ch->body.size) {
        channels_fail(ch->all, AMQP_UNEXPECTED_FRAME, 0, "unexpected content, or more than announced");
        return;
    }
    encode_raw(&ch->body, f->payload, f->size);
    if (ch->body.size == ch->body_size)
        on_complete(ch);
}

void basic_publish_close(struct channel *ch) {
    struct publication *m, *next;
    DL_FOREACH_SAFE(ch->publications, m, next) {
        m->channel = NULL;
        if (m == ch->all->stuck) {
            ch->all->stuck = NULL;
            copy_done(m);
        } else if (m->done) {
            publication_free(m);
        }
    }
    if (ch->all->unrouted == ch) {
        ch->all->unrouted = NULL;
        ch->all->waits = false;
    }
    ch->publications = NULL;
    ch->decided = 0;
    ch->arriving = ARRIVING_NONE;
}
