// SPDX-License-Identifier: Apache-2.0
#include "supervisor/log_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/log.h"
#include "base/now.h"
#include "supervisor/sandbox.h"

/* "DESCRIPTOR PID" of the pipe and its writer. Unlike the handover, a variable also outlasts a supervisor
 * that does not know it. */
#define PASSED_ON      "_MAILROOMD_LOG"
#define SIGNAL_END     SIGUSR1  /* the writer ends once the pipe is empty */
#define SIGNAL_CONFINE SIGRTMIN /* the writer enters the sandbox */
#define END_WAIT_US    (2 * USEC_S)

enum { PIPE_BYTES = 1 << 20, ORPHAN_S_MAX = 60, TEXT_BYTES = 32, DECIMAL = 10 };

static int output = -1; /* the node's standard error; -1: the log is written directly */
static int input = -1;  /* the reading end of the pipe */
static pid_t writer;    /* 0: none */
static bool confines;   /* each writer must enter the sandbox */

/* ---- in the writer ---- */

/* One write for each line, because other programs may write to the same file. */
static void write_lines(const char *text, const char *end) {
    while (text < end) {
        const char *newline = memchr(text, '\n', (size_t)(end - text));
        const char *next = newline ? newline + 1 : end;
        ssize_t written = write(STDERR_FILENO, text, (size_t)(next - text));
        if (written < 0 && errno == EAGAIN)
            poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, -1);
        else
            text = written > 0 ? text + written : next; /* there is nowhere to report an error */
    }
}

static void on_orphaned(int number) {
    alarm(ORPHAN_S_MAX);
}

static int descriptor_of_signal(int number) {
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, number);
    return signalfd(-1, &signals, 0);
}

/* Takes the signal, and listens for no further one. */
static void enter_sandbox(struct pollfd *order) {
    struct signalfd_siginfo unused;
    CHECK(read(order->fd, &unused, sizeof unused) == sizeof unused);
    close(order->fd);
    order->fd = -1;
    /* The other processes warn if a part of the sandbox is missing. The writer may not know the log's format.
     */
    log_follow(NULL);
    log_open("-", "log", (struct log_settings){.level = LOG_ERROR});
    sandbox_enter(&(struct sandbox_rights){.sets_alarms = true});
    sandbox_forbid_listening();
}

/* All signals are blocked at its start. */
static _Noreturn void run_writer(void) {
    static char text[PIPE_BYTES]; /* holds the whole pipe, so that a read never cuts a line */
    sigset_t signals;
    prctl(PR_SET_NAME, "mr-log");
    prctl(PR_SET_DUMPABLE, 0); /* it has a copy of the supervisor's memory */
    dup2(output, STDERR_FILENO);
    dup2(input, STDIN_FILENO);
    closefrom(STDERR_FILENO + 1);
    signal(SIGUSR2, on_orphaned);
    prctl(PR_SET_PDEATHSIG, SIGUSR2);
    sigemptyset(&signals);
    sigaddset(&signals, SIGUSR2);
    sigaddset(&signals, SIGALRM);
    sigprocmask(SIG_UNBLOCK, &signals, NULL);
    struct pollfd polled[] = {{STDIN_FILENO, POLLIN},
                              {descriptor_of_signal(SIGNAL_END), POLLIN},
                              {descriptor_of_signal(SIGNAL_CONFINE), POLLIN}};
    struct pollfd *confinement = &polled[2];
    for (;;) {
        if (poll(polled, sizeof polled / sizeof polled[0], -1) < 0)
            continue;
        /* The lines come first. If the sandbox aborts each process, the log must still say so. */
        ssize_t size = read(STDIN_FILENO, text, sizeof text);
        if (size > 0)
            write_lines(text, text + size);
        if (confinement->revents)
            enter_sandbox(confinement);
        else if (size <= 0)
            _exit(0);
    }
}

/* ---- in the supervisor ---- */

static bool writer_runs(void) {
    if (writer && waitpid(writer, NULL, WNOHANG) != 0)
        writer = 0;
    return writer != 0;
}

void log_writer_turn(void) {
    sigset_t all;
    sigset_t before;
    if (output < 0 || writer_runs())
        return;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    pid_t pid = fork();
    if (pid == 0)
        run_writer();
    sigprocmask(SIG_SETMASK, &before, NULL);
    writer = pid > 0 ? pid : 0;
    if (writer && confines)
        kill(writer, SIGNAL_CONFINE);
}

void log_writer_confine(void) {
    confines = true;
    if (writer_runs())
        kill(writer, SIGNAL_CONFINE);
}

static void end_writer(usec_t patience) {
    usec_t deadline = clock_usec(CLOCK_MONOTONIC) + patience;
    if (writer_runs())
        kill(writer, SIGNAL_END);
    while (writer_runs() && clock_usec(CLOCK_MONOTONIC) < deadline)
        poll(NULL, 0, 1);
}

/* A container or a service kills the writer as soon as the supervisor has ended. */
static void await_last_lines(void) {
    log_writer_turn();
    end_writer(END_WAIT_US);
}

static void on_fault(int number) {
    end_writer(END_WAIT_US);
    raise(number);
}

/* Returns the writing end; -1: see errno. */
static int open_pipe(const char *passed_on) {
    char path[TEXT_BYTES];
    char *pid;
    int ends[2];
    if (passed_on) {
        input = (int)strtol(passed_on, &pid, DECIMAL);
        writer = (pid_t)strtol(pid, NULL, DECIMAL);
        fcntl(input, F_SETFD, FD_CLOEXEC);
        snprintf(path, sizeof path, "/proc/self/fd/%d", input);
        return open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    }
    if (pipe2(ends, O_NONBLOCK | O_CLOEXEC) != 0)
        return -1;
    input = ends[0];
    fcntl(input, F_SETPIPE_SZ, PIPE_BYTES);
    return ends[1];
}

void log_writer_open(bool takes_over) {
    static const int faults[] = {SIGSEGV, SIGABRT, SIGBUS, SIGFPE, SIGILL};
    int entrance = open_pipe(takes_over ? getenv(PASSED_ON) : NULL);
    unsetenv(PASSED_ON);
    output = entrance < 0 ? -1 : fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (output < 0) {
        log_warn("the log has no buffer, so a blocked standard error stops the node: %s", strerror(errno));
        return;
    }
    log_redirect(entrance);
    close(entrance);
    end_writer(0);
    log_writer_turn();
    atexit(await_last_lines);
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++) {
        struct sigaction old;
        if (sigaction(faults[i], NULL, &old) == 0 && old.sa_handler == SIG_DFL) /* not a sanitizer's */
            sigaction(faults[i], &(struct sigaction){.sa_handler = on_fault, .sa_flags = SA_RESETHAND}, NULL);
    }
}

void log_writer_pass_on(void) {
    char text[TEXT_BYTES];
    if (output < 0)
        return;
    log_writer_turn();
    snprintf(text, sizeof text, "%d %d", input, writer);
    setenv(PASSED_ON, text, 1);
    fcntl(input, F_SETFD, 0);
    log_redirect(output);
    close(output);
    output = -1;
}

FILE *log_writer_stdout(void) {
    struct stat out;
    struct stat log;
    if (fstat(STDOUT_FILENO, &out) != 0 || fstat(output, &log) != 0)
        return stdout;
    return out.st_dev == log.st_dev && out.st_ino == log.st_ino ? stderr : stdout;
}
