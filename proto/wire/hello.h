// SPDX-License-Identifier: Apache-2.0
/*
 * The first frames of every link. The side that dialled sends HELLO: its protocol versions, its
 * features, the largest frame it accepts, its identity. The other side replies with WELCOME, which has
 * the highest common version and the common features, or with FAIL (ERR_VERSION) and ends the link. So
 * nodes of two releases use the older protocol with each other, which makes rolling upgrades possible.
 *
 * Links start with a frame limit of HELLO_BYTES_MAX, because a stranger needs no larger frames.
 * hello_answer (on the dialling side hello_send) raises it. So the dialling side must not send larger
 * frames before it has received WELCOME.
 *
 * The protocol version is the release level. base/level.h explains how to add a frame.
 */
#ifndef MAILROOM_WIRE_HELLO_H
#define MAILROOM_WIRE_HELLO_H

#include "wire/frames.h"

/* What one side offers. */
struct hello {
    uint32_t version_min;
    uint32_t version_max;
    uint64_t features;
    uint64_t frame_bytes_max; /* header + body; at least HELLO_FRAME_BYTES_MIN */
    bool of_nodes;            /* the link gets a deadline (silence.h) */
};

/* The result for both sides. */
struct hello_agreed {
    uint32_t version;
    uint64_t features;
    uint64_t send_bytes_max; /* largest frame that the peer accepts */
};

enum {
    HELLO_BYTES_MAX = 16384,      /* largest frame accepted before WELCOME */
    HELLO_FRAME_BYTES_MIN = 65536 /* smallest frame limit a side may offer */
};

/* For HELLO and WELCOME. The roles enforce it, but hello_send does so for a link that has a deadline. */
#define HELLO_TIMEOUT_USEC (5 * USEC_S)

/* What this binary supports. */
struct hello hello_ours(void);
struct hello hello_of_nodes(void); /* for links between the processes of a cluster */

/* Find the highest common version, the common features and the frame limits. ERR_VERSION: no common
 * version. ERR_INVALID: not a range, or a frame limit below HELLO_FRAME_BYTES_MIN. */
enum err hello_agree(const struct hello *ours, const struct hello *theirs, struct hello_agreed *out,
                     struct err_detail *detail);

/* Dialling side, when the link has opened: *message has name and identity; the rest is filled in from
 * ours. */
enum err hello_send(struct link *link, const struct hello *ours, Mr__Hello *message);
/* Dialling side, on WELCOME: sets the link's limits. After an error, the link is refused. */
enum err hello_welcomed(struct link *link, const struct hello *ours, const Mr__Welcome *message,
                        struct hello_agreed *out);
/* Accepting side, on HELLO: sends *welcome and sets the link's limits. The caller fills in the
 * identity and the limits for clients. After an error, the link is refused; frame_say_why, as the
 * handler `refusing`, sends the reason. */
enum err hello_answer(struct link *link, const struct hello *ours, const Mr__Hello *message,
                      Mr__Welcome *welcome, struct hello_agreed *out);

#endif
