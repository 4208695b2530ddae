// SPDX-License-Identifier: Apache-2.0
/* The supervision tree with a simulated clock. Each test compares a trace of the tree's actions. "[  20]
 * spawn b/0 #2" means: at 20 ms, start b/0 as instance 2. */
#include "supervisor/tree.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "supervisor/child.h"

#define WATCHDOG (2 * USEC_S)

static const struct child_spec three[] = {
    {"a", 0, 0, RESTART_PERMANENT, 10 * USEC_S, 1 * USEC_S},
    {"b", 0, 1, RESTART_PERMANENT, 10 * USEC_S, 1 * USEC_S},
    {"c", 0, 2, RESTART_PERMANENT, 10 * USEC_S, 1 * USEC_S},
};

static struct tree tree;
static usec_t now;
static char trace[16384];

static void add_trace(const char *format, ...) {
    size_t n = strlen(trace);
    va_list args;
    va_start(args, format);
    vsnprintf(trace + n, sizeof trace - n, format, args);
    va_end(args);
}

static const char *cause_and_end(const struct obituary *o) {
    static char text[128];
    snprintf(text, sizeof text, "%s %d, %s", o->exit.signalled ? "signal" : "code", o->exit.code,
             death_cause_text(o->cause));
    if (o->crashes)
        snprintf(text + strlen(text), sizeof text - strlen(text), ", partition %d crash %u",
                 (int)o->exit.partition, o->crashes);
    return text;
}

static void trace_effect(const struct tree_effect *e) {
    const struct child_spec *c = &tree.spec.children[e->child];
    add_trace("[%6d] ", (int)(now / USEC_MS));
    if (e->kind == TREE_SPAWN)
        add_trace("spawn %s/%u #%u\n", c->role, c->index, e->instance);
    else if (e->kind == TREE_REQUEST_STOP)
        add_trace("stop %s/%u\n", c->role, c->index);
    else if (e->kind == TREE_SIGNAL)
        add_trace("SIG%s %s/%u\n", sigabbrev_np(e->signal), c->role, c->index);
    else if (e->kind == TREE_DETACH)
        add_trace("detach %s/%u #%u\n", c->role, c->index, e->instance);
    else if (e->kind == TREE_ANNOUNCE)
        add_trace("announce %s/%u\n", c->role, c->index);
    else if (e->kind == TREE_BURY)
        add_trace("bury %s/%u: %s\n", c->role, c->index, cause_and_end(&e->obituary));
    else if (e->kind == TREE_GIVE_UP)
        add_trace("give up\n");
    else
        add_trace("end %d\n", e->code);
}

static void drain(void) {
    struct tree_effect e;
    while (tree_effect(&tree, &e))
        trace_effect(&e);
}

static void begin(const struct child_spec *children, unsigned count, enum strategy strategy,
                  unsigned restarts_max) {
    now = 0;
    trace[0] = 0;
    tree_open(&tree,
              &(struct tree_spec){children, count, strategy, restarts_max, restarts_max * USEC_S, WATCHDOG},
              500 * USEC_MS, now);
    drain();
}

/* Advances the clock in steps of 100 ms. The children in `beating` report turns of their loops. */
static void run_for(usec_t time, unsigned beating) {
    static uint64_t turns;
    for (usec_t end = now + time; now < end;) {
        now += end - now < 100 * USEC_MS ? end - now : 100 * USEC_MS;
        turns++;
        for (unsigned i = 0; i < tree.spec.count; i++)
            if (beating & 1u << i)
                tree_beat(&tree, i, turns, now);
        tree_tick(&tree, now);
        drain();
    }
}

static void ready(unsigned child) {
    tree_ready(&tree, child, now);
    drain();
}

static void child_dies(unsigned child, int signal, uint64_t partition) {
    tree_exited(&tree, child, &(struct child_exit){.signalled = true, .code = signal, .partition = partition},
                now);
    drain();
}

static void child_exits(unsigned child, int code) {
    tree_exited(&tree, child, &(struct child_exit){.code = code}, now);
    drain();
}

static void stop(void) {
    tree_stop(&tree, 0, now);
    drain();
}

