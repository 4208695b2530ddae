// SPDX-License-Identifier: Apache-2.0
/*
 * Preloaded into tests and the programs they start: stops threads at random around system calls, as a busy
 * machine does now and then. Races between threads and processes then show in a few runs, not in thousands.
 */
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    CALLS_PER_STALL = 8,
    LENGTHS = 8,     /* a stall takes 1, 2, 4, ... or 128 ms */
    RUNS_LONGER = 6, /* then the thread runs undisturbed, this many times as long */
    NS_PER_MS = 1000000
};

static void stall(void) {
    static _Thread_local uint64_t state, runs_until;
    struct timespec t;
    int saved = errno;
    clock_gettime(CLOCK_MONOTONIC, &t);
    uint64_t now = (uint64_t)t.tv_sec * 1000 * NS_PER_MS + (uint64_t)t.tv_nsec;
    state = (state + now) * 6364136223846793005u;
    if (now >= runs_until && (state >> 40) % CALLS_PER_STALL == 0) {
        long length = (long)NS_PER_MS << (state >> 56) % LENGTHS;
        nanosleep(&(struct timespec){.tv_nsec = length}, NULL);
        runs_until = now + (uint64_t)length * (1 + RUNS_LONGER);
    }
    errno = saved;
}

#define STALLED(type, name, parameters, ...)                                                                 \
    __attribute__((visibility("default"))) type name parameters {                                            \
        static void *_Atomic found;                                                                          \
        if (!found)                                                                                          \
            found = dlsym(RTLD_NEXT, #name);                                                                 \
        __typeof__(&(name)) real = (__typeof__(&(name)))atomic_load(&found);                                 \
        stall();                                                                                             \
        type result = real(__VA_ARGS__);                                                                     \
        stall();                                                                                             \
        return result;                                                                                       \
    }

STALLED(int, accept4, (int fd, __SOCKADDR_ARG to, socklen_t *size, int flags), fd, to, size, flags)
STALLED(int, close, (int fd), fd)
STALLED(int, connect, (int fd, __CONST_SOCKADDR_ARG to, socklen_t size), fd, to, size)
STALLED(int, epoll_wait, (int fd, struct epoll_event *events, int count, int ms), fd, events, count, ms)
STALLED(int, fdatasync, (int fd), fd)
STALLED(int, fsync, (int fd), fd)
STALLED(int, kill, (pid_t pid, int number), pid, number)
STALLED(int, listen, (int fd, int queue), fd, queue)
STALLED(int, poll, (struct pollfd * fds, nfds_t count, int ms), fds, count, ms)
STALLED(int, rename, (const char *from, const char *to), from, to)
STALLED(int, shutdown, (int fd, int how), fd, how)
STALLED(int, unlink, (const char *path), path)
STALLED(pid_t, waitpid, (pid_t pid, int *status, int flags), pid, status, flags)
STALLED(ssize_t, send, (int fd, const void *data, size_t size, int flags), fd, data, size, flags)
STALLED(ssize_t, sendmsg, (int fd, const struct msghdr *message, int flags), fd, message, flags)
STALLED(ssize_t, write, (int fd, const void *data, size_t size), fd, data, size)
STALLED(ssize_t, writev, (int fd, const struct iovec *parts, int count), fd, parts, count)
