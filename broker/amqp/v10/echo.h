// SPDX-License-Identifier: Apache-2.0
/*
 * Answers to flows with `echo`. libqpid-proton discards that flag, cannot be asked for a flow, and hides the
 * numbers that one needs. So the state of flow control is followed here, from the frames in both directions.
 * Pure.
 */
#ifndef MAILROOM_AMQP_ECHO_H
#define MAILROOM_AMQP_ECHO_H

#include "amqp/v10/performative.h"

enum echo_side { ECHO_CLIENT, ECHO_BROKER, ECHO_SIDES };
enum { ECHO_CHANNELS = 64 };

struct echo { /* start with zeros */
    struct echo_session *sessions[ECHO_SIDES][ECHO_CHANNELS];
    uint64_t due; /* a bit for each channel of the client that may have an answer to give */
};

/* A frame of a session that has passed the gate. */
void echo_received(struct echo *e, unsigned channel, const struct performative *p);
/* The next frame of libqpid-proton's output. */
void echo_sent(struct echo *e, unsigned channel, const struct performative *p);
/* True: that frame is the flow of a link on which the broker sends. */
bool echo_is_senders_flow(const struct echo *e, unsigned channel, const struct performative *p);
/* Appends the flows that are due. Send them when libqpid-proton has no more output. */
void echo_answer(struct echo *e, struct encoder *out);
void echo_free(struct echo *e);

#endif
