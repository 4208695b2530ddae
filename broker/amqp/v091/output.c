// SPDX-License-Identifier: Apache-2.0
/*
 * Writes a connection's frames. A large payload is not copied into channels.out, but framed piece by piece
 * when the socket has room: many slow connections may be receiving the same message.
 */
#include "amqp/v091/channel.h"
#include "base/body.h"
#include "base/minmax.h"

static void output_joined(struct channel *ch, const struct content *c, const mr_message *m) {
    struct encoder body = {0};
    conversion_join_body(m, &body);
    framing_content(&ch->all->out, ch->number, ch->all->frame_max, c->properties, c->size, body.data,
                    body.size);
    encoder_free(&body);
}

void output_message(struct channel *ch, const struct content *c, const mr_message *m) {
    struct channels *a = ch->all;
    size_t size;
    const void *payload = mr_message_payload(m, &size);
    connection_delivers(a->connection, size);
    if (c->has_sections) {
        output_joined(ch, c, m);
        return;
    }
    framing_header(&a->out, ch->number, c->properties, c->size, size);
    if (size < CONNECTION_LARGE_PAYLOAD_BYTES || a->large.payload)
        framing_body(&a->out, ch->number, a->frame_max, payload, size);
    else
        a->large =
            (struct large_output){.payload = proxy_payload(m), .channel = ch->number, .place = a->out.size};
}

size_t output_memory(const struct channels *a) {
    return a->out.capacity + (a->large.payload ? proxy_payload_bytes(a->large.payload) : 0);
}

bool output_is_full(const struct channels *a) {
    return a->out.size + (a->large.payload ? a->large.payload->size : 0) >= CHANNELS_OUT_BYTES;
}

/* True: *sent has reached `size`. */
static bool write_bytes(struct channels *a, const uint8_t *data, size_t size, size_t *sent) {
    struct stream *s = &a->connection->stream;
    while (*sent < size) {
        size_t n = stream_write(s, data + *sent, size - *sent);
        *sent += n;
        if (s->failed || n == 0)
            return false;
        a->sent_at = loop_now(a->connection->server->loop);
        if (output_is_full(a) || a->congested)
            a->alive_at = a->sent_at;
    }
    return true;
}

/* True: all of the payload is written. */
static bool write_large(struct channels *a) {
    static struct encoder frames;
    struct large_output *l = &a->large;
    size_t most = FRAMING_FRAME_BYTES_MAX / a->frame_max * (a->frame_max - FRAMING_BYTES);
    if (!write_bytes(a, a->out.data, l->place, &a->sent))
        return false;
    for (; l->at < l->payload->size; l->at += most, l->sent = 0) {
        size_t left = l->payload->size - l->at;
        frames.size = 0;
        framing_body(&frames, l->channel, a->frame_max, l->payload->data + l->at, MIN(left, most));
        if (!write_bytes(a, frames.data, frames.size, &l->sent))
            return false;
    }
    body_drop(l->payload);
    l->payload = NULL;
    return true;
}

bool output_write_early(struct channels *a) {
    enum { EARLY_BYTES = 128 << 10 };
    if (a->large.payload || a->out.size - a->sent < EARLY_BYTES)
        return true;
    return write_bytes(a, a->out.data, a->out.size, &a->sent);
}

bool output_write(struct channels *a) {
    if ((a->large.payload && !write_large(a)) || !write_bytes(a, a->out.data, a->out.size, &a->sent))
        return !a->connection->stream.failed;
    output_free(a);
    return false;
}

void output_free(struct channels *a) {
    body_drop(a->large.payload);
    a->large.payload = NULL;
    a->sent = 0;
    encoder_free(&a->out);
}
