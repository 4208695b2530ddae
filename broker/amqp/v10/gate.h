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
    GATE_SESSIONS_MAX = ECHO_CHANNELS,
    GATE_DELIVERY_BYTES = 2048 /* what is kept about a delivery, mostly by libqpid-proton */
};

/* The memory of the sessions and links of all connections. */
struct gate_memory {
    size_t used, most;
};

/* Start with zeros, and set the first three fields. */
struct gate {
    enum { GATE_SASL, GATE_HEADER, GATE_OPEN, GATE_OPENED, GATE_CLOSED } phase;
    size_t frame_bytes_max;
    struct gate_memory *memory;
    size_t kept; /* this connection's part of the memory */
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
 * the frame is incomplete, or `refusal` is set. */
size_t gate_pass(struct gate *g, uint8_t *data, size_t size);
void gate_free(struct gate *g);

#endif
