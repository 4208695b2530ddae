// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "cluster/liveness/detector.h"

#define MS(n) ((usec_t)(n)*USEC_MS)

struct story {
    struct detector *d;
    struct detector_changes changes;
    char trace[1024];
};

static void setup(struct story *s) {
    memset(s, 0, sizeof *s);
    s->d = detector_new(MS(600), MS(100), 0);
    for (uint32_t node = 1; node <= 2; node++) {
        for (int index = -1; index < 1; index++) {
            detector_watch(s->d, node, index, node * 10 + (uint32_t)(index + 1), 0);
            detector_heard(s->d, node, index, 0, &s->changes);
        }
    }
    detector_changes_clear(&s->changes);
}

static void teardown(struct story *s) {
    detector_free(s->d);
    detector_changes_free(&s->changes);
}

/* "[ 600] n1 up -> suspect" for nodes, n1/c and n1/0 for processes. */
static void trace_changes(struct story *s, usec_t now) {
    for (size_t i = 0; i < s->changes.count; i++) {
        const struct detector_change *c = &s->changes.items[i];
        const char *process = c->is_node ? "" : c->index < 0 ? "/c" : "/0";
        snprintf(s->trace + strlen(s->trace), sizeof s->trace - strlen(s->trace), "[%4lld] n%u%s %s -> %s\n",
                 (long long)(now / USEC_MS), c->node, process, detector_health_name(c->from),
                 detector_health_name(c->to));
    }
    detector_changes_clear(&s->changes);
}

static void run(struct story *s, usec_t from, usec_t to, uint32_t alive_node) {
    for (usec_t now = from; now <= to; now += MS(100)) {
        if (alive_node) {
            detector_heard(s->d, alive_node, DETECTOR_CONTROLLER, now, &s->changes);
            detector_heard(s->d, alive_node, 0, now, &s->changes);
        }
        detector_tick(s->d, now, &s->changes);
        trace_changes(s, now);
    }
}

Test(detector, a_silent_node_is_suspected_and_then_dead) {
    struct story s;
    setup(&s);
    run(&s, MS(100), MS(1000), 1);
    cr_expect_str_eq(s.trace, "[ 600] n2/c up -> suspect\n"
                              "[ 600] n2/0 up -> suspect\n"
                              "[ 600] n2 up -> suspect\n"
                              "[ 900] n2/c suspect -> dead\n"
                              "[ 900] n2/0 suspect -> dead\n"
                              "[ 900] n2 suspect -> dead\n");
    cr_expect_eq(detector_dead_since(s.d, 2), MS(900));
    cr_expect_eq(detector_dead_since(s.d, 1), USEC_NEVER);
    teardown(&s);
}

Test(detector, a_node_that_refuses_connections_is_dead_at_once) {
    struct story s;
    setup(&s);
    detector_gone(s.d, 2, 0, MS(10), &s.changes);
    trace_changes(&s, MS(10));
    detector_gone(s.d, 2, DETECTOR_CONTROLLER, MS(11), &s.changes);
    trace_changes(&s, MS(11));
    cr_expect_str_eq(s.trace, "[  10] n2/0 up -> gone\n"
                              "[  11] n2/c up -> gone\n"
                              "[  11] n2 up -> dead\n");
    cr_expect_eq(detector_member(s.d, 21), DETECTOR_GONE);
    cr_expect_eq(detector_member(s.d, 11), DETECTOR_UP);
    teardown(&s);
}

Test(detector, a_short_restart_of_a_controller_does_not_affect_its_node) {
    struct story s;
    setup(&s);
    detector_gone(s.d, 2, DETECTOR_CONTROLLER, MS(50), &s.changes);
    detector_changes_clear(&s.changes);
    for (usec_t now = MS(100); now <= MS(900); now += MS(100)) {
        detector_heard(s.d, 2, 0, now, &s.changes);
        detector_heard(s.d, 1, 0, now, &s.changes);
        detector_heard(s.d, 1, -1, now, &s.changes);
        detector_tick(s.d, now, &s.changes);
    }
    detector_heard(s.d, 2, DETECTOR_CONTROLLER, MS(950), &s.changes);
    trace_changes(&s, MS(950));
    cr_expect_str_eq(s.trace, "[ 950] n2/c gone -> up\n");
    teardown(&s);
}

Test(detector, a_node_without_a_controller_is_suspect_but_not_dead) {
    struct story s;
    setup(&s);
    detector_gone(s.d, 2, DETECTOR_CONTROLLER, MS(50), &s.changes);
    for (usec_t now = MS(100); now <= MS(3000); now += MS(100)) {
        detector_heard(s.d, 2, 0, now, &s.changes);
        detector_tick(s.d, now, &s.changes);
    }
    cr_expect_eq(detector_node(s.d, 2), DETECTOR_SUSPECT);
    cr_expect_eq(detector_member(s.d, 21), DETECTOR_UP, "its shard still works");
    teardown(&s);
}

Test(detector, after_a_suspension_the_detector_does_not_blame_others) {
    struct story s;
    setup(&s);
    run(&s, MS(100), MS(300), 0);
    detector_tick(s.d, MS(2300), &s.changes); /* the process was suspended for two seconds */
    trace_changes(&s, MS(2300));
    cr_expect_str_eq(s.trace, "");
    run(&s, MS(2400), MS(2500), 0);
    cr_expect_str_eq(s.trace, "[2500] n1/c up -> suspect\n"
                              "[2500] n1/0 up -> suspect\n"
                              "[2500] n2/c up -> suspect\n"
                              "[2500] n2/0 up -> suspect\n"
                              "[2500] n1 up -> suspect\n"
                              "[2500] n2 up -> suspect\n");
    teardown(&s);
}

Test(detector, a_node_that_never_responds_becomes_dead) {
    struct detector *d = detector_new(MS(600), MS(100), 0);
    struct detector_changes changes = {0};
    detector_watch(d, 1, 0, 5, 0);
    for (usec_t now = MS(100); now < MS(900); now += MS(100))
        detector_tick(d, now, &changes);
    cr_expect_eq(detector_member(d, 5), DETECTOR_UNKNOWN);
    detector_tick(d, MS(900), &changes);
    cr_expect_eq(detector_member(d, 5), DETECTOR_DEAD);
    cr_expect_eq(detector_node(d, 1), DETECTOR_DEAD);
    detector_changes_free(&changes);
    detector_free(d);
}

Test(detector, a_replaced_disk_is_another_member) {
    struct story s;
    setup(&s);
    detector_watch(s.d, 2, 0, 777, MS(10));
    cr_expect_eq(detector_member(s.d, 21), DETECTOR_UNKNOWN);
    cr_expect_eq(detector_member(s.d, 777), DETECTOR_UP);
    teardown(&s);
}
