// SPDX-License-Identifier: Apache-2.0
/*
 * A link: one connection that carries frames in both directions, over nng byte streams
 * (tcp://host:port, ipc://path), with TLS if the options say so. Once it is open, both sides work
 * alike. listener.h accepts links, dialer.h dials again whenever a link ends.
 *
 * Thread: the loop's, for every call and every handler.
 *
 * Life: link_dial -> opened -> frame ... -> closed. `closed` is called exactly once, at the end of a
 * turn, never from within a call to the link. Afterwards the link is freed and the pointer is invalid.
 * link_kill ends a link without calling a handler.
 *
 * Frames that link_send accepted are written to the kernel in order, or the link ends with an error.
 * Written does not mean received: confirmations are up to the protocol.
 */
#ifndef MAILROOM_WIRE_LINK_H
#define MAILROOM_WIRE_LINK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "wire/frame.h"

struct identity;
struct link;
struct loop;
struct share_room;
struct tls_expect;
struct tls_keys;
struct worker;

/* Used where the options are 0. */
#define LINK_FRAME_BYTES_DEFAULT  ((size_t)FRAME_BYTES_DEFAULT)    /* header + body, both ways */
#define LINK_HEADER_BYTES_DEFAULT ((size_t)FRAME_HEADER_BYTES_MAX) /* of it, header */
#define LINK_QUEUED_BYTES_DEFAULT (64 * MIB)
#define LINK_DIAL_USEC_DEFAULT    (2 * USEC_S)
#define LINK_SECURE_USEC_DEFAULT  (5 * USEC_S) /* the same for accepted links, with TLS */
#define LINK_CLOSE_USEC_DEFAULT   (1 * USEC_S)
#define LINK_SILENT_USEC_DEFAULT  (1500 * USEC_MS)

#define LINK_PROGRESS_USEC (200 * USEC_MS)

enum {
    LINK_PEER_BYTES = 128,         /* a peer's address as text */
    LINK_COALESCE_BYTES_MAX = 1023 /* smaller bodies are copied next to their header */
};

/* Why a link ended. */
enum link_cause {
    LINK_END_LOCAL = 1, /* link_close on this side */
    LINK_END_PEER,      /* the peer closed it, or its process died */
    LINK_END_REFUSED,   /* nothing listens there: the process is gone */
    LINK_END_TIMEOUT,   /* no reply to the dial, or silence; the state of the process is unknown */
    LINK_END_PROTOCOL,  /* the peer sent a malformed or too large frame */
    LINK_END_OVERFLOW,  /* the send queue reached its limit */
    LINK_END_UNTRUSTED, /* TLS: one side does not accept the other's certificate */
    LINK_END_FAILED     /* anything else, see the text */
};

struct link_end {
    enum link_cause cause;
    enum err code;
    const char *text; /* valid until the handler returns */
};

/* How links use TLS (wire/tls.h). The owner may change it at any time; changes apply to new
 * connections. It must outlive the links. */
struct link_security {
    struct tls_keys *keys; /* holds a reference */
    /* for links that are dialled: */
    bool dials_plain;               /* dial without TLS anyway */
    const struct tls_expect *peers; /* whose certificates to accept */
    /* for links that are accepted: */
    bool accepts_plain;    /* accept peers without TLS too */
    bool for_all;          /* peers need no certificate */
    struct worker *worker; /* runs the handshakes; NULL: the loop does */
};

/* All may be NULL. ctx is the link's. */
struct link_handlers {
    /* A dialled link is connected, and the TLS handshake is done. */
    void (*opened)(void *ctx, struct link *link);
    void (*frame)(void *ctx, struct link *link, const struct frame *frame);
    void (*closed)(void *ctx, struct link *link, const struct link_end *end);
    /* Everything that was queued has been written to the kernel. The loop's `turn` may be over already. */
    void (*drained)(void *ctx, struct link *link);
    /* The peer violated the frame format, and the link is about to end. You can send a last frame with
     * the reason. */
    void (*refusing)(void *ctx, struct link *link, const struct link_end *end);
    /* Asked at the dialling end. True: nothing depends on the link, so it may rest (silence.h). */
    bool (*unused)(void *ctx);
};

