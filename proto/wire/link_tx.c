// SPDX-License-Identifier: Apache-2.0
/*
 * Sending. link_send appends to a queue of chunks: headers and small bodies are copied into a buffer,
 * large bodies are referenced. At the end of the turn, the queue is passed to nng, up to eight chunks
 * per operation. After a partial send, the next operation sends the rest. One send is in flight at a
 * time.
 *
 * With TLS, the queue is encrypted when the stream is ready (link_tls.c), and leaves the queue when
 * the records were sent.
 *
 * A failed send does not end the link at once, because the peer's last frames (such as the reason) are
 * still to be read: see link_rx.c.
 */
#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/codec.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "wire/link_private.h"

/* --- the queue ------------------------------------------------------------ */

static void buffer_drop(struct link *link, struct tx_buffer *buffer) {
    if (buffer && --buffer->refs == 0)
        pool_put(&link->loop->send_pool, buffer);
}

static void chunk_drop(struct link *link, struct tx_chunk *chunk) {
    buffer_drop(link, chunk->buffer);
    body_drop(chunk->body);
}

static void chunk_push(struct link *link, struct tx_chunk chunk) {
    struct link_tx *tx = &link->tx;
    if (tx->first > 0 && tx->first + tx->count == tx->capacity) {
        memmove(tx->chunks, tx->chunks + tx->first, tx->count * sizeof *tx->chunks);
        tx->first = 0;
    }
    xgrow(&tx->chunks, &tx->capacity, tx->first + tx->count + 1, sizeof *tx->chunks);
    tx->chunks[tx->first + tx->count++] = chunk;
    tx->queued += chunk.size;
}

static void body_push(struct link *link, struct body *body) {
    chunk_push(link, (struct tx_chunk){.data = body->data, .size = body->size, .body = body_keep(body)});
}

/* Reserve `size` bytes at the end of the queue; the caller fills them. */
static uint8_t *room_push(struct link *link, size_t size) {
    struct link_tx *tx = &link->tx;
    size_t capacity = link->loop->send_pool.size - sizeof(struct tx_buffer);
    if (size > capacity) {
        struct body *body = body_new(size);
        body_push(link, body);
        body_drop(body);
        return body->data;
    }
    if (!tx->open || capacity - tx->open->fill < size) {
        buffer_drop(link, tx->open);
        tx->open = pool_get(&link->loop->send_pool);
        *tx->open = (struct tx_buffer){.refs = 1};
    }
    struct tx_buffer *buffer = tx->open;
    uint8_t *room = buffer->data + buffer->fill;
    buffer->fill += size;
    struct tx_chunk *last = tx->count ? &tx->chunks[tx->first + tx->count - 1] : NULL;
    if (last && last->buffer == buffer && last->data + last->size == room) {
        last->size += size;
        tx->queued += size;
    } else {
        buffer->refs++;
        chunk_push(link, (struct tx_chunk){.data = room, .size = size, .buffer = buffer});
    }
    return room;
}

void link_tx_free(struct link *link) {
    struct link_tx *tx = &link->tx;
    for (size_t i = 0; i < tx->count; i++)
        chunk_drop(link, &tx->chunks[tx->first + i]);
    buffer_drop(link, tx->open);
    free(tx->chunks);
    free(tx->records.data);
    if (link->tls && !link->worker_has_tls) {
        free(tls_out(link->tls)->data);
        *tls_out(link->tls) = (struct tls_bytes){0};
    }
    *tx = (struct link_tx){.failed = tx->failed};
}

void link_tx_drop(struct link *link) {
    struct link_tx *tx = &link->tx;
    while (tx->count > 0) {
        chunk_drop(link, &tx->chunks[tx->first++]);
        tx->count--;
    }
    tx->queued = tx->sealed = 0;
}

size_t link_queued_bytes(const struct link *link) {
    return link->tx.queued;
}

/* --- link_send ------------------------------------------------------------ */

static void bytes_push(struct link *link, struct body *body) {
    if (body->size > LINK_COALESCE_BYTES_MAX)
        body_push(link, body);
    else if (body->size)
        memcpy(room_push(link, body->size), body->data, body->size);
}

