// SPDX-License-Identifier: Apache-2.0
/*
 * Accepts connections, and keeps each until its first bytes have arrived. Only a few are passed on in a turn,
 * because libmicrohttpd would do the TLS handshakes of all at once. For the server's thread.
 */
#ifndef MAILROOM_ADMIN_HTTP_DOOR_H
#define MAILROOM_ADMIN_HTTP_DOOR_H

#include <microhttpd.h>

#include "admin/http/room.h"
#include "base/units.h"

struct door {
    int fd; /* readable when door_turn has something to do */
    int listener;
    usec_t paused_until; /* after a lack of descriptors; 0: it accepts */
    struct MHD_Daemon *daemon;
    struct room *room;
    struct arrival *arrivals; /* oldest first */
};

/* Takes over the daemon's listening socket. */
void door_open(struct door *d, struct MHD_Daemon *daemon, struct room *room);
void door_close(struct door *d);
void door_turn(struct door *d);
/* How long door_turn can wait at most. */
usec_t door_wait(const struct door *d);

#endif