#define EXPECT_TRACE(expected)                                                                               \
    do {                                                                                                     \
        cr_assert(strcmp(trace, expected) == 0, "got:\n%s\nexpected:\n%s", trace, expected);                 \
        trace[0] = 0;                                                                                        \
    } while (0)

static void begin_ready(enum strategy strategy) {
    begin(three, 3, strategy, 10);
    for (unsigned i = 0; i < 3; i++)
        ready(i);
    trace[0] = 0;
}

Test(tree, children_start_in_order_and_stop_in_reverse_order) {
    begin(three, 3, STRATEGY_ONE_FOR_ONE, 10);
    run_for(200 * USEC_MS, 0);
    ready(0);
    ready(1);
    ready(1);
    ready(2);
    EXPECT_TRACE("[     0] spawn a/0 #1\n"
                 "[   200] announce a/0\n"
                 "[   200] spawn b/0 #2\n"
                 "[   200] announce b/0\n"
                 "[   200] spawn c/0 #3\n"
                 "[   200] announce c/0\n");
    stop();
    child_exits(2, 0);
    stop();
    run_for(100 * USEC_MS, 0);
    child_exits(1, 0);
    child_exits(0, 0);
    EXPECT_TRACE("[   200] stop c/0\n"
                 "[   200] bury c/0: code 0, stopped on request\n"
                 "[   200] stop b/0\n"
                 "[   300] bury b/0: code 0, stopped on request\n"
                 "[   300] stop a/0\n"
                 "[   300] bury a/0: code 0, stopped on request\n"
                 "[   300] end 0\n");
}

Test(tree, children_of_equal_rank_start_and_stop_together) {
    static const struct child_spec specs[] = {
        {"a", 0, 0, RESTART_PERMANENT, USEC_S, USEC_S},
        {"s", 0, 1, RESTART_PERMANENT, USEC_S, USEC_S},
        {"s", 1, 1, RESTART_PERMANENT, USEC_S, USEC_S},
        {"z", 0, 2, RESTART_PERMANENT, USEC_S, USEC_S},
    };
    begin(specs, 4, STRATEGY_ONE_FOR_ONE, 10);
    ready(0);
    ready(2);
    EXPECT_TRACE("[     0] spawn a/0 #1\n"
                 "[     0] announce a/0\n"
                 "[     0] spawn s/0 #2\n"
                 "[     0] spawn s/1 #3\n"
                 "[     0] announce s/1\n");
    stop();
    EXPECT_TRACE("[     0] stop s/0\n"
                 "[     0] stop s/1\n");
}

Test(tree, with_one_for_one_only_the_dead_child_restarts) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    child_dies(1, SIGSEGV, 0);
    run_for(20 * USEC_MS, 7);
    ready(1);
    EXPECT_TRACE("[     0] bury b/0: signal 11, unexpected exit\n"
                 "[    20] spawn b/0 #4\n"
                 "[    20] announce b/0\n");
}

Test(tree, with_rest_for_one_later_children_restart_too) {
    begin_ready(STRATEGY_REST_FOR_ONE);
    child_dies(1, SIGKILL, 0);
    child_exits(2, 0);
    run_for(20 * USEC_MS, 7);
    ready(1);
    EXPECT_TRACE("[     0] bury b/0: signal 9, unexpected exit\n"
                 "[     0] stop c/0\n"
                 "[     0] bury c/0: code 0, stopped on request\n"
                 "[    20] spawn b/0 #4\n"
                 "[    20] announce b/0\n"
                 "[    20] spawn c/0 #5\n");
}

Test(tree, with_one_for_all_all_children_restart) {
    begin_ready(STRATEGY_ONE_FOR_ALL);
    child_dies(1, SIGKILL, 0);
    child_exits(2, 0);
    child_exits(0, 0);
    ready(0);
    run_for(20 * USEC_MS, 7);
    ready(1);
    EXPECT_TRACE("[     0] bury b/0: signal 9, unexpected exit\n"
                 "[     0] stop c/0\n"
                 "[     0] bury c/0: code 0, stopped on request\n"
                 "[     0] stop a/0\n"
                 "[     0] bury a/0: code 0, stopped on request\n"
                 "[     0] spawn a/0 #4\n"
                 "[     0] announce a/0\n"
                 "[    20] spawn b/0 #5\n"
                 "[    20] announce b/0\n"
                 "[    20] spawn c/0 #6\n");
}

