// SPDX-License-Identifier: Apache-2.0
/* The bytes of one TCP connection, with or without TLS. Nothing blocks. */
#ifndef MAILROOM_AMQP_STREAM_H
#define MAILROOM_AMQP_STREAM_H

#include <stdbool.h>
#include <sys/types.h>

#include <netinet/in.h>

#include "config/config.h"
#include "wire/loop.h"
#include "wire/tls.h"

struct stream {
    struct loop_watch watch; /* its owner sets `fire`: reading or writing may be possible again */
    struct loop *loop;
    struct tls *tls;      /* NULL: none */
    bool secured;         /* the handshake is done */
    bool ended;           /* no more bytes from the peer */
    bool failed;          /* nothing can be sent either */
    size_t sent;          /* bytes of tls_out */
    struct tls_bytes in;  /* ciphertext */
    char peer[CONFIG_HOST_BYTES_MAX + 9]; /* "host:port" */
    char local[INET6_ADDRSTRLEN + 9];     /* likewise, of this end */
    uint64_t received_bytes, sent_bytes;
    bool emptied; /* the socket had no more bytes */
    bool left;    /* the peer sends no more, but some of its bytes may be unread */
};

/* keys NULL: without TLS. Takes ownership of fd. */
void stream_open(struct stream *s, struct loop *loop, int fd, struct tls_keys *keys);
void stream_close(struct stream *s);
/* The peer's host has answered nothing for a minute. TCP sends no keep-alive probes while it has data for the
 * peer, and would go on for a quarter of an hour. */
bool stream_vanished(const struct stream *s);

/* Call it when `watch` fires. */
void stream_fired(struct stream *s, short ready);
/* Read into `to`. Returns the number of bytes; 0: there are none now, or the connection has ended. */
size_t stream_read(struct stream *s, void *to, size_t size);
/* Returns how many bytes were accepted. Less than `size`: call it again when the stream fires. */
size_t stream_write(struct stream *s, const void *from, size_t size);
/* Call this at the end of each turn. reads: the owner wants more bytes; writes: stream_write accepted
 * less than it was given. */
void stream_wait(struct stream *s, bool reads, bool writes);
size_t stream_memory(const struct stream *s);

#endif
