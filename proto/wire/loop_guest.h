// SPDX-License-Identifier: Apache-2.0
/*
 * A loop whose turns run within those of another loop, its host. When the host's thread posts an event to
 * the guest, the guest has a turn at the end of the host's turn, and no system call is needed to wake it.
 */
#ifndef MAILROOM_WIRE_LOOP_GUEST_H
#define MAILROOM_WIRE_LOOP_GUEST_H

#include "wire/loop.h"

/* Embedded in its owner and initially zeroed. */
struct loop_guest {
    void (*turn)(struct loop_guest *guest); /* set by the owner: calls loop_turn(guest->loop, 0) */
    struct loop *host, *loop;
    struct loop_watch watch;
    struct loop_timer timer;
    struct loop_deferred posted;
    bool only_posted; /* the current turn is for an event of the host's thread */
};

/* On the host's thread. No other thread may run `loop` until loop_guest_stop. */
void loop_guest_start(struct loop_guest *guest, struct loop *host, struct loop *loop);
/* No effect on a guest that is not started. Do not call it from the guest's turn. */
void loop_guest_stop(struct loop_guest *guest);

#endif