Test(tree, only_permanent_and_failed_transient_children_restart) {
    static const struct child_spec specs[] = {
        {"t", 0, 0, RESTART_TRANSIENT, USEC_S, USEC_S},
        {"t", 1, 0, RESTART_TRANSIENT, USEC_S, USEC_S},
        {"o", 0, 0, RESTART_TEMPORARY, USEC_S, USEC_S},
        {"p", 0, 0, RESTART_PERMANENT, USEC_S, USEC_S},
    };
    begin(specs, 4, STRATEGY_ONE_FOR_ONE, 10);
    trace[0] = 0;
    child_exits(0, 0);
    child_exits(1, 1);
    child_dies(2, SIGSEGV, 0);
    child_exits(3, CHILD_EXIT_OPERATOR);
    run_for(100 * USEC_MS, 0);
    child_exits(1, 0);
    EXPECT_TRACE("[     0] bury t/0: code 0, unexpected exit\n"
                 "[     0] bury t/1: code 1, unexpected exit\n"
                 "[     0] bury o/0: signal 11, unexpected exit\n"
                 "[     0] bury p/0: code 78, unexpected exit\n"
                 "[   100] spawn t/1 #5\n"
                 "[   100] bury t/1: code 0, unexpected exit\n"
                 "[   100] end 78\n");
    cr_assert_eq(tree.children[3].state, CHILD_RETIRED);
}

/* Without this child, the others would continue with outdated information. */
Test(tree, a_significant_child_that_needs_an_operator_ends_the_tree) {
    static const struct child_spec specs[] = {
        {"s", 0, 0, RESTART_PERMANENT, USEC_S, USEC_S, .significant = true},
        {"p", 0, 0, RESTART_PERMANENT, USEC_S, USEC_S},
    };
    begin(specs, 2, STRATEGY_ONE_FOR_ONE, 10);
    ready(0);
    ready(1);
    trace[0] = 0;
    child_exits(0, CHILD_EXIT_OPERATOR);
    child_exits(1, 0);
    EXPECT_TRACE("[     0] bury s/0: code 78, unexpected exit\n"
                 "[     0] stop p/0\n"
                 "[     0] bury p/0: code 0, stopped on request\n"
                 "[     0] end 78\n");
}

/* ---- rules of OTP's supervisors that are not tested above ---- */

/* "The restart strategy applies when a child is to be restarted." So a temporary child, or a transient one
 * that ended normally, does not affect the others. */
Test(otp, an_end_without_a_restart_does_not_affect_others) {
    static const struct child_spec specs[] = {
        {"temporary", 0, 0, RESTART_TEMPORARY, USEC_S, USEC_S},
        {"transient", 0, 1, RESTART_TRANSIENT, USEC_S, USEC_S},
        {"permanent", 0, 2, RESTART_PERMANENT, USEC_S, USEC_S},
    };
    begin(specs, 3, STRATEGY_ONE_FOR_ALL, 10);
    for (unsigned i = 0; i < 3; i++)
        ready(i);
    trace[0] = 0;
    child_dies(0, SIGSEGV, 0);
    child_exits(1, 0);
    EXPECT_TRACE("[     0] bury temporary/0: signal 11, unexpected exit\n"
                 "[     0] bury transient/0: code 0, unexpected exit\n");
    cr_assert_eq(tree.children[2].state, CHILD_READY);
}

/* "A temporary child process is never restarted (even when the supervisor's restart strategy is
 * rest_for_one or one_for_all and a sibling's death causes the temporary process to be terminated)". A
 * transient child is restarted in that case. */
