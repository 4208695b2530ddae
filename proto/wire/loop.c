// SPDX-License-Identifier: Apache-2.0
#include "wire/loop.h"

#include <errno.h>
#include <nng/nng.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/counters.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "wire/loop_guest.h"
#include "wire/loop_private.h"
#include "wire/timers.h"
#include "wire/turn_meter.h"

enum {
    RECEIVE_POOL_BYTES = 128 * 1024, /* receive buffer of a busy link */
    RECEIVE_POOL_SPARE_MAX = 32,
    SEND_POOL_BYTES = 32 * 1024, /* for queued headers and small bodies */
    SEND_POOL_SPARE_MAX = 64,
    READY_MAX = 1024,        /* descriptors per turn; the others come first in the next one */
    PRECISE_USEC_MAX = 4000, /* longer waits are rounded up to milliseconds */
    WAIT_MS_MAX = 3600 * 1000
};

usec_t clock_now(void) {
    return clock_usec(CLOCK_BOOTTIME);
}

static void clocks_read(struct loop *loop) {
    /* In this order, a pause between the two cannot look like a forward step of the wall clock. */
    loop->wall = clock_usec(CLOCK_REALTIME);
    loop->now = clock_now();
}

void loop_block_signals(void) {
    static const int faults[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT, SIGTRAP, SIGSYS};
    sigset_t set;
    sigfillset(&set);
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++)
        sigdelset(&set, faults[i]);
    CHECK(pthread_sigmask(SIG_BLOCK, &set, NULL) == 0);
}

struct loop *loop_new(const struct loop_options *options) {
    struct loop *loop = loop_try_new(options);
    CHECK(loop);
    return loop;
}

struct loop *loop_try_new(const struct loop_options *options) {
    struct loop *loop = xcalloc(1, sizeof *loop);
    if (options)
        loop->options = *options;
    loop->inbox_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    loop->epoll_fd = loop->inbox_fd < 0 ? -1 : epoll_create1(EPOLL_CLOEXEC);
    /* Each write to the inbox's counter is an edge, so it never has to be read. */
    struct epoll_event inbox = {.events = EPOLLIN | EPOLLET, .data.fd = loop->inbox_fd};
    if (loop->epoll_fd < 0 || epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, loop->inbox_fd, &inbox) != 0) {
        int error = errno;
        loop_free(loop);
        errno = error;
        return NULL;
    }
    if (!loop->options.auxiliary)
        loop_alarm_open(loop);
    loop->receive_pool = (struct pool){.size = RECEIVE_POOL_BYTES, .spare_max = RECEIVE_POOL_SPARE_MAX};
    loop->send_pool = (struct pool){.size = SEND_POOL_BYTES, .spare_max = SEND_POOL_SPARE_MAX};
    CHECK(getrandom(&loop->rng.state, sizeof loop->rng.state, 0) == sizeof loop->rng.state);
    clocks_read(loop);
    return loop;
}

void loop_free(struct loop *loop) {
    if (!loop)
        return;
    CHECK(loop->attached == 0);
    CHECK(!loop->first && !atomic_load(&loop->inbox));
    loop_alarm_close(loop);
    if (loop->inbox_fd >= 0)
        close(loop->inbox_fd);
    if (loop->epoll_fd >= 0)
        close(loop->epoll_fd);
    pool_free(&loop->receive_pool);
    pool_free(&loop->send_pool);
    arena_free(&loop->arena);
    nng_aio_free(loop->direct);
    free(loop->meter);
    heap_free(&loop->timers);
    free(loop->watches);
    free(loop);
}

/* --- the inbox ------------------------------------------------------------ */

static void inbox_wake(struct loop *loop) {
    uint64_t one = 1;
    while (write(loop->inbox_fd, &one, sizeof one) < 0 && errno == EINTR) {
    }
}

void loop_post(struct loop *loop, struct loop_event *event) {
    bool is_awake = pthread_equal(atomic_load_explicit(&loop->runner, memory_order_relaxed), pthread_self());
    struct loop_event *head = atomic_load_explicit(&loop->inbox, memory_order_relaxed);
    do
        event->next = head;
    while (!atomic_compare_exchange_weak_explicit(&loop->inbox, &head, event, memory_order_acq_rel,
                                                  memory_order_relaxed));
    if (is_awake && loop->guest)
        loop_defer(loop->guest->host, &loop->guest->posted);
    else if (!is_awake && !head) /* only the first post wakes the loop */
        inbox_wake(loop);
}

static void on_ticket(struct loop_event *event) {
    struct loop_ticket *t = (struct loop_ticket *)event; /* its first member */
    atomic_store(&t->posted, false);
    t->fire(t, atomic_load(&t->latest));
}

void loop_ticket_post(struct loop_ticket *t, uint64_t number) {
    atomic_store(&t->latest, number);
    if (atomic_exchange(&t->posted, true))
        return;
    t->event.fire = on_ticket;
    loop_post(t->loop, &t->event);
}

