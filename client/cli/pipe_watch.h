// SPDX-License-Identifier: Apache-2.0
/* Finds out when the reader of standard output has taken all that was written to it. */
#ifndef MAILROOM_CLI_PIPE_WATCH_H
#define MAILROOM_CLI_PIPE_WATCH_H

#include <stdbool.h>

struct pipe_watch {
    bool is_open;
    int events;     /* an epoll descriptor */
    int pipe_bytes; /* the size that the pipe had; 0: the output is a socket */
};

/* Opens the watch if standard output is a pipe, a FIFO or a local socket. The descriptor `interrupts` is
 * readable when a wait shall end. False, with errno: the output needs a watch, but cannot have one. */
bool pipe_watch_open(struct pipe_watch *w, int interrupts);
/* Waits for as long as the reader takes. False, with errno: the reader has left (EPIPE), or the wait was
 * interrupted (EINTR). */
bool pipe_watch_await_reader(const struct pipe_watch *w);
void pipe_watch_close(const struct pipe_watch *w);

#endif
