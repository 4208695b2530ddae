// SPDX-License-Identifier: Apache-2.0
/*
 * Counts the messages that are lost with a connection that was not read. Its frames have no effect any more:
 * an ack must not count if a message before it is dropped.
 */
#include <string.h>

#include "amqp/v091/channel.h"

/* False: a frame is malformed. */
static bool count_frames(struct channels *a, size_t *messages) {
    const size_t most = FRAMING_FRAME_BYTES_MAX + FRAMING_BYTES;
    struct framed f;
    size_t at = 0;
    int n;
    while ((n = framing_read(a->in.data + at, a->in.size - at, most, &f)) > 0) {
        at += (size_t)n;
        if (f.type != AMQP_FRAME_HEADER)
            continue;
        const struct channel *ch = channel_find(a, f.channel);
        *messages += !ch || (ch->mode == MODE_PLAIN && !ch->closing);
    }
    a->in.size -= at;
    memmove(a->in.data, a->in.data + at, a->in.size);
    return n == 0;
}

void unread_report(struct channels *a) {
    if (!a->connection->blocked || a->phase != PHASE_OPENED)
        return;
    size_t messages = 0;
    for (const struct channel *ch = a->channels; ch; ch = ch->hh.next)
        messages += ch->arriving == ARRIVING_BODY && ch->mode == MODE_PLAIN;
    for (size_t read = 0, n = 1; n && read < CONNECTION_UNSTORED_BYTES; read += n) {
        encoder_reserve(&a->in, CONNECTION_FRAME_BYTES);
        n = stream_read(&a->connection->stream, a->in.data + a->in.size, CONNECTION_FRAME_BYTES);
        a->in.size += n;
        if (!count_frames(a, &messages))
            break;
    }
    connection_report_unread(a->connection, messages);
}
