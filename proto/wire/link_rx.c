// SPDX-License-Identifier: Apache-2.0
/*
 * Receiving. An idle link has a small buffer; a busy one gets a large buffer from the loop's pool.
 * Frames are parsed in the buffer and their bodies copied out. If much of a body is still missing, the
 * body is allocated and the rest is received directly into it, and what follows goes into the buffer,
 * so that it is not copied again.
 *
 * With TLS, the bytes are decrypted first (link_tls.c): they are received into a small buffer, and
 * more is read at once as long as there is any.
 *
 * The loop watches the descriptor of an open link, and receives on its own thread when there are bytes.
 * Otherwise (during the handshake, or if the descriptor is not known) a receive is always posted, which
 * nng's threads complete. So the end of the peer is noticed in both cases.
 *
 * If the peer dies, nng reports the reset before it has read the data that was sent earlier. So the
 * link continues to receive after the first error until the second one, for at most
 * LINK_LAST_WORDS_USEC.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/body.h"
#include "base/check.h"
#include "base/codec.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "wire/frames.h"
#include "wire/link_private.h"
#include "wire/turn_meter.h"

struct head {
    uint32_t length;
    uint16_t type;
    uint16_t reserved;
    uint32_t header_size;
};

static size_t prefix_bytes(const struct head *h) {
    return FRAME_PREFIX_BYTES + (size_t)h->header_size;
}

static struct head head_at(const uint8_t *p) {
    return (struct head){get_u32(p), get_u16(p + 4), get_u16(p + 6), get_u32(p + 8)};
}

/* --- the buffer ----------------------------------------------------------- */

static void buffer_release(struct link *link, uint8_t *data, size_t capacity) {
    if (data && capacity == link->loop->receive_pool.size)
        pool_put(&link->loop->receive_pool, data);
    else
        free(data);
}

static void buffer_resize(struct link *link, size_t capacity) {
    struct link_rx *rx = &link->rx;
    struct pool *pool = &link->loop->receive_pool;
    uint8_t *data = capacity == pool->size ? pool_get(pool) : xmalloc(capacity);
    size_t kept = rx->end - rx->start;
    if (kept)
        memcpy(data, rx->data + rx->start, kept);
    buffer_release(link, rx->data, rx->capacity);
    rx->data = data;
    rx->capacity = capacity;
    rx->start = 0;
    rx->end = kept;
}

/* Make room for `need` bytes after start. */
static void buffer_fit(struct link *link, size_t need) {
    struct link_rx *rx = &link->rx;
    size_t pooled = link->loop->receive_pool.size;
    if (need > rx->capacity) {
        buffer_resize(link, need <= pooled ? pooled : need);
    } else if (need > rx->capacity - rx->start) {
        memmove(rx->data, rx->data + rx->start, rx->end - rx->start);
        rx->end -= rx->start;
        rx->start = 0;
    }
}

/* Before a receive into the buffer: choose a large one if the link filled its buffer, a small one if
 * it is quiet. */
static void buffer_choose(struct link *link, size_t received) {
    struct link_rx *rx = &link->rx;
    struct pool *pool = &link->loop->receive_pool;
    if (rx->start == rx->end) {
        rx->start = rx->end = 0;
        bool quiet = received < RX_IDLE_BYTES || pool->out > RX_BUSY_BUFFERS_MAX;
        if (rx->capacity > RX_IDLE_BYTES && quiet)
            buffer_resize(link, RX_IDLE_BYTES);
    }
    if (rx->capacity < pool->size && received && received == rx->posted && pool->out < RX_BUSY_BUFFERS_MAX)
        buffer_resize(link, pool->size);
    if (!rx->data)
        buffer_resize(link, RX_IDLE_BYTES);
    if (rx->capacity == rx->end)
        buffer_fit(link, rx->start ? rx->capacity : rx->capacity + RX_IDLE_BYTES);
}

/* --- receiving ------------------------------------------------------------ */

/* Receive into the body first, then a little into the buffer: so in a stream of large bodies, each is
 * received in place. */
static unsigned body_room(const struct link *link, nng_iov iov[2]) {
    const struct link_rx *rx = &link->rx;
    size_t room = rx->capacity - rx->end;
    if (room > RX_IDLE_BYTES)
        room = RX_IDLE_BYTES;
    iov[0] = (nng_iov){.iov_buf = rx->body->data + rx->body_have, .iov_len = rx->body->size - rx->body_have};
    if (iov[0].iov_len > LOOP_TURN_BYTES_MAX) {
        iov[0].iov_len = LOOP_TURN_BYTES_MAX;
        room = 0;
    }
    iov[1] = (nng_iov){.iov_buf = rx->data + rx->end, .iov_len = room};
    return room ? 2 : 1;
}

