// SPDX-License-Identifier: Apache-2.0
/* Describes the memory that a virtual host holds on a node, alike in the log and in `explain`. */
#ifndef MAILROOM_WIRE_VHOST_MEMORY_H
#define MAILROOM_WIRE_VHOST_MEMORY_H

#include "wire/frames.h"

enum { VHOST_MEMORY_TEXT_BYTES = 512 };

/* Returns `out`: "virtual host 'a' holds 12MiB on node n1 (messages 2MiB, ...)". */
const char *vhost_memory_text(const Mr__VhostMemory *m, const char *node, char out[VHOST_MEMORY_TEXT_BYTES]);
/* How to free the largest part: a sentence without its full stop. */
const char *vhost_memory_advice(const Mr__VhostMemory *m);

#endif
