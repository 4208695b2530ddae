// SPDX-License-Identifier: Apache-2.0
/*
 * Local sockets have no certificates. The kernel names the process at the other end, and a node knows the
 * role of each of its processes (supervisor/roles.h describes these calls). A dialled link opens only if the
 * right process listens. For an accepted link, its owner checks link_role.
 */
#ifndef MAILROOM_WIRE_LOCAL_H
#define MAILROOM_WIRE_LOCAL_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct link;

struct local_node {
    const char *(*role_of)(pid_t pid);
    bool (*may_listen)(pid_t pid, const char *path);
    bool (*gateway_url)(unsigned choice, char *out, size_t size);
    int (*asked_socket)(void);
};

/* Set it before the first link. NULL: this process belongs to no node, and checks no peer. */
extern const struct local_node *local_node;

/* The role that the peer's process had when the link was accepted; "": none. NULL: the link is dialled or not
 * local, or there is no local_node. */
const char *link_role(const struct link *link);
/* Replaces the text of link_peer. */
void link_name_peer(struct link *link, const char *text);

#endif
