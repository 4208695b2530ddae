// SPDX-License-Identifier: Apache-2.0
/*
 * The kernel counts the unread bytes, and wakes a writer when room appears. A pipe is shrunk to one page,
 * because such a pipe has room only when it is empty. A local socket wakes its writer for each write that
 * was read.
 */
#include "client/cli/pipe_watch.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sockios.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/minmax.h"

enum { LOOK_AGAIN_MS = 100 }; /* no event comes if the reader has enlarged the pipe */

bool pipe_watch_open(struct pipe_watch *w, int interrupts) {
    int domain = AF_UNSPEC;
    getsockopt(STDOUT_FILENO, SOL_SOCKET, SO_DOMAIN, &domain, &(socklen_t){sizeof domain});
    int pipe_bytes = fcntl(STDOUT_FILENO, F_GETPIPE_SZ);
    if (pipe_bytes <= 0 && domain != AF_UNIX)
        return true;
    *w = (struct pipe_watch){true, epoll_create1(EPOLL_CLOEXEC), MAX(pipe_bytes, 0)};
    if (w->events < 0)
        return false;
    struct epoll_event room = {.events = EPOLLOUT | EPOLLET}, interrupt = {.events = EPOLLIN};
    fcntl(STDOUT_FILENO, F_SETPIPE_SZ, 1);
    return epoll_ctl(w->events, EPOLL_CTL_ADD, STDOUT_FILENO, &room) == 0 &&
           epoll_ctl(w->events, EPOLL_CTL_ADD, interrupts, &interrupt) == 0;
}

static bool is_taken(const struct pipe_watch *w) {
    int unread = 0;
    ioctl(STDOUT_FILENO, w->pipe_bytes ? FIONREAD : SIOCOUTQ, &unread);
    if (w->pipe_bytes)
        return unread == 0;
    /* A socket counts the memory of its buffers, and 1 while it wakes the writer. A reader that leaves
     * discards its unread bytes, which shows as an error. */
    struct pollfd output = {.fd = STDOUT_FILENO};
    return unread <= 1 && poll(&output, 1, 0) >= 0 && !(output.revents & POLLERR);
}

bool pipe_watch_await_reader(const struct pipe_watch *w) {
    uint32_t seen = 0;
    while (!is_taken(w)) {
        if (seen & (EPOLLIN | EPOLLERR | EPOLLHUP)) {
            errno = seen & EPOLLIN ? EINTR : EPIPE;
            return false;
        }
        struct epoll_event event = {0};
        if (epoll_wait(w->events, &event, 1, LOOK_AGAIN_MS) == 0)
            fcntl(STDOUT_FILENO, F_SETPIPE_SZ, 1);
        seen = event.events;
    }
    return true;
}

void pipe_watch_close(const struct pipe_watch *w) {
    if (w->pipe_bytes) /* later commands may write to the same pipe */
        fcntl(STDOUT_FILENO, F_SETPIPE_SZ, w->pipe_bytes);
    if (w->is_open)
        close(w->events);
}
