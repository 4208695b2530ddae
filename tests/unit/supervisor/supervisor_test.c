// SPDX-License-Identifier: Apache-2.0
/* The supervisor with real processes and signals (helper.c). The tests wait for output of the processes,
 * never for a time. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/world/story.h"

enum { WAIT_MS = 20000, ARGUMENTS_MAX = 16 };

static char folder[64];
static char file[96];
static pid_t supervisor;
static FILE *output; /* output of all processes; it ends when the last one has ended */
static int control;  /* standard input of all processes */

static void write_config(const char *node) {
    FILE *f = fopen(file, "w");
    fprintf(f,
            "node: %s\ndata: %s/data\nshards: 2\nfailure: {watchdog: 1s}\n"
            "cluster: {name: c, initial: {%s: 127.0.0.1:7410}}\n",
            node, folder, node);
    fclose(f);
}

static void make_folder(void) {
    snprintf(folder, sizeof folder, "/tmp/mr-sup-XXXXXX");
    cr_assert_not_null(mkdtemp(folder));
    snprintf(file, sizeof file, "%s/m.yaml", folder);
    write_config("n1");
}

static void remove_folder(void) {
    static const char *const names[] = {"m.yaml",      "data/lock",   "data/owner",
                                        "data/shards", "data/deaths", "data/events",
                                        "data/run",    "data",        ""};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char path[256];
        snprintf(path, sizeof path, "%s/%s", folder, names[i]);
        remove(path);
    }
    struct stat st;
    cr_expect(stat(folder, &st) != 0, "some files are left in %s", folder);
}

static void launch(int in, int out, const char *const *arguments) {
    prctl(PR_SET_PDEATHSIG, SIGKILL); /* processes must not outlive a failed test */
    dup2(in, 0);
    dup2(out, 1);
    execv(getenv("HELPER"), (char *const *)(uintptr_t)arguments);
    _exit(127);
}

/* Starts the helper. Arguments: number of restarts allowed, roles, NULL. */
static void start(const char *restarts, ...) {
    const char *arguments[ARGUMENTS_MAX] = {"helper", file, restarts, "0"};
    int in[2], out[2], n = 4;
    va_list roles;
    va_start(roles, restarts);
    while ((arguments[n] = va_arg(roles, const char *)))
        n++;
    va_end(roles);
    cr_assert_eq(pipe2(in, O_CLOEXEC), 0);
    cr_assert_eq(pipe2(out, O_CLOEXEC), 0);
    supervisor = fork();
    if (supervisor == 0)
        launch(in[0], out[1], arguments);
    close(in[0]);
    close(out[1]);
    control = in[1];
    output = fdopen(out[0], "r");
    setvbuf(output, NULL, _IONBF, 0);
}

static bool next_line(char *line, size_t size) {
    struct pollfd p = {.fd = fileno(output), .events = POLLIN};
    cr_assert_eq(poll(&p, 1, WAIT_MS), 1, "no output in time");
    return fgets(line, (int)size, output) != NULL;
}

/* Reads lines until one contains `part`, and returns that one. */
static const char *read_messages(const char *part) {
    static char line[512];
    char all[8192] = "";
    while (next_line(line, sizeof line)) {
        snprintf(all + strlen(all), sizeof all - strlen(all), "%s", line);
        if (strstr(line, part))
            return line;
    }
    cr_assert_fail("'%s' is not in the output:\n%s", part, all);
    return NULL;
}

static pid_t read_pid(const char *part) {
    const char *line = read_messages(part), *pid = strstr(line, " pid ");
    cr_assert_not_null(pid, "%s", line);
    return (pid_t)atoi(pid + 5);
}

/* Standard output is closed when all processes have ended. */
static void read_to_end(void) {
    char line[512];
    while (next_line(line, sizeof line))
        ;
}

static int exit_code(void) {
    int status;
    cr_assert_eq(waitpid(supervisor, &status, 0), supervisor);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 1000 + WTERMSIG(status);
}

static void expect_clean_stop(void) {
    kill(supervisor, SIGTERM);
    read_to_end();
    cr_assert_eq(exit_code(), 0);
}

#define STORY(suite, name) STORY_BETWEEN(make_folder, remove_folder, suite, name)

STORY(supervisor, children_start_in_order_and_stop_in_reverse_order) {
    start("5", "ready/0", "slow", "ready/1", NULL);
    read_messages("ready/0 ready");
    read_messages("slow/0 waits");
    cr_assert_eq(write(control, "x", 1), 1);
    const char *line = read_messages("/0 ready pid");
    cr_assert_not_null(strstr(line, "slow/0 ready pid"), "ready/1 started before slow was ready: %s", line);
    read_messages("ready/1 ready pid");
    read_messages("ready/1 sees slow/0 up, instance 2 at slow-0.2.sock, turns seen");
    kill(supervisor, SIGTERM);
    read_messages("ready/1 asked to stop");
    read_messages("slow/0 asked to stop");
    read_messages("ready/0 asked to stop");
    read_to_end();
    cr_assert_eq(exit_code(), 0);
}

STORY(supervisor, earlier_children_are_informed_of_later_ones) {
    start("5", "ready/0", "ready/1", NULL);
    read_messages("ready/0 sees ready/1 up, instance 2 at ready-1.2.sock, turns seen");
    expect_clean_stop();
}

