// SPDX-License-Identifier: Apache-2.0
/* The methods of an AMQP 0-9-1 connection: login, limits, virtual host, blocking, and closing. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "amqp/v091/mailboxes.h"
#include "amqp/v091/table_check.h"
#include "base/log.h"
#include "base/utf8.h"
#include "base/xalloc.h"
#include "model/password.h"

/* ---- closing ---- */

static void set_closed(struct channels *a) {
    admission_end(a->connection);
    a->phase = PHASE_CLOSED;
    a->closed_at = loop_now(a->connection->server->loop);
}

void channels_fail(struct channels *a, uint16_t code, amqp_method_number_t method, const char *format, ...) {
    char text[CHANNEL_TEXT_BYTES];
    va_list args;
    if (a->phase == PHASE_CLOSED)
        return;
    va_start(args, format);
    framing_reason(text, code, format, args);
    va_end(args);
    log_info("closing the AMQP connection of %s: %s", a->connection->stream.peer, text);
    amqp_connection_close_t m = {.reply_code = code,
                                 .reply_text = bytes_text(text),
                                 .class_id = (uint16_t)(method >> 16),
                                 .method_id = (uint16_t)method};
    framing_method(&a->out, 0, AMQP_CONNECTION_CLOSE_METHOD, &m);
    set_closed(a);
}

/* The client closes the socket, so that frames that it still sends cause no reset. */
static void send_close_ok(struct channels *a, struct channel *none) {
    (void)none;
    framing_method(&a->out, 0, AMQP_CONNECTION_CLOSE_OK_METHOD, NULL);
    if (a->phase != PHASE_CLOSED)
        set_closed(a);
}

static void on_consumers_gone(struct channels *a, struct channel *none) {
    owned_queues_delete(a);
    channels_then(a, none, send_close_ok);
}

/* With the reply, its messages are requeued and its exclusive queues are gone. */
static void on_close(struct channels *a) {
    if (a->phase != PHASE_OPENED) {
        send_close_ok(a, NULL);
        return;
    }
    a->phase = PHASE_LEAVING;
    channels_clear(a);
    channels_then(a, NULL, on_consumers_gone);
}

/* ---- login ---- */

static amqp_table_entry_t entry(const char *name, uint8_t kind, const char *text) {
    amqp_table_entry_t e = {.key = bytes_text(name), .value.kind = kind};
    if (text)
        e.value.value.bytes = bytes_text(text);
    else
        e.value.value.boolean = 1;
    return e;
}

