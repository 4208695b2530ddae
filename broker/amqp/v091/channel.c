// SPDX-License-Identifier: Apache-2.0
/* Channels of an AMQP 0-9-1 connection. Methods are passed to the file that handles their class. */
#include "amqp/v091/channel.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/xalloc.h"

#define ORDER_USEC (2 * USEC_S) /* a reply waits so long for the results of earlier messages */

enum { CHANNEL_BYTES = sizeof(struct channel) };

void channel_send(struct channel *ch, amqp_method_number_t method, void *fields) {
    framing_method(&ch->all->out, ch->number, method, fields);
}

void channel_ok(struct channel *ch, amqp_method_number_t method) {
    channel_send(ch, method, NULL);
}

struct channel *channel_find(const struct channels *a, uint16_t number) {
    struct channel *ch = a->channels;
    if (ch && ch->number != number) /* most connections use only their first channel */
        HASH_FIND(hh, a->channels, &number, sizeof number, ch);
    return ch;
}

static void close_all(struct channel *ch) {
    basic_publish_close(ch);
    basic_consume_close(ch);
}

void channel_release(struct channel *ch) {
    if (!loop_timer_started(&ch->bulk.timer))
        free(ch);
}

static void forget_failure(struct channel *ch) {
    loop_timer_stop(ch->all->connection->server->loop, &ch->order_timer);
    encoder_free(&ch->failure);
}

void channel_send_failure(struct channel *ch) {
    if (!ch->failure.size)
        return;
    if (ch->all->phase == PHASE_OPENED)
        encode_raw(&ch->all->out, ch->failure.data, ch->failure.size);
    forget_failure(ch);
    basic_publish_close(ch);
}

/* Clients take a return after this reply for that of a message that will be confirmed. */
static void on_selected(struct channels *a, struct channel *ch) {
    if (ch->closing)
        return;
    loop_timer_stop(a->connection->server->loop, &ch->order_timer);
    channel_ok(ch, AMQP_CONFIRM_SELECT_OK_METHOD);
}

/* An earlier message is held, perhaps until this very client has acknowledged others. */
static void on_order_late(struct loop_timer *timer) {
    struct channel *ch = (struct channel *)((char *)timer - offsetof(struct channel, order_timer));
    channel_send_failure(ch);
    if (ch->rest == on_selected && ch->all->phase == PHASE_OPENED)
        channel_take_rest(ch)(ch->all, ch);
    connection_dirty(ch->all->connection);
}

static void start_order_timer(struct channel *ch) {
    struct loop *loop = ch->all->connection->server->loop;
    ch->order_timer.fire = on_order_late;
    loop_timer_start(loop, &ch->order_timer, loop_now(loop) + ORDER_USEC);
}

static void channel_free(struct channel *ch) {
    forget_failure(ch);
    close_all(ch);
    channel_take_rest(ch);
    HASH_DEL(ch->all->channels, ch);
    if (!ch->closing)
        claim_less(&ch->all->connection->channels);
    account_release(&ch->all->connection->memory[USE_OBJECTS], CHANNEL_BYTES);
    ch->removed = true;
    channel_release(ch);
}

void channels_clear(struct channels *a) {
    struct channel *ch, *next;
    HASH_ITER(hh, a->channels, ch, next) {
        ch->orderly |= a->phase == PHASE_LEAVING;
        channel_free(ch);
    }
}

void channel_fail(struct channel *ch, uint16_t code, amqp_method_number_t method, const char *format, ...) {
    char text[CHANNEL_TEXT_BYTES];
    va_list args;
    if (ch->closing)
        return;
    va_start(args, format);
    framing_reason(text, code, format, args);
    va_end(args);
    log_info("closing AMQP channel %u of %s: %s", ch->number, ch->all->connection->stream.peer, text);
    amqp_channel_close_t m = {.reply_code = code,
                              .reply_text = bytes_text(text),
                              .class_id = (uint16_t)(method >> 16),
                              .method_id = (uint16_t)method};
    ch->closing = true;
    claim_less(&ch->all->connection->channels);
    if (ch->mode != MODE_CONFIRM || !ch->publications) {
        channel_send(ch, AMQP_CHANNEL_CLOSE_METHOD, &m);
        close_all(ch);
        return;
    }
    framing_method(&ch->failure, ch->number, AMQP_CHANNEL_CLOSE_METHOD, &m);
    start_order_timer(ch);
    basic_publish_stop(ch);
    basic_consume_close(ch);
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
    case MR_ELIMIT:
    case MR_ETOOLARGE:
    case MR_EVERSION:
        code = AMQP_PRECONDITION_FAILED;
        break;
    default:
        break;
    }
    channel_fail(ch, code, method, "%s", error->text);
}