Test(otp, a_temporary_child_that_was_stopped_with_others_is_not_restarted) {
    static const struct child_spec specs[] = {
        {"permanent", 0, 0, RESTART_PERMANENT, USEC_S, USEC_S},
        {"temporary", 0, 1, RESTART_TEMPORARY, USEC_S, USEC_S},
        {"transient", 0, 2, RESTART_TRANSIENT, USEC_S, USEC_S},
    };
    begin(specs, 3, STRATEGY_REST_FOR_ONE, 10);
    for (unsigned i = 0; i < 3; i++)
        ready(i);
    trace[0] = 0;
    child_dies(0, SIGKILL, 0);
    child_exits(2, 0);
    child_exits(1, 0);
    run_for(20 * USEC_MS, 0);
    ready(0);
    EXPECT_TRACE("[     0] bury permanent/0: signal 9, unexpected exit\n"
                 "[     0] stop transient/0\n"
                 "[     0] bury transient/0: code 0, stopped on request\n"
                 "[     0] stop temporary/0\n"
                 "[     0] bury temporary/0: code 0, stopped on request\n"
                 "[    20] spawn permanent/0 #4\n"
                 "[    20] announce permanent/0\n"
                 "[    20] spawn transient/0 #5\n");
}

/* OTP's brutal_kill, a time in milliseconds, and infinity. */
Test(otp, each_child_has_its_own_time_to_stop) {
    static const struct child_spec specs[] = {
        {"brutal", 0, 0, RESTART_PERMANENT, USEC_S, 0},
        {"timed", 0, 1, RESTART_PERMANENT, USEC_S, USEC_S},
        {"infinite", 0, 2, RESTART_PERMANENT, USEC_S, USEC_NEVER},
    };
    begin(specs, 3, STRATEGY_ONE_FOR_ONE, 10);
    for (unsigned i = 0; i < 3; i++)
        ready(i);
    trace[0] = 0;
    stop();
    run_for(100 * USEC_S, 7);
    child_exits(2, 0);
    run_for(USEC_S, 0);
    child_dies(1, SIGKILL, 0);
    child_dies(0, SIGKILL, 0);
    EXPECT_TRACE("[     0] stop infinite/0\n"
                 "[100000] bury infinite/0: code 0, stopped on request\n"
                 "[100000] stop timed/0\n"
                 "[101000] SIGKILL timed/0\n"
                 "[101000] bury timed/0: signal 9, killed: did not stop in time\n"
                 "[101000] SIGKILL brutal/0\n"
                 "[101000] bury brutal/0: signal 9, stopped on request\n"
                 "[101000] end 0\n");
}

/* OTP's intensity 0: the first death that requires a restart ends the tree. */
Test(otp, with_no_restarts_allowed_the_first_death_ends_the_tree) {
    begin(three, 3, STRATEGY_ONE_FOR_ONE, 0);
    trace[0] = 0;
    child_exits(0, 1);
    EXPECT_TRACE("[     0] bury a/0: code 1, unexpected exit\n"
                 "[     0] give up\n"
                 "[     0] end 1\n");
}

/* "If the restart of a child fails, the supervisor tries again". Each attempt counts. */
Test(otp, a_failed_restart_counts_as_a_restart) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    child_dies(0, SIGKILL, 0);
    for (int i = 0; i < 3; i++) {
        run_for(USEC_S, 6);
        tree_exited(&tree, 0, &(struct child_exit){.code = 1, .not_started = true}, now);
        drain();
    }
    cr_assert_eq(tree.children[0].restarts, 4);
    cr_assert_eq(tree.children[1].restarts, 0);
}

/* ---- rules that OTP does not have ---- */

Test(tree, replacing_a_child_does_not_count_as_a_restart) {
    begin_ready(STRATEGY_ONE_FOR_ALL);
    tree_replace(&tree, 1, now);
    drain();
    child_exits(1, 0);
    ready(1);
    EXPECT_TRACE("[     0] stop b/0\n"
                 "[     0] bury b/0: code 0, stopped on request\n"
                 "[     0] spawn b/0 #4\n"
                 "[     0] announce b/0\n");
    cr_assert_eq(tree.children[1].restarts, 0);
}

static const struct child_spec with_expendable[] = {
    {"a", 0, 0, RESTART_PERMANENT, 10 * USEC_S, 1 * USEC_S, .expendable = true},
    {"b", 0, 1, RESTART_PERMANENT, 10 * USEC_S, 1 * USEC_S},
};

