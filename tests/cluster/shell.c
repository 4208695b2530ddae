// SPDX-License-Identifier: Apache-2.0
#include "shell.h"

#include <fcntl.h>
#include <jansson.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SLOW_MS = 2000 }; /* slower commands are printed */

/* Writes the arguments after `format` to an array. */
#define FORMAT(out, format)                                                                                  \
    do {                                                                                                     \
        va_list list_;                                                                                       \
        va_start(list_, format);                                                                             \
        vsnprintf(out, sizeof out, format, list_);                                                           \
        va_end(list_);                                                                                       \
    } while (0)

static char line[8192];
static char *output, *errors;
static json_t *value;
static int all_errors = -1; /* a file with the standard error of all commands, for support/mishaps.py */

static int file_of(const struct cluster *c, const char *name, int flags) {
    char path[256];
    snprintf(path, sizeof path, "%s/%s", c->folder, name);
    return open(path, flags, 0600);
}

static pid_t start_shell(const struct cluster *c, bool save_output) {
    char path[4096], tool[1024];
    if (all_errors >= 0)
        close(all_errors);
    all_errors = file_of(c, "programs.errors", O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC);
    pid_t pid = fork();
    cr_assert(pid >= 0);
    if (pid)
        return pid;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    setpgid(0, 0); /* so that a command that does not end can be killed together with its pipe */
    dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
    int flags = O_WRONLY | O_CREAT | O_TRUNC;
    dup2(save_output ? file_of(c, "output", flags) : open("/dev/null", O_WRONLY), STDOUT_FILENO);
    dup2(save_output ? file_of(c, "errors", flags) : all_errors, STDERR_FILENO);
    setenv("MAILROOM_SERVER", cluster_servers(c, -1), 1);
    snprintf(tool, sizeof tool, "%s", getenv("MAILROOM"));
    snprintf(path, sizeof path, "%s:%s", dirname(tool), getenv("PATH"));
    setenv("PATH", path, 1);
    signal(SIGPIPE, SIG_DFL);
    if (chdir(c->folder) == 0)
        execl("/bin/sh", "sh", "-c", line, (char *)NULL);
    _exit(127);
}

pid_t shell_start(struct cluster *c, const char *format, ...) {
    FORMAT(line, format);
    return start_shell(c, false);
}

/* Reports a signal as a shell would, if the command had not replaced it. */
static void note_end(pid_t pid, int status) {
    if (WIFSIGNALED(status))
        dprintf(all_errors, "\n%s (pid %d)\n", strsignal(WTERMSIG(status)), pid);
}

void shell_reap(void) {
    int status;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
        note_end(pid, status);
}

int shell_wait(pid_t pid) {
    int status;
    int64_t end = clock_ms() + 2 * CLUSTER_WAIT_MS;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (clock_ms() > end) {
            kill(-pid, SIGKILL);
            cr_assert(false, "this command does not end: %s", line);
        }
        poll(NULL, 0, 1);
    }
    note_end(pid, status);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

int shell_stop(pid_t pid, int signal_number) {
    kill(pid, signal_number);
    return shell_wait(pid);
}

static char *read_file(const struct cluster *c, const char *name) {
    int fd = file_of(c, name, O_RDONLY);
    size_t size = 0, room = 4096;
    char *text = malloc(room);
    ssize_t got;
    while (fd >= 0 && (got = read(fd, text + size, room - size - 1)) > 0)
        if ((size += (size_t)got) + 1 >= room)
            text = realloc(text, room *= 2);
    text[size] = 0;
    close(fd);
    return text;
}

int shell(struct cluster *c, const char *format, ...) {
    FORMAT(line, format);
    int64_t start = clock_ms();
    int code = shell_wait(start_shell(c, true));
    if (clock_ms() - start > SLOW_MS)
        fprintf(stderr, "%lld ms: %s\n", (long long)(clock_ms() - start), line);
    free(output);
    free(errors);
    json_decref(value);
    value = NULL;
    output = read_file(c, "output");
    errors = read_file(c, "errors");
    dprintf(all_errors, "%s\n", errors);
    if (code > 128) /* the command may have redirected the shell's report */
        dprintf(all_errors, "%s: %s\n", strsignal(code - 128), line);
    return code;
}

