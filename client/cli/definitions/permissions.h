// SPDX-License-Identifier: Apache-2.0
/* The patterns of rights that stand for a regular expression in RabbitMQ's permissions. Pure. */
#ifndef MAILROOM_CLI_PERMISSIONS_H
#define MAILROOM_CLI_PERMISSIONS_H

#include <stdbool.h>
#include <stddef.h>

#include "base/settings.h"

enum { PERMISSION_PATTERNS_MAX = 8 };

struct permission {
    size_t count; /* 0: it allows nothing */
    char patterns[PERMISSION_PATTERNS_MAX][NAME_BYTES_MAX + 1];
};

/* Reads names, ".*", anchors, alternatives and groups. A lone "." counts as a dot, so the patterns never
 * allow more than the expression. prefix: begins each pattern. False: the expression needs more than that. */
bool permission_read(const char *expression, const char *prefix, struct permission *out);

#endif
