// SPDX-License-Identifier: Apache-2.0
/* Copies that wait for room, by the reports of the shards that are to store them (usage.h). */
#ifndef MAILROOM_CLUSTER_WAITS_H
#define MAILROOM_CLUSTER_WAITS_H

#include "cluster/liveness/usage.h"

enum { WAITS_TEXT_BYTES = 384 };

struct node_waits {
    size_t count;
    const struct metadata_partition *largest; /* the one that names the most */
    uint64_t lacks_bytes;                     /* for all of them; 0: all lack memory */
    size_t optional;                          /* so many leave working room */
};

/* Whether to count the copy of this partition at this member. */
typedef bool waits_filter(const void *ctx, const struct metadata_partition *p, member_t member);

/* `u` and `filter` may be NULL. */
struct node_waits waits_of_node(const struct usage *u, const struct metadata *m, const struct node_info *n,
                                waits_filter *filter, const void *ctx);
/* Leaves out learners and standby copies. */
struct node_waits waits_of_voters(const struct usage *u, const struct metadata *m, const struct node_info *n);
/* Names the node, what it lacks, and the remedy. Returns `out`. */
const char *waits_describe(const struct node_waits *w, const struct metadata *m, const struct node_info *n,
                           char out[WAITS_TEXT_BYTES]);

#endif