static void post_to_nng(struct link *link) {
    struct link_rx *rx = &link->rx;
    loop_watch_stop(link->loop, &rx->watch);
    CHECK(nng_aio_set_iov(link->recv_aio, rx->iovs, rx->iov) == 0);
    rx->in_flight = true;
    nng_stream_recv(link->stream, link->recv_aio);
}

/* received: bytes of the last receive. */
static void post_next(struct link *link, size_t received) {
    struct link_rx *rx = &link->rx;
    nng_iov *iov = rx->iov;
    unsigned count = 1;
    if (rx->unfinished) {
        rx->in_flight = true;
        loop_post(link->loop, &link->received); /* through the inbox, so not in this turn */
        return;
    }
    rx->parked = rx->held && rx->body && link->state == LINK_OPEN && !rx->ending;
    if (rx->parked) {
        loop_watch_stop(link->loop, &rx->watch);
        return;
    }
    if (rx->cipher) {
        iov[0] =
            (nng_iov){.iov_buf = rx->cipher + rx->cipher_size, .iov_len = RX_IDLE_BYTES - rx->cipher_size};
    } else if (rx->body) {
        count = body_room(link, iov);
    } else {
        buffer_choose(link, received);
        iov[0] = (nng_iov){.iov_buf = rx->data + rx->end, .iov_len = rx->capacity - rx->end};
    }
    rx->posted = 0;
    for (unsigned i = 0; i < count; i++)
        rx->posted += iov[i].iov_len;
    rx->iovs = count;
    bool watchable = link->state == LINK_OPEN && !rx->ending && rx->watch.fd >= 0;
    if (!watchable || !(rx->watch.active || loop_watch_try(link->loop, &rx->watch)))
        post_to_nng(link);
}

/* As an event, so that the byte limit of a turn applies. */
void on_link_readable(struct loop_watch *watch, short ready) {
    struct link *link = container_of(watch, struct link, rx.watch);
    if (link->rx.in_flight)
        return;
    link->rx.in_flight = link->rx.readable = true;
    loop_post_here(link->loop, &link->received);
}

void link_rx_post(struct link *link) {
    post_next(link, 0);
}

void link_rx_free(struct link *link) {
    body_drop(link->rx.body);
    buffer_release(link, link->rx.data, link->rx.capacity);
    free(link->rx.cipher);
}

size_t link_partial_bytes(const struct link *link) {
    return link->rx.end - link->rx.start + link->rx.body_have;
}

usec_t link_partial_since(const struct link *link) {
    return link->rx.body ? link->rx.body_since : USEC_NEVER;
}

void link_hold(struct link *link, bool held) {
    link->rx.held = held;
    if (link->rx.parked && !held && link->state != LINK_DEAD)
        post_next(link, 0);
}

/* --- frames --------------------------------------------------------------- */

static bool head_is_refused(struct link *link, const struct head *h) {
    const struct link_options *o = &link->options;
    enum err code = ERR_PROTOCOL;
    char text[96];
    size_t content = (size_t)h->length - FRAME_REST_BYTES;
    if (h->length < FRAME_REST_BYTES || h->header_size > content)
        snprintf(text, sizeof text, "malformed frame: length %u, header %u", h->length, h->header_size);
    else if (h->type == 0 || (h->reserved != 0 && !link->level))
        snprintf(text, sizeof text, "malformed frame: type %u, reserved %u", h->type, h->reserved);
    else if (content > o->frame_bytes && (code = ERR_TOO_LARGE))
        snprintf(text, sizeof text, "frame of %zu bytes, expected at most %zu", content, o->frame_bytes);
    else if (h->header_size > o->header_bytes && (code = ERR_TOO_LARGE))
        snprintf(text, sizeof text, "frame header of %u bytes, expected at most %zu", h->header_size,
                 o->header_bytes);
    else
        return false;
    link->loop->stats.refused_frames++;
    link_refuse(link, code, "%s", text);
    return true;
}

/* Pass the frame at start to its handler; then drop its body. */
static void deliver(struct link *link, const struct head *h, struct body *body) {
    struct frame frame = {.type = h->type,
                          .header = link->rx.data + link->rx.start + FRAME_PREFIX_BYTES,
                          .header_size = h->header_size,
                          .body = body};
    loop_charge(link->loop, body ? body->size : 0);
    if (h->reserved && !link_shares_restore(link, h->reserved, &frame)) {
        link->loop->stats.refused_frames++;
        link_refuse(link, ERR_PROTOCOL, "malformed frame: type %u, reserved %u", h->type, h->reserved);
        body_drop(frame.body);
        return;
    }
    link->loop->stats.frames_in++;
    turn_doing(link->loop, frame_name(h->type), link->peer);
    bool is_for_owner = !silence_takes_frame(&link->silence, &frame) && !link_shares_take_frame(link, &frame);
    if (is_for_owner && link->options.handlers->frame)
        link->options.handlers->frame(link->options.ctx, link, &frame);
    arena_reset(&link->loop->arena);
    body_drop(frame.body);
}

