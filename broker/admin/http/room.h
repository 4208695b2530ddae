// SPDX-License-Identifier: Apache-2.0
/*
 * The bounds on the connections of an HTTP port. Only a connection without a complete request is ever closed
 * to make room for another. For the server's thread.
 */
#ifndef MAILROOM_ADMIN_HTTP_ROOM_H
#define MAILROOM_ADMIN_HTTP_ROOM_H

#include <stdbool.h>
#include <sys/socket.h>

enum { ROOM_SIZE_MAX = 512 };

enum guest_state {
    GUEST_SILENT, /* has sent no complete request, or has no login; at most http_room_size() */
    GUEST_LOGIN,  /* waits for the guard, which has its own bound */
    GUEST_SERVED, /* waits for a reply or reads it; at most twice http_room_size() */
    GUEST_EVICTED,
    GUEST_STATES
};

struct room {
    struct origin *origins; /* by address */
    unsigned counts[GUEST_STATES];
};

/* A new, silent connection. In a full room, the address with the most silent ones loses its oldest. */
struct guest *room_enter(struct room *room, int fd, const struct sockaddr *from);
void room_leave(struct room *room, struct guest *g);
/* False: too many are served, and nothing has changed. */
bool room_move(struct room *room, struct guest *g, enum guest_state state);

#endif
