// SPDX-License-Identifier: Apache-2.0
/* Channels of an AMQP 0-9-1 connection. Methods are passed to the file that handles their class. */
#include "amqp/v091/channel.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/settings.h"
#include "base/xalloc.h"

void channel_send(struct channel *ch, amqp_method_number_t method, void *fields) {
    framing_method(&ch->all->out, ch->number, method, fields);
}

static void close_all(struct channel *ch) {
    basic_publish_close(ch);
    basic_consume_close(ch);
    encoder_free(&ch->properties);
    encoder_free(&ch->body);
}

void channel_free(struct channel *ch) {
    close_all(ch);
    ch->all->channels[ch->number] = NULL;
    free(ch);
}

void channel_fail(struct channel *ch, uint16_t code, amqp_method_number_t method, const char *format, ...) {
    char text[CHANNEL_TEXT_BYTES];
    va_list args;
    if (ch->closing)
        return;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    log_info("closing AMQP channel %u of %s: %s", ch->number, ch->all->connection->stream.peer, text);
    amqp_channel_close_t m = {.reply_code = code,
                              .reply_text = framing_text(text),
                              .class_id = (uint16_t)(method >> 16),
                              .method_id = (uint16_t)method};
    channel_send(ch, AMQP_CHANNEL_CLOSE_METHOD, &m);
    ch->closing = true;
    close_all(ch);
}

void channel_refuse(struct channel *ch, amqp_method_number_t method, const mr_error *error) {
    uint16_t code = AMQP_RESOURCE_ERROR;
    switch (error->code) {
    case MR_ENOTFOUND:
        code = AMQP_NOT_FOUND;
        break;
    case MR_EDENIED:
    case MR_ELOGIN:
        code = AMQP_ACCESS_REFUSED;
        break;
    case MR_EINVALID:
    case MR_EEXISTS:
        code = AMQP_PRECONDITION_FAILED;
        break;
    case MR_ETOOLARGE:
        code = AMQP_CONTENT_TOO_LARGE;
        break;
    default:
        break;
    }
    channel_fail(ch, code, method, "%s", error->text);
}

bool channel_address(amqp_bytes_t queue, struct address *out) {
    static const char hex[] = "0123456789abcdef";
    const uint8_t *from = queue.bytes;
    char *to = out->mailbox;
    if (address_of(queue.bytes, queue.len, out))
        return true;
    *out = (struct address){0};
    for (size_t i = 0; i < queue.len; i++) {
        if (to - out->mailbox + 3 > MR_NAME_BYTES_MAX)
            return false;
        if (name_valid((char[]){(char)from[i], 0})) {
            *to++ = (char)from[i];
            continue;
        }
        *to++ = '_';
        *to++ = hex[from[i] >> 4];
        *to++ = hex[from[i] & 15];
    }
    return queue.len;
}

bool channel_queue(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name, struct address *out) {
    amqp_bytes_t queue = name.len ? name : framing_text(ch->queue);
    if (channel_address(queue, out))
        return true;
    channel_fail(ch, AMQP_NOT_FOUND, method, "no queue '%.*s': its name is empty or too long", (int)queue.len,
                 (const char *)queue.bytes);
    return false;
}

/* ---- calls that wait ---- */

static void on_called(struct loop_event *event) {
    struct call *call = (struct call *)event;
    struct connection *c = call->connection;
    struct channels *a = c->state;
    if (!c->closing) {
        struct channel *ch = a->channels[call->channel];
        a->waits = false;
        if (call->error.code)
            channel_refuse(ch, call->method, &call->error);
        else if (!ch->closing)
            call->reply(ch, call);
        connection_dirty(c);
    }
    connection_drop(c);
    free(call);
}

void channel_call(struct channel *ch, struct call *call, amqp_method_number_t method,
                  void (*run)(struct job *job), void (*reply)(struct channel *ch, struct call *call)) {
    struct connection *c = ch->all->connection;
    call->job = (struct job){.event.fire = on_called, .run = run};
    call->connection = c;
    call->channel = ch->number;
    call->method = method;
    call->reply = reply;
    if (!jobs_add(c->server->jobs, &call->job)) {
        channel_fail(ch, AMQP_RESOURCE_ERROR, method, "too many requests are in progress");
        free(call);
        return;
    }
    connection_keep(c);
    ch->all->waits = true;
}

/* ---- class channel ---- */

static void on_open(struct channels *a, uint16_t number) {
    amqp_channel_open_ok_t ok = {0};
    if (number > CHANNELS_MAX || a->channels[number]) {
        channels_fail(a, AMQP_CHANNEL_ERROR, AMQP_CHANNEL_OPEN_METHOD, "channel %u is open or above %d",
                      number, CHANNELS_MAX);
        return;
    }
    struct channel *ch = a->channels[number] = xcalloc(1, sizeof *ch);
    ch->all = a;
    ch->number = number;
    channel_send(ch, AMQP_CHANNEL_OPEN_OK_METHOD, &ok);
}

static void on_close(struct channel *ch) {
    amqp_channel_close_ok_t ok = {0};
    channel_send(ch, AMQP_CHANNEL_CLOSE_OK_METHOD, &ok);
    channel_free(ch);
}

static void on_flow(struct channel *ch, const amqp_channel_flow_t *m) {
    amqp_channel_flow_ok_t ok = {.active = 1};
    if (m->active)
        channel_send(ch, AMQP_CHANNEL_FLOW_OK_METHOD, &ok);
    else
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, AMQP_CHANNEL_FLOW_METHOD,
                     "flow is not supported, use basic.qos");
}