void loop_stop(struct loop *loop) {
    atomic_store(&loop->stopped, true);
    inbox_wake(loop);
}

static void inbox_append(struct loop *loop, struct loop_event *oldest, struct loop_event *newest) {
    if (loop->last)
        loop->last->next = oldest;
    else
        loop->first = oldest;
    loop->last = newest;
}

void loop_post_here(struct loop *loop, struct loop_event *event) {
    event->next = NULL;
    inbox_append(loop, event, event);
}

static void inbox_fire(struct loop *loop) {
    struct loop_event *event = atomic_exchange_explicit(&loop->inbox, NULL, memory_order_acq_rel);
    struct loop_event *newest = event, *oldest = NULL;
    while (event) { /* reverse the stack */
        struct loop_event *next = event->next;
        event->next = oldest;
        oldest = event;
        event = next;
    }
    if (oldest) /* the last turn may have left events over; they come first */
        inbox_append(loop, oldest, newest);
    usec_t until = turn_meter_spent(loop) + TURN_STEP_USEC;
    while (loop->first && loop->turn_bytes < LOOP_TURN_BYTES_MAX && turn_meter_spent(loop) < until) {
        event = loop->first;
        loop->first = event->next;
        if (!loop->first)
            loop->last = NULL;
        loop->stats.events++;
        turn_doing(loop, "events", NULL);
        event->fire(event);
    }
}

/* --- watched descriptors -------------------------------------------------- */

bool loop_watch_try(struct loop *loop, struct loop_watch *watch) {
    struct epoll_event event = {.events = watch->events, .data.fd = watch->fd};
    size_t before = loop->watch_capacity;
    CHECK(!watch->active);
    if (epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, watch->fd, &event) != 0)
        return false;
    xgrow(&loop->watches, &loop->watch_capacity, (size_t)watch->fd + 1, sizeof *loop->watches);
    memset(loop->watches + before, 0, (loop->watch_capacity - before) * sizeof *loop->watches);
    loop->watches[watch->fd] = watch;
    watch->active = true;
    return true;
}

void loop_watch_start(struct loop *loop, struct loop_watch *watch) {
    CHECK(loop_watch_try(loop, watch));
}

void loop_watch_change(struct loop *loop, struct loop_watch *watch, uint32_t events) {
    struct epoll_event event = {.events = events, .data.fd = watch->fd};
    if (watch->events == events)
        return;
    watch->events = events;
    CHECK(epoll_ctl(loop->epoll_fd, EPOLL_CTL_MOD, watch->fd, &event) == 0);
}

void loop_watch_stop(struct loop *loop, struct loop_watch *watch) {
    if (!watch->active)
        return;
    watch->active = false;
    loop->watches[watch->fd] = NULL;
    epoll_ctl(loop->epoll_fd, EPOLL_CTL_DEL, watch->fd, NULL);
}

/* --- deferred work -------------------------------------------------------- */

void loop_defer(struct loop *loop, struct loop_deferred *deferred) {
    if (deferred->queued)
        return;
    deferred->queued = true;
    deferred->next = NULL;
    if (loop->deferred_last)
        loop->deferred_last->next = deferred;
    else
        loop->deferred_first = deferred;
    loop->deferred_last = deferred;
}

void loop_defer_cancel(struct loop *loop, struct loop_deferred *deferred) {
    if (!deferred->queued)
        return;
    deferred->queued = false;
    struct loop_deferred *before = NULL;
    struct loop_deferred *at = loop->deferred_first;
    while (at != deferred) {
        before = at;
        at = at->next;
    }
    if (before)
        before->next = deferred->next;
    else
        loop->deferred_first = deferred->next;
    if (loop->deferred_last == deferred)
        loop->deferred_last = before;
}

static void deferred_fire(struct loop *loop) {
    while (loop->deferred_first) {
        struct loop_deferred *deferred = loop->deferred_first;
        loop->deferred_first = deferred->next;
        if (!loop->deferred_first)
            loop->deferred_last = NULL;
        deferred->queued = false;
        turn_doing(loop, "sending", NULL);
        deferred->fire(deferred);
    }
}

/* --- turns ---------------------------------------------------------------- */

int loop_descriptor(const struct loop *loop) {
    return loop->epoll_fd;
}

int loop_inbox_descriptor(const struct loop *loop) {
    return loop->inbox_fd;
}

usec_t loop_due(const struct loop *loop) {
    bool left_over = loop->first || loop->deferred_first || atomic_load(&loop->inbox);
    return left_over ? loop->now : timers_next(loop);
}

/* ms: -1 waits without a timeout. */
static int wait_for_descriptors(struct loop *loop, int ms, struct epoll_event ready[READY_MAX]) {
    int count;
    for (; (count = epoll_wait(loop->epoll_fd, ready, READY_MAX, ms)) < 0; ms = 0)
        CHECK(errno == EINTR);
    return count;
}

