// SPDX-License-Identifier: Apache-2.0
/*
 * nng has one epoll descriptor for all its sockets, and no call that returns it. A forked child needs it to
 * close the sockets that are still connecting. The poller opens two descriptors, which get the lowest free
 * numbers, and /proc lists what it watches.
 */
#ifndef MAILROOM_WIRE_NNG_POLLER_H
#define MAILROOM_WIRE_NNG_POLLER_H

struct poller {
    int epoll_fd, event_fd; /* -1: not known */
};

/* The numbers that the poller would get now. Returns 0 or an errno value. */
int poller_guess(struct poller *out);
/* Starts nng, and checks the guess. Returns NULL, or why nng has not started. */
const char *poller_start(struct poller *guess);
/* For a forked child: it allocates no memory, and leaves the parent's poller as it is. */
void poller_close_sockets(int epoll_fd);

#endif