/* Queue a frame. The caller writes its header to *header. */
static enum err push_frame(struct link *link, uint16_t type, size_t header_size, struct body *const *bodies,
                           size_t count, uint8_t **header) {
    size_t content = header_size;
    while (count && !bodies[count - 1])
        count--;
    for (size_t i = 0; i < count; i++)
        content += bodies[i] ? bodies[i]->size : 0;
    if (link->state > LINK_OPEN || link->tx.failed)
        return ERR_CLOSED;
    if (content > link->send_bytes || content > UINT32_MAX - FRAME_REST_BYTES ||
        header_size > LINK_HEADER_BYTES_DEFAULT)
        return ERR_TOO_LARGE;
    uint16_t mark = count == 1 && bodies[0]->form != BODY_PLAIN ? link_shares_mark(link, type, bodies[0]) : 0;
    if (link->state == LINK_DEAD) /* the shared bytes have filled the queue */
        return ERR_FULL;
    if (mark)
        content = header_size + (body_tail(bodies[0]) ? BODY_HEAD_BYTES : 0);
    if (link->tx.queued + FRAME_PREFIX_BYTES + content > link->options.queued_bytes) {
        link_die(link, LINK_END_OVERFLOW, ERR_FULL, "the send queue is full: the peer does not read");
        return ERR_FULL;
    }
    uint8_t *p = room_push(link, FRAME_PREFIX_BYTES + header_size);
    put_u16(p + 4, type);
    put_u16(p + 6, mark);
    put_u32(p + 8, (uint32_t)header_size);
    put_u32(p, (uint32_t)(FRAME_REST_BYTES + content));
    *header = p + FRAME_PREFIX_BYTES;
    for (size_t i = 0; i < count; i++) {
        struct body *tail = body_tail(bodies[i]);
        if (tail)
            memcpy(room_push(link, BODY_HEAD_BYTES), body_head(bodies[i]), BODY_HEAD_BYTES);
        if (bodies[i] && !mark)
            bytes_push(link, tail ? tail : bodies[i]);
    }
    if (type == FRAME_APPENDS)
        sent_shares_unpin(&link->sent_shares);
    link->loop->stats.frames_out++;
    link->rx.unanswered = 0;
    silence_note_sent(&link->silence);
    loop_defer(link->loop, &link->deferred);
    return ERR_OK;
}

enum err link_send(struct link *link, uint16_t type, const struct ProtobufCMessage *header,
                   struct body *const *bodies, size_t count) {
    size_t header_size = header ? protobuf_c_message_get_packed_size(header) : 0;
    uint8_t *room;
    enum err e = push_frame(link, type, header_size, bodies, count, &room);
    if (!e && header)
        CHECK(protobuf_c_message_pack(header, room) == header_size);
    return e;
}

enum err link_send_raw(struct link *link, uint16_t type, const void *header, size_t header_size,
                       struct body *const *bodies, size_t count) {
    uint8_t *room;
    enum err e = push_frame(link, type, header_size, bodies, count, &room);
    if (!e && header_size)
        memcpy(room, header, header_size);
    return e;
}

/* --- sending -------------------------------------------------------------- */

/* There is something that can be sent now. */
static bool can_send(const struct link *link) {
    const struct link_tx *tx = &link->tx;
    if (!link->tls)
        return tx->count > 0;
    return tx->records_sent < tx->records.size || (!link->worker_has_tls && tls_out(link->tls)->size > 0) ||
           (tx->count > 0 && link->state >= LINK_OPEN);
}

static unsigned gather(struct link *link, nng_iov *iov, unsigned most) {
    struct link_tx *tx = &link->tx;
    unsigned n = 0;
    if (!link->tls) {
        for (; n < most && n < tx->count; n++) {
            const struct tx_chunk *chunk = &tx->chunks[tx->first + n];
            iov[n] = (nng_iov){.iov_buf = (void *)(uintptr_t)chunk->data, .iov_len = chunk->size};
        }
        return n;
    }
    if (tx->records_sent == tx->records.size) { /* encrypt the next records */
        if (link->state >= LINK_OPEN)
            tx->sealed = link_tls_seal(link);
        struct tls_bytes *next = tls_out(link->tls), old = tx->records;
        tx->records = *next;
        *next = (struct tls_bytes){.data = old.data, .capacity = old.capacity};
        tx->records_sent = 0;
    }
    iov[0] = (nng_iov){.iov_buf = tx->records.data + tx->records_sent,
                       .iov_len = tx->records.size - tx->records_sent};
    return 1;
}

