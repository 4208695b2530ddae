// SPDX-License-Identifier: Apache-2.0
/*
 * Each run has a thread, which starts the command, waits for it and sends the reply. The main thread never
 * blocks on a run, so it can extend the leases.
 */
#include "client/cli/exec.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>
#include <utlist.h>

#include "base/xalloc.h"
#include "client/cli/input.h"

enum { SHELL_CANNOT_EXECUTE = 126, SHELL_NOT_FOUND = 127, VARIABLES = 5 };

static const char *const variables[VARIABLES] = {"MAILROOM_MAILBOX", "MAILROOM_KEY", "MAILROOM_ID",
                                                 "MAILROOM_ATTEMPT", "MAILROOM_REDELIVERED"};

struct run {
    const struct exec *exec;
    mr_message *message;
    pthread_t thread;
    int wake;     /* an eventfd of the main thread */
    bool replies; /* the output is the reply */
    _Atomic pid_t pid;
    atomic_bool done;
    int settlement; /* MR_RELEASE: the command cannot run at all */
    char why[MR_ERROR_TEXT_BYTES];
    struct run *next;
};

/* ---- the thread of a run ---- */

static bool is_ours(const char *entry) {
    for (size_t i = 0; i < VARIABLES; i++)
        if (strncmp(entry, variables[i], strlen(variables[i])) == 0 && entry[strlen(variables[i])] == '=')
            return true;
    return false;
}

/* Returns an errno value. */
static int spawn(struct run *r, int input, int output) {
    char own[VARIABLES][MR_KEY_BYTES_MAX + 32];
    size_t key_size, count = 0;
    const char *key = mr_message_key(r->message, &key_size), *id = mr_message_id(r->message);
    snprintf(own[0], sizeof *own, "%s=%s", variables[0], mr_message_mailbox(r->message));
    snprintf(own[1], sizeof *own, "%s=%.*s", variables[1], (int)key_size, key_size ? key : "");
    snprintf(own[2], sizeof *own, "%s=%s", variables[2], id ? id : "");
    snprintf(own[3], sizeof *own, "%s=%u", variables[3], mr_message_attempt(r->message));
    snprintf(own[4], sizeof *own, "%s=%d", variables[4], mr_message_redelivered(r->message));
    while (environ[count])
        count++;
    char **environment = xcalloc(count + VARIABLES + 1, sizeof *environment);
    for (count = 0; count < VARIABLES; count++)
        environment[count] = own[count];
    for (char **entry = environ; *entry; entry++)
        if (!is_ours(*entry))
            environment[count++] = *entry;

    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    if (output >= 0)
        posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
    posix_spawnattr_t attributes; /* undo what this process blocks and ignores */
    sigset_t signals;
    sigemptyset(&signals);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &signals);
    sigaddset(&signals, SIGPIPE);
    posix_spawnattr_setsigdefault(&attributes, &signals);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);

    pid_t pid;
    char *argv[] = {"sh", "-c", (char *)r->exec->command, NULL};
    int error = posix_spawn(&pid, "/bin/sh", &files, &attributes, argv, environment);
    r->pid = error ? 0 : pid;
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&files);
    free(environment);
    return error;
}

/* The body is a file in memory, so a command need not read it. Returns an errno value. */
static int start_command(struct run *r, int *output) {
    size_t size;
    const void *body = mr_message_payload(r->message, &size);
    int input = memfd_create("message", MFD_CLOEXEC), ends[2] = {-1, -1};
    if (input < 0)
        return errno;
    errno = ENOSPC; /* for a short write */
    bool ready = (!size || pwrite(input, body, size, 0) == (ssize_t)size) &&
                 (!r->replies || pipe2(ends, O_CLOEXEC) == 0);
    int error = ready ? spawn(r, input, ends[1]) : errno;
    close(input);
    if (ends[1] >= 0)
        close(ends[1]);
    *output = ends[0];
    return error;
}