const char *shell_output(void) {
    return output ? output : "";
}

const char *shell_errors(void) {
    return errors ? errors : "";
}

static json_t *find(const char *path) {
    char copy[256], *rest = copy, *name;
    json_error_t error;
    if (!value)
        value = json_loads(shell_output(), JSON_DISABLE_EOF_CHECK | JSON_DECODE_ANY, &error);
    cr_assert(value, "%s: not JSON (%s): %.1000s", line, error.text, shell_output());
    snprintf(copy, sizeof copy, "%s", path);
    json_t *at = value;
    while (at && (name = strsep(&rest, ".")))
        if (*name)
            at = json_is_array(at) ? json_array_get(at, (size_t)atoi(name)) : json_object_get(at, name);
    return at;
}

bool output_has(const char *format, ...) {
    char path[256];
    FORMAT(path, format);
    return find(path);
}

int64_t output_number(const char *format, ...) {
    char path[256];
    FORMAT(path, format);
    json_t *at = find(path);
    cr_assert(json_is_integer(at), "no number %s in: %.2000s", path, shell_output());
    return json_integer_value(at);
}

const char *output_text(const char *format, ...) {
    char path[256];
    FORMAT(path, format);
    json_t *at = find(path);
    cr_assert(json_is_string(at), "no text %s in: %.2000s", path, shell_output());
    return json_string_value(at);
}

void output_members(const char *path, const char *names) {
    char all[2048] = "";
    const char *name;
    json_t *one, *at = find(path);
    cr_assert(json_is_object(at), "no object '%s' in: %.2000s", path, shell_output());
    json_object_foreach(at, name, one) {
        strncat(all, all[0] ? " " : "", sizeof all - strlen(all) - 1);
        strncat(all, name, sizeof all - strlen(all) - 1);
    }
    cr_assert_str_eq(all, names, "members of '%s' are: %s", path, all);
}

int64_t mailbox_number(struct cluster *c, const char *mailbox, const char *path) {
    SHELL(c, 0, "mailroom --json mailbox show %s", mailbox);
    return output_number("%s", path);
}

int64_t subscription_number(struct cluster *c, const char *mailbox, const char *counter) {
    SHELL(c, 0, "mailroom --json mailbox show %s", mailbox);
    return output_number("partitions.0.subscriptions.0.%s", counter);
}

bool mailbox_is(struct cluster *c, const char *mailbox, const char *state) {
    return shell(c, "mailroom --timeout 5s --json mailbox show %s", mailbox) == 0 &&
           strcmp(output_text("partitions.0.state"), state) == 0;
}

int64_t count_restarts(struct cluster *c) {
    int64_t all = 0;
    SHELL(c, 0, "mailroom --json cluster status");
    for (int n = 0; n < c->nodes_count; n++) {
        int p = 0;
        do
            all += output_number("nodes.%d.processes.%d.restarts", n, p);
        while (output_has("nodes.%d.processes.%d", n, ++p));
    }
    return all;
}

/* Waits until the command prints JSON with this member. */
static void expect_member(struct cluster *c, const char *command, const char *name, const char *text) {
    int64_t end = clock_ms() + CLUSTER_WAIT_MS;
    char member[128];
    snprintf(member, sizeof member, "\"%s\":\"%s\"", name, text);
    while (shell(c, "%s", command) != 0 || !strstr(shell_output(), member))
        cluster_pause(c, end, member);
}

void expect_reason(struct cluster *c, const char *mailbox, const char *code) {
    char command[256];
    snprintf(command, sizeof command, "mailroom --json explain %s", mailbox);
    expect_member(c, command, "code", code);
}

void expect_event(struct cluster *c, const char *kind) {
    expect_member(c, "mailroom --json events --count 1000", "kind", kind);
}

pid_t start_holder(struct cluster *c, const char *mailbox, int count) {
    return shell_start(c, "exec $HOLDER %s %s %d > taken", cluster_servers(c, 0), mailbox, count);
}
