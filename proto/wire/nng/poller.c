// SPDX-License-Identifier: Apache-2.0
#include "wire/nng/poller.h"

#include <errno.h>
#include <fcntl.h>
#include <nng/nng.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <unistd.h>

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
    for (ssize_t n; kept < sizeof text - 1 && (n = read(fd, text + kept, sizeof text - 1 - kept)) > 0;) {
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

int poller_guess(struct poller *out) {
    out->epoll_fd = eventfd(0, EFD_CLOEXEC);
    if (out->epoll_fd < 0)
        return errno;
    out->event_fd = eventfd(0, EFD_CLOEXEC);
    int cause = out->event_fd < 0 ? errno : 0;
    close(out->epoll_fd);
    if (!cause)
        close(out->event_fd);
    return cause;
}

/* Another thread may have taken the numbers, or the program had started nng itself. A new poller of nng
 * watches only its eventfd, with NULL as data. */
const char *poller_start(struct poller *guess) {
    nng_aio *aio;
    int rc = nng_aio_alloc(&aio, NULL, NULL);
    if (rc != 0)
        return nng_strerror(rc);
    nng_aio_free(aio);
    struct guess g = {.event_fd = guess->event_fd};
    polled_each(guess->epoll_fd, guess_check, &g);
    if (g.matches != 1 || g.others != 0)
        *guess = (struct poller){-1, -1};
    return NULL;
}

/* The parent continues to change the list, so a number counts only if it is the same socket here. */
static void socket_close(const struct polled *p, void *ctx) {
    struct stat st;
    if (fstat(p->fd, &st) == 0 && S_ISSOCK(st.st_mode) && st.st_ino == p->inode)
        close(p->fd);
}

void poller_close_sockets(int epoll_fd) {
    polled_each(epoll_fd, socket_close, NULL);
}
