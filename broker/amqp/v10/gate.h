// SPDX-License-Identifier: Apache-2.0
/*
 * Checks each frame of a client before libqpid-proton gets it. That library trusts its peer: it aborts or
 * loses messages on some frames in a wrong state, and keeps all that it decodes. So the gate follows the
 * client's sessions, links and deliveries, and estimates their memory. Pure.
 */
#ifndef MAILROOM_AMQP_GATE_H
#define MAILROOM_AMQP_GATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "amqp/v10/echo.h"

enum {
    GATE_HEADER_BYTES = 8,            /* of a frame, and of the protocol */
    GATE_FRAME_BYTES_AT_FIRST = 4096, /* until the connection is open */
    GATE_SESSIONS_MAX = ECHO_CHANNELS
};

struct gate_transfer {
    size_t payload_size;
    bool first;      /* it begins a message */
    bool presettles; /* it is the first frame of its message that says "settled" */
};

/* Start with zeros, and set the first four fields. */
struct gate {
    enum { GATE_SASL, GATE_HEADER, GATE_OPEN, GATE_OPENED, GATE_CLOSED } phase;
    size_t frame_bytes_max;
    bool (*admits)(void *context, const struct gate_transfer *transfer); /* false: the frame has to wait */
    void *context;
    bool waits;           /* `admits` has returned false for the next frame */
    size_t kept;          /* the memory of the client's properties, sessions and links */
    size_t refused_bytes; /* the part of `kept` for links that gate_mark_refused has marked */
    struct gate_link *newest_link;
    size_t owed; /* memory that is kept until the replies are written; the caller then resets it */
    struct gate_session *sessions[GATE_SESSIONS_MAX];
    struct echo echo;
    const char *condition, *refusal; /* NULL: all frames have passed */
    /* Of the last frame, since libqpid-proton does not have them: */
    const uint8_t *payload; /* the end of a transfer, which the frame's size no longer includes */
    size_t payload_size;
    uint32_t message_format;
    int64_t delivery_time, delivery_delay; /* of the outcome "modified", in milliseconds; 0: none */
    struct body *annotations;              /* its other ones (model/annotations.h); NULL: none */
    bool annotations_cut;                  /* some did not fit */
};

/* Returns the size of the next frame with its payload. The frame has passed, and may have been changed. 0:
 * the frame is incomplete, or `waits` or `refusal` is set. */
size_t gate_pass(struct gate *g, uint8_t *data, size_t size);
/* Marks the link whose attach has just passed. Its memory stays until the client detaches it. */
void gate_mark_refused(struct gate *g);
void gate_free(struct gate *g);

#endif