/* Wait for an event, a watched descriptor or the next timer. Returns how many descriptors are ready.
 *
 * ppoll is only for short waits: after the process was stopped, it waits for the rest of its timeout, as if
 * no time had passed. epoll_wait returns instead. */
static int wait_for_event(struct loop *loop, usec_t wait, struct epoll_event ready[READY_MAX]) {
    usec_t next = loop_due(loop);
    if (atomic_load(&loop->stopped)) {
        wait = 0;
    } else if (wait == USEC_NEVER && loop_alarm_covers(&loop->alarm, next)) {
        return wait_for_descriptors(loop, -1, ready);
    } else if (wait && next != USEC_NEVER) {
        usec_t left = next - clock_now();
        if (left < wait)
            wait = left > 0 ? left : 0;
    }
    if (wait >= USEC_MS && wait <= PRECISE_USEC_MAX) {
        wait -= wait % USEC_MS; /* an event usually comes first, and then one system call is enough */
    } else if (wait > 0 && wait < USEC_MS) {
        struct pollfd all = {.fd = loop->epoll_fd, .events = POLLIN};
        if (ppoll(&all, 1, &(struct timespec){.tv_nsec = wait * 1000}, NULL) == 0)
            return 0;
        wait = 0;
    }
    int ms = wait / USEC_MS < WAIT_MS_MAX ? (int)((wait + USEC_MS - 1) / USEC_MS) : WAIT_MS_MAX;
    return wait_for_descriptors(loop, ms, ready);
}

/* A guest's host watches its descriptors. But a timer must not find a peer silent whose bytes have arrived.
 */
static bool needs_poll(const struct loop *loop) {
    if (!loop->guest || !loop->guest->only_posted)
        return true;
    return timers_next(loop) <= clock_now();
}

void loop_turn(struct loop *loop, usec_t wait) {
    struct loop_stats *stats = &loop->stats;
    struct epoll_event ready[READY_MAX];
    int count = needs_poll(loop) ? wait_for_event(loop, wait, ready) : 0;
    usec_t next = timers_next(loop), previous_turn = loop->now;
    clocks_read(loop);
    loop_alarm_count_turn(&loop->alarm, loop->now - previous_turn);
    loop->late = next < loop->now ? loop->now - next : 0;
    if (loop->late && !loop->options.auxiliary)
        counters_time(HISTOGRAM_loop_late_seconds, loop->late, 1);
    if ((uint64_t)loop->late > stats->late_usec_max)
        stats->late_usec_max = (uint64_t)loop->late;
    loop->turn_bytes = 0;
    turn_meter_begin(loop);

    for (int i = 0; i < count; i++) {
        int fd = ready[i].data.fd;
        if (loop_watches(loop, fd))
            loop->watches[fd]->fire(loop->watches[fd], (short)ready[i].events);
    }
    inbox_fire(loop);
    timers_fire(loop, loop->now);
    turn_doing(loop, "writes and replies", NULL);
    if (loop->options.turn)
        loop->options.turn(loop->options.ctx, loop);
    deferred_fire(loop);

    usec_t took = clock_now() - loop->now;
    if (!loop->options.auxiliary)
        counters_time(HISTOGRAM_loop_turn_seconds, took, 1);
    turn_meter_end(loop, took);
    stats->turns++;
}

void loop_run(struct loop *loop) {
    atomic_store(&loop->runner, pthread_self());
    while (!atomic_load(&loop->stopped))
        loop_turn(loop, USEC_NEVER);
    atomic_store(&loop->runner, 0);
    if (atomic_load(&loop->inbox)) /* the next owner may wait for loop_descriptor */
        inbox_wake(loop);
    atomic_store(&loop->stopped, false);
}

bool loop_drain(struct loop *loop, usec_t timeout) {
    usec_t deadline = clock_now() + timeout;
    while (loop->attached) {
        usec_t left = deadline - clock_now();
        if (left <= 0)
            return false;
        loop_turn(loop, left);
    }
    return true;
}

usec_t loop_now(const struct loop *loop) {
    return loop->now;
}

usec_t loop_wall(const struct loop *loop) {
    return loop->wall;
}

usec_t loop_late(const struct loop *loop) {
    return loop->late;
}

uint64_t loop_random(struct loop *loop, uint64_t below) {
    return rng_below(&loop->rng, below);
}

const struct loop_stats *loop_stats(const struct loop *loop) {
    return &loop->stats;
}

void loop_count(const struct loop *loop) {
    const struct loop_stats *s = &loop->stats;
    counters_set(COUNTER_received_frames, s->frames_in);
    counters_set(COUNTER_received_bytes, s->bytes_in);
    counters_set(COUNTER_sent_frames, s->frames_out);
    counters_set(COUNTER_sent_bytes, s->bytes_out);
}
