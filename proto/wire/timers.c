// SPDX-License-Identifier: Apache-2.0
#include "wire/timers.h"

#include "wire/loop_private.h"
#include "wire/turn_meter.h"

void loop_timer_start(struct loop *loop, struct loop_timer *timer, usec_t at) {
    if (at <= loop->now)
        at = loop->now + 1;
    timer->at = timer->from = at;
    heap_put(&loop->timers, &timer->node, at);
}

void loop_timer_start_lazy(struct loop *loop, struct loop_timer *timer, usec_t period) {
    loop_timer_start(loop, timer, loop->now + period);
    timer->from -= period / 2;
}

void loop_timer_stop(struct loop *loop, struct loop_timer *timer) {
    if (loop_timer_started(timer)) /* otherwise there may be no loop */
        heap_remove(&loop->timers, &timer->node);
}

static struct loop_timer *earliest(const struct loop *loop) {
    return (struct loop_timer *)heap_first(&loop->timers);
}

usec_t timers_next(const struct loop *loop) {
    return loop->timers.count ? earliest(loop)->at : USEC_NEVER;
}

void timers_fire(struct loop *loop, usec_t now) {
    usec_t until = turn_meter_spent(loop) + TURN_STEP_USEC;
    while (loop->timers.count && earliest(loop)->from <= now && turn_meter_spent(loop) < until) {
        struct loop_timer *timer = earliest(loop);
        loop_timer_stop(loop, timer);
        turn_doing(loop, "timers", NULL);
        timer->fire(timer);
    }
}
