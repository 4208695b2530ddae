// SPDX-License-Identifier: Apache-2.0
/* AMQP 0-9-1 on one connection: its turns, bytes in and out, heartbeats, and its end. */
#include <stdlib.h>
#include <string.h>

#include "amqp/v091/mailboxes.h"
#include "amqp/v091/table_check.h"
#include "base/log.h"
#include "base/xalloc.h"

enum { POOL_BYTES = 4096 };
#define PARTING_USEC (100 * USEC_MS)
#define CLOSE_USEC   (5 * USEC_S) /* time for the client to confirm the close, or to close its socket */

/* ---- frames ---- */

static amqp_method_number_t method_of(const struct framed *f) {
    return f->type == AMQP_FRAME_METHOD && f->size >= 4 ? framing_u32(f->payload) : 0;
}

static void on_method(struct channels *a, const struct framed *f) {
    void *fields;
    amqp_method_number_t method = method_of(f);
    amqp_bytes_t encoded = {f->size >= 4 ? f->size - 4 : 0, (void *)(uintptr_t)(f->payload + 4)};
    recycle_amqp_pool(&a->pool);
    if (!table_check_method(method, encoded)) {
        channels_fail(a, AMQP_SYNTAX_ERROR, method, "malformed arguments of method %u.%u: " TABLE_EXPECTED,
                      method >> 16, method & 0xffff);
        return;
    }
    int e = amqp_decode_method(method, &a->pool, encoded, &fields);
    if (method == FRAMING_UPDATE_SECRET && f->channel == 0)
        handshake_method(a, method, &encoded);
    else if (e == AMQP_STATUS_UNKNOWN_METHOD)
        channels_fail(a, AMQP_NOT_IMPLEMENTED, method, "unknown method %u.%u", method >> 16, method & 0xffff);
    else if (e < 0)
        channels_fail(a, AMQP_SYNTAX_ERROR, method, "malformed arguments of method %u.%u", method >> 16,
                      method & 0xffff);
    else if (f->channel == 0)
        handshake_method(a, method, fields);
    else if (a->phase == PHASE_OPENED)
        channel_method(a, f->channel, method, fields);
    else
        channels_fail(a, AMQP_COMMAND_INVALID, method, "open the connection first");
}

static void on_content(struct channels *a, const struct framed *f) {
    struct channel *ch = channel_find(a, f->channel);
    if (!ch || (f->type != AMQP_FRAME_HEADER && f->type != AMQP_FRAME_BODY))
        channels_fail(a, ch ? AMQP_FRAME_ERROR : AMQP_CHANNEL_ERROR, 0,
                      "unexpected frame of type %u on channel %u", f->type, f->channel);
    else if (ch->closing)
        return;
    else if (f->type == AMQP_FRAME_HEADER)
        basic_header(ch, f);
    else
        basic_body(ch, f);
}

/* These methods must see the effects of the connection's earlier publishes and requeues. */
static bool follows_messages(amqp_method_number_t method) {
    return method >> 16 == AMQP_QUEUE_CLASS || method >> 16 == AMQP_EXCHANGE_CLASS ||
           method == AMQP_BASIC_GET_METHOD || method == AMQP_BASIC_CONSUME_METHOD ||
           method == AMQP_BASIC_CANCEL_METHOD || method == AMQP_CHANNEL_CLOSE_METHOD ||
           method == AMQP_CONNECTION_CLOSE_METHOD;
}

/* The reply to connection.close says that all messages are stored, also the held ones. */
static bool frame_must_wait(struct channels *a, const struct framed *f) {
    struct channel *ch = channel_find(a, f->channel);
    if (a->phase != PHASE_OPENED)
        return false;
    if (method_of(f) == AMQP_CONNECTION_CLOSE_METHOD)
        return a->connection->holding.unstored;
    if (method_of(f) == AMQP_BASIC_GET_METHOD && !connection_may_fetch(a->connection))
        return true;
    bool is_content = f->type == AMQP_FRAME_HEADER || f->type == AMQP_FRAME_BODY;
    return ch && (ch->rest || (is_content && basic_content_waits(ch, f)));
}

/* ---- bytes ---- */

static bool waits_for_cluster(const struct channels *a) {
    return a->waits || a->calls || a->rest || a->frame_waits || a->committing || a->settling ||
           admission_waits(a->connection);
}

/* Limits the memory for messages without a receipt, and for replies that the client does not read. */
static bool is_paused(struct channels *a) {
    bool full = output_is_full(a);
    a->congested |= full;
    return full || a->finished || waits_for_cluster(a);
}

/* The frame that waited is still in `in`. */
static void read_on(struct channels *a, struct channel *ch) {
    (void)a;
    (void)ch;
}

