// SPDX-License-Identifier: Apache-2.0
/* AMQP 0-9-1 on one connection: login, limits, heartbeats, bytes in and out, and its end. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "amqp/v091/channel.h"
#include "amqp/value.h"
#include "base/log.h"
#include "base/xalloc.h"

enum { HEARTBEAT_S = 60, POOL_BYTES = 4096 };
#define CLOSE_USEC (5 * USEC_S) /* time for the client to confirm the close */

void channels_fail(struct channels *a, uint16_t code, amqp_method_number_t method, const char *format, ...) {
    char text[CHANNEL_TEXT_BYTES];
    va_list args;
    if (a->phase == PHASE_CLOSED)
        return;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    log_info("closing the AMQP connection of %s: %s", a->connection->stream.peer, text);
    amqp_connection_close_t m = {.reply_code = code,
                                 .reply_text = framing_text(text),
                                 .class_id = (uint16_t)(method >> 16),
                                 .method_id = (uint16_t)method};
    framing_method(&a->out, 0, AMQP_CONNECTION_CLOSE_METHOD, &m);
    a->phase = PHASE_CLOSED;
    a->heartbeat = 0;
    a->received_at = loop_now(a->connection->server->loop);
    connection_wake(a->connection, a->received_at + CLOSE_USEC);
}

/* ---- login ---- */

static amqp_table_entry_t entry(const char *name, uint8_t kind, const char *text) {
    amqp_table_entry_t e = {.key = framing_text(name), .value.kind = kind};
    if (text)
        e.value.value.bytes = framing_text(text);
    else
        e.value.value.boolean = 1;
    return e;
}

