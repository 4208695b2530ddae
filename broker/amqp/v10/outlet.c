// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/outlet.h"

#include <proton/delivery.h>
#include <proton/link.h>
#include <proton/transport.h>
#include <string.h>

#include <utlist.h>

#include "base/check.h"
#include "base/minmax.h"

enum {
    HEADER_BYTES = 8,
    TRANSFER_BYTES_MAX = 64, /* a transfer frame of ours without its payload */
    FRAME_BYTES_MAX = 60 << 10,
    LARGE_TAG_BYTES = sizeof(uint64_t) + 1 /* this size marks the frames with a placeholder */
};
enum { FIELD_TAG = 2, FIELD_SETTLED = 4, FIELD_MORE = 5, FIELD_ABORTED = 9 };

static size_t size_of(const struct large_message *m) {
    return m->head.size + m->payload_size;
}

/* ---- large messages ---- */

pn_delivery_t *outlet_begin(struct outlet *o, struct large_message *m, pn_link_t *link) {
    char tag[LARGE_TAG_BYTES] = {0};
    m->number = ++o->last_number;
    memcpy(tag, &m->number, sizeof m->number);
    m->delivery = pn_delivery(link, pn_dtag(tag, sizeof tag));
    m->sent = m->offered = 0;
    DL_PREPEND(o->large, m);
    return m->delivery;
}

void outlet_offer(struct outlet *o, struct large_message *m) {
    pn_link_t *link = pn_delivery_link(m->delivery);
    size_t allowed = pn_transport_get_remote_max_frame(o->driver->transport); /* 0, or at least 512 */
    size_t frame = allowed ? MIN(allowed, FRAME_BYTES_MAX) : FRAME_BYTES_MAX;
    m->offered = MIN(size_of(m) - m->sent, frame - TRANSFER_BYTES_MAX);
    pn_link_send(link, "", 1);
    if (m->sent + m->offered < size_of(m))
        return;
    pn_link_advance(link);
    if (m->presettled)
        pn_delivery_settle(m->delivery);
    m->delivery = NULL;
}

void outlet_cancel(struct outlet *o, struct large_message *m) {
    DL_DELETE(o->large, m);
}

/* Returns NULL if the message was cancelled. */
static struct large_message *message_of(const struct outlet *o, const struct amqp_value *tag) {
    struct large_message *m = o->large;
    while (m && memcmp(&m->number, tag->data, sizeof m->number) != 0)
        m = m->next;
    return m;
}

static void append_piece(struct outlet *o, struct large_message *m) {
    size_t end = m->sent + m->offered;
    if (m->sent < m->head.size) {
        size_t size = MIN(end, m->head.size) - m->sent;
        encode_raw(&o->frames, m->head.data + m->sent, size);
        m->sent += size;
    }
    if (m->sent < end)
        encode_raw(&o->frames, m->payload + (m->sent - m->head.size), end - m->sent);
    m->sent = end;
    m->offered = 0;
    if (end < size_of(m))
        return;
    DL_DELETE(o->large, m);
    m->done(m);
}

/* ---- frames ---- */

/* Rewrites a transfer of a cancelled message, so that the client does not take a part for the whole.
 * pn_delivery_abort cannot be used: behind a closed window, it lets the end of the session free a link twice.
 */
static void append_cancelled(struct encoder *out, const uint8_t *header, const struct performative *p) {
    const struct amqp_value *tag = &p->fields[FIELD_TAG];
    bool more = amqp_is_true(&p->fields[FIELD_MORE]);
    size_t start = out->size;
    encode_raw(out, header, HEADER_BYTES);
    amqp_write_descriptor(out, PERFORMATIVE_TRANSFER);
    size_t list = amqp_begin(out, AMQP_LIST32);
    encode_raw(out, p->list.data, (size_t)(tag->data + tag->size - p->list.data));
    amqp_write_uint(out, 0); /* message-format */
    amqp_write_null(out);    /* settled */
    amqp_write_bool(out, more);
    for (int field = FIELD_MORE + 1; field < FIELD_ABORTED; field++)
        amqp_write_null(out);
    amqp_write_bool(out, !more);
    amqp_end(out, list, FIELD_ABORTED + 1);
    put_u32(out->data + start, __builtin_bswap32((uint32_t)(out->size - start)));
}

