// SPDX-License-Identifier: Apache-2.0
/*
 * Messages from an AMQP 0-9-1 client. With confirms, a message gets its reply when each mailbox has
 * stored it:
 *
 *   stored                                    ack
 *   no queue, or no binding matches           ack; with `mandatory`, after a return with 312
 *   the virtual host does not exist           the same, but nack
 *   a mailbox is full by its own limit        nack
 *   no exchange, not allowed, or invalid      the channel is closed with the reason
 *
 * Without confirms, a message for a full mailbox is dropped. While the cluster cannot store a message, it is
 * held: see ../holding.c.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v091/channel.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "front/access.h"
#include "model/permissions.h"
#include "model/vhosts.h"

#define UNCOMMITTED_BYTES_MAX (16 * MIB) /* per connection; the last message may exceed it */
enum { ARRIVING_MESSAGES_MAX = 32 /* bounds the bytes of incomplete messages, in units of limits.message */ };
enum { OVERHEAD_BYTES = 128 /* of a message, so that empty ones count against the limits too */ };

/* A complete message. It points into the channel's arrival, or into the memory that follows it. */
struct arrived {
    const char *exchange, *key;
    bool mandatory;
    amqp_bytes_t properties, body;
};

struct stored_names {
    char exchange[NAME_BYTES_MAX + 1], mailbox[ROUTE_ADDRESS_BYTES];
};

/* It is in one list: channel.uncommitted or channel.publications. */
struct publication {
    struct transit transit;
    struct publication *prev, *next;
    struct channel *channel; /* NULL: it has ended */
    uint64_t number;         /* for the client's confirm; 0: it wants none */
    struct arrived *kept;    /* to send it later or to return it; NULL: not needed */
    bool done;
    char exchange[];
};

static size_t bytes_of(const struct arrived *m) {
    return OVERHEAD_BYTES + m->properties.len + m->body.len;
}

static void *place(char **at, const void *data, size_t size) {
    *at += size;
    return size ? memcpy(*at - size, data, size) : *at;
}

static void keep(struct publication *m, const struct arrived *from) {
    size_t key_size = strlen(from->key) + 1;
    m->kept = xmalloc(sizeof *from + key_size + from->properties.len + from->body.len);
    char *at = (char *)(m->kept + 1);
    *m->kept = *from;
    m->kept->exchange = m->exchange;
    m->kept->key = place(&at, from->key, key_size);
    m->kept->properties.bytes = place(&at, from->properties.bytes, from->properties.len);
    m->kept->body.bytes = place(&at, from->body.bytes, from->body.len);
}

static void publication_free(struct publication *m) {
    free(m->kept);
    free(m->transit.error);
    free(m);
}

/* ---- results ---- */

static bool lacks_host(const struct publication *m) {
    const mr_error *error = m->transit.error;
    return error && vhost_is_said_absent(error->code, error->text);
}

static bool is_unroutable(const struct publication *m) {
    const mr_error *error = m->transit.error;
    if (lacks_host(m))
        return !m->exchange[0] || exchange_is_predeclared(m->exchange, NULL);
    return error && (error->code == MR_ENOROUTE || (error->code == MR_ENOTFOUND && !m->exchange[0]));
}

/* A publisher may start before its consumers have created the virtual host, so its channel stays open. */
static bool is_accepted(const struct publication *m) {
    if (lacks_host(m) && !m->transit.unconfirmed)
        return false;
    return !m->transit.error || is_unroutable(m);
}

static void decide(struct publication *m) {
    if (is_unroutable(m))
        counters_add(COUNTER_amqp_unroutable, 1);
    struct channel *ch = m->channel;
    m->done = true;
    if (!ch) {
        publication_free(m);
        return;
    }
    ch->decided++;
    DUE_ADD(ch->all->decided, ch, decided);
}

/* The channel has no results left to report. */
static void end_results(struct channel *ch) {
    DUE_REMOVE(ch->all->decided, ch, decided);
    channel_check_rest(ch);
}

static void on_decided(struct transit *t) {
    decide((struct publication *)t);
}