static void handle_frames(struct channels *a) {
    const size_t most = FRAMING_FRAME_BYTES_MAX + FRAMING_BYTES; /* some clients count only the payload */
    size_t at = 0;
    struct framed f;
    int n = 0;
    a->frame_waits = false;
    while (at < a->in.size && !is_paused(a) &&
           (n = framing_read(a->in.data + at, a->in.size - at, most, &f)) > 0) {
        a->frame_waits = frame_must_wait(a, &f);
        if (a->frame_waits || (f.type == AMQP_FRAME_METHOD && connection_yields(a->connection)))
            break;
        if (follows_messages(method_of(&f)) && !channels_settled(a)) {
            channels_then(a, NULL, read_on);
            break;
        }
        at += (size_t)n;
        if (f.type == AMQP_FRAME_METHOD)
            on_method(a, &f);
        else if (a->phase != PHASE_CLOSED && f.type != AMQP_FRAME_HEARTBEAT)
            on_content(a, &f);
    }
    a->in.size -= at;
    if (at && a->in.size)
        memmove(a->in.data, a->in.data + at, a->in.size);
    if (n < 0) { /* unread input would reset the connection before the client has the reason */
        a->in.size = 0;
        channels_fail(a, AMQP_FRAME_ERROR, 0, "malformed frame, or one of more than %d bytes",
                      FRAMING_FRAME_BYTES_MAX);
    }
}

/* A large frame is read up to the start of the next one, so that little has to be moved after it. */
static size_t bytes_to_read(struct channels *a) {
    struct framed f = {0};
    bool is_incomplete =
        framing_read(a->in.data, a->in.size, FRAMING_FRAME_BYTES_MAX + FRAMING_BYTES, &f) == 0;
    if (is_incomplete && f.size > CONNECTION_FRAME_BYTES && !waits_for_cluster(a))
        return f.size + 2 * FRAMING_BYTES - a->in.size;
    return CONNECTION_FRAME_BYTES;
}

/* False: nothing has arrived. */
static bool read_some(struct channels *a) {
    size_t wanted = bytes_to_read(a);
    if (a->in.capacity < a->in.size + wanted) { /* without doubling: a waiting connection keeps this buffer */
        a->in.capacity = a->in.size + wanted;
        a->in.data = xrealloc(a->in.data, a->in.capacity);
    }
    size_t n = stream_read(&a->connection->stream, a->in.data + a->in.size, wanted);
    a->in.size += n;
    if (n)
        a->alive_at = loop_now(a->connection->server->loop);
    return n;
}

static bool has_work(const struct channels *a) {
    for (const struct channel *ch = a->channels; ch; ch = ch->hh.next)
        if (ch->deliveries || ch->settlements || ch->publications || ch->uncommitted || ch->arriving)
            return true;
    return a->in.size || a->steps || a->resting || waits_for_cluster(a);
}

/* Some clients, such as pika, overlook a confirm that arrives together with the close, and publish its
 * message again. So a leaving connection reads no more, and is closed a moment after its last confirm. */
static bool is_parting(const struct channels *a) {
    const struct connection *c = a->connection;
    return c->leaves_at && c->leaves_at < a->confirmed_at + PARTING_USEC && a->phase == PHASE_OPENED &&
           !c->holding.unstored && !has_work(a);
}

/* A paused connection reads a little ahead, to see the client's heartbeats and its end. */
static bool wants_input(struct channels *a) {
    return (!is_paused(a) || a->in.size < CONNECTION_FRAME_BYTES) && !is_parting(a);
}

/* One read in a turn, so that a fast publisher does not delay the consumers. */
static void read_turn(struct channels *a) {
    handle_frames(a);
    bool got = !a->connection->yielded && wants_input(a) && read_some(a);
    if (got)
        handle_frames(a);
    bool more = got && a->connection->stream.tls; /* the socket does not show what TLS still holds */
    if (more && a->phase >= PHASE_OPENED)
        connection_wake(a->connection, loop_now(a->connection->server->loop));
    else if (more)
        connection_dirty(a->connection);
    if (a->in.size == 0)
        encoder_free(&a->in);
}

/* ---- turns ---- */

/* Send something at least every half interval. Close the connection after two intervals in which the client
 * has neither sent anything nor taken any of a backlog of output. */
static void beat(struct channels *a) {
    usec_t now = loop_now(a->connection->server->loop), half = a->heartbeat / 2;
    if (a->phase == PHASE_CLOSED) {
        a->finished |= now >= a->closed_at + CLOSE_USEC;
        connection_wake(a->connection, a->closed_at + CLOSE_USEC);
    }
    if ((a->phase != PHASE_OPENED && a->phase != PHASE_LEAVING) || !half)
        return;
    if (now >= a->alive_at + 4 * half) {
        log_info("closing the AMQP connection of %s: no heartbeat", a->connection->stream.peer);
        a->finished = true;
    }
    if (now >= a->sent_at + half && a->out.size == 0)
        framing_heartbeat(&a->out);
    connection_wake(a->connection, now + half / 2);
}

