// SPDX-License-Identifier: Apache-2.0
/* Internals of the loop, for links, listeners and dialers. */
#ifndef MAILROOM_WIRE_LOOP_PRIVATE_H
#define MAILROOM_WIRE_LOOP_PRIVATE_H

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>

#include "base/rng.h"
#include "wire/alarm.h"
#include "wire/arena.h"
#include "wire/loop.h"
#include "wire/pool.h"

struct nng_aio;

struct loop {
    struct loop_options options;
    struct loop_stats stats;

    _Atomic(struct loop_event *) inbox; /* stack, newest first */
    int inbox_fd;
    atomic_bool stopped;
    struct loop_event *first; /* taken from the inbox, not handled yet; oldest first */
    struct loop_event *last;
    _Atomic pthread_t runner; /* the thread in loop_run, or the host's; 0: unknown */
    struct loop_guest *guest; /* NULL: the loop has no host. Only for the runner */

    struct heap timers;
    struct loop_alarm alarm;

    int epoll_fd;
    struct loop_watch **watches; /* by descriptor; NULL: not watched */
    size_t watch_capacity;

    struct loop_deferred *deferred_first;
    struct loop_deferred *deferred_last;

    usec_t now;
    usec_t wall;
    usec_t late;
    size_t turn_bytes; /* of the bodies handled in this turn */
    size_t attached;   /* current links and listeners */
    struct turn_meter *meter; /* NULL: its turns are not measured */
    struct rng rng;
    struct arena arena; /* decoded headers; reset after each frame */
    struct pool receive_pool;
    struct pool send_pool;
    struct nng_aio *direct; /* used by link_directly; NULL before the first link */
    struct host_name *host_names; /* of resolver.c */
};

/* Post an event from the loop's thread. It fires in the next turn, which does not wait. */
void loop_post_here(struct loop *loop, struct loop_event *event);

/* Like loop_watch_start. False: the system has no room for it. */
bool loop_watch_try(struct loop *loop, struct loop_watch *watch);

static inline bool loop_watches(const struct loop *loop, int fd) {
    return (size_t)fd < loop->watch_capacity && loop->watches[fd];
}

/* Count body bytes toward the limit of this turn. */
static inline void loop_charge(struct loop *loop, size_t bytes) {
    loop->turn_bytes += bytes;
}

#define container_of(pointer, type, member) ((type *)(void *)((char *)(pointer)-offsetof(type, member)))

#endif