/* libqpid-proton leaves out the optional field `available`, without which RabbitMQ's client for Erlang
 * receives nothing more. Only the end of a drain has such a flow, so no message is available. */
static void append_flow(struct encoder *out, const uint8_t *header, const struct performative *p) {
    enum { LINK_CREDIT = 6, DRAIN = 8 };
    const struct amqp_value *credit = &p->fields[LINK_CREDIT];
    size_t start = out->size;
    encode_raw(out, header, HEADER_BYTES);
    amqp_write_descriptor(out, PERFORMATIVE_FLOW);
    size_t list = amqp_begin(out, AMQP_LIST32);
    encode_raw(out, p->list.data, (size_t)(credit->data + credit->size - p->list.data));
    amqp_write_uint(out, 0);
    amqp_write_bool(out, amqp_is_true(&p->fields[DRAIN]));
    amqp_end(out, list, DRAIN + 1);
    put_u32(out->data + start, __builtin_bswap32((uint32_t)(out->size - start)));
}

static void append_frame(struct outlet *o, uint8_t *frame, size_t size) {
    struct performative p;
    const char *unreadable = performative_read(frame + HEADER_BYTES, size - HEADER_BYTES, &p);
    unsigned channel = (unsigned)frame[6] << 8 | frame[7];
    if (!unreadable)
        echo_sent(o->echo, channel, &p);
    if (!unreadable && echo_is_senders_flow(o->echo, channel, &p)) {
        append_flow(&o->frames, frame, &p);
        return;
    }
    if (unreadable || p.code != PERFORMATIVE_TRANSFER || p.fields[FIELD_TAG].size != LARGE_TAG_BYTES) {
        encode_raw(&o->frames, frame, size);
        return;
    }
    struct large_message *m = message_of(o, &p.fields[FIELD_TAG]);
    if (!m) {
        append_cancelled(&o->frames, frame, &p);
        return;
    }
    /* Clients look for "settled" in the first frame, where libqpid-proton has written a null. */
    if (m->presettled && m->delivery)
        frame[p.fields[FIELD_SETTLED].data - frame - 1] = AMQP_TRUE;
    size_t before_placeholder = size - 1;
    put_u32(frame, __builtin_bswap32((uint32_t)(before_placeholder + m->offered)));
    encode_raw(&o->frames, frame, before_placeholder);
    append_piece(o, m);
}

void outlet_collect(struct outlet *o) {
    struct encoder batch = {0};
    pn_bytes_t part = pn_connection_driver_write_buffer(o->driver);
    while (part.size) {
        encode_raw(&batch, part.start, part.size);
        part = pn_connection_driver_write_done(o->driver, part.size);
    }
    if (batch.size > o->largest_batch)
        o->largest_batch = batch.size;
    for (size_t at = 0, size; at < batch.size; at += size) {
        uint8_t *frame = batch.data + at;
        size = memcmp(frame, "AMQP", 4) == 0 ? HEADER_BYTES : __builtin_bswap32(get_u32(frame));
        CHECK(size >= HEADER_BYTES && size <= batch.size - at);
        append_frame(o, frame, size);
    }
    encoder_free(&batch);
}

bool outlet_write(struct outlet *o, struct stream *s) {
    while (o->written < o->frames.size && !s->failed) {
        size_t n = stream_write(s, o->frames.data + o->written, o->frames.size - o->written);
        if (n == 0 && !s->failed)
            return true;
        o->written += n;
    }
    o->frames.size = o->written = 0;
    return false;
}