static void await_command(struct run *r) {
    int status = 0;
    while (waitpid(r->pid, &status, 0) < 0 && errno == EINTR) {
    }
    r->pid = 0;
    int code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
    r->settlement = code == 0 ? MR_ACK : code == EX_DATAERR ? MR_REJECT : MR_NACK;
    if (code == SHELL_CANNOT_EXECUTE || code == SHELL_NOT_FOUND)
        r->settlement = MR_RELEASE;
    snprintf(r->why, sizeof r->why, code < 0 ? "signal %d" : "exit code %d",
             code < 0 ? WTERMSIG(status) : code);
}

static void send_reply(struct run *r, const struct input *output) {
    mr_publication reply = {
        .struct_size = sizeof reply, .payload = output->data, .payload_size = output->size};
    mr_error error;
    int code = mr_reply(r->exec->cli->client, r->message, &reply, MR_TIMEOUT_DEFAULT, &error);
    if (code == MR_OK || code == MR_ENOTFOUND)
        return;
    r->settlement = MR_NACK;
    snprintf(r->why, sizeof r->why, "cannot send the reply: %.200s", error.text);
}

static void *run_main(void *arg) {
    struct run *r = arg;
    struct input output = {.fd = -1, .limit = cli_message_limit(r->exec->cli)};
    size_t size;
    r->replies = r->exec->reply && mr_message_header_get(r->message, "reply-to", &size) && size;
    int error = start_command(r, &output.fd);
    if (error) {
        r->settlement = MR_RELEASE;
        snprintf(r->why, sizeof r->why, "%s", strerror(error));
    } else if (r->replies && input_next(&output) != INPUT_READ) {
        close(output.fd);
        output.fd = -1;
        await_command(r);
        r->settlement = MR_NACK;
        snprintf(r->why, sizeof r->why, "the reply is larger than the limit of %zu bytes", output.limit);
    } else {
        await_command(r);
        if (r->replies && r->settlement == MR_ACK)
            send_reply(r, &output);
    }
    input_close(&output);
    r->done = true;
    eventfd_write(r->wake, 1);
    return NULL;
}

/* ---- the main thread ---- */

struct runs {
    struct run *list;
    size_t count;
    int wake;
    int64_t idle_since_ms, extended_ms;
};

static void cannot_run(struct exec *e, const char *why) {
    e->error = (mr_error){.code = MR_EIO};
    snprintf(e->error.text, sizeof e->error.text,
             "cannot run the command (%.100s); the message stays in its mailbox", why);
}

static bool wants_more(const struct exec *e) {
    return !e->interrupted && e->error.code == MR_OK && (!e->count || e->started < e->count);
}

static void start_runs(struct exec *e, struct runs *runs) {
    while (wants_more(e) && runs->count < e->jobs) {
        mr_message *message;
        mr_error error;
        if (mr_consumer_next(e->consumer, 0, &message, &error) != MR_OK) {
            if (error.code != MR_ETIMEOUT)
                e->error = error;
            return;
        }
        struct run *r = xmalloc(sizeof *r);
        *r = (struct run){.exec = e, .message = message, .wake = runs->wake};
        int failure = pthread_create(&r->thread, NULL, run_main, r);
        if (failure) {
            cannot_run(e, strerror(failure));
            mr_message_free(message);
            free(r);
            return;
        }
        LL_PREPEND(runs->list, r);
        runs->count++;
        e->started++;
    }
}

/* Then every command that prints would fail, and use up the attempts of its message. */
static bool output_is_closed(void) {
    return poll(&(struct pollfd){.fd = STDOUT_FILENO}, 1, 0) > 0;
}

static void end_runs(struct exec *e, struct runs *runs) {
    for (struct run **link = &runs->list; *link;) {
        struct run *r = *link;
        if (!r->done) {
            link = &r->next;
            continue;
        }
        pthread_join(r->thread, NULL);
        if (r->settlement == MR_RELEASE)
            cannot_run(e, r->why);
        else if (r->settlement != MR_ACK)
            cli_warn(e->cli, "message %u/%" PRIu64 ", attempt %u: %s: %s", mr_message_partition(r->message),
                     mr_message_offset(r->message), mr_message_attempt(r->message),
                     r->settlement == MR_REJECT ? "rejected" : "failed", r->why);
        if (r->settlement == MR_NACK && !r->replies && output_is_closed())
            cannot_run(e, "nobody reads its standard output any more");
        mr_settle_async(r->message, r->settlement, 0, NULL, NULL, NULL);
        mr_message_free(r->message);
        *link = r->next;
        free(r);
        runs->count--;
        runs->idle_since_ms = now_ms();
    }
}