/* The acks of a commit that waits for its messages are as good as unread. */
static void serve_unread(struct channels *a) {
    if (a->phase != PHASE_OPENED && a->phase != PHASE_LEAVING)
        return;
    bool unread = waits_for_cluster(a), commits = a->resting;
    struct unread duties = connection_unread(a->connection, unread || commits);
    if (unread || commits || a->connection->yielded)
        a->alive_at = loop_now(a->connection->server->loop);
    if (duties.probe && a->out.size == 0)
        framing_heartbeat(&a->out);
    for (const struct channel *ch = a->channels; ch && duties.extend; ch = ch->hh.next)
        for (const struct subscriber *k = ch->subscribers; k && (unread || ch->rest); k = k->next)
            proxy_extend(k->consumer);
}

/* The client has gone, and the rest of its frames could wait for any time. */
static bool is_abandoned(struct channels *a) {
    const struct connection *c = a->connection;
    bool endless = c->blocked || (a->rest && a->rest_until == USEC_NEVER);
    return c->stream.left && endless && !a->calls && !a->waits && !a->settling && waits_for_cluster(a);
}

static void confirm_all(struct channels *a) {
    while (a->decided && a->phase == PHASE_OPENED)
        basic_publish_turn(a->decided);
}

static void charge_buffers(struct channels *a) {
    size_t buffers = a->scratch.capacity + a->incoming.head.capacity + a->incoming.texts.capacity;
    connection_count_input(a->connection, a->in.capacity);
    size_t pool = (size_t)a->pool.pages.num_blocks * POOL_BYTES;
    account_recharge(&a->connection->memory[USE_OBJECTS], &a->charged, sizeof *a + buffers + pool);
}

static void channels_turn(struct connection *c) {
    struct channels *a = c->state;
    a->congested = false;
    confirm_all(a);
    channels_resume(a);
    read_turn(a);
    confirm_all(a);
    if (!c->stream.ended)
        basic_consume_turn(a);
    serve_unread(a);
    handshake_turn(a);
    beat(a);
    bool full = output_write(a);
    /* a client may publish and leave without waiting for anything */
    bool drained = c->stream.ended && (!a->in.size || !waits_for_cluster(a));
    if (a->finished || (!c->yielded && (c->stream.failed || drained || is_abandoned(a)))) {
        connection_end(c);
        return;
    }
    charge_buffers(a);
    connection_review_supply(c, output_memory(a), full, a->congested);
    if (is_parting(a) && !a->out.size)
        connection_wake(c, a->confirmed_at + PARTING_USEC);
    if (a->congested && !full) /* there is room again */
        connection_dirty(c);
    stream_wait(&c->stream, wants_input(a), full);
}

static void *channels_open(struct connection *c) {
    struct channels *a = xcalloc(1, sizeof *a);
    a->connection = c;
    a->frame_max = FRAMING_FRAME_BYTES_MAX;
    init_amqp_pool(&a->pool, POOL_BYTES);
    handshake_start(a);
    return a;
}

void channels_release(struct channels *a) {
    if (a->calls || a->settling)
        return;
    for (struct owned_queue *next; a->owned; a->owned = next) {
        next = a->owned->next;
        owned_queue_release(a->owned);
    }
    empty_amqp_pool(&a->pool);
    incoming_free(&a->incoming);
    encoder_free(&a->in);
    output_free(a);
    encoder_free(&a->scratch);
    free(a->unchecked);
    free(a);
}

static void channels_close(struct connection *c) {
    struct channels *a = c->state;
    unread_report(a);
    account_release(&c->memory[USE_OBJECTS], a->charged);
    channels_clear(a);
    steps_abandon(a);
    channels_release(a);
}

static void channels_shut(struct connection *c, const char *reason) {
    unread_report(c->state);
    channels_fail(c->state, AMQP_CONNECTION_FORCED, 0, "%s", reason);
}

static bool channels_busy(const struct connection *c) {
    const struct channels *a = c->state;
    return has_work(a) || a->out.size || loop_now(c->server->loop) < a->confirmed_at + PARTING_USEC;
}

const struct protocol protocol_091 = {.greeting = {'A', 'M', 'Q', 'P', 0, 0, 9, 1},
                                      .compared = 8,
                                      .open = channels_open,
                                      .turn = channels_turn,
                                      .describe = channels_describe,
                                      .close = channels_close,
                                      .shut = channels_shut,
                                      .busy = channels_busy};
