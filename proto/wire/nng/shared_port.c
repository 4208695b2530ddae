// SPDX-License-Identifier: Apache-2.0
#include "wire/nng/shared_port.h"

#include <stdbool.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool shared;

void ports_share(void) {
    shared = true;
}

int bind_shared(int fd, const struct sockaddr *address, socklen_t size) __asm__("bind");

__attribute__((visibility("default"))) int bind_shared(int fd, const struct sockaddr *address,
                                                       socklen_t size) {
    const int on = 1;
    if (shared && address->sa_family != AF_UNIX &&
        setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on) != 0)
        return -1;
    return (int)syscall(SYS_bind, fd, address, size);
}
