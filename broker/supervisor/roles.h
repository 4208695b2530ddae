// SPDX-License-Identifier: Apache-2.0
/*
 * Which process of the node has which role and which local socket, as the board says. Any thread of a child
 * may ask.
 *
 * The supervisor writes a child's pid to the board before it tells that child of any peer, and erases the pid
 * before the kernel may use it again. So a connection never waits for an announcement.
 */
#ifndef MAILROOM_SUPERVISOR_ROLES_H
#define MAILROOM_SUPERVISOR_ROLES_H

#include "supervisor/board.h"

void roles_path(const char *run, const char *role, unsigned index, uint32_t instance,
                char out[CHILD_PATH_BYTES]);

/* For child_open. Copies `run`. */
void roles_open(const struct board *board, const char *run);
/* A constant text: "amqp" also for an old process, "" for a process that is no child of this node. */
const char *roles_of(pid_t pid);
/* False: the socket at `path` is not that of this process. */
bool roles_may_listen(pid_t pid, const char *path);
/* The local socket of a running gateway, chosen modulo their number. False: none would accept the caller. */
bool roles_gateway_url(unsigned choice, char *out, size_t size);
/* The socket whose peer this thread has asked for last; -1: none. */
int roles_asked_socket(void);

#endif
