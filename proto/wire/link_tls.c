// SPDX-License-Identifier: Apache-2.0
/*
 * Encryption of a link. Received bytes go to rx.cipher and are decrypted into the link's buffer or
 * directly into a body. When the stream is ready to send, the queue is encrypted into at most
 * TX_RECORDS_MAX records.
 *
 * A refused peer gets an alert with the reason. It can only read it if this side does not close first,
 * so the link lingers.
 */
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "wire/link_private.h"

/* --- the end -------------------------------------------------------------- */

/* The TLS session failed: end the link. */
static void failed(struct link *link) {
    const struct err_detail *why = tls_failure(link->tls);
    enum link_cause cause = why->code == ERR_UNTRUSTED ? LINK_END_UNTRUSTED : LINK_END_PROTOCOL;
    if (tls_out(link->tls)->size)
        link_linger(link, cause, why->code, why->text);
    else
        link_die(link, cause, why->code, why->text);
}

/* --- receiving ------------------------------------------------------------ */

static void decrypt(struct link *link) {
    enum tls_step step = TLS_DONE;
    while (link->state == LINK_OPEN && step == TLS_DONE) {
        size_t size;
        uint8_t *to = link_rx_room(link, &size);
        step = tls_read(link->tls, to, &size);
        if (step == TLS_DONE)
            link_rx_parse(link, size);
    }
    tls_feed(link->tls, NULL, 0); /* a closing link reads no more */
    if (step == TLS_FAILED)
        failed(link);
    else if (step == TLS_END)
        link_die(link, LINK_END_PEER, ERR_CLOSED, "closed by the peer");
    if (link->state == LINK_DEAD)
        return;
    link_rx_idle(link);
    if (tls_out(link->tls)->size) /* reading can produce a reply, if the peer has changed its keys */
        loop_defer(link->loop, &link->deferred);
}

/* --- the handshake -------------------------------------------------------- */

static void stepped(struct link *link, enum tls_step step) {
    if (step == TLS_FAILED) {
        failed(link);
    } else if (step == TLS_DONE) {
        link_open(link);
        if (link->state != LINK_DEAD)
            decrypt(link); /* data that followed the handshake */
    } else {
        loop_defer(link->loop, &link->deferred);
    }
}

void link_tls_run(struct worker_job *job) {
    struct link *link = container_of(job, struct link, job);
    link->step = tls_handshake(link->tls);
}

/* Nothing is received meanwhile, because the session reads from rx.cipher. */
void on_link_stepped(struct loop_event *event) {
    struct link *link = container_of(event, struct link, job.done);
    link->worker_has_tls = false;
    if (link->state == LINK_DEAD) {
        link_free_if_ended(link);
        return;
    }
    stepped(link, link->step);
    if (link->state != LINK_DEAD)
        link_rx_post(link);
}

static void step(struct link *link) {
    struct worker *worker = link->options.security->worker;
    if (worker) {
        link->worker_has_tls = true;
        worker_do(worker, &link->job);
    } else {
        stepped(link, tls_handshake(link->tls));
    }
}

void link_tls_begin(struct link *link) {
    link->state = LINK_SECURING;
    loop_timer_start(link->loop, &link->deadline, link->dial_until);
    step(link);
}

/* --- accepted links ------------------------------------------------------------- */

static void accept_plain(struct link *link) {
    struct link_rx *rx = &link->rx;
    rx->data = rx->cipher;
    rx->capacity = RX_IDLE_BYTES;
    rx->end = rx->cipher_size;
    rx->cipher = NULL;
    if (link->options.security->accepts_plain) {
        link_open(link);
        if (link->state == LINK_OPEN)
            link_rx_parse(link, 0);
    } else {
        link->state = LINK_OPEN;
        link_refuse(link, ERR_UNTRUSTED,
                    "this address accepts connections with TLS only; clients need a credentials file");
    }
}

void link_tls_received(struct link *link, const uint8_t *data, size_t count) {
    enum { CONTENT_HANDSHAKE = 22 };
    const struct link_security *security = link->options.security;
    if (link->tls) {
        tls_feed(link->tls, data, count);
        if (link->state == LINK_SECURING)
            step(link);
        else
            decrypt(link);
        return;
    }
    const uint8_t *first = link->rx.cipher;
    link->rx.cipher_size += count;
    if (link->rx.cipher_size < LINK_FIRST_BYTES)
        return;
    /* A frame starts with its length. The first one, HELLO, is shorter than 64 KiB, so its byte 2 is 0. In
     * a TLS record, this byte is part of the version and never 0. */
    if (first[0] != CONTENT_HANDSHAKE || first[2] == 0) {
        accept_plain(link);
        return;
    }
    link->tls = tls_new(security->keys, security->for_all ? TLS_SERVER_FOR_ALL : TLS_SERVER, NULL);
    tls_feed(link->tls, first, link->rx.cipher_size);
    link->rx.cipher_size = 0;
    step(link);
}

/* --- sending -------------------------------------------------------------- */

/* Encrypt large bodies in place; copy everything else together into full records. */
size_t link_tls_seal(struct link *link) {
    const size_t record = TLS_RECORD_BYTES_MAX, most = TX_RECORDS_MAX * record;
    uint8_t together[TLS_RECORD_BYTES_MAX];
    struct link_tx *tx = &link->tx;
    struct tls_bytes *out = tls_out(link->tls);
    size_t sealed = 0, fill = 0;
    bool fine = true;
    xgrow(&out->data, &out->capacity,
          out->size + MIN(tx->queued, most) + (TX_RECORDS_MAX + 1) * TLS_OVERHEAD_BYTES_MAX, 1);
    for (size_t i = 0; i < tx->count && sealed < most; i++) {
        const struct tx_chunk *chunk = &tx->chunks[tx->first + i];
        for (size_t at = 0, part; at < chunk->size && sealed < most && fine; at += part, sealed += part) {
            part = MIN(chunk->size - at, record - fill);
            if (part == record) {
                fine = tls_write(link->tls, chunk->data + at, record);
                continue;
            }
            memcpy(together + fill, chunk->data + at, part);
            fill += part;
            if (fill == record)
                fine = tls_write(link->tls, together, record);
            fill %= record;
        }
    }
    if (fine && tls_write(link->tls, together, fill))
        return sealed;
    failed(link);
    return 0;
}
