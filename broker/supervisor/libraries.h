// SPDX-License-Identifier: Apache-2.0
/* Notices updates of shared libraries, after which an upgrade to the same binary has work to do. */
#ifndef MAILROOM_SUPERVISOR_LIBRARIES_H
#define MAILROOM_SUPERVISOR_LIBRARIES_H

#include <stdbool.h>

/* Returns whether this process runs code from a file that has since been replaced or deleted. */
bool libraries_replaced(void);

#endif