Test(tree, an_expendable_child_neither_ends_the_tree_nor_delays_it) {
    begin(with_expendable, 2, STRATEGY_ONE_FOR_ONE, 3);
    child_dies(0, SIGSEGV, 0);
    cr_assert(tree_alive(&tree, 1));
    ready(1);
    for (int i = 0; i < 20; i++) {
        run_for(TREE_BACKOFF_MOST, 3);
        child_dies(0, SIGSEGV, 0);
        cr_assert_not(tree_alive(&tree, 0), "it has a back-off");
    }
    child_dies(1, SIGSEGV, 0);
    cr_assert_eq(tree.phase, TREE_RUNNING);
    cr_assert_eq(tree.children[0].restarts, 21);
}

Test(tree, a_successor_can_start_while_its_predecessor_still_ends) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    tree_released(&tree, 1, now); /* no effect, because the child was not asked to stop */
    tree_replace(&tree, 1, now);
    tree_released(&tree, 1, now);
    drain();
    EXPECT_TRACE("[     0] stop b/0\n"
                 "[     0] detach b/0 #2\n"
                 "[     0] spawn b/0 #4\n");
    stop();
    child_exits(2, 0);
    tree_released(&tree, 1, now); /* while the tree stops, no successor is started */
    drain();
    cr_assert_eq(tree.children[1].state, CHILD_STOPPING);
}

Test(tree, running_children_can_be_adopted) {
    const struct tree_adopted adopted[] = {
        {.instance = 7, .ready = true, .restarts = 2}, {.instance = 9, .started_at = -USEC_S}, {0}};
    struct tree_spec spec = {three, 3, STRATEGY_ONE_FOR_ONE, 10, 10 * USEC_S, WATCHDOG, adopted, 9};
    now = 0;
    trace[0] = 0;
    tree_open(&tree, &spec, 500 * USEC_MS, now);
    drain();
    EXPECT_TRACE("");
    ready(1);
    child_dies(0, SIGSEGV, 0);
    EXPECT_TRACE("[     0] announce b/0\n"
                 "[     0] spawn c/0 #10\n"
                 "[     0] bury a/0: signal 11, unexpected exit\n");
    cr_assert_eq(tree.children[0].restarts, 3);
}

Test(tree, restarts_are_delayed_by_a_random_part_of_the_back_off) {
    static const struct child_spec one[] = {{"a", 0, 0, RESTART_PERMANENT, USEC_S, USEC_S}};
    usec_t least = USEC_NEVER, most = 0;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        tree_open(&tree, &(struct tree_spec){one, 1, 0, 9, USEC_S, WATCHDOG, .seed = seed}, USEC_S, 0);
        tree_exited(&tree, 0, &(struct child_exit){.code = 1}, 0);
        usec_t wait = tree.children[0].start_at;
        least = wait < least ? wait : least;
        most = wait > most ? wait : most;
    }
    cr_assert(least >= TREE_BACKOFF_FIRST / 2 && least < TREE_BACKOFF_FIRST * 6 / 10, "%d", (int)least);
    cr_assert(most <= TREE_BACKOFF_FIRST && most > TREE_BACKOFF_FIRST * 9 / 10, "%d", (int)most);
}

Test(tree, the_back_off_doubles_up_to_a_limit_and_is_reset_later) {
    static const int waits[] = {20, 40, 80, 160, 320, 500, 500};
    static const struct child_spec one[] = {{"a", 0, 0, RESTART_PERMANENT, USEC_S, USEC_S}};
    begin(one, 1, STRATEGY_ONE_FOR_ONE, 100);
    for (size_t i = 0; i < sizeof waits / sizeof waits[0]; i++) {
        usec_t died = now;
        child_exits(0, 1);
        cr_assert_eq(tree_deadline(&tree), died + waits[i] * USEC_MS, "death %zu", i);
        run_for(waits[i] * USEC_MS - 1, 0);
        cr_assert_eq(tree.children[0].state, CHILD_DOWN);
        run_for(1, 0);
        cr_assert_eq(tree.children[0].state, CHILD_STARTING);
    }
    ready(0);
    run_for(TREE_BACKOFF_FORGET, 1);
    child_exits(0, 1);
    cr_assert_eq(tree.children[0].start_at, now + TREE_BACKOFF_FIRST);
}