/* The queue is empty. */
static void written(struct link *link) {
    if (link->state == LINK_SECURING)
        return;
    if (link->state == LINK_CLOSING) {
        if (!link->lingers)
            link_die(link, LINK_END_LOCAL, ERR_OK, "");
        return;
    }
    link_tx_free(link); /* an idle link needs no buffers */
    if (link->options.handlers->drained)
        link->options.handlers->drained(link->options.ctx, link);
}

static void on_send_error(struct link *link, int rv) {
    if (link->state == LINK_CLOSING) {
        link_die(link, wire_cause(rv), wire_code(rv), nng_strerror(rv));
        return;
    }
    link->tx.failed = true;
    link_tx_free(link);
    link_arm(link, LINK_LAST_WORDS_USEC);
}

/* `count` bytes were sent: remove them from the queue. */
static void sent(struct link *link, size_t count) {
    struct link_tx *tx = &link->tx;
    link->loop->stats.bytes_out += count;
    if (link->tls) { /* bytes stay in the queue until all their records are sent */
        tx->records_sent += count;
        count = tx->records_sent == tx->records.size ? tx->sealed : 0;
        tx->sealed -= count;
    }
    CHECK(count <= tx->queued);
    tx->queued -= count;
    while (count) {
        struct tx_chunk *chunk = &tx->chunks[tx->first];
        if (count < chunk->size) {
            chunk->data += count;
            chunk->size -= count;
            return;
        }
        count -= chunk->size;
        chunk_drop(link, chunk);
        tx->first++;
        tx->count--;
    }
}

/* Send as much as the system accepts at once. False: it accepts no more for now. */
static bool send_directly(struct link *link) {
    size_t gone = 0, count;
    while (can_send(link) && gone < LOOP_TURN_BYTES_MAX) {
        nng_iov iov[TX_LOCAL_VECTOR_MAX];
        unsigned n = gather(link, iov, link_calls_kernel(link) ? TX_LOCAL_VECTOR_MAX : TX_VECTOR_MAX);
        if (link->state == LINK_DEAD)
            return true;
        int rv = link_directly(link, nng_stream_send, n, iov, &count);
        if (rv == NNG_EAGAIN)
            return false;
        if (rv != 0) {
            on_send_error(link, rv);
            return true;
        }
        sent(link, count);
        gone += count;
    }
    return !can_send(link);
}

void link_tx_flush(struct link *link) {
    struct link_tx *tx = &link->tx;
    if (tx->in_flight || tx->failed || !link->stream || link->worker_has_tls)
        return;
    if (!can_send(link)) {
        if (link->state == LINK_CLOSING)
            written(link);
        return;
    }
    if (send_directly(link)) {
        if (!tx->failed && link->state != LINK_DEAD)
            written(link);
        return;
    }
    nng_iov iov[TX_VECTOR_MAX];
    unsigned n = gather(link, iov, TX_VECTOR_MAX);
    if (link->state == LINK_DEAD)
        return;
    CHECK(nng_aio_set_iov(link->send_aio, n, iov) == 0);
    tx->in_flight = true;
    nng_stream_send(link->stream, link->send_aio);
}

static void send_over(struct link *link) {
    if (can_send(link))
        loop_defer(link->loop, &link->deferred);
    else
        written(link);
}

void on_link_sent(struct loop_event *event) {
    struct link *link = container_of(event, struct link, sent);
    int rv = nng_aio_result(link->send_aio);
    link->tx.in_flight = false;
    if (link->state == LINK_DEAD) {
        link_free_if_ended(link);
        return;
    }
    if (rv != 0) {
        on_send_error(link, rv);
        return;
    }
    sent(link, nng_aio_count(link->send_aio));
    send_over(link);
}
