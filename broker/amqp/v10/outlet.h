// SPDX-License-Identifier: Apache-2.0
/*
 * The bytes for an AMQP 1.0 client. libqpid-proton sees no message above OUTLET_SMALL_BYTES, because it keeps
 * the buffer of each delivery until the connection ends.
 *
 * For each frame of a large message, that library gets one byte as a placeholder. When the frame comes out,
 * a piece of the message replaces the byte. Credit and session windows count deliveries and frames, so they
 * stay right.
 */
#ifndef MAILROOM_AMQP_OUTLET_H
#define MAILROOM_AMQP_OUTLET_H

#include <proton/connection_driver.h>

#include "amqp/stream.h"
#include "amqp/v10/echo.h"

enum { OUTLET_SMALL_BYTES = 512 };

/* A large message that is being sent. Its owner sets the first five fields. */
struct large_message {
    struct encoder head;
    const uint8_t *payload;
    size_t payload_size;
    bool presettled;
    void (*done)(struct large_message *m); /* called by outlet_collect after the last frame */
    struct large_message *prev, *next;     /* in outlet.large */
    pn_delivery_t *delivery;               /* NULL: the last frame was offered */
    uint64_t number;                       /* the start of its delivery tag */
    size_t sent;                           /* bytes of head and payload that were collected */
    size_t offered;                        /* bytes that the waiting placeholder stands for; 0: none waits */
};

/* Start with zeros, and set the first two fields. */
struct outlet {
    pn_connection_driver_t *driver;
    struct echo *echo;
    struct encoder frames; /* whole frames; the owner may append its own */
    size_t written;        /* bytes of `frames` that the stream has accepted */
    struct large_message *large;
    uint64_t last_number;
    size_t largest_batch; /* the most bytes that libqpid-proton has buffered at once */
};

/* Creates the delivery of a large message. Other deliveries must have tags of 8 bytes. */
pn_delivery_t *outlet_begin(struct outlet *o, struct large_message *m, pn_link_t *link);
/* Offers the next frame, which comes out when the client's window and credit allow. `offered` must be 0. */
void outlet_offer(struct outlet *o, struct large_message *m);
/* Gives up a message whose link ends. If its last frame still comes out, that says "aborted". */
void outlet_cancel(struct outlet *o, struct large_message *m);
/* Appends all of libqpid-proton's output to `frames`. */
void outlet_collect(struct outlet *o);
/* Writes `frames`. Returns true if some bytes have to wait for the stream. */
bool outlet_write(struct outlet *o, struct stream *s);

#endif