static void send_return(struct channel *ch, const struct arrived *m) {
    amqp_basic_return_t r = {.reply_code = AMQP_NO_ROUTE,
                             .reply_text = bytes_text("NO_ROUTE"),
                             .exchange = bytes_text(m->exchange),
                             .routing_key = bytes_text(m->key)};
    channel_send(ch, AMQP_BASIC_RETURN_METHOD, &r);
    framing_content(&ch->all->out, ch->number, ch->all->frame_max, m->properties.bytes, m->properties.len,
                    m->body.bytes, m->body.len);
}

static bool is_internal(const struct channels *a, const char *declared) {
    char exchange[NAME_BYTES_MAX + 1];
    route_exchange_name(a->prefix, declared, exchange);
    return proxy_is_internal(a->connection->client, exchange);
}

/* Nobody learns the results of this message and of all later ones. */
static void abandon_from(struct channel *ch, struct publication *first) {
    for (struct publication *m = first, *next; m; m = next) {
        next = m->next;
        DL_DELETE(ch->publications, m);
        ch->publications_count--;
        ch->decided -= m->done;
        m->channel = NULL;
        if (m->done)
            publication_free(m);
    }
}

/* later: the next message of the channel, or NULL. An ack for several must not cover a refused message, so a
 * refusal that ends the channel also ends the later results. */
static void send_refusal(struct channel *ch, const struct publication *m, struct publication *later) {
    const mr_error *error = m->transit.error;
    amqp_basic_nack_t nack = {.delivery_tag = m->number};
    bool wrong = error->code == MR_EDENIED || error->code == MR_EINVALID || error->code == MR_EVERSION ||
                 error->code == MR_ETOOLARGE;
    bool lacks_exchange = error->code == MR_ENOTFOUND && !is_unroutable(m);
    if (!lacks_exchange && !wrong && m->number) {
        channel_send(ch, AMQP_BASIC_NACK_METHOD, &nack);
        return;
    }
    abandon_from(ch, later);
    if (lacks_exchange)
        channel_fail(ch, AMQP_NOT_FOUND, AMQP_BASIC_PUBLISH_METHOD, "no exchange '%s' in vhost '%s'%s",
                     m->exchange, ch->all->connection->vhost, lacks_host(m) ? ", which does not exist" : "");
    else if (lacks_host(m))
        channel_fail(ch, AMQP_NOT_FOUND, AMQP_TX_COMMIT_METHOD, "%s", error->text);
    else if (error->code == MR_EDENIED && is_internal(ch->all, m->exchange))
        channel_fail(ch, AMQP_ACCESS_REFUSED, AMQP_BASIC_PUBLISH_METHOD,
                     "cannot publish to internal exchange '%s' in vhost '%s'", m->exchange,
                     ch->all->connection->vhost);
    else if (!wrong && ch->mode == MODE_TX)
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_TX_COMMIT_METHOD, "partial tx completion: %s",
                     error->text);
    else
        channel_refuse(ch, AMQP_BASIC_PUBLISH_METHOD, error);
}

/* Confirms `count` messages, up to `last`. */
static void send_ack(struct channel *ch, uint64_t last, unsigned count) {
    amqp_basic_ack_t m = {.delivery_tag = last, .multiple = count > 1};
    if (!last || !count)
        return;
    channel_send(ch, AMQP_BASIC_ACK_METHOD, &m);
    ch->all->confirmed_at = loop_now(ch->all->connection->server->loop);
}

/* Many held messages may precede it. */
static struct publication *first_decided(const struct channel *ch) {
    struct publication *m = ch->publications;
    if (!ch->decided || m->done)
        return m;
    for (unsigned left = ch->decided; left; left -= m->done)
        m = m->prev;
    return m;
}

/* One ack can confirm several messages if no older one waits. */
void basic_publish_turn(struct channel *ch) {
    uint64_t last = 0;
    unsigned count = 0;
    for (struct publication *m = first_decided(ch), *next; ch->decided; m = next) {
        next = m->next;
        if (!m->done)
            continue;
        bool oldest = m == ch->publications, accepted = is_accepted(m);
        DL_DELETE(ch->publications, m);
        ch->publications_count--;
        ch->decided--;
        if (is_unroutable(m) && m->kept && m->kept->mandatory)
            send_return(ch, m->kept);
        if (accepted && oldest) {
            last = m->number;
            count++;
        } else {
            send_ack(ch, last, count);
            count = 0;
            if (accepted)
                send_ack(ch, m->number, 1);
            else if (!transit_dropped(&m->transit))
                send_refusal(ch, m, next);
        }
        publication_free(m);
    }
    send_ack(ch, last, count);
    end_results(ch);
    if (!ch->publications)
        channel_send_failure(ch);
    counters_add(COUNTER_amqp_visits, 1);
    if (!ch->publications && !ch->arriving) { /* an idle channel keeps no buffer */
        encoder_free(&ch->arrival.properties);
        encoder_free(&ch->arrival.body);
    }
}

