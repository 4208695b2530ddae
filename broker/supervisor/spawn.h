// SPDX-License-Identifier: Apache-2.0
/* Starts a child: fork and exec of the running binary. Call it on the supervisor's main thread only,
 * because the parent-death signal is tied to the thread that forked. */
#ifndef MAILROOM_SUPERVISOR_SPAWN_H
#define MAILROOM_SUPERVISOR_SPAWN_H

#include <stdbool.h>
#include <sys/types.h>

struct spawn {
    int binary; /* descriptor of the binary to run */
    const char *role;
    unsigned index;
    /* descriptors for the child, -1: none; see CONTROL_FD_* */
    int control;
    int config;
    int counters;
    int board;
    int lock;
    int keys;
};

/* Returns the pid; -1: see errno. The child has an empty signal mask and default handlers, and dies
 * with the caller. If exec fails, it exits with 127. */
pid_t spawn_child(const struct spawn *s);

/* A descriptor of the running binary, which stays the same if the file is replaced. */
int spawn_open_binary(void);

/* Replaces this process with the program of that descriptor. Returns only after an error: see errno. */
void spawn_exec(int binary, char *const *arguments);

/* Sealed (fixed-size) shared memory of zeros; -1: see errno. */
int spawn_memory(const char *name, size_t size);

/* Another descriptor of it, for processes that must not write. */
int spawn_read_only(int memory);

#endif
