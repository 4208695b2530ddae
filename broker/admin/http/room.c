// SPDX-License-Identifier: Apache-2.0
#include "admin/http/room.h"

#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <uthash.h>
#include <utlist.h>

#include "admin/http/http.h"
#include "base/xalloc.h"

struct origin {
    struct in6_addr address; /* IPv4: in its first bytes */
    struct guest *silent;    /* the one that has been silent for the longest time is first */
    unsigned silent_count, guests;
    UT_hash_handle hh;
};

struct guest {
    int fd;
    enum guest_state state;
    struct origin *origin;
    struct guest *prev, *next;
};

unsigned http_room_size(void) {
    enum { SHARES = 5 }; /* four for the guests, and one for the rest of the process */
    struct rlimit limit;
    bool scarce = getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur / SHARES < ROOM_SIZE_MAX;
    return scarce ? (unsigned)(limit.rlim_cur / SHARES) : ROOM_SIZE_MAX;
}

static void add(struct room *room, struct guest *g, enum guest_state state) {
    g->state = state;
    room->counts[state]++;
    if (state == GUEST_SILENT) {
        DL_APPEND(g->origin->silent, g);
        g->origin->silent_count++;
    }
}

static void take_out(struct room *room, struct guest *g) {
    room->counts[g->state]--;
    if (g->state == GUEST_SILENT) {
        DL_DELETE(g->origin->silent, g);
        g->origin->silent_count--;
    }
}

bool room_move(struct room *room, struct guest *g, enum guest_state state) {
    if (state == GUEST_SERVED && room->counts[state] >= 2 * http_room_size())
        return false;
    if (g->state != GUEST_EVICTED) {
        take_out(room, g);
        add(room, g, state);
    }
    return true;
}

static void evict(struct room *room) {
    const struct origin *largest = room->origins;
    for (const struct origin *o = largest->hh.next; o; o = o->hh.next)
        if (o->silent_count > largest->silent_count)
            largest = o;
    shutdown(largest->silent->fd, SHUT_RDWR); /* libmicrohttpd then closes the connection */
    room_move(room, largest->silent, GUEST_EVICTED);
}

struct guest *room_enter(struct room *room, int fd, const struct sockaddr *from) {
    struct in6_addr address = {0};
    struct origin *origin;
    if (from->sa_family == AF_INET)
        memcpy(&address, &((const struct sockaddr_in *)(const void *)from)->sin_addr, sizeof(struct in_addr));
    else
        address = ((const struct sockaddr_in6 *)(const void *)from)->sin6_addr;
    HASH_FIND(hh, room->origins, &address, sizeof address, origin);
    if (!origin) {
        origin = xcalloc(1, sizeof *origin);
        origin->address = address;
        HASH_ADD(hh, room->origins, address, sizeof address, origin);
    }
    struct guest *g = xcalloc(1, sizeof *g);
    g->fd = fd;
    g->origin = origin;
    origin->guests++;
    add(room, g, GUEST_SILENT);
    while (room->counts[GUEST_SILENT] > http_room_size())
        evict(room);
    return g;
}

void room_leave(struct room *room, struct guest *g) {
    take_out(room, g);
    if (--g->origin->guests == 0) {
        HASH_DEL(room->origins, g->origin);
        free(g->origin);
    }
    free(g);
}
