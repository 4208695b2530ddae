// SPDX-License-Identifier: Apache-2.0
/* A metered loop counts processor time, names the cause of a long turn, and spreads work over turns. */
#include <criterion/criterion.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/counters.h"
#include "wire/turn_meter.h"

static struct loop *loop;
static unsigned fired;

static usec_t processor(void) {
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return (usec_t)t.tv_sec * USEC_S + t.tv_nsec / 1000;
}

static void compute(usec_t time) {
    for (usec_t until = processor() + time; processor() < until;) {
    }
}

static void open_loop(void) {
    loop = loop_new(NULL);
    turn_meter_start(loop);
}

static const char *name(void *ctx, uint64_t partition) {
    return partition == 7 ? "orders" : "other";
}

static void on_long(struct loop_event *event) {
    turn_doing(loop, "PUBLISH", "a quiet client");
    compute(10 * USEC_MS);
    turn_doing(loop, "SETTLE", "a busy client");
    turn_on_partition(loop, 7);
    compute(2 * TURN_LONG_USEC);
    turn_doing(loop, "PUBLISH", "a quiet client");
}

Test(turn_meter, a_long_turn_is_exported_and_logged_with_its_cause) {
    struct loop_event event = {.fire = on_long};
    char line[512] = "";
    int log[2], errors = dup(STDERR_FILENO);
    cr_assert_eq(pipe(log), 0);
    dup2(log[1], STDERR_FILENO);
    close(log[1]);
    open_loop();
    turn_meter_names(loop, name, NULL);
    loop_post(loop, &event);
    loop_turn(loop, 0);
    dup2(errors, STDERR_FILENO);
    cr_assert(read(log[0], line, sizeof line - 1) > 0);
    cr_expect(strstr(line, "ms for SETTLE from a busy client in mailbox orders"), "%s", line);
    cr_expect(counters_get(COUNTER_longest_turn_seconds) >= 2 * TURN_LONG_USEC);
    cr_expect_eq(counters_get(COUNTER_long_turns), 1);
    loop_free(loop);
}

static void on_starved(struct loop_event *event) {
    usleep(2 * TURN_LONG_USEC);
}

Test(turn_meter, time_without_the_processor_does_not_count) {
    struct loop_event event = {.fire = on_starved};
    open_loop();
    loop_post(loop, &event);
    loop_turn(loop, 0);
    cr_expect_eq(counters_get(COUNTER_long_turns), 0);
    loop_free(loop);
}

static void on_event(struct loop_event *event) {
    compute(5 * USEC_MS);
    fired++;
}

static void on_timer(struct loop_timer *timer) {
    on_event(NULL);
}

Test(turn_meter, many_events_and_timers_take_several_turns) {
    enum { EACH = 30 };
    struct loop_event events[EACH] = {0};
    struct loop_timer timers[EACH] = {0};
    open_loop();
    for (unsigned i = 0; i < EACH; i++) {
        events[i].fire = on_event;
        timers[i].fire = on_timer;
        loop_post(loop, &events[i]);
        loop_timer_start(loop, &timers[i], loop_now(loop));
    }
    loop_turn(loop, 0);
    cr_expect(fired < EACH, "%u in the first turn", fired);
    for (unsigned turns = 0; turns < 2 * EACH; turns++)
        loop_turn(loop, 0);
    cr_expect_eq(fired, 2 * EACH);
    loop_free(loop);
}