bool channel_name(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name,
                  char out[CHANNEL_TEXT_BYTES]) {
    if (bytes_copy(name, out, CHANNEL_TEXT_BYTES))
        return true;
    channel_fail(ch, AMQP_PRECONDITION_FAILED, method,
                 "a name or key has a zero byte, or more than 255 bytes");
    return false;
}

bool channel_queue(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name,
                   char out[CHANNEL_TEXT_BYTES]) {
    if (!name.len && !ch->queue[0]) {
        channel_fail(ch, AMQP_NOT_FOUND, method, "no previously declared queue");
        return false;
    }
    if (!channel_name(ch, method, name.len ? name : bytes_text(ch->queue), out))
        return false;
    if (route_name_is_generated(QUEUE_REPLY_ALIAS, name.bytes, name.len))
        route_reply_queue(out);
    return true;
}

/* ---- class channel ---- */

static void on_admitted(struct connection *c, const char *refusal) {
    amqp_channel_open_ok_t ok = {0};
    struct channels *a = c->state;
    if (refusal) {
        channels_fail(a, AMQP_NOT_ALLOWED, AMQP_CHANNEL_OPEN_METHOD, "%s", refusal);
        return;
    }
    struct channel *ch = xcalloc(1, sizeof *ch);
    account_charge(&c->memory[USE_OBJECTS], CHANNEL_BYTES);
    ch->all = a;
    ch->number = a->opening;
    ch->serial = ++a->connection->serial;
    HASH_ADD(hh, a->channels, number, sizeof ch->number, ch);
    channel_send(ch, AMQP_CHANNEL_OPEN_OK_METHOD, &ok);
}

static void on_open(struct channels *a, struct channel *old, uint16_t number) {
    if (number > CHANNELS_MAX) {
        channels_fail(a, AMQP_NOT_ALLOWED, AMQP_CHANNEL_OPEN_METHOD, "channel %u is above channel_max (%d)",
                      number, CHANNELS_MAX);
        return;
    }
    if (old && !old->crossed) {
        channels_fail(a, AMQP_CHANNEL_ERROR, AMQP_CHANNEL_OPEN_METHOD, "second 'channel.open' seen");
        return;
    }
    if (old) /* not every client confirms a close that crossed its own */
        channel_free(old);
    if (!connection_has_room(a->connection, USE_OBJECTS, CHANNEL_BYTES)) {
        char text[ERR_DETAIL_BYTES];
        channels_fail(a, AMQP_RESOURCE_ERROR, AMQP_CHANNEL_OPEN_METHOD, "%s",
                      connection_refusal_for_memory(a->connection, "another channel", text));
        return;
    }
    a->opening = number;
    admit_channel(a->connection, on_admitted);
}

static void on_closed(struct channels *a, struct channel *ch) {
    (void)a;
    channel_ok(ch, AMQP_CHANNEL_CLOSE_OK_METHOD);
    channel_free(ch);
}

/* Both sides have closed it; each confirms the other's close. */
static void on_crossed(struct channel *ch) {
    ch->crossed = true;
    channel_send_failure(ch);
    channel_ok(ch, AMQP_CHANNEL_CLOSE_OK_METHOD);
}

/* The reply to a close also says that the channel's messages are stored. */
static void on_published(struct channels *a, struct channel *ch) {
    if (ch->closing)
        on_crossed(ch);
    else
        channels_then(a, ch, on_closed);
}

static void on_flow(struct channel *ch, const amqp_channel_flow_t *m) {
    amqp_channel_flow_ok_t ok = {.active = 1};
    if (m->active)
        channel_send(ch, AMQP_CHANNEL_FLOW_OK_METHOD, &ok);
    else
        channels_fail(ch->all, AMQP_NOT_IMPLEMENTED, AMQP_CHANNEL_FLOW_METHOD, "active=false");
}