/* ---- publishing ---- */

/* Fills channels.incoming. False: the channel has failed. */
static bool parse(struct channel *ch, const struct arrived *m) {
    struct channels *a = ch->all;
    struct content_source source = {.exchange = m->exchange,
                                    .key = m->key,
                                    .reply_to = ch->reply_to ? ch->reply_to->name : "",
                                    .properties = m->properties};
    amqp_bytes_t user;
    mr_error error;
    recycle_amqp_pool(&a->pool);
    const char *wrong = content_parse(&a->incoming, &a->pool, &source, &user);
    a->incoming.publication.payload = m->body.bytes;
    a->incoming.publication.payload_size = m->body.len;
    if (wrong)
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD, "%s", wrong);
    else if (user.bytes && !connection_is_user(a->connection, user.bytes, user.len, &error))
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD,
                     "user_id property set to '%s' but authenticated user was '%s'",
                     pool_text(&a->pool, user), a->connection->user);
    return !ch->closing;
}

/* The result points into `names` or `key`. */
static struct destination destination_of(const struct channels *a, const char *exchange, const char *key,
                                         bool more_keys, struct stored_names *names) {
    route_exchange_name(a->prefix, exchange, names->exchange);
    if (!exchange[0] && !more_keys && route_default_target(names->exchange, key, names->mailbox))
        return (struct destination){NULL, names->mailbox};
    return (struct destination){names->exchange, key};
}

/* Send the parsed message, which is in no list. */
static void publish(struct publication *m, const struct arrived *arrival) {
    struct channel *ch = m->channel;
    struct connection *c = ch->all->connection;
    const mr_publication *message = &ch->all->incoming.publication;
    struct stored_names names;
    struct destination to =
        destination_of(ch->all, arrival->exchange, arrival->key, message->more_keys_count, &names);
    mr_error error;
    if (arrival->mandatory)
        keep(m, arrival);
    DL_APPEND(ch->publications, m);
    ch->publications_count++;
    c->holding.account.drops_unroutable = !arrival->mandatory;
    if (transit_publish(c, &m->transit, to, message, bytes_of(arrival) * (m->kept ? 2 : 1), &error) == MR_OK)
        return;
    m->transit.error = xmalloc(sizeof error);
    *m->transit.error = error;
    decide(m);
    if (!is_unroutable(m) || !c->holding.unstored) /* before the next method */
        basic_publish_turn(ch);
}

static void end_arrival(struct channel *ch) {
    struct connection *c = ch->all->connection;
    if (ch->arriving == ARRIVING_BODY)
        connection_incomplete(c, c->holding.incomplete - ch->arrival.charged);
    ch->arrival.charged = 0;
    ch->arriving = ARRIVING_NONE;
}

static size_t uncommitted_bytes(const struct arrived *m) {
    return sizeof(struct publication) + strlen(m->exchange) + strlen(m->key) + bytes_of(m);
}

/* A host's transactions may always hold its largest message. */
static bool transaction_has_room(const struct connection *c, size_t bytes) {
    const struct account *all = &c->host->uses[USE_TRANSACTIONS];
    if (all->used + bytes <= c->server->config->message_bytes_max + MEMORY_ASSURED_BYTES)
        return true;
    return account_fits(all, bytes) || connection_has_room(c, USE_TRANSACTIONS, bytes);
}

/* Fails the channel if its transaction cannot take so many more bytes. */
static void check_transaction(struct channel *ch, size_t bytes) {
    struct connection *c = ch->all->connection;
    char text[ERR_DETAIL_BYTES];
    if (ch->all->uncommitted_bytes >= UNCOMMITTED_BYTES_MAX)
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD,
                     "the open transactions of this connection hold more than %d MiB: commit more often",
                     (int)(UNCOMMITTED_BYTES_MAX / MIB));
    else if (!transaction_has_room(c, bytes))
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD, "%s; commit more often",
                     connection_refusal_for_memory(c, "more open transactions", text));
}

