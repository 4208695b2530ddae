// SPDX-License-Identifier: Apache-2.0
/* Decides when the next turn runs: at once after a kick, or at the earliest time that a module has asked for.
 */
#include "base/minmax.h"
#include "client/lib/core/core_private.h"

static void on_kick(struct loop_event *event) {
    struct client_core *core = (void *)((char *)event - offsetof(struct client_core, kick));
    client_lock(core->client);
    core->kicked = false;
    client_unlock(core->client);
}

static void on_timer(struct loop_timer *timer) {
    (void)timer; /* client_turn does the work */
}

void client_timers_init(mr_client *c) {
    c->core->kick.fire = on_kick;
    c->core->timer.fire = on_timer;
    c->core->wake_at = USEC_NEVER;
}

void client_kick(mr_client *c) {
    if (c->core->kicked || c->core->ended)
        return;
    c->core->kicked = true;
    loop_post(c->loop, &c->core->kick);
}

void client_wake(mr_client *c, usec_t at) {
    if (at >= c->core->wake_at)
        return;
    c->core->wake_at = at;
    if (!client_in_turn(c))
        client_kick(c);
}

void client_timer_advance(mr_client *c, struct heap_node *timer, enum timer_kind kind, usec_t at) {
    if (at == USEC_NEVER || (timer->place && timer->key <= at))
        return;
    timer->kind = kind;
    heap_put(&c->core->timers, timer, at);
    client_wake(c, at);
}

void client_timer_remove(mr_client *c, struct heap_node *timer) {
    heap_remove(&c->core->timers, timer);
}

/* A handler that asks for another run at once may get it in the next turn. */
void client_timers_run(mr_client *c, usec_t now) {
    struct heap *timers = &c->core->timers;
    struct heap_node *n;
    for (size_t left = timers->count; (n = heap_first(timers)) && n->key <= now && left; left--) {
        heap_remove(timers, n);
        c->handlers->timers[n->kind](n, now);
    }
    if (n)
        client_wake(c, n->key);
}

bool client_take_tick(mr_client *c, usec_t now) {
    if (now < c->core->wake_at)
        return false;
    c->core->wake_at = USEC_NEVER;
    return true;
}

void client_plan_turn(mr_client *c, usec_t latest) {
    usec_t next = MIN(latest, c->core->wake_at);
    if (c->core->timer.at != next || !loop_timer_started(&c->core->timer))
        loop_timer_start(c->loop, &c->core->timer, next);
}

void turns_end(mr_client *c) {
    c->core->ended = true;
    loop_timer_stop(c->loop, &c->core->timer);
}

bool turns_have_ended(const mr_client *c) {
    return c->core->ended;
}

usec_t backoff_next(mr_client *c, usec_t *backoff, usec_t least, usec_t most) {
    *backoff = *backoff < least ? least : *backoff * 2 > most ? most : *backoff * 2;
    return *backoff / 2 + (usec_t)loop_random(c->loop, (uint64_t)*backoff / 2 + 1);
}