static void on_confirm(struct channel *ch, const amqp_confirm_select_t *m) {
    amqp_confirm_select_ok_t ok = {0};
    ch->confirms = true;
    if (!m->nowait)
        channel_send(ch, AMQP_CONFIRM_SELECT_OK_METHOD, &ok);
}

/* Deliver the channel's unacknowledged messages again, like after a nack. */
static void on_recover(struct channel *ch, amqp_method_number_t method, bool requeue) {
    amqp_basic_recover_ok_t ok = {0};
    if (!requeue) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, method, "recover is only supported with requeue");
        return;
    }
    if (ch->deliveries)
        basic_settle(ch, method, 0, true, MR_NACK);
    if (method == AMQP_BASIC_RECOVER_METHOD)
        channel_send(ch, AMQP_BASIC_RECOVER_OK_METHOD, &ok);
}

static void on_settle(struct channel *ch, amqp_method_number_t method, void *fields) {
    const amqp_basic_ack_t *ack = fields;
    const amqp_basic_nack_t *nack = fields;
    const amqp_basic_reject_t *reject = fields;
    if (method == AMQP_BASIC_ACK_METHOD)
        basic_settle(ch, method, ack->delivery_tag, ack->multiple, MR_ACK);
    else if (method == AMQP_BASIC_NACK_METHOD)
        basic_settle(ch, method, nack->delivery_tag, nack->multiple, nack->requeue ? MR_NACK : MR_REJECT);
    else
        basic_settle(ch, method, reject->delivery_tag, false, reject->requeue ? MR_NACK : MR_REJECT);
}

/* AMQP_TX_SELECT_METHOD is "tx.select" in the standard. */
static void refuse_method(struct channel *ch, amqp_method_number_t method) {
    char name[CHANNEL_TEXT_BYTES] = "";
    sscanf(amqp_method_name(method), "AMQP_%255s", name);
    char *end = strstr(name, "_METHOD"), *dot = strchr(name, '_');
    if (end)
        *end = 0;
    if (dot)
        *dot = '.';
    for (char *c = name; *c; c++)
        *c = (char)tolower(*c);
    channel_fail(ch, AMQP_NOT_IMPLEMENTED, method, "%s is not supported", name);
}

static void dispatch(struct channel *ch, amqp_method_number_t method, void *fields) {
    switch (method) {
    case AMQP_CHANNEL_CLOSE_METHOD:
        on_close(ch);
        break;
    case AMQP_CHANNEL_FLOW_METHOD:
        on_flow(ch, fields);
        break;
    case AMQP_CONFIRM_SELECT_METHOD:
        on_confirm(ch, fields);
        break;
    case AMQP_QUEUE_DECLARE_METHOD:
        queue_declare(ch, fields);
        break;
    case AMQP_QUEUE_DELETE_METHOD:
        queue_delete(ch, fields);
        break;
    case AMQP_QUEUE_PURGE_METHOD:
        queue_purge(ch, fields);
        break;
    case AMQP_QUEUE_BIND_METHOD:
        queue_bind(ch, fields);
        break;
    case AMQP_QUEUE_UNBIND_METHOD:
        queue_unbind(ch, fields);
        break;
    case AMQP_EXCHANGE_DECLARE_METHOD:
        exchange_declare(ch, fields);
        break;
    case AMQP_EXCHANGE_DELETE_METHOD:
        exchange_delete(ch, fields);
        break;
    case AMQP_BASIC_PUBLISH_METHOD:
        basic_publish(ch, fields);
        break;
    case AMQP_BASIC_CONSUME_METHOD:
        basic_consume(ch, fields);
        break;
    case AMQP_BASIC_CANCEL_METHOD:
        basic_cancel(ch, fields);
        break;
    case AMQP_BASIC_GET_METHOD:
        basic_get(ch, fields);
        break;
    case AMQP_BASIC_QOS_METHOD:
        basic_qos(ch, fields);
        break;
    case AMQP_BASIC_ACK_METHOD:
    case AMQP_BASIC_NACK_METHOD:
    case AMQP_BASIC_REJECT_METHOD:
        on_settle(ch, method, fields);
        break;
    case AMQP_BASIC_RECOVER_METHOD:
    case AMQP_BASIC_RECOVER_ASYNC_METHOD:
        on_recover(ch, method, ((const amqp_basic_recover_t *)fields)->requeue);
        break;
    case AMQP_BASIC_CANCEL_OK_METHOD: /* of a consumer that this process has ended */
        break;
    default:
        refuse_method(ch, method);
    }
}

void channel_method(struct channels *a, uint16_t number, amqp_method_number_t method, void *fields) {
    struct channel *ch = number <= CHANNELS_MAX ? a->channels[number] : NULL;
    if (method == AMQP_CHANNEL_OPEN_METHOD)
        on_open(a, number);
    else if (!ch)
        channels_fail(a, AMQP_CHANNEL_ERROR, method, "channel %u is not open", number);
    else if (ch->arriving)
        channels_fail(a, AMQP_UNEXPECTED_FRAME, method,
                      "a method on channel %u, expected the rest of a message", number);
    else if (!ch->closing)
        dispatch(ch, method, fields);
    else if (method == AMQP_CHANNEL_CLOSE_OK_METHOD)
        channel_free(ch);
    else if (method == AMQP_CHANNEL_CLOSE_METHOD) /* both sides closed it at the same time */
        on_close(ch);
}