static void leave_transaction(struct channel *ch, struct publication *m) {
    DL_DELETE(ch->uncommitted, m);
    ch->uncommitted_count--;
    ch->all->uncommitted_bytes -= bytes_of(m->kept);
    account_release(&ch->all->connection->memory[USE_TRANSACTIONS], uncommitted_bytes(m->kept));
}

static void on_complete(struct channel *ch) {
    struct channels *a = ch->all;
    const struct arrival *in = &ch->arrival;
    struct arrived arrived = {.exchange = in->exchange,
                              .key = in->key,
                              .mandatory = in->mandatory,
                              .properties = {in->properties.size, in->properties.data},
                              .body = {in->body.size, in->body.data}};
    size_t name_size = strlen(in->exchange) + 1;
    end_arrival(ch);
    if (ch->mode == MODE_TX)
        check_transaction(ch, uncommitted_bytes(&arrived));
    /* the gateway does not see a message that has no route */
    const char *exchange = in->exchange[0] ? in->exchange : PERMISSION_DEFAULT_EXCHANGE;
    if (!ch->closing && in->permitted != ANSWER_YES) {
        const char *cause = in->permitted == ANSWER_LIMIT ? PERMISSION_TEXT_LIMIT : "";
        log_event(LOG_WARN, EVENT_DENIED, a->connection->user,
                  "%suser '%s' may not publish to exchange '%s', from %s", cause, a->connection->user,
                  exchange, a->connection->stream.peer);
        channel_fail(ch, AMQP_ACCESS_REFUSED, AMQP_BASIC_PUBLISH_METHOD,
                     "%swrite access to exchange '%s' in vhost '%s' refused for user '%s'", cause, exchange,
                     a->connection->vhost, a->connection->user);
    }
    if (ch->closing || !parse(ch, &arrived))
        return;
    struct publication *m = xcalloc(1, sizeof *m + name_size);
    m->transit.unconfirmed = ch->mode == MODE_PLAIN;
    m->transit.decided = on_decided;
    m->channel = ch;
    m->number = ch->mode == MODE_CONFIRM ? ++ch->published : 0;
    memcpy(m->exchange, ch->arrival.exchange, name_size);
    if (ch->mode != MODE_TX) {
        publish(m, &arrived);
        return;
    }
    keep(m, &arrived);
    a->uncommitted_bytes += bytes_of(m->kept);
    account_charge(&a->connection->memory[USE_TRANSACTIONS], uncommitted_bytes(m->kept));
    DL_APPEND(ch->uncommitted, m);
    ch->uncommitted_count++;
}

bool basic_publish_commit(struct channel *ch) {
    while (ch->uncommitted && !connection_yields(ch->all->connection)) {
        struct publication *m = ch->uncommitted;
        struct arrived *arrived = m->kept;
        leave_transaction(ch, m);
        m->kept = NULL;
        if (parse(ch, arrived))
            publish(m, arrived);
        else
            publication_free(m);
        free(arrived);
    }
    return !ch->uncommitted;
}

void basic_publish_rollback(struct channel *ch) {
    struct publication *m, *next;
    DL_FOREACH_SAFE(ch->uncommitted, m, next) {
        leave_transaction(ch, m);
        publication_free(m);
    }
}

/* ---- arriving ---- */

void basic_publish(struct channel *ch, const amqp_basic_publish_t *m) {
    if (m->immediate) {
        channels_fail(ch->all, AMQP_NOT_IMPLEMENTED, AMQP_BASIC_PUBLISH_METHOD, "immediate=true");
        return;
    }
    if (!channel_name(ch, AMQP_BASIC_PUBLISH_METHOD, m->exchange, ch->arrival.exchange) ||
        !channel_name(ch, AMQP_BASIC_PUBLISH_METHOD, m->routing_key, ch->arrival.key))
        return;
    ch->arrival.mandatory = m->mandatory;
    ch->arriving = ARRIVING_HEADER;
}

