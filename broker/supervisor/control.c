// SPDX-License-Identifier: Apache-2.0
#include "supervisor/control.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { HEAD_BYTES = offsetof(struct control_message, hello) };

bool control_pair(int ends[2]) {
    return socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) == 0;
}

union descriptor_space {
    struct cmsghdr align;
    char bytes[CMSG_SPACE(sizeof(struct ucred)) + CMSG_SPACE(sizeof(int))];
};

static enum control_result result_of_errno(void) {
    return errno == EAGAIN || errno == EINTR || errno == ENOBUFS ? CONTROL_AGAIN : CONTROL_GONE;
}

enum control_result control_send(int fd, struct control_message *m, enum control_kind kind, uint32_t size,
                                 int attached) {
    m->version = CONTROL_VERSION;
    m->kind = (uint16_t)kind;
    m->size = size;
    struct iovec iov = {m, HEAD_BYTES + size};
    union descriptor_space space = {0};
    struct msghdr h = {.msg_iov = &iov, .msg_iovlen = 1};
    if (attached >= 0) {
        h.msg_control = space.bytes;
        h.msg_controllen = CMSG_SPACE(sizeof attached);
        struct cmsghdr *c = CMSG_FIRSTHDR(&h);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(sizeof attached);
        memcpy(CMSG_DATA(c), &attached, sizeof attached);
    }
    return sendmsg(fd, &h, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? result_of_errno() : CONTROL_DONE;
}

/* Of several descriptors, only the last one stays open. */
static void read_attachments(struct msghdr *h, int *attached, pid_t *sender) {
    struct ucred from = {0};
    *attached = -1;
    for (struct cmsghdr *c = CMSG_FIRSTHDR(h); c; c = CMSG_NXTHDR(h, c)) {
        if (c->cmsg_type == SCM_CREDENTIALS)
            memcpy(&from, CMSG_DATA(c), sizeof from);
        for (size_t at = 0; c->cmsg_type == SCM_RIGHTS && CMSG_LEN(at) < c->cmsg_len; at += sizeof(int)) {
            if (*attached >= 0)
                close(*attached);
            memcpy(attached, CMSG_DATA(c) + at, sizeof(int));
        }
    }
    *sender = from.pid;
}

enum control_result control_receive(int fd, struct control_message *m, int *attached) {
    return control_receive_from(fd, m, attached, &(pid_t){0});
}

enum control_result control_receive_from(int fd, struct control_message *m, int *attached, pid_t *sender) {
    for (;;) {
        memset(m, 0, sizeof *m);
        struct iovec iov = {m, sizeof *m};
        union descriptor_space space;
        struct msghdr h = {.msg_iov = &iov,
                           .msg_iovlen = 1,
                           .msg_control = space.bytes,
                           .msg_controllen = sizeof space.bytes};
        ssize_t n = recvmsg(fd, &h, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            return n < 0 ? result_of_errno() : CONTROL_GONE;
        read_attachments(&h, attached, sender);
        if (n >= HEAD_BYTES)
            return CONTROL_DONE;
        if (*attached >= 0)
            close(*attached);
    }
}