Test(tree, too_many_restarts_end_the_tree_in_order) {
    begin(three, 3, STRATEGY_ONE_FOR_ONE, 2);
    ready(0);
    ready(1);
    for (int i = 0; i < 2; i++) {
        child_exits(1, 1);
        run_for(100 * USEC_MS, 7);
    }
    trace[0] = 0;
    child_exits(1, 1);
    child_exits(2, 0);
    child_exits(0, 0);
    EXPECT_TRACE("[   200] bury b/0: code 1, unexpected exit\n"
                 "[   200] give up\n"
                 "[   200] stop c/0\n"
                 "[   200] bury c/0: code 0, stopped on request\n"
                 "[   200] stop a/0\n"
                 "[   200] bury a/0: code 0, stopped on request\n"
                 "[   200] end 1\n");
}

Test(tree, restarts_over_a_long_time_do_not_end_the_tree) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    tree.spec.restarts_max = 2;
    tree.spec.period = 2 * USEC_S;
    for (int i = 0; i < 20; i++) {
        child_exits(1, 1);
        run_for(1100 * USEC_MS, 7);
        ready(1);
    }
    cr_assert_eq(tree.phase, TREE_RUNNING);
    cr_assert_eq(tree.children[1].restarts, 20);
}

Test(tree, a_blocked_loop_is_aborted_then_killed) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    run_for(WATCHDOG - 1, 1 | 4);
    EXPECT_TRACE("");
    run_for(1, 1 | 4);
    run_for(TREE_ABORT_GRACE, 1 | 4);
    child_dies(1, SIGKILL, 0);
    EXPECT_TRACE("[  2000] SIGABRT b/0\n"
                 "[  2000] SIGCONT b/0\n"
                 "[  3000] SIGKILL b/0\n"
                 "[  3000] bury b/0: signal 9, killed: event loop blocked\n");
}

static void wait_for_storage(unsigned child, usec_t time) {
    static usec_t total;
    const usec_t step = 100 * USEC_MS;
    for (usec_t end = now + time; now < end;) {
        total += step;
        tree_waited(&tree, child, total, now + step);
        run_for(step, ~(1u << child));
    }
}

Test(tree, the_watchdog_stands_still_during_a_wait_for_storage) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    run_for(USEC_S, 1 | 4);
    wait_for_storage(1, 100 * USEC_S);
    run_for(USEC_S, 1 | 4);
    EXPECT_TRACE("[102000] SIGABRT b/0\n"
                 "[102000] SIGCONT b/0\n");
}

Test(tree, a_start_may_wait_for_storage_but_saves_no_time_for_later) {
    begin(three, 1, STRATEGY_ONE_FOR_ONE, 5);
    wait_for_storage(0, 100 * USEC_S);
    ready(0);
    tree_waited(&tree, 0, 101 * USEC_S, now);
    run_for(WATCHDOG, 0);
    EXPECT_TRACE("[     0] spawn a/0 #1\n"
                 "[100000] announce a/0\n"
                 "[102000] SIGABRT a/0\n"
                 "[102000] SIGCONT a/0\n");
}

Test(tree, a_process_that_is_suspended_in_a_file_call_is_not_excused) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    wait_for_storage(1, 10 * USEC_S);
    tree_stopped(&tree, 1, true, now);
    wait_for_storage(1, USEC_S);
    EXPECT_TRACE("[ 11000] SIGABRT b/0\n"
                 "[ 11000] SIGCONT b/0\n");
}

Test(tree, a_suspended_process_gets_half_the_time_unless_it_continues) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    for (int i = 0; i < 5; i++) { /* suspended again and again, but working in between */
        tree_stopped(&tree, 1, true, now);
        run_for(900 * USEC_MS, 1 | 4);
        tree_stopped(&tree, 1, false, now);
        run_for(100 * USEC_MS, 7);
    }
    EXPECT_TRACE("");
    tree_stopped(&tree, 1, true, now);
    run_for(WATCHDOG, 1 | 4);
    child_dies(1, SIGABRT, 0);
    EXPECT_TRACE("[  6000] SIGABRT b/0\n"
                 "[  6000] SIGCONT b/0\n"
                 "[  7000] SIGKILL b/0\n"
                 "[  7000] bury b/0: signal 6, killed: event loop blocked\n");
}