static void on_confirm(struct channel *ch, const amqp_confirm_select_t *m) {
    if (ch->mode == MODE_TX) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, AMQP_CONFIRM_SELECT_METHOD,
                     "cannot switch from tx to confirm mode");
        return;
    }
    bool awaits_returns = ch->mode == MODE_PLAIN && basic_publish_may_return(ch);
    ch->mode = MODE_CONFIRM;
    if (m->nowait)
        return;
    if (!awaits_returns) {
        on_selected(ch->all, ch);
        return;
    }
    start_order_timer(ch);
    channel_then(ch, on_selected);
}

/* Deliver the channel's unacknowledged messages again, like after a nack. */
static void on_recover(struct channel *ch, amqp_method_number_t method, bool requeue) {
    if (!requeue) {
        channels_fail(ch->all, AMQP_NOT_IMPLEMENTED, method, "requeue=false");
        return;
    }
    deliveries_requeue(ch);
    if (method == AMQP_BASIC_RECOVER_METHOD)
        channel_ok(ch, AMQP_BASIC_RECOVER_OK_METHOD);
}

static void on_settle(struct channel *ch, amqp_method_number_t method, void *fields) {
    const amqp_basic_ack_t *ack = fields;
    const amqp_basic_nack_t *nack = fields;
    const amqp_basic_reject_t *reject = fields;
    if (method == AMQP_BASIC_ACK_METHOD)
        deliveries_settle(ch, method, ack->delivery_tag, ack->multiple, MR_ACK);
    else if (method == AMQP_BASIC_NACK_METHOD)
        deliveries_settle(ch, method, nack->delivery_tag, nack->multiple,
                          nack->requeue ? MR_NACK : MR_REJECT);
    else
        deliveries_settle(ch, method, reject->delivery_tag, false, reject->requeue ? MR_NACK : MR_REJECT);
}

static void dispatch_basic(struct channel *ch, amqp_method_number_t method, void *fields) {
    char name[FRAMING_NAME_BYTES];
    switch (method) {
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
        channels_fail(ch->all, AMQP_COMMAND_INVALID, method, "unexpected method %s",
                      framing_method_name(method, name));
    }
}

static void dispatch(struct channel *ch, amqp_method_number_t method, void *fields) {
    switch (method) {
    case AMQP_CHANNEL_CLOSE_METHOD:
        ch->orderly = true;
        basic_consume_close(ch);
        channel_then(ch, on_published);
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
    case AMQP_QUEUE_UNBIND_METHOD:
    case AMQP_EXCHANGE_BIND_METHOD:
    case AMQP_EXCHANGE_UNBIND_METHOD:
        exchange_binding(ch, method, fields);
        break;
    case AMQP_EXCHANGE_DECLARE_METHOD:
        exchange_declare(ch, fields);
        break;
    case AMQP_EXCHANGE_DELETE_METHOD:
        exchange_delete(ch, fields);
        break;
    case AMQP_TX_SELECT_METHOD:
    case AMQP_TX_COMMIT_METHOD:
    case AMQP_TX_ROLLBACK_METHOD:
        tx_method(ch, method);
        break;
    case AMQP_ACCESS_REQUEST_METHOD: /* of AMQP 0-8; some clients still send it */
        channel_send(ch, AMQP_ACCESS_REQUEST_OK_METHOD, &(amqp_access_request_ok_t){.ticket = 1});
        break;
    default:
        dispatch_basic(ch, method, fields);
    }
}

void channel_method(struct channels *a, uint16_t number, amqp_method_number_t method, void *fields) {
    struct channel *ch = channel_find(a, number);
    if (method == AMQP_CHANNEL_OPEN_METHOD) {
        on_open(a, ch, number);
    } else if (method == AMQP_CHANNEL_CLOSE_OK_METHOD) {
        if (ch && ch->closing)
            channel_free(ch);
    } else if (!ch) {
        channels_fail(a, AMQP_CHANNEL_ERROR, method, "expected 'channel.open'");
    } else if (ch->arriving) {
        channels_fail(a, AMQP_UNEXPECTED_FRAME, method,
                      "a method on channel %u, expected the rest of a message", number);
    } else if (!ch->closing) {
        dispatch(ch, method, fields);
    } else if (method == AMQP_CHANNEL_CLOSE_METHOD) {
        on_crossed(ch);
    }
}
