// SPDX-License-Identifier: Apache-2.0
/*
 * Single processes of a node crash under load, and a node is stopped. The other processes must continue, the
 * crashed process must restart with an obituary, and no message may be lost.
 */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "cluster_story.h"
#include "load.h"
#include "shell.h"

/* In the order of `cluster status`. */
static const char *const roles[] = {"controller", "gateway", "shard/0", "admin"};
enum { ROLES = sizeof roles / sizeof roles[0] };

struct death {
    int role;
    int number; /* counts the deaths on node n1, from 1 */
};

/* The process is ready again, after this number of restarts. */
static bool is_back(const struct death *d) {
    return shell(c, "mailroom --json cluster status") == 0 &&
           output_has("nodes.0.processes.%d.state", d->role) &&
           strcmp(output_text("nodes.0.processes.%d.state", d->role), "ready") == 0 &&
           output_number("nodes.0.processes.%d.restarts", d->role) == d->number;
}

/* After SIGSTOP, the watchdog aborts the process because its event loop is blocked. */
static void expect_obituary(const struct death *d, pid_t pid, int signal_number) {
    int i = d->number - 1;
    SHELL(c, 0, "mailroom --json node deaths n1");
    cr_assert_str_eq(output_text("deaths.%d.role", i), roles[d->role]);
    cr_assert_eq(output_number("deaths.%d.pid", i), pid);
    cr_assert_eq(output_number("deaths.%d.signal", i), signal_number == SIGSTOP ? SIGABRT : signal_number);
    const char *stack = output_text("deaths.%d.stack", i);
    cr_assert(strstr(stack, "main+0x"), "the stack has no main: %s", stack);
}

/* Sends the signal to a process while a steady load runs through all nodes. */
static pid_t signal_under_load(const struct death *d, int signal_number) {
    char event[64], mishap[64];
    pid_t pids[ROLES];
    struct load load = load_begin(c, "--partitions 6"); /* every node leads some partitions */
    UNTIL(c, is_balanced(client, 3));
    SHELL(c, 0, "mailroom --json cluster status");
    cr_assert_gt(output_number("nodes.0.leaders"), 0);
    for (int i = 0; i < ROLES; i++)
        pids[i] = node_process(c, 0, roles[i]);
    snprintf(mishap, sizeof mishap, "n1 %s %s", roles[d->role],
             signal_number == SIGSTOP ? "watchdog" : "SIGSEGV");
    cluster_allow(c, mishap);
    cr_assert_eq(kill(pids[d->role], signal_number), 0);
    UNTIL(c, is_back(d));
    snprintf(event, sizeof event, "SIG%s of %s", sigabbrev_np(signal_number), roles[d->role]);
    load_end(&load, event);
    for (int i = 0; i < ROLES; i++)
        if (i != d->role)
            cr_assert_eq(node_process(c, 0, roles[i]), pids[i], "%s: %s must not restart", event, roles[i]);
    expect_obituary(d, pids[d->role], signal_number);
    return pids[d->role];
}

static void crash_and_stop(int role) {
    signal_under_load(&(struct death){role, 1}, SIGSEGV);
    signal_under_load(&(struct death){role, 2}, SIGSTOP);
}

STORY_WITH_CLIENT(processes, a_crashed_or_suspended_controller_is_restarted) {
    crash_and_stop(0);
}

STORY_WITH_CLIENT(processes, a_crashed_or_suspended_gateway_is_restarted) {
    crash_and_stop(1);
}

STORY_WITH_CLIENT(processes, a_crashed_or_suspended_shard_is_restarted) {
    crash_and_stop(2);
}

STORY_WITH_CLIENT(processes, a_crashed_or_suspended_admin_is_restarted) {
    const struct death first = {3, 1};
    pid_t pid = signal_under_load(&first, SIGSEGV);
    signal_under_load(&(struct death){3, 2}, SIGSTOP);
    node_restart(c, 0, SIGTERM);
    expect_obituary(&first, pid, SIGSEGV); /* obituaries must survive a restart of the node */
}

STORY_WITH_CLIENT(processes, stopping_a_node_fails_no_call) {
    SHELL(c, 0, "mailroom mailbox create a --partitions 6");
    struct load load = {.cluster = c};
    load.pid = shell_start(c, "exec mailroom --json --timeout 30s bench both a --count 30000 --rate 6000 "
                              "--size 200 --window 1000 --publishers 3 --consumers 3 --verify "
                              "> load.json 2> load.errors");
    UNTIL(c, totals_of(client, "a", "default").acked >= 3000);
    int64_t start = clock_ms();
    node_kill(c, 0, SIGTERM); /* must exit 0 */
    fprintf(stderr, "stopped within %lld ms\n", (long long)(clock_ms() - start));
    load_wait(&load, "a node is stopped");
    cr_assert_eq(output_number("receipted"), 30000);
    node_start(c, 0);
    cluster_wait_alive(c);
    totals_of(client, "a", "default");
}