/* Sleeps as long as the tree allows. Child 1 has counted its last turn at `blocked_at`. */
static void sleep_calmly(usec_t blocked_at) {
    usec_t extra = tree_calm_until(&tree) - now - 100 * USEC_MS;
    extra = extra > 0 ? extra : 0;
    tree_plan_sleep(&tree, extra);
    now += 100 * USEC_MS + extra;
    now = now < tree_deadline(&tree) ? now : tree_deadline(&tree);
    for (unsigned i = 0; i < 3; i++) {
        usec_t at = i == 1 && blocked_at < now ? blocked_at : now;
        tree_beat(&tree, i, (uint64_t)at, at);
    }
    tree_tick(&tree, now);
    drain();
}

Test(tree, long_sleeps_do_not_delay_the_watchdog) {
    for (usec_t blocked_at = 10 * USEC_S; blocked_at < 12 * USEC_S; blocked_at += 70 * USEC_MS) {
        begin_ready(STRATEGY_ONE_FOR_ONE);
        for (int sleeps = 0; sleeps < 25 && !trace[0]; sleeps++)
            sleep_calmly(blocked_at);
        cr_assert(strstr(trace, "SIGABRT b/0"));
        cr_assert_eq(now, blocked_at + WATCHDOG);
    }
}

Test(tree, a_beat_from_before_a_suspension_does_not_end_its_process) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    now += 60 * USEC_S;
    tree_tick(&tree, now);
    tree_beat(&tree, 1, 1, USEC_MS);
    run_for(WATCHDOG / 2, 0);
    EXPECT_TRACE("");
}

Test(tree, a_suspended_supervisor_restarts_the_deadlines) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    run_for(100 * USEC_MS, 7);
    now += 60 * USEC_S;
    tree_tick(&tree, now);
    drain();
    run_for(WATCHDOG - 200 * USEC_MS, 0);
    EXPECT_TRACE("");
    run_for(100 * USEC_MS, 0);
    run_for(100 * USEC_MS, 0);
    cr_assert_str_neq(trace, "", "afterwards, the watchdog must work again");
}

Test(tree, a_child_that_is_not_ready_in_time_is_replaced_and_others_start) {
    begin(three, 2, STRATEGY_ONE_FOR_ONE, 10);
    run_for(10 * USEC_S, 0);
    child_dies(0, SIGABRT, 0);
    EXPECT_TRACE("[     0] spawn a/0 #1\n"
                 "[ 10000] SIGABRT a/0\n"
                 "[ 10000] SIGCONT a/0\n"
                 "[ 10000] spawn b/0 #2\n"
                 "[ 10000] bury a/0: signal 6, killed: not ready in time\n");
}

Test(tree, a_long_recovery_is_not_interrupted_while_its_loop_runs) {
    begin(three, 2, STRATEGY_ONE_FOR_ONE, 10);
    run_for(9 * USEC_S, 1);
    EXPECT_TRACE("[     0] spawn a/0 #1\n");
    run_for(60 * USEC_S, 1);
    ready(0);
    EXPECT_TRACE("[ 10000] spawn b/0 #2\n"
                 "[ 20000] SIGABRT b/0\n"
                 "[ 20000] SIGCONT b/0\n"
                 "[ 21000] SIGKILL b/0\n"
                 "[ 69000] announce a/0\n");
}

Test(tree, a_child_that_ignores_the_stop_is_killed) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    stop();
    run_for(USEC_S, 7);
    child_dies(2, SIGKILL, 0);
    EXPECT_TRACE("[     0] stop c/0\n"
                 "[  1000] SIGKILL c/0\n"
                 "[  1000] bury c/0: signal 9, killed: did not stop in time\n"
                 "[  1000] stop b/0\n");
}

Test(tree, no_child_starts_while_the_tree_stops) {
    begin(three, 3, STRATEGY_ONE_FOR_ONE, 10);
    ready(0);
    child_exits(1, 1);
    trace[0] = 0;
    stop();
    run_for(500 * USEC_MS, 1);
    child_exits(0, 1);
    EXPECT_TRACE("[     0] stop a/0\n"
                 "[   500] bury a/0: code 1, stopped on request\n"
                 "[   500] end 0\n");
}

