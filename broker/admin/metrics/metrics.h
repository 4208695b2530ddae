// SPDX-License-Identifier: Apache-2.0
/*
 * The counters of several processes as Prometheus text: each metric once with HELP and TYPE, and one
 * line per process. The gateway's `sessions_opened` looks like this:
 *
 *   # HELP mailroom_sessions_opened_total client connections opened
 *   # TYPE mailroom_sessions_opened_total counter
 *   mailroom_sessions_opened_total{role="gateway",index="0"} 12
 *
 * Invariants:
 * - The values come from the supervisor's board, shared memory and /proc. No process is asked, so they are
 *   available even if one hangs.
 * - The functions metrics_* are pure: segments in, text out.
 */
#ifndef MAILROOM_ADMIN_METRICS_H
#define MAILROOM_ADMIN_METRICS_H

#include <stdbool.h>
#include <stdint.h>

#include "config/first_end.h"
#include "front/text.h"
#include "supervisor/board.h"
#include "supervisor/child.h"

/* A process of this node. */
struct metrics_process {
    const char *role;
    unsigned index;
    const void *segment; /* base/counters.h; NULL: not available now */
    bool ready;          /* and responds */
    bool settled;        /* has caught up after its start */
    const char *state;   /* of board.h: "ready" */
    const char *version;
    int pid; /* 0: not running */
    unsigned restarts;
    double started;        /* seconds since 1970; 0: not running */
    double cpu_seconds;    /* used so far */
    uint64_t memory_bytes; /* resident */
};

/* Write HELP and TYPE; type: "counter", "gauge" or "histogram". */
void metrics_head(struct text *out, const char *name, const char *type, const char *help);

/* Also reads segments of other releases: metrics are matched by name. */
void metrics_counters(struct text *out, const struct metrics_process *processes, size_t count);
void metrics_processes(struct text *out, const struct metrics_process *processes, size_t count);
/* file: needs no escaping. until: seconds since 1970. */
void metrics_certificates(struct text *out, const struct first_ends *ends);

/* ---- the node's own processes; for the loop's thread ---- */

/* Median and 99th percentile, in seconds; NAN: no data. */
struct latencies {
    double receipt[2], delivery[2];
};

/* The result lasts as long as the process. */
struct processes *processes_new(const struct child *child);
/* List all processes; returns their number. Strings and segments are valid until the next child_next. */
size_t processes_list(struct processes *p, struct metrics_process out[TREE_CHILDREN_MAX]);
/* Returns the latencies since the last call. */
struct latencies processes_latencies(struct processes *p);

#endif
