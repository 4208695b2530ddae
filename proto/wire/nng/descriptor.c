// SPDX-License-Identifier: Apache-2.0
#include "wire/nng/descriptor.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "wire/local.h"
#include "wire/loop_private.h"

/* A new descriptor gets the lowest free number, so all below it are open, except those closed since. */
enum { NEAR_PROBES = 16, PROBES_MAX = 4096, CLOSED_MAX = 1024 };

struct ends {
    nng_sockaddr here, there;
    uint64_t pid; /* of a local socket's peer */
};

union address {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
    struct sockaddr_un local;
};

static bool same_address(const union address *a, const nng_sockaddr *b) {
    switch (b->s_family) {
    case NNG_AF_INET:
        return a->any.sa_family == AF_INET && a->four.sin_port == b->s_in.sa_port &&
               a->four.sin_addr.s_addr == b->s_in.sa_addr;
    case NNG_AF_INET6:
        return a->any.sa_family == AF_INET6 && a->six.sin6_port == b->s_in6.sa_port &&
               memcmp(&a->six.sin6_addr, b->s_in6.sa_addr, sizeof a->six.sin6_addr) == 0;
    case NNG_AF_IPC:
        return a->any.sa_family == AF_UNIX &&
               strncmp(a->local.sun_path, b->s_ipc.sa_path, sizeof a->local.sun_path) == 0;
    default:
        return false;
    }
}

static bool has_ends(int fd, const struct ends *ends, unsigned *closed) {
    union address here = {.local = {0}}, there = {.local = {0}};
    struct ucred peer = {0};
    socklen_t here_size = sizeof here, there_size = sizeof there, peer_size = sizeof peer;
    if (getpeername(fd, &there.any, &there_size) != 0) {
        *closed += errno == EBADF;
        return false;
    }
    if (getsockname(fd, &here.any, &here_size) != 0)
        return false;
    if (ends->there.s_family != NNG_AF_IPC)
        return same_address(&here, &ends->here) && same_address(&there, &ends->there);
    /* nng gives the listener's path for both ends */
    return (same_address(&here, &ends->there) || same_address(&there, &ends->there)) &&
           getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &peer_size) == 0 && (uint64_t)peer.pid == ends->pid;
}

/* Two addresses identify a TCP connection. Several local ones can have the same path and peer, so a match
 * counts only if it is the only one. */
static int search(const struct loop *loop, const struct ends *ends, int from, unsigned probes) {
    int found = -1;
    unsigned closed = 0;
    for (int fd = from; closed < CLOSED_MAX; fd++) {
        if (loop_watches(loop, fd))
            continue;
        if (probes-- == 0)
            return -1;
        if (!has_ends(fd, ends, &closed))
            continue;
        if (ends->there.s_family != NNG_AF_IPC)
            return fd;
        if (found >= 0)
            return -1;
        found = fd;
    }
    return found;
}

int descriptor_next(const struct loop *loop) {
    int fd = fcntl(loop->inbox_fd, F_DUPFD_CLOEXEC, 0);
    if (fd < 0)
        return 0;
    close(fd);
    return fd;
}

int descriptor_find(const struct loop *loop, nng_stream *stream, int guess) {
    struct ends ends = {0};
    if (nng_stream_get_addr(stream, NNG_OPT_LOCADDR, &ends.here) != 0 ||
        nng_stream_get_addr(stream, NNG_OPT_REMADDR, &ends.there) != 0)
        return -1;
    bool local = ends.there.s_family == NNG_AF_IPC;
    if (local && nng_stream_get_uint64(stream, NNG_OPT_IPC_PEER_PID, &ends.pid) != 0)
        return -1;
    if (local && local_node) /* nng has just asked this socket for its peer */
        return local_node->asked_socket();
    int fd = guess && !local ? search(loop, &ends, guess, NEAR_PROBES) : -1;
    return fd >= 0 ? fd : search(loop, &ends, 0, PROBES_MAX);
}
