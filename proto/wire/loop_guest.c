// SPDX-License-Identifier: Apache-2.0
#include "wire/loop_guest.h"

#include "wire/loop_private.h"

/* What the guest posts to itself waits for the host's next turn, so that the host's other work goes on. */
static void turn(struct loop_guest *guest) {
    guest->turn(guest);
    loop_defer_cancel(guest->host, &guest->posted);
    loop_timer_start(guest->host, &guest->timer, loop_due(guest->loop));
}

static void on_readable(struct loop_watch *watch, short ready) {
    turn(container_of(watch, struct loop_guest, watch));
}

static void on_timer(struct loop_timer *timer) {
    turn(container_of(timer, struct loop_guest, timer));
}

static void on_posted(struct loop_deferred *posted) {
    struct loop_guest *guest = container_of(posted, struct loop_guest, posted);
    guest->only_posted = true;
    turn(guest);
    guest->only_posted = false;
}

void loop_guest_start(struct loop_guest *guest, struct loop *host, struct loop *loop) {
    guest->host = host;
    guest->loop = loop;
    guest->watch = (struct loop_watch){.fd = loop_descriptor(loop), .events = POLLIN, .fire = on_readable};
    guest->timer.fire = on_timer;
    guest->posted.fire = on_posted;
    loop->guest = guest;
    atomic_store(&loop->runner, pthread_self());
    loop_watch_start(host, &guest->watch);
    loop_timer_start(host, &guest->timer, loop_now(host));
}

void loop_guest_stop(struct loop_guest *guest) {
    if (!guest->watch.active)
        return;
    atomic_store(&guest->loop->runner, 0);
    guest->loop->guest = NULL;
    loop_watch_stop(guest->host, &guest->watch);
    loop_timer_stop(guest->host, &guest->timer);
    loop_defer_cancel(guest->host, &guest->posted);
}
