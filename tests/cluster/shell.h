// SPDX-License-Identifier: Apache-2.0
/*
 * Shell commands as users type them. "mailroom" is the built tool, and MAILROOM_SERVER contains the cluster's
 * nodes. If the last command printed JSON, its values can be read by path
 * ("partitions.0.subscriptions.0.ready").
 */
#ifndef MAILROOM_TESTS_SHELL_H
#define MAILROOM_TESTS_SHELL_H

#include <criterion/criterion.h>

#include "cluster.h"

/* Runs a command with sh and returns its exit code. Fails after 2 * CLUSTER_WAIT_MS. */
int shell(struct cluster *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* shell_start runs a command in the background. shell_wait waits for its end and returns the exit code. */
pid_t shell_start(struct cluster *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
int shell_wait(pid_t pid);
int shell_stop(pid_t pid, int signal); /* the same after a signal */
/* Notes the end of the commands that nobody has waited for. */
void shell_reap(void);

const char *shell_output(void); /* standard output of the last command */
const char *shell_errors(void); /* its standard error */

/* The value at a path of the last JSON output. Fails if there is none. */
int64_t output_number(const char *path, ...) __attribute__((format(printf, 1, 2)));
const char *output_text(const char *path, ...) __attribute__((format(printf, 1, 2)));
bool output_has(const char *path, ...) __attribute__((format(printf, 1, 2)));
/* Checks the names of an object's members, in order and separated by spaces. path "": the whole output. */
void output_members(const char *path, const char *names);
/* A number from `mailroom --json mailbox show`. */
int64_t mailbox_number(struct cluster *c, const char *mailbox, const char *path);
/* A counter of the first subscription in the first partition. */
int64_t subscription_number(struct cluster *c, const char *mailbox, const char *counter);

/* The state of the first partition. */
bool mailbox_is(struct cluster *c, const char *mailbox, const char *state);
/* How often the processes of all nodes were restarted. All nodes must run. */
int64_t count_restarts(struct cluster *c);

/* Waits until `mailroom explain` reports this reason. */
void expect_reason(struct cluster *c, const char *mailbox, const char *code);
/* Waits until `mailroom events` shows an event of this kind. */
void expect_event(struct cluster *c, const char *kind);

/* Starts a consumer that receives up to `count` messages and never settles them. After `count` messages, it
 * writes to the file "taken". */
pid_t start_holder(struct cluster *c, const char *mailbox, int count);

#define SHELL(c, code, ...)                                                                                  \
    do {                                                                                                     \
        int got_ = shell((c), __VA_ARGS__);                                                                  \
        cr_assert_eq(got_, (code), "exit %d, expected %d\nprinted: %.2000s\nerrors: %.2000s", got_, (code),  \
                     shell_output(), shell_errors());                                                        \
    } while (0)
#define EXPECT_OUTPUT(text) cr_assert_str_eq(shell_output(), (text), "printed: %.2000s", shell_output())
#define EXPECT_WORDS(words)                                                                                  \
    cr_assert(strstr(shell_output(), (words)), "'%s' is not in: %.2000s", (words), shell_output())
#define EXPECT_ERROR(words)                                                                                  \
    cr_assert(strstr(shell_errors(), (words)), "'%s' is not in: %s", (words), shell_errors())

#endif
