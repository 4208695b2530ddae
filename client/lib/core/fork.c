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
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "client/lib/core/host.h"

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

void fork_closes_nng(struct poller poller) {
    fork_hold();
    nng_poller = poller.epoll_fd;
    fork_closes(poller.epoll_fd, true);
    fork_closes(poller.event_fd, true);
    fork_release();
}

/* --- in the child ------------------------------------------------------------- */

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
            poller_close_sockets(nng_poller);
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