static void add_children(pid_t parent, pid_t **all, size_t *count, size_t *capacity) {
    char pattern[64], *word = NULL;
    size_t size = 0;
    glob_t threads;
    snprintf(pattern, sizeof pattern, "/proc/%d/task/*/children", (int)parent);
    if (glob(pattern, GLOB_NOSORT, NULL, &threads) != 0)
        return;
    for (size_t i = 0; i < threads.gl_pathc; i++) {
        FILE *children = fopen(threads.gl_pathv[i], "re");
        while (children && getdelim(&word, &size, ' ', children) > 0) {
            xgrow(all, capacity, *count + 1, sizeof **all);
            (*all)[*count] = (pid_t)strtol(word, NULL, 10);
            *count += (*all)[*count] > 0;
        }
        if (children)
            fclose(children);
    }
    free(word);
    globfree(&threads);
}

/* The shell does not pass signals on, so its programs would go on with a message that is delivered again.
 * They have no process group of their own, because that would take the terminal from them. */
static void signal_command(pid_t shell, int number) {
    size_t count = 1, capacity = 1;
    pid_t *all = xmalloc(sizeof *all);
    all[0] = shell;
    for (size_t i = 0; i < count; i++)
        add_children(all[i], &all, &count, &capacity);
    for (size_t i = 0; i < count; i++)
        kill(all[i], number);
    free(all);
}

/* The first signal lets the commands finish; later ones are passed on to them. */
static void on_signal(struct exec *e, const struct runs *runs) {
    struct signalfd_siginfo info;
    while (read(e->signals, &info, sizeof info) == sizeof info) {
        for (const struct run *r = runs->list; r && e->interrupted; r = r->next) {
            pid_t pid = r->pid;
            if (pid)
                signal_command(pid, (int)info.ssi_signo);
        }
        e->interrupted = true;
    }
}

void exec_run(struct exec *e) {
    struct runs runs = {.wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), .idle_since_ms = now_ms()};
    int arrivals = mr_consumer_fd(e->consumer);
    if (runs.wake < 0 || arrivals < 0)
        cannot_run(e, "no descriptor is left");
    signal(SIGCHLD, SIG_DFL); /* if it is ignored, there are no exit codes */
    for (bool has_credit = true;;) {
        start_runs(e, &runs);
        if (has_credit && !wants_more(e)) {
            mr_consumer_credit(e->consumer, MR_CREDIT_NONE, NULL);
            has_credit = false;
        }
        int64_t left =
            (runs.count ? runs.extended_ms + e->extend_ms : runs.idle_since_ms + e->wait_ms) - now_ms();
        if (!runs.count && (!wants_more(e) || (e->wait_ms >= 0 && left <= 0)))
            break;
        if (left > INT32_MAX || (!runs.count && e->wait_ms < 0))
            left = INT32_MAX;
        struct pollfd fds[] = {{.fd = runs.wake, .events = POLLIN},
                               {.fd = e->signals, .events = POLLIN},
                               {.fd = has_credit && runs.count < e->jobs ? arrivals : -1, .events = POLLIN}};
        eventfd_t ended;
        poll(fds, 3, left > 0 ? (int)left : 0);
        eventfd_read(runs.wake, &ended);
        on_signal(e, &runs);
        end_runs(e, &runs);
        if (now_ms() - runs.extended_ms >= e->extend_ms) {
            for (const struct run *r = runs.list; r; r = r->next)
                mr_extend(r->message, 0);
            runs.extended_ms = now_ms();
        }
    }
    if (runs.wake >= 0)
        close(runs.wake);
}
