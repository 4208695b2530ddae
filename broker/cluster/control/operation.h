// SPDX-License-Identifier: Apache-2.0
/*
 * Requests of operators that take time: draining, resuming or removing a node, switching sites, and changing
 * the number of a mailbox's replicas. An operation's id is the index of the command that started it. Its
 * progress is computed from the metadata. So it continues when another controller leads, and any controller
 * can report it.
 *
 * Pure.
 */
#ifndef MAILROOM_CLUSTER_OPERATION_H
#define MAILROOM_CLUSTER_OPERATION_H

#include "cluster/liveness/detector.h"
#include "cluster/metadata/metadata.h"

enum operation_state { OPERATION_RUNNING, OPERATION_DONE, OPERATION_FAILED };
/* "running", "done", "failed". */
const char *operation_state_name(enum operation_state s);

enum { OPERATION_TEXT_BYTES = 512, DOWN_NAMES_BYTES = 2 * NODE_NAME_BYTES_MAX };

struct operation {
    uint64_t id;
    enum operation_state state;
    char text[OPERATION_TEXT_BYTES]; /* for people: the progress */
};

/* The data from which the progress is computed. */
struct operation_view {
    const struct metadata *m;
    const struct detector *d;
    const struct replica_set *voters; /* of the metadata group */
    member_t leader;                  /* of that group; 0: unknown */
    const struct usage *usage;        /* may be NULL */
};

/* FAILED: another operation has replaced it. False: this controller has not applied its command yet. */
bool operation_find(const struct operation_view *v, uint64_t id, struct operation *out);
/* List the running operations, at most max; returns their number. */
size_t operation_running(const struct operation_view *v, struct operation *out, size_t max);

struct down_nodes {
    size_t count;
    char names[DOWN_NAMES_BYTES]; /* "n2, n4"; ends with ", ..." if not all fit */
};
/* The dead nodes of the away site or of the home site (sites.h). `except` may be NULL. */
struct down_nodes operation_down_nodes(const struct metadata *m, const struct detector *d, bool away,
                                       const struct metadata_node *except);

#endif
