// SPDX-License-Identifier: Apache-2.0
/* The library as a guest in the program's process: its threads, signals, cancellation, fork and dlclose. */
#ifndef MAILROOM_CLIENT_HOST_H
#define MAILROOM_CLIENT_HOST_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "client/include/mailroom.h"
#include "wire/nng/poller.h"

/* ---- host.c ---- */

/* MR_EIO: so little address space is left that a new client would run out of memory at once. */
int host_check_memory(mr_error *error);
/* Prepare the process for its first client; later calls do nothing. MR_EIO: it has no room for nng's threads
 * or descriptors now, and the call may be repeated. */
int host_start(mr_error *error);

/* Start a thread with a name and with all signals blocked except those of faults. Returns 0 or an errno
 * value. */
int thread_spawn(void *(*run)(void *), void *arg, pthread_t *thread);
/* The same with the caller's signal mask, for the program's jobs: the commands that they start inherit it. */
int thread_spawn_for_program(void *(*run)(void *), void *arg, pthread_t *thread);

/* pthread_cancel has no effect between these two calls, which nest. The client's lock and each wait use them.
 * A public function that reaches another cancellation point (close, poll, getrandom, a callback) begins with
 * NO_CANCEL, which lasts until the end of its block. */
int cancel_hold(void);
void cancel_release(const int *unused);
#define NO_CANCEL __attribute__((cleanup(cancel_release), unused)) const int cancel_held = cancel_hold()

/* A copy of `path` that names the same file after chdir. Free it. */
char *path_absolute(const char *path);

/* ---- fork.c ---- */

/* Set in a child that was forked after fork_watch. Calling getpid() in each function instead would cost more
 * than the rest of a publish. */
extern atomic_bool forked;
void fork_watch(void);

/* No fork happens between these two calls. Do not take a client's lock between them. */
void fork_hold(void);
void fork_release(void);
/* Whether a forked child closes this descriptor; -1 is ignored. Call it between the two calls above, together
 * with the call that opens or closes the descriptor. */
void fork_closes(int fd, bool closes);
/* A forked child closes this socket or file if it is still open then; -1 is ignored. For what someone else
 * closes. Call it outside the two calls above. */
void fork_closes_file(int fd);
/* A forked child closes nng's poller and the sockets that it watches. */
void fork_closes_nng(struct poller poller);

#endif