struct link_options {
    const struct link_handlers *handlers; /* must outlive the link */
    void *ctx;
    const struct link_security *security; /* NULL: no TLS. Local sockets (ipc) never use it */
    size_t frame_bytes;                   /* largest frame accepted (header + body) */
    size_t header_bytes;                  /* largest header accepted */
    size_t queued_bytes;  /* limit of the send queue; the protocol's flow control must stay below it */
    usec_t dial_timeout;  /* until opened, including the TLS handshake */
    usec_t close_timeout; /* for writing the queue after link_close */
    /* Send a PONG every LINK_PROGRESS_USEC while frames arrive slowly. The peer's PING waits behind them, so
     * it would take this side for dead. */
    bool shows_progress;
    /* A link between the processes of a cluster ends if nothing arrives for this long (silence.h).
     * USEC_NEVER: no network lies between the two, and their supervisor ends a process that hangs. */
    usec_t silent;
    bool reads_pongs; /* the owner of such a dialled link sends PING itself, and `frame` gets each PONG */
    /* Counts the shared messages that the link keeps (shares.h); may be NULL. If the room has a limit, frames can
     * arrive as `evicted`. The peer sends the bytes again when it repeats such a frame. */
    struct share_room *share_room;
};

/* ERR_INVALID: url is malformed, see *detail. */
enum err link_check_url(const char *url, struct err_detail *detail);

/* Dial url; one attempt. Frames can be sent at once; they wait until the link is open. NULL: url is
 * malformed (ERR_INVALID), see *detail. Copies options. */
struct link *link_dial(struct loop *loop, const char *url, const struct link_options *options,
                       struct err_detail *detail);

/* Replace the handlers. */
void link_attach(struct link *link, const struct link_handlers *handlers, void *ctx);
struct loop *link_loop(const struct link *link);
/* "127.0.0.1:7400"; "pid 1234 uid 0" for ipc; the url while it is dialled. */
const char *link_peer(const struct link *link);
/* Open, and accepting frames. */
bool link_is_open(const struct link *link);
/* The owner of the peer's certificate; all fields are empty if it has none. NULL: no TLS. */
const struct identity *link_identity(const struct link *link);
/* A value that only the two ends of this connection know (wire/tls.h). False: no TLS. */
bool link_binding(const struct link *link, uint8_t out[32]);

/* Set the limits that HELLO negotiated: the largest frame accepted from the peer, and the largest sent
 * to it. 0: unchanged. */
void link_limit(struct link *link, size_t receive_bytes, size_t send_bytes);
/* The common release level of both sides (base/level.h), negotiated by HELLO; 0 before. */
void link_set_level(struct link *link, uint32_t level);
uint32_t link_level(const struct link *link);
/* The socket, which nng owns. -1: not connected, or not known (descriptor.h). */
int link_descriptor(const struct link *link);

/* Queue one frame. header may be NULL (0 bytes). Takes a reference to each body until it is written;
 * NULL bodies are skipped. Never blocks.
 *
 *   ERR_CLOSED     the link is closing or has ended; nothing queued
 *   ERR_TOO_LARGE  larger than the peer accepts; nothing queued
 *   ERR_FULL       the queue is at its limit; nothing queued, and the link ends */
enum err link_send(struct link *link, uint16_t type, const struct ProtobufCMessage *header,
                   struct body *const *bodies, size_t count);
/* The same with an encoded header, for frames that are forwarded. */
enum err link_send_raw(struct link *link, uint16_t type, const void *header, size_t header_size,
                       struct body *const *bodies, size_t count);

/* Shared messages (shares.h). link_send shares the only body of a publish or delivery by itself. For APPENDS,
 * link_share puts a shared body into the peer's table. The returned slot is valid until the next APPENDS has been
 * queued, which must be in this turn. 0: the table has no room, or the peer has none. */
uint32_t link_share(struct link *link, struct body *shared);
/* The body in a slot that the peer has named, without a new reference. NULL: there is none. */
struct body *link_shared(struct link *link, uint32_t slot);

/* Bytes in the send queue. */
size_t link_queued_bytes(const struct link *link);
/* Bytes received of incomplete frames. */
size_t link_partial_bytes(const struct link *link);
/* When the large frame that is arriving began, by loop_now. USEC_NEVER: there is none. */
usec_t link_partial_since(const struct link *link);
/* Stop receiving, or go on. The end of the peer is noticed only by sending meanwhile. */
void link_hold(struct link *link, bool held);
/* When it was dialled or accepted, by loop_now. */
usec_t link_since(const struct link *link);
/* When the last bytes arrived, by loop_now. */
usec_t link_heard(const struct link *link);

/* End the link when its queue is written, at the latest after close_timeout. `frame` is not called any
 * more; `closed` is called with LINK_END_LOCAL, code and text (copied). No effect on a link that is
 * ending. */
void link_close(struct link *link, enum err code, const char *text);
/* End the link because the peer violated the protocol. Like link_close, but with LINK_END_PROTOCOL.
 * Until the peer closes its side, its data is read and discarded, so that it receives the last frame. */
void link_refuse(struct link *link, enum err code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* End the link at once and discard its queue. No handler is called any more, and the pointer is invalid. */
void link_kill(struct link *link);

#endif