static void send_start(struct channels *a) {
    amqp_table_entry_t can[] = {entry("publisher_confirms", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("basic.nack", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("consumer_cancel_notify", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("authentication_failure_close", AMQP_FIELD_KIND_BOOLEAN, NULL)};
    amqp_table_entry_t properties[] = {
        entry("product", AMQP_FIELD_KIND_UTF8, "mailroom"),
        entry("version", AMQP_FIELD_KIND_UTF8, mailroom_release),
        {.key = framing_text("capabilities"),
         .value = {.kind = AMQP_FIELD_KIND_TABLE, .value.table = {sizeof can / sizeof *can, can}}}};
    amqp_connection_start_t m = {.version_major = 0,
                                 .version_minor = 9,
                                 .server_properties = {sizeof properties / sizeof *properties, properties},
                                 .mechanisms = framing_text("PLAIN AMQPLAIN ANONYMOUS"),
                                 .locales = framing_text("en_US")};
    framing_method(&a->out, 0, AMQP_CONNECTION_START_METHOD, &m);
}

static void on_checked(struct connection *c, const mr_error *error) {
    struct channels *a = c->state;
    amqp_connection_tune_t m = {
        .channel_max = CHANNELS_MAX, .frame_max = a->frame_max, .heartbeat = HEARTBEAT_S};
    a->waits = false;
    if (error) {
        channels_fail(a, AMQP_ACCESS_REFUSED, AMQP_CONNECTION_START_OK_METHOD, "%s", error->text);
    } else {
        framing_method(&a->out, 0, AMQP_CONNECTION_TUNE_METHOD, &m);
        a->phase = PHASE_TUNE;
    }
    connection_dirty(c);
}

static const amqp_field_value_t *field(const amqp_table_t *table, const char *name) {
    for (int i = 0; i < table->num_entries; i++)
        if (amqp_text_equals(table->entries[i].key.bytes, table->entries[i].key.len, name))
            return &table->entries[i].value;
    return NULL;
}

/* AMQPLAIN: a table with LOGIN and PASSWORD, without its size. */
static bool login_amqplain(struct channels *a, amqp_bytes_t response) {
    char user[NAME_BYTES_MAX + 1], secret[LOGIN_TEXT_BYTES];
    amqp_table_t table;
    size_t offset = 0;
    struct encoder e = {0};
    encode_u32(&e, __builtin_bswap32((uint32_t)response.len));
    encode_raw(&e, response.bytes, response.len);
    bool read = amqp_decode_table((amqp_bytes_t){e.size, e.data}, &a->pool, &table, &offset) == 0;
    const amqp_field_value_t *login = read ? field(&table, "LOGIN") : NULL;
    const amqp_field_value_t *password = read ? field(&table, "PASSWORD") : NULL;
    bool valid = login && password && login->kind == AMQP_FIELD_KIND_UTF8 &&
                 password->kind == AMQP_FIELD_KIND_UTF8 &&
                 framing_copy(login->value.bytes, user, sizeof user) &&
                 framing_copy(password->value.bytes, secret, sizeof secret);
    if (valid)
        connection_login(a->connection, user, secret, on_checked);
    explicit_bzero(e.data, e.size);
    explicit_bzero(secret, sizeof secret);
    encoder_free(&e);
    return valid;
}

static void on_start_ok(struct channels *a, const amqp_connection_start_ok_t *m) {
    char mechanism[16] = "";
    const amqp_field_value_t *can = field(&m->client_properties, "capabilities"), *notify = NULL;
    if (can && can->kind == AMQP_FIELD_KIND_TABLE)
        notify = field(&can->value.table, "consumer_cancel_notify");
    a->cancel_notify = notify && notify->kind == AMQP_FIELD_KIND_BOOLEAN && notify->value.boolean;
    a->waits = true;
    if (framing_copy(m->mechanism, mechanism, sizeof mechanism) &&
        (strcmp(mechanism, "AMQPLAIN") == 0
             ? login_amqplain(a, m->response)
             : connection_login_sasl(a->connection, mechanism, m->response.bytes, m->response.len,
                                     on_checked)))
        return;
    a->waits = false;
    channels_fail(a, AMQP_ACCESS_REFUSED, AMQP_CONNECTION_START_OK_METHOD,
                  "login with PLAIN, AMQPLAIN or ANONYMOUS expected");
}

static void on_tune_ok(struct channels *a, const amqp_connection_tune_ok_t *m) {
    if (m->frame_max && (m->frame_max < AMQP_FRAME_MIN_SIZE || m->frame_max > a->frame_max)) {
        channels_fail(a, AMQP_NOT_ALLOWED, AMQP_CONNECTION_TUNE_OK_METHOD, "frame_max %u, expected %d to %u",
                      m->frame_max, AMQP_FRAME_MIN_SIZE, a->frame_max);
        return;
    }
    if (m->frame_max)
        a->frame_max = m->frame_max;
    a->heartbeat = m->heartbeat * USEC_S;
    a->phase = PHASE_OPEN;
}

static void on_open(struct channels *a, const amqp_connection_open_t *m) {
    amqp_connection_open_ok_t ok = {0};
    if (m->virtual_host.len > 1 || (m->virtual_host.len && *(const char *)m->virtual_host.bytes != '/')) {
        channels_fail(a, AMQP_NOT_ALLOWED, AMQP_CONNECTION_OPEN_METHOD, "unknown virtual host, expected /");
        return;
    }
    framing_method(&a->out, 0, AMQP_CONNECTION_OPEN_OK_METHOD, &ok);
    a->phase = PHASE_OPENED;
    a->received_at = a->sent_at = loop_now(a->connection->server->loop);
    connection_wake(a->connection, a->received_at + (a->heartbeat ? a->heartbeat / 2 : USEC_S));
}

static void on_connection_method(struct channels *a, amqp_method_number_t method, void *fields) {
    amqp_connection_close_ok_t ok = {0};
    if (method == AMQP_CONNECTION_CLOSE_OK_METHOD && a->phase == PHASE_CLOSED) {
        a->finished = true;
    } else if (method == AMQP_CONNECTION_CLOSE_METHOD) {
        framing_method(&a->out, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, &ok);
        a->phase = PHASE_CLOSED;
        a->finished = true;
    } else if (method == AMQP_CONNECTION_START_OK_METHOD && a->phase == PHASE_LOGIN) {
        on_start_ok(a, fields);
    } else if (method == AMQP_CONNECTION_TUNE_OK_METHOD && a->phase == PHASE_TUNE) {
        on_tune_ok(a, fields);
    } else if (method == AMQP_CONNECTION_OPEN_METHOD && a->phase == PHASE_OPEN) {
        on_open(a, fields);
    } else {
        channels_fail(a, AMQP_COMMAND_INVALID, method, "unexpected method on channel 0");
    }
}

/* ---- frames ---- */

static void on_method(struct channels *a, const struct framed *f) {
    void *fields;
    amqp_method_number_t method = f->size >= 4 ? framing_u32(f->payload) : 0;
    amqp_bytes_t encoded = {f->size >= 4 ? f->size - 4 : 0, (void *)(uintptr_t)(f->payload + 4)};
    int e = amqp_decode_method(method, &a->pool, encoded, &fields);
    if (e == AMQP_STATUS_UNKNOWN_METHOD)
        channels_fail(a, AMQP_NOT_IMPLEMENTED, method, "unknown method %u.%u", method >> 16, method & 0xffff);
    else if (e < 0)
        channels_fail(a, AMQP_SYNTAX_ERROR, method, "malformed arguments of method %u.%u", method >> 16,
                      method & 0xffff);
    else if (f->channel == 0)
        on_connection_method(a, method, fields);
    else if (a->phase == PHASE_OPENED)
        channel_method(a, f->channel, method, fields);
    else if (a->phase != PHASE_CLOSED)
        channels_fail(a, AMQP_COMMAND_INVALID, method, "open the connection first");
}

static void on_frame(struct channels *a, const struct framed *f) {
    struct channel *ch = f->channel <= CHANNELS_MAX ? a->channels[f->channel] : NULL;
    recycle_amqp_pool(&a->pool);
    if (f->type == AMQP_FRAME_METHOD)
        on_method(a, f);
    else if (a->phase == PHASE_CLOSED || f->type == AMQP_FRAME_HEARTBEAT)
        return;
    else if (!ch || (f->type != AMQP_FRAME_HEADER && f->type != AMQP_FRAME_BODY))
        channels_fail(a, ch ? AMQP_FRAME_ERROR : AMQP_CHANNEL_ERROR, 0,
                      "unexpected frame of type %u on channel %u", f->type, f->channel);
    else if (ch->closing)
        return;
    else if (f->type == AMQP_FRAME_HEADER)
        basic_header(ch, f);
    else
        basic_body(ch, f);
}

/* ---- turns ---- */

/* Limits the memory for messages without a receipt, and for replies that the client does not read. */
static bool is_paused(struct channels *a) {
    bool full = a->out.size >= CHANNELS_OUT_BYTES;
    a->blocked |= full;
    return full || a->waits || a->stuck || a->finished ||
           a->connection->unstored >= CONNECTION_UNSTORED_BYTES;
}

static void handle_frames(struct channels *a) {
    size_t at = 0;
    struct framed f;
    int n = 0;
    while (!is_paused(a) &&
           (n = framing_read(a->in.data + at, a->in.size - at, CONNECTION_FRAME_BYTES, &f)) > 0) {
        at += (size_t)n;
        on_frame(a, &f);
    }
    a->in.size -= at;
    if (at && a->in.size)
        memmove(a->in.data, a->in.data + at, a->in.size);
    if (n < 0) {
        a->in.size = 0;
        channels_fail(a, AMQP_FRAME_ERROR, 0, "malformed frame, or one of more than %d bytes",
                      CONNECTION_FRAME_BYTES);
        a->finished = true;
    }
}

static void read_all(struct channels *a) {
    struct stream *s = &a->connection->stream;
    handle_frames(a);
    while (!is_paused(a)) {
        encoder_reserve(&a->in, CONNECTION_FRAME_BYTES);
        size_t n = stream_read(s, a->in.data + a->in.size, CONNECTION_FRAME_BYTES);
        if (n == 0)
            break;
        a->in.size += n;
        a->received_at = loop_now(a->connection->server->loop);
        handle_frames(a);
    }
    if (a->in.size == 0)
        encoder_free(&a->in);
}

/* True: the stream accepts no more now. */
static bool write_all(struct channels *a) {
    struct stream *s = &a->connection->stream;
    while (a->sent < a->out.size) {
        size_t n = stream_write(s, a->out.data + a->sent, a->out.size - a->sent);
        a->sent += n;
        if (s->failed || n == 0)
            return !s->failed;
        a->sent_at = loop_now(a->connection->server->loop);
    }
    a->sent = 0;
    encoder_free(&a->out);
    return false;
}

/* Send something at least every half interval. Close the connection after two intervals of silence. */
static void beat(struct channels *a) {
    usec_t now = loop_now(a->connection->server->loop), half = a->heartbeat / 2;
    if (a->phase == PHASE_CLOSED && now >= a->received_at + CLOSE_USEC)
        a->finished = true;
    if (a->phase != PHASE_OPENED || !half)
        return;
    if (a->waits || a->stuck || a->blocked) /* the connection is not read now */
        a->received_at = now;
    if (now >= a->received_at + 4 * half) {
        log_info("closing the AMQP connection of %s: no heartbeat", a->connection->stream.peer);
        a->finished = true;
    }
    if (now >= a->sent_at + half && a->out.size == 0)
        framing_heartbeat(&a->out);
    connection_wake(a->connection, now + half / 2);
}

static void channels_turn(struct connection *c) {
    struct channels *a = c->state;
    a->blocked = false;
    exchange_turn(a);
    basic_publish_again(a);
    read_all(a);
    for (int i = 1; i <= CHANNELS_MAX && a->phase == PHASE_OPENED; i++)
        if (a->channels[i] && !a->channels[i]->closing) {
            basic_publish_turn(a->channels[i]);
            basic_consume_turn(a->channels[i]);
        }
    beat(a);
    bool full = write_all(a);
    if (c->stream.failed || c->stream.ended || (a->finished && !full)) {
        connection_end(c);
        return;
    }
    if (a->blocked && !full) /* there is room again */
        connection_dirty(c);
    stream_wait(&c->stream, !is_paused(a), full);
}

static void *channels_open(struct connection *c) {
    struct channels *a = xcalloc(1, sizeof *a);
    a->connection = c;
    a->frame_max = CONNECTION_FRAME_BYTES;
    init_amqp_pool(&a->pool, POOL_BYTES);
    send_start(a);
    return a;
}

static void channels_close(struct connection *c) {
    struct channels *a = c->state;
    for (int i = 1; i <= CHANNELS_MAX; i++)
        if (a->channels[i])
            channel_free(a->channels[i]);
    queues_close(a);
    empty_amqp_pool(&a->pool);
    incoming_free(&a->incoming);
    encoder_free(&a->in);
    encoder_free(&a->out);
    encoder_free(&a->scratch);
    free(a->routes.mailboxes);
    free(a);
}

const struct protocol protocol_091 = {.greeting = {'A', 'M', 'Q', 'P', 0, 0, 9, 1},
                                      .compared = 8,
                                      .open = channels_open,
                                      .turn = channels_turn,
                                      .close = channels_close};
