// SPDX-License-Identifier: Apache-2.0
/* The event loops of proto/wire (loop.h) in virtual time. Each turn is an event of the simulator. */
#include "loops.h"

#include <poll.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "contracts.h"
#include "wire/timers.h"

enum { TURN_US_MAX = 150 }; /* from an event to the turn that handles it */

static const struct loop *turning; /* whose turn runs; NULL: none */

static void clock_set(struct sim_loop *l) {
    l->loop.now = l->process ? process_now(l->process) : l->sim->now;
    l->loop.wall = l->process ? process_wall(l->process) : l->sim->now + SIM_WALL_START;
}

static void deferred_fire(struct loop *loop) {
    while (loop->deferred_first) {
        struct loop_deferred *d = loop->deferred_first;
        loop->deferred_first = d->next;
        if (!loop->deferred_first)
            loop->deferred_last = NULL;
        d->queued = false;
        d->fire(d);
    }
}

static void on_turn(struct sim *s, struct event *e);

static void turn_at(struct sim_loop *l, usec_t at) {
    if (at >= l->turn_at || l->dead)
        return;
    l->turn_at = at > l->sim->now ? at : l->sim->now;
    struct event *e =
        l->process ? sim_at_process(l->process, l->turn_at, on_turn) : sim_at(l->sim, l->turn_at, on_turn);
    e->ptr = l;
    e->a = ++l->turn;
}

void wire_schedule_turn(struct loop *loop) {
    struct sim_loop *l = (struct sim_loop *)loop;
    turn_at(l, l->sim->now + sim_between(&l->sim->rng, 1, TURN_US_MAX));
}

static void on_turn(struct sim *s, struct event *e) {
    struct sim_loop *l = e->ptr;
    struct loop *loop = &l->loop;
    if (e->a != l->turn)
        return; /* a newer turn is scheduled */
    l->turn_at = USEC_NEVER;
    turning = loop;
    usec_t next = timers_next(loop);
    clock_set(l);
    loop->late = next < loop->now ? loop->now - next : 0;
    if (l->watch && process_has_events(l->process))
        l->watch->fire(l->watch, POLLIN);
    while (loop->first) {
        struct loop_event *event = loop->first;
        loop->first = event->next;
        if (!loop->first)
            loop->last = NULL;
        event->fire(event);
    }
    timers_fire(loop, loop->now);
    if (loop->options.turn)
        loop->options.turn(loop->options.ctx, loop);
    deferred_fire(loop);
    turning = NULL;
    if (l->process && l->process->kind == PROCESS_CONTROLLER && l->process->up) {
        contracts_check_controller(l->process);
        controller_check_deposed(l->process);
    }
    if (timers_next(loop) != USEC_NEVER)
        turn_at(l, s->now + timers_next(loop) - loop->now);
}

void wire_update_clock(struct loop *loop) {
    clock_set((struct sim_loop *)loop);
}

struct loop *loop_new(const struct loop_options *options) {
    struct sim_loop *l = xcalloc(1, sizeof *l);
    l->sim = sim_world();
    l->process = sim_running();
    if (l->process)
        l->process->loop = &l->loop;
    l->loop.options = *options;
    l->loop.rng.state = rng_next(&l->sim->rng);
    l->turn_at = USEC_NEVER;
    clock_set(l);
    return &l->loop;
}

void loop_post(struct loop *loop, struct loop_event *event) {
    event->next = NULL;
    if (loop->last)
        loop->last->next = event;
    else
        loop->first = event;
    loop->last = event;
    wire_schedule_turn(loop);
}

void loop_defer(struct loop *loop, struct loop_deferred *d) {
    if (d->queued)
        return;
    d->queued = true;
    d->next = NULL;
    if (loop->deferred_last)
        loop->deferred_last->next = d;
    else
        loop->deferred_first = d;
    loop->deferred_last = d;
    /* Within a turn, another one is needless. But the stored seeds of the other themes depend on it. */
    if (loop != turning || !sim_world()->sites)
        wire_schedule_turn(loop);
}

void loop_defer_cancel(struct loop *loop, struct loop_deferred *d) {
    struct loop_deferred **at = &loop->deferred_first, *before = NULL;
    if (!d->queued)
        return;
    for (; *at != d; at = &(*at)->next)
        before = *at;
    *at = d->next;
    if (loop->deferred_last == d)
        loop->deferred_last = before;
    d->queued = false;
}

void loop_watch_start(struct loop *loop, struct loop_watch *watch) {
    ((struct sim_loop *)loop)->watch = watch;
    watch->active = true;
}

void loop_watch_stop(struct loop *loop, struct loop_watch *watch) {
    ((struct sim_loop *)loop)->watch = NULL;
    watch->active = false;
}

void loop_stop(struct loop *loop) {
    ((struct sim_loop *)loop)->process->finished = true;
}

/* Called while a process is closed: runs the handlers of its connections. */
bool loop_drain(struct loop *loop, usec_t timeout) {
    (void)timeout;
    deferred_fire(loop);
    return true;
}

void loop_block_signals(void) {
}

void loop_run(struct loop *loop) {
    (void)loop;
    CHECK(false); /* on_turn runs the turns */
}

usec_t clock_now(void) {
    return process_now(sim_running());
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
    (void)loop;
}