/* False: a slow expression is still being matched. */
static bool judge_permission(struct channel *ch) {
    struct connection *c = ch->all->connection;
    const char *exchange = ch->arrival.exchange[0] ? ch->arrival.exchange : PERMISSION_DEFAULT_EXCHANGE;
    ch->arrival.permitted =
        c->server->logins ? access_on_name(c->client, MAY_PUBLISH, ch->all->prefix, exchange) : ANSWER_YES;
    if (ch->arrival.permitted == ANSWER_PENDING)
        connection_wake(c, loop_now(c->server->loop) + MATCHER_AGAIN_US);
    return ch->arrival.permitted != ANSWER_PENDING;
}

bool basic_content_waits(struct channel *ch, const struct framed *f) {
    struct connection *c = ch->all->connection;
    struct stored_names names;
    bool is_header = f->type == AMQP_FRAME_HEADER && f->size >= FRAMING_CONTENT_BYTES;
    bool expected = is_header ? ch->arriving == ARRIVING_HEADER : ch->arriving == ARRIVING_BODY;
    if (!expected)
        return false;
    if (is_header && !judge_permission(ch))
        return true;
    if (c->host->uses[USE_HELD].used) {
        size_t bytes = is_header ? f->size + (uint32_t)framing_u64(f->payload + 4) : ch->body_size;
        struct destination to = destination_of(ch->all, ch->arrival.exchange, ch->arrival.key, false, &names);
        if (connection_must_wait(c, to, bytes))
            return true;
    }
    if (is_header)
        return !connection_may_receive(c, f->size);
    /* A body gets all its memory with its first frame, so that it can finish beside the others. */
    return !connection_may_receive(c, ch->arrival.body.size ? 0 : ch->body_size);
}

/* A connection has many channels, so none keeps a large buffer. */
static void complete(struct channel *ch) {
    on_complete(ch);
    if (ch->arrival.properties.capacity > CHANNEL_BUFFER_BYTES)
        encoder_free(&ch->arrival.properties);
    if (ch->arrival.body.capacity > CHANNEL_BUFFER_BYTES)
        encoder_free(&ch->arrival.body);
}

static void charge_arrival(struct channel *ch) {
    struct arrival *in = &ch->arrival;
    struct connection *c = ch->all->connection;
    size_t others = c->holding.incomplete - in->charged;
    in->charged = in->properties.size + in->body.capacity;
    connection_incomplete(c, others + in->charged);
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
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD,
                     "message size %llu is larger than configured max size %llu (limits.message)",
                     (unsigned long long)ch->body_size, (unsigned long long)most);
        return;
    }
    ch->arrival.properties.size = ch->arrival.body.size = 0;
    encode_raw(&ch->arrival.properties, f->payload + FRAMING_CONTENT_BYTES, f->size - FRAMING_CONTENT_BYTES);
    charge_arrival(ch);
    ch->arriving = ARRIVING_BODY;
    if (!ch->body_size)
        complete(ch);
}

void basic_body(struct channel *ch, const struct framed *f) {
    if (ch->arriving != ARRIVING_BODY || f->size > ch->body_size - ch->arrival.body.size) {
        channels_fail(ch->all, AMQP_UNEXPECTED_FRAME, 0, "unexpected content, or more than announced");
        return;
    }
    const struct connection *c = ch->all->connection;
    encoder_reserve(&ch->arrival.body, ch->body_size - ch->arrival.body.size);
    encode_raw(&ch->arrival.body, f->payload, f->size);
    charge_arrival(ch);
    if (ch->arrival.body.size == ch->body_size)
        complete(ch);
    else if (c->holding.incomplete > ARRIVING_MESSAGES_MAX * c->server->config->message_bytes_max)
        channel_fail(ch, AMQP_RESOURCE_ERROR, AMQP_BASIC_PUBLISH_METHOD,
                     "the incomplete messages of this connection exceed %d times limits.message",
                     ARRIVING_MESSAGES_MAX);
}

bool basic_publish_may_return(const struct channel *ch) {
    for (const struct publication *m = ch->publications; m; m = m->next)
        if (m->kept)
            return true;
    return false;
}

void basic_publish_stop(struct channel *ch) {
    end_arrival(ch);
}

void basic_publish_close(struct channel *ch) {
    basic_publish_rollback(ch);
    abandon_from(ch, ch->publications);
    end_results(ch);
    end_arrival(ch);
    encoder_free(&ch->arrival.properties);
    encoder_free(&ch->arrival.body);
}
