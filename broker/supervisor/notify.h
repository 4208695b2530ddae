// SPDX-License-Identifier: Apache-2.0
/* Report the node's state to the init system if it wants that (systemd's Type=notify: a datagram to
 * $NOTIFY_SOCKET). state: "READY=1", "STOPPING=1". */
#ifndef MAILROOM_SUPERVISOR_NOTIFY_H
#define MAILROOM_SUPERVISOR_NOTIFY_H

#include <stdbool.h>

/* Never waits. False: the socket is full, so the call may succeed later. */
bool notify_init_system(const char *state);

#endif