STORY(supervisor, a_killed_child_restarts_with_a_new_instance_number) {
    start("5", "ready/0", "ready/1", NULL);
    pid_t pid = read_pid("ready/1 ready");
    read_messages("ready/0 sees ready/1 up");
    kill(pid, SIGKILL);
    read_messages("ready/0 sees ready/1 down, instance 2");
    read_messages("ready/0 death of ready/1: signal 9, code 0, unexpected exit");
    read_messages("ready/0 sees ready/1 up, instance 3 at ready-1.3.sock");
    expect_clean_stop();
}

STORY(supervisor, a_process_learns_which_partition_crashed_it) {
    start("9", "ready", "crash", NULL);
    read_messages("crash/0 quarantines 42 after 3");
    const char *line =
        read_messages("crash/0 death of crash/0: signal 6, code 0, unexpected exit, partition 42, "
                      "words 'about to crash on 42'");
    cr_assert_not_null(strstr(line, " < crash_main+0x"), "its stack: %s", line);
    expect_clean_stop();
}

STORY(supervisor, a_process_with_a_blocked_loop_is_aborted_and_restarted) {
    start("5", "hang", "ready", NULL);
    read_messages("hang/0 ready and hangs");
    read_messages("ready/0 death of hang/0: signal 6, code 0, killed: event loop blocked");
    read_messages("ready/0 sees hang/0 up, instance 3");
    expect_clean_stop();
}

STORY(supervisor, a_wait_for_storage_is_excused_but_a_loop_around_file_calls_is_not) {
    start("5", "storage", "ready", NULL);
    read_messages("storage/0 has waited");
    read_messages("ready/0 death of storage/0: signal 6, code 0, killed: event loop blocked");
    read_messages("ready/0 sees storage/0 up, instance 3");
    expect_clean_stop();
}

STORY(supervisor, a_stopped_process_is_replaced) {
    start("5", "ready/0", "ready/1", NULL);
    pid_t pid = read_pid("ready/1 ready");
    read_messages("ready/0 sees ready/1 up");
    kill(pid, SIGSTOP);
    read_messages("ready/0 death of ready/1: signal 6, code 0, killed: event loop blocked");
    read_messages("ready/0 sees ready/1 up, instance 3");
    expect_clean_stop();
}

STORY(supervisor, a_child_that_needs_an_operator_is_not_restarted) {
    start("5", "operator", "ready", NULL);
    read_messages("operator/0 needs an operator");
    read_messages("ready/0 ready");
    expect_clean_stop();
}

STORY(supervisor, if_all_children_need_an_operator_the_supervisor_exits_with_78) {
    start("5", "operator", NULL);
    read_to_end();
    cr_assert_eq(exit_code(), 78);
}

STORY(supervisor, too_many_restarts_end_the_supervisor_with_1) {
    start("3", "ready", "fail", NULL);
    read_messages("ready/0 asked to stop");
    read_to_end();
    cr_assert_eq(exit_code(), 1);
}

STORY(supervisor, a_child_that_does_not_stop_is_killed) {
    start("5", "stubborn", NULL);
    read_messages("stubborn/0 ready");
    kill(supervisor, SIGINT);
    read_messages("stubborn/0 asked to stop");
    read_to_end();
    cr_assert_eq(exit_code(), 0);
}

/* This includes a child with a blocked loop, which does not notice the closed channel. */
STORY(supervisor, children_die_with_a_killed_supervisor) {
    start("5", "hang", "ready", NULL);
    read_messages("ready/0 sees hang/0 up");
    kill(supervisor, SIGKILL);
    read_to_end();
    cr_assert_eq(exit_code(), 1000 + SIGKILL);
}

STORY(supervisor, children_ignore_the_signals_of_a_terminal) {
    start("5", "ready", NULL);
    pid_t pid = read_pid("ready/0 ready");
    kill(pid, SIGINT);
    kill(pid, SIGTERM);
    kill(pid, SIGHUP);
    kill(supervisor, SIGTERM);
    read_messages("ready/0 asked to stop");
    read_to_end();
    cr_assert_eq(exit_code(), 0);
}

STORY(supervisor, a_restarted_child_gets_the_same_configuration) {
    start("5", "ready", NULL);
    pid_t pid = read_pid("ready/0 ready");
    write_config("n9");
    kill(pid, SIGKILL);
    cr_assert_not_null(strstr(read_messages("ready/0 ready"), "instance 2 node n1 shards 2"));
    expect_clean_stop();
}

STORY(supervisor, a_second_supervisor_with_the_same_data_is_refused) {
    start("5", "ready", NULL);
    read_messages("ready/0 ready");
    pid_t first = supervisor;
    FILE *first_output = output;
    start("5", "ready", NULL);
    read_to_end();
    cr_assert_eq(exit_code(), 2);
    fclose(output);
    supervisor = first;
    output = first_output;
    expect_clean_stop();
}

STORY(supervisor, after_a_kill_the_supervisor_can_start_again_at_once) {
    start("5", "ready", "stubborn", NULL);
    read_messages("ready/0 sees stubborn/0 up");
    kill(supervisor, SIGKILL);
    cr_assert_eq(exit_code(), 1000 + SIGKILL);
    start("5", "ready", NULL);
    read_messages("ready/0 ready");
    expect_clean_stop();
}

STORY(supervisor, a_role_cannot_be_started_by_hand) {
    pid_t pid = fork();
    if (pid == 0) {
        execl(getenv("HELPER"), "helper", "--role", "ready", "--index", "0", NULL);
        _exit(127);
    }
    int status;
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFEXITED(status));
    cr_assert_eq(WEXITSTATUS(status), 2);
}
