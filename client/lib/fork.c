// SPDX-License-Identifier: Apache-2.0
/*
 * A forked child has neither the client's threads nor nng's, so it cannot use the library. It closes the
 * library's descriptors: otherwise a connection would outlive the parent, and keep its messages from other
 * consumers. The child only calls close, because shutdown and epoll_ctl would also affect the parent.
 *
 * nng opens a socket on one of its threads, and the library learns its number when it is connected. A socket
 * that is still connecting is found in the list that /proc has of nng's poller.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "client/lib/host.h"

atomic_bool forked;
static atomic_bool watched;

struct owned {
    bool closes;
    dev_t device; /* with an inode: only while the descriptor is still this file */
    ino_t inode;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct owned *owned; /* by descriptor */
static size_t owned_capacity;
static int nng_poller = -1;

void fork_hold(void) {
    cancel_hold();
    pthread_mutex_lock(&lock);
}

void fork_release(void) {
    pthread_mutex_unlock(&lock);
    cancel_release(NULL);
}

void fork_closes(int fd, bool closes) {
    size_t before = owned_capacity;
    if (fd < 0)
        return;
    xgrow(&owned, &owned_capacity, (size_t)fd + 1, sizeof *owned);
    memset(owned + before, 0, (owned_capacity - before) * sizeof *owned);
    owned[fd] = (struct owned){.closes = closes};
}

void fork_closes_file(int fd) {
    struct stat st;
    if (fd < 0 || fstat(fd, &st) != 0)
        return;
    fork_hold();
    fork_closes(fd, true);
    owned[fd].device = st.st_dev;
    owned[fd].inode = st.st_ino;
    fork_release();
}

/* --- nng's poller ------------------------------------------------------------- */

struct polled { /* a line "tfd: 7 events: 19 data: 0 pos:0 ino:3f2a sdev:8", see proc(5) */
    int fd;
    unsigned long long data, inode;
};

static unsigned long long number_after(const char *line, const char *name, int base) {
    const char *at = strstr(line, name);
    return at ? strtoull(at + strlen(name), NULL, base) : 0;
}

/* Visit what an epoll descriptor watches; nothing without /proc. It allocates no memory. */
static void polled_each(int epoll_fd, void (*visit)(const struct polled *p, void *ctx), void *ctx) {
    char text[1024];
    snprintf(text, sizeof text, "/proc/self/fdinfo/%d", epoll_fd);
    int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    size_t kept = 0;
    for (ssize_t n; (n = read(fd, text + kept, sizeof text - 1 - kept)) > 0;) {
        char *line = text;
        text[kept + (size_t)n] = 0;
        for (char *end; (end = strchr(line, '\n')); line = end + 1) {
            *end = 0;
            if (strncmp(line, "tfd:", 4) == 0)
                visit(&(struct polled){(int)number_after(line, "tfd:", 10), number_after(line, "data:", 16),
                                       number_after(line, "ino:", 16)},
                      ctx);
        }
        kept = strlen(line);
        memmove(text, line, kept);
    }
    close(fd);
}

struct guess {
    int event_fd;
    unsigned matches, others;
};

static void guess_check(const struct polled *p, void *ctx) {
    struct guess *g = ctx;
    if (p->fd == g->event_fd && p->data == 0)
        g->matches++;
    else
        g->others++;
}

/* Another thread may have taken the numbers, or the program had started nng itself. A new poller of nng
 * watches only its eventfd, with NULL as data. */
void fork_closes_nng(int epoll_fd, int event_fd) {
    struct guess g = {.event_fd = event_fd};
    polled_each(epoll_fd, guess_check, &g);
    if (g.matches != 1 || g.others != 0)
        return;
    fork_hold();
    nng_poller = epoll_fd;
    fork_closes(epoll_fd, true);
    fork_closes(event_fd, true);
    fork_release();
}

/* --- in the child ------------------------------------------------------------- */

/* The parent continues to change the list, so a number counts only if it is the same socket here. */
static void socket_close(const struct polled *p, void *ctx) {
    struct stat st;
    if (fstat(p->fd, &st) == 0 && S_ISSOCK(st.st_mode) && st.st_ino == p->inode)
        close(p->fd);
}

static bool is_owned(int fd) {
    const struct owned *o = &owned[fd];
    struct stat st;
    return o->closes &&
           (!o->inode || (fstat(fd, &st) == 0 && st.st_dev == o->device && st.st_ino == o->inode));
}

static void on_forked(void) {
    int saved = errno;
    /* In a child of the child, the numbers are the program's. */
    if (atomic_load(&watched) && !atomic_exchange(&forked, true)) {
        for (size_t fd = 0; fd < owned_capacity; fd++)
            if (is_owned((int)fd) && (int)fd != nng_poller)
                close((int)fd);
        if (nng_poller >= 0) {
            polled_each(nng_poller, socket_close, NULL);
            close(nng_poller);
        }
    }
    fork_release();
    errno = saved;
}

/* Handlers that are added later run before ours in fork, and after ours when it returns. So those of the
 * program may use the library. */
__attribute__((constructor(101))) static void handlers_add(void) {
    CHECK(pthread_atfork(fork_hold, fork_release, on_forked) == 0);
}

void fork_watch(void) {
    atomic_store(&watched, true);
}
