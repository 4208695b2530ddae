// SPDX-License-Identifier: Apache-2.0
/*
 * The node's own processes, from the supervisor's board, shared memory and /proc. This needs no reply
 * from them, so it works even if they hang.
 */
#ifndef MAILROOM_ADMIN_PROCESSES_H
#define MAILROOM_ADMIN_PROCESSES_H

#include "admin/metrics/metrics.h"
#include "base/units.h"
#include "supervisor/board.h"
#include "supervisor/child.h"

struct processes {
    const struct child *child;
    struct board_view board;
};

/* List all processes; returns their number. Strings and segments are valid until the next child_next. */
size_t processes_list(struct processes *p, struct metrics_process out[TREE_CHILDREN_MAX]);

#endif