/* Handle one frame in the buffer; false: it is incomplete. */
static bool handle_frame(struct link *link) {
    struct link_rx *rx = &link->rx;
    size_t have = rx->end - rx->start;
    if (have < FRAME_PREFIX_BYTES) {
        buffer_fit(link, FRAME_PREFIX_BYTES);
        return false;
    }
    struct head h = head_at(rx->data + rx->start);
    if (head_is_refused(link, &h))
        return false;
    size_t prefix = prefix_bytes(&h), whole = FRAME_LENGTH_BYTES + (size_t)h.length;
    if (have >= whole) {
        deliver(link, &h, whole > prefix ? body_copy(rx->data + rx->start + prefix, whole - prefix) : NULL);
        rx->start += whole;
        return true;
    }
    if (have < prefix) {
        buffer_fit(link, prefix);
        return false;
    }
    if (whole - have < RX_DIRECT_BYTES_MIN && whole <= link->loop->receive_pool.size) {
        buffer_fit(link, whole);
        return false;
    }
    /* Much of the body is missing: receive the rest directly into it. */
    buffer_fit(link, prefix + RX_TAIL_BYTES_MIN);
    rx->body = body_new(whole - prefix);
    rx->body_have = have - prefix;
    rx->body_since = loop_now(link->loop);
    memcpy(rx->body->data, rx->data + rx->start + prefix, rx->body_have);
    rx->end = rx->start + prefix;
    return false;
}

static int64_t coarse_ms(void) {
    return clock_usec(CLOCK_MONOTONIC_COARSE) / USEC_MS;
}

void link_rx_parse(struct link *link, size_t count) {
    struct link_rx *rx = &link->rx;
    if (rx->body) {
        size_t missing = rx->body->size - rx->body_have;
        size_t into = count < missing ? count : missing;
        rx->body_have += into;
        count -= into;
        rx->end += count;
        if (into < missing)
            return;
        /* The body is complete. The buffer has its prefix and header, then what follows. */
        struct head h = head_at(rx->data + rx->start);
        struct body *body = rx->body;
        rx->body = NULL;
        rx->body_have = 0;
        deliver(link, &h, body);
        rx->start += prefix_bytes(&h);
    } else {
        rx->end += count;
    }
    /* A few bytes of requests can ask for more work than the watchdog allows a turn. */
    int64_t until = coarse_ms() + RX_SLICE_MS;
    while (link->state == LINK_OPEN && !rx->unfinished && handle_frame(link))
        rx->unfinished = rx->start < rx->end && coarse_ms() > until;
}

uint8_t *link_rx_room(struct link *link, size_t *size) {
    struct link_rx *rx = &link->rx;
    struct pool *pool = &link->loop->receive_pool;
    if (rx->body) {
        *size = rx->body->size - rx->body_have;
        return rx->body->data + rx->body_have;
    }
    if (!rx->data)
        buffer_resize(link, pool->out < RX_BUSY_BUFFERS_MAX ? pool->size : TLS_RECORD_BYTES_MAX);
    if (rx->capacity == rx->end)
        buffer_fit(link, rx->start ? rx->capacity : rx->capacity + RX_IDLE_BYTES);
    *size = rx->capacity - rx->end;
    return rx->data + rx->end;
}

void link_rx_idle(struct link *link) {
    struct link_rx *rx = &link->rx;
    if (rx->start != rx->end || rx->body)
        return;
    buffer_release(link, rx->data, rx->capacity);
    rx->data = NULL;
    rx->capacity = rx->start = rx->end = 0;
}

/* --- the end of the stream ------------------------------------------------ */

static void on_recv_error(struct link *link, int rv) {
    enum link_cause cause = wire_cause(rv);
    bool gone = cause == LINK_END_PEER;
    if (link->rx.ending || !gone) {
        bool is_frame_incomplete = gone && link_partial_bytes(link) > 0;
        link_die(link, cause, wire_code(rv),
                 is_frame_incomplete ? "connection lost inside a frame" : nng_strerror(rv));
        return;
    }
    link->rx.ending = true;
    link_arm(link, LINK_LAST_WORDS_USEC);
    post_next(link, 0);
}

