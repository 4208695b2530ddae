// SPDX-License-Identifier: Apache-2.0
#include "admin/http/door.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>
#include <utlist.h>

#include "admin/http/http.h"
#include "base/check.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "wire/loop.h"

#define PAUSE_US (100 * USEC_MS)

enum { PER_TURN = 8 };

struct arrival {
    int fd;
    struct sockaddr_storage address;
    socklen_t address_size;
    struct guest *guest;
    usec_t deadline;
    struct arrival *prev, *next;
};

static void watch_listener(struct door *d, int operation, uint32_t events) {
    CHECK(epoll_ctl(d->fd, operation, d->listener, &(struct epoll_event){.events = events}) == 0);
}

void door_open(struct door *d, struct MHD_Daemon *daemon, struct room *room) {
    *d = (struct door){.fd = epoll_create1(EPOLL_CLOEXEC),
                       .listener = MHD_quiesce_daemon(daemon),
                       .daemon = daemon,
                       .room = room};
    watch_listener(d, EPOLL_CTL_ADD, EPOLLIN);
}

static void arrival_end(struct door *d, struct arrival *c, bool enters) {
    epoll_ctl(d->fd, EPOLL_CTL_DEL, c->fd, NULL);
    room_leave(d->room, c->guest);
    if (enters) /* if this fails, it closes the socket */
        MHD_add_connection(d->daemon, c->fd, (struct sockaddr *)&c->address, c->address_size);
    else
        close(c->fd);
    DL_DELETE(d->arrivals, c);
    free(c);
}

void door_close(struct door *d) {
    for (struct arrival *c = d->arrivals, *next; c; c = next) {
        next = c->next;
        arrival_end(d, c, false);
    }
    close(d->listener);
    close(d->fd);
}

static bool accept_one(struct door *d) {
    struct arrival new = {.address_size = sizeof new.address, .deadline = clock_now() + HTTP_IDLE_S *USEC_S};
    new.fd = accept4(d->listener, (struct sockaddr *)&new.address, &new.address_size,
                     SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (new.fd < 0) {
        if (errno != EAGAIN && errno != ECONNABORTED) {
            d->paused_until = clock_now() + PAUSE_US;
            watch_listener(d, EPOLL_CTL_MOD, 0);
        }
        return false;
    }
    struct arrival *c = xmalloc(sizeof *c);
    *c = new;
    c->guest = room_enter(d->room, c->fd, (struct sockaddr *)&c->address);
    DL_APPEND(d->arrivals, c);
    if (epoll_ctl(d->fd, EPOLL_CTL_ADD, c->fd, &(struct epoll_event){EPOLLIN, {.ptr = c}}) != 0)
        arrival_end(d, c, true);
    return true;
}

void door_turn(struct door *d) {
    struct epoll_event events[PER_TURN];
    usec_t now = clock_now();
    int count = epoll_wait(d->fd, events, PER_TURN, 0), accepts = 0;
    for (int i = 0; i < count; i++) {
        if (events[i].data.ptr)
            arrival_end(d, events[i].data.ptr, !(events[i].events & EPOLLHUP));
        else
            accepts = PER_TURN;
    }
    if (count == PER_TURN) /* more arrivals may have spoken, and must not be closed as silent */
        return;
    for (struct arrival *c = d->arrivals, *next; c && c->deadline <= now; c = next) {
        next = c->next;
        arrival_end(d, c, false);
    }
    if (d->paused_until && d->paused_until <= now) {
        d->paused_until = 0;
        watch_listener(d, EPOLL_CTL_MOD, EPOLLIN);
    }
    while (accepts > 0 && accept_one(d))
        accepts--;
}

usec_t door_wait(const struct door *d) {
    if (!d->paused_until && !d->arrivals)
        return USEC_NEVER;
    usec_t wait = (d->paused_until ? d->paused_until : d->arrivals->deadline) - clock_now();
    return MAX(wait, 0);
}