Test(tree, crashes_are_counted_for_the_partition_that_caused_them) {
    static const struct {
        int signal;
        uint64_t partition;
        unsigned count; /* crashes of this partition afterwards */
    } rows[] = {
        {SIGSEGV, 7, 1}, {SIGABRT, 7, 2}, {SIGKILL, 7, 2 /* a kill from outside does not count as a crash */},
        {SIGBUS, 9, 1},  {SIGSEGV, 0, 0}, {SIGFPE, 7, 3},
    };
    begin_ready(STRATEGY_ONE_FOR_ONE);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        child_dies(1, rows[i].signal, rows[i].partition);
        unsigned count = 0;
        for (unsigned n = 0; n < TREE_CRASHES_MAX; n++)
            if (rows[i].partition && tree.children[1].crashes[n].partition == rows[i].partition)
                count = tree.children[1].crashes[n].count;
        cr_assert_eq(count, rows[i].count, "row %zu", i);
        run_for(USEC_S, 7);
    }
    tree_forgive(&tree, 1, 7);
    child_dies(1, SIGSEGV, 7);
    cr_assert_not_null(strstr(trace, "[  6000] bury b/0: signal 11, unexpected exit, partition 7 crash 1"),
                       "%s", trace);
}

Test(tree, a_blocked_loop_counts_as_a_crash_of_its_partition) {
    begin_ready(STRATEGY_ONE_FOR_ONE);
    run_for(WATCHDOG + TREE_ABORT_GRACE, 1 | 4);
    trace[0] = 0;
    child_dies(1, SIGKILL, 5);
    EXPECT_TRACE("[  3000] bury b/0: signal 9, killed: event loop blocked, partition 5 crash 1\n");
}

Test(tree, crashes_are_remembered_for_the_newest_partitions) {
    begin(three, 1, STRATEGY_ONE_FOR_ONE, TREE_RESTARTS_MAX);
    for (unsigned p = 1; p <= TREE_CRASHES_MAX + 4; p++) {
        child_dies(0, SIGSEGV, p);
        run_for(USEC_S, 0);
    }
    bool first = false, last = false;
    for (unsigned n = 0; n < TREE_CRASHES_MAX; n++) {
        first |= tree.children[0].crashes[n].partition == 1;
        last |= tree.children[0].crashes[n].partition == TREE_CRASHES_MAX + 4;
    }
    cr_assert(!first);
    cr_assert(last);
}

/* With random events, a child never has two processes, none is left at the end, and the effects are
 * consistent. */
Test(tree, random_events_leave_a_consistent_tree) {
    for (unsigned seed = 1; seed <= 300; seed++) {
        bool alive[3] = {0}, stopping = false, ended = false;
        srand(seed);
        now = 0;
        tree_open(&tree, &(struct tree_spec){three, 3, seed % 3, 20, 20 * USEC_S, WATCHDOG}, 500 * USEC_MS,
                  now);
        for (int i = 0; i < 3000 && !ended; i++) {
            unsigned c = (unsigned)rand() % 3;
            struct tree_effect e;
            now += rand() % 300 * USEC_MS;
            if (rand() % 3 == 0)
                tree_ready(&tree, c, now);
            if (alive[c] && rand() % (i > 2500 ? 2 : 6) == 0) {
                alive[c] = false;
                tree_exited(&tree, c, &(struct child_exit){.signalled = rand() % 2, .code = rand() % 20},
                            now);
            }
            if (i == 2500)
                tree_stop(&tree, 0, now);
            tree_tick(&tree, now);
            while (tree_effect(&tree, &e)) {
                cr_assert(!ended, "no effects may follow the end");
                if (e.kind == TREE_SPAWN) {
                    cr_assert(!alive[e.child] && !stopping);
                    alive[e.child] = true;
                }
                ended |= e.kind == TREE_END;
            }
            stopping |= i == 2500;
            for (unsigned n = 0; n < 3; n++)
                cr_assert_eq(alive[n], tree_alive(&tree, n));
        }
        cr_assert(ended, "seed %u", seed);
        cr_assert(!alive[0] && !alive[1] && !alive[2]);
    }
}