static void show_progress(struct link *link, bool inside_frame) {
    struct link_rx *rx = &link->rx;
    if (!rx->unanswered)
        rx->unanswered = rx->heard;
    if (inside_frame && rx->heard - rx->unanswered >= LINK_PROGRESS_USEC && !link->tx.queued)
        link_send(link, FRAME_PONG, NULL, NULL, 0);
}

/* data: where the received bytes are, with TLS. */
static void received(struct link *link, const uint8_t *data, size_t count) {
    struct link_rx *rx = &link->rx;
    link->loop->stats.bytes_in += count;
    rx->heard = loop_now(link->loop);
    uint64_t frames = link->loop->stats.frames_in;
    if (rx->cipher && link->state != LINK_CLOSING)
        link_tls_received(link, data, count);
    else if (link->state == LINK_OPEN)
        link_rx_parse(link, count);
    if (link->options.shows_progress && link->level)
        show_progress(link, link_partial_bytes(link) > 0 || frames == link->loop->stats.frames_in);
    if (link->state != LINK_CLOSING)
        return;
    /* A closing link accepts no more frames: discard what arrives. */
    body_drop(rx->body);
    rx->body = NULL;
    rx->body_have = 0;
    rx->start = rx->end = 0;
}

/* A body is charged to the turn only when it is complete, so the received bytes need a limit of their own.
 * began: the loop's bytes_in before this event. */
static bool turn_has_room(const struct link *link, uint64_t began) {
    return link->loop->turn_bytes < LOOP_TURN_BYTES_MAX && link->loop->stats.bytes_in - began < LOOP_TURN_BYTES_MAX;
}

/* Receive everything that is available, as long as it fills the offered space. */
static int receive_records(struct link *link, uint64_t began, size_t *count) {
    struct pool *pool = &link->loop->receive_pool;
    int rv = 0;
    if (*count < link->rx.posted)
        return 0;
    uint8_t *data = pool_get(pool);
    for (*count = pool->size; rv == 0 && *count == pool->size && link->state == LINK_OPEN &&
                              !link->rx.unfinished && turn_has_room(link, began);) {
        nng_iov iov = {.iov_buf = data, .iov_len = pool->size};
        rv = link_directly(link, nng_stream_recv, 1, &iov, count);
        if (rv == 0)
            received(link, data, *count);
    }
    pool_put(pool, data);
    return rv == NNG_EAGAIN ? 0 : rv;
}

/* Often more of the body is available already. `count`: bytes of the last receive. */
static int receive_directly(struct link *link, size_t *count) {
    int rv = 0;
    uint64_t began = link->loop->stats.bytes_in - *count;
    if (link->tls && link->state == LINK_OPEN)
        return receive_records(link, began, count);
    size_t offered = link->rx.posted;
    while (rv == 0 && *count == offered && link->state == LINK_OPEN && link->rx.body && turn_has_room(link, began)) {
        nng_iov iov[2];
        unsigned iovs = body_room(link, iov);
        offered = iov[0].iov_len + iov[1].iov_len;
        rv = link_directly(link, nng_stream_recv, iovs, iov, count);
        if (rv == 0)
            received(link, NULL, *count);
    }
    return rv == NNG_EAGAIN ? 0 : rv;
}

void on_link_received(struct loop_event *event) {
    struct link *link = container_of(event, struct link, received);
    int rv = nng_aio_result(link->recv_aio);
    size_t count = nng_aio_count(link->recv_aio);
    link->rx.in_flight = false;
    if (link->state == LINK_DEAD) {
        link_free_if_ended(link);
        return;
    }
    if (link->rx.unfinished) {
        link->rx.unfinished = false;
        link->rx.heard = loop_now(link->loop);
        link_rx_parse(link, 0);
        if (link->state != LINK_DEAD)
            post_next(link, 0);
        return;
    }
    if (link->rx.readable) {
        link->rx.readable = false;
        rv = link_directly(link, nng_stream_recv, link->rx.iovs, link->rx.iov, &count);
        if (rv == NNG_EAGAIN) {
            post_to_nng(link);
            return;
        }
    }
    if (link->state == LINK_DIALING) {
        if (rv != 0 || count == 0) {
            link_not_connected(link);
            return;
        }
        link_connected(link);
        if (link->state == LINK_DEAD)
            return;
    }
    if (rv != 0 || count == 0) {
        on_recv_error(link, rv ? rv : NNG_ECONNSHUT);
        return;
    }
    received(link, link->rx.cipher, count);
    rv = receive_directly(link, &count);
    if (rv != 0)
        on_recv_error(link, rv);
    else if (link->state != LINK_DEAD && !link->worker_has_tls)
        post_next(link, count);
}