void handshake_start(struct channels *a) {
    amqp_table_entry_t can[] = {entry("publisher_confirms", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("exchange_exchange_bindings", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("connection.blocked", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("consumer_priorities", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("per_consumer_qos", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("direct_reply_to", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("basic.nack", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("consumer_cancel_notify", AMQP_FIELD_KIND_BOOLEAN, NULL),
                                entry("authentication_failure_close", AMQP_FIELD_KIND_BOOLEAN, NULL)};
    const char *reported = a->connection->server->config->rabbitmq_version;
    amqp_table_entry_t properties[] = {
        entry("product", AMQP_FIELD_KIND_UTF8, "mailroom"), /* kombu chooses by it how to use basic.qos */
        entry("version", AMQP_FIELD_KIND_UTF8, reported[0] ? reported : mailroom_release),
        entry("platform", AMQP_FIELD_KIND_UTF8, "C"),
        entry("cluster_name", AMQP_FIELD_KIND_UTF8, a->connection->server->config->cluster),
        {.key = bytes_text("capabilities"),
         .value = {.kind = AMQP_FIELD_KIND_TABLE, .value.table = {sizeof can / sizeof *can, can}}}};
    const char *mechanisms = a->connection->plain ? "PLAIN AMQPLAIN" : "PLAIN AMQPLAIN ANONYMOUS";
    amqp_connection_start_t m = {.version_major = 0,
                                 .version_minor = 9,
                                 .server_properties = {sizeof properties / sizeof *properties, properties},
                                 .mechanisms = bytes_text(mechanisms),
                                 .locales = bytes_text("en_US")};
    framing_method(&a->out, 0, AMQP_CONNECTION_START_METHOD, &m);
}

/* Clients take any close before connection.tune for a wrong password, and some then give up for good. So a
 * passing fault is the reply to connection.open. */
static void on_checked(struct connection *c, const mr_error *error) {
    struct channels *a = c->state;
    usec_t heartbeat_s = c->server->config->amqp_heartbeat / USEC_S;
    amqp_connection_tune_t m = {.channel_max = CHANNELS_MAX,
                                .frame_max = a->frame_max,
                                .heartbeat = heartbeat_s < UINT16_MAX ? (uint16_t)heartbeat_s : UINT16_MAX};
    a->waits = false;
    bool refused = error && error->code == MR_ELOGIN;
    if (refused && !a->refusal_notify) {
        set_closed(a);
        a->finished = true;
    } else if (refused) {
        channels_fail(a, AMQP_ACCESS_REFUSED, AMQP_CONNECTION_START_OK_METHOD, "%s", error->text);
    } else if (a->phase == PHASE_LOGIN) {
        framing_method(&a->out, 0, AMQP_CONNECTION_TUNE_METHOD, &m);
        a->phase = PHASE_TUNE;
        a->unchecked = error ? xstrdup(error->text) : NULL;
    }
    connection_dirty(c);
}

/* AMQPLAIN: a table with LOGIN and PASSWORD, without its size. */
static bool login_amqplain(struct channels *a, amqp_bytes_t response) {
    char user[NAME_BYTES_MAX + 1], secret[PASSWORD_BYTES_MAX + 1];
    amqp_table_t table;
    size_t offset = 0;
    struct encoder e = {0};
    encode_u32(&e, __builtin_bswap32((uint32_t)response.len));
    encode_raw(&e, response.bytes, response.len);
    amqp_bytes_t encoded = {e.size, e.data};
    bool read = table_check(encoded) && amqp_decode_table(encoded, &a->pool, &table, &offset) == 0;
    const amqp_field_value_t *login = read ? table_get(&table, "LOGIN") : NULL;
    const amqp_field_value_t *password = read ? table_get(&table, "PASSWORD") : NULL;
    bool valid = login && password && login->kind == AMQP_FIELD_KIND_UTF8 &&
                 password->kind == AMQP_FIELD_KIND_UTF8 &&
                 bytes_copy(login->value.bytes, user, sizeof user) &&
                 bytes_copy(password->value.bytes, secret, sizeof secret);
    if (valid)
        connection_login(a->connection, user, secret, on_checked);
    explicit_bzero(e.data, e.size);
    explicit_bzero(secret, sizeof secret);
    encoder_free(&e);
    return valid;
}

static void on_start_ok(struct channels *a, const amqp_connection_start_ok_t *m) {
    char mechanism[16] = "";
    const amqp_field_value_t *can = table_get(&m->client_properties, "capabilities");
    const amqp_field_value_t *name = table_get(&m->client_properties, "connection_name");
    if (can && can->kind == AMQP_FIELD_KIND_TABLE) {
        a->cancel_notify = field_is_true(table_get(&can->value.table, "consumer_cancel_notify"));
        a->refusal_notify = field_is_true(table_get(&can->value.table, "authentication_failure_close"));
        a->blocked_notify = field_is_true(table_get(&can->value.table, "connection.blocked"));
    }
    const amqp_field_value_t *product = table_get(&m->client_properties, "product");
    a->py_amqp = field_is_text(product) && bytes_equal(product->value.bytes, "py-amqp");
    if (!field_is_text(name))
        name = product;
    if (field_is_text(name))
        utf8_copy(a->connection->name, sizeof a->connection->name, pool_text(&a->pool, name->value.bytes));
    listing_keep_properties(a->connection, &m->client_properties);
    a->waits = true;
    if (bytes_copy(m->mechanism, mechanism, sizeof mechanism) &&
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
    a->channel_max = m->channel_max && m->channel_max < CHANNELS_MAX ? m->channel_max : CHANNELS_MAX;
    a->heartbeat = m->heartbeat * USEC_S;
    a->phase = PHASE_OPEN;
}

static void on_admitted(struct connection *c, const char *refusal) {
    amqp_connection_open_ok_t ok = {0};
    struct channels *a = c->state;
    if (refusal) {
        channels_fail(a, AMQP_NOT_ALLOWED, AMQP_CONNECTION_OPEN_METHOD, "%s", refusal);
        return;
    }
    framing_method(&a->out, 0, AMQP_CONNECTION_OPEN_OK_METHOD, &ok);
    a->phase = PHASE_OPENED;
    a->alive_at = a->sent_at = loop_now(c->server->loop);
    connection_wake(c, a->alive_at + (a->heartbeat ? a->heartbeat / 2 : USEC_S));
}

static void on_open(struct channels *a, const amqp_connection_open_t *m) {
    struct connection *c = a->connection;
    if (!c->client) {
        channels_fail(a, AMQP_CONNECTION_FORCED, AMQP_CONNECTION_OPEN_METHOD, "%s%s",
                      connection_refusal(c->server) ? "" : "the login cannot be checked now: ", a->unchecked);
        return;
    }
    if (!bytes_copy(m->virtual_host.len ? m->virtual_host : bytes_text("/"), c->vhost, sizeof c->vhost)) {
        channels_fail(a, AMQP_NOT_ALLOWED, AMQP_CONNECTION_OPEN_METHOD,
                      "the virtual host contains a zero byte");
        return;
    }
    route_prefix(c->vhost, a->prefix);
    char denial[ERR_DETAIL_BYTES];
    if (!connection_may_enter(c, a->prefix, denial)) {
        channels_fail(a, AMQP_NOT_ALLOWED, AMQP_CONNECTION_OPEN_METHOD, "%s", denial);
        return;
    }
    admit_connection(c, a->prefix, on_admitted);
}

void handshake_method(struct channels *a, amqp_method_number_t method, void *fields) {
    if (method == AMQP_CONNECTION_CLOSE_OK_METHOD && a->phase == PHASE_CLOSED)
        a->finished = true;
    else if (method == AMQP_CONNECTION_CLOSE_METHOD)
        on_close(a);
    else if (method == AMQP_CONNECTION_START_OK_METHOD && a->phase == PHASE_LOGIN)
        on_start_ok(a, fields);
    else if (method == AMQP_CONNECTION_TUNE_OK_METHOD && a->phase == PHASE_TUNE)
        on_tune_ok(a, fields);
    else if (method == AMQP_CONNECTION_OPEN_METHOD && a->phase == PHASE_OPEN)
        on_open(a, fields);
    else if (method == FRAMING_UPDATE_SECRET &&
             a->phase == PHASE_OPENED) /* no effect, as for RabbitMQ's users */
        framing_method(&a->out, 0, FRAMING_UPDATE_SECRET_OK, NULL);
    else
        channels_fail(a, AMQP_COMMAND_INVALID, method, "unexpected method on channel 0");
}

void handshake_turn(struct channels *a) {
    const char *reason = a->connection->blocked;
    if (a->phase != PHASE_OPENED || !a->blocked_notify || a->blocked == (reason != NULL))
        return;
    a->blocked = reason;
    if (reason)
        framing_method(&a->out, 0, AMQP_CONNECTION_BLOCKED_METHOD,
                       &(amqp_connection_blocked_t){.reason = bytes_text(reason)});
    else
        framing_method(&a->out, 0, AMQP_CONNECTION_UNBLOCKED_METHOD, NULL);
}
