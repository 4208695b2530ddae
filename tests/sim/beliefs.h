// SPDX-License-Identifier: Apache-2.0
/* The invariant `believed`: while no fault begins or ends, a node may hold a wrong belief only for a time. */
#ifndef MAILROOM_SIM_BELIEFS_H
#define MAILROOM_SIM_BELIEFS_H

#include "truth.h"

void beliefs_start(struct sim *s);
/* No node holds a wrong belief now, not even one that it still has time to correct. */
bool beliefs_are_right(struct sim *s, char *reason, size_t size);

/* ---- for the comparisons ---- */

enum { BELIEF_TEXT_BYTES = 120 };

/* One look at a node whose controller runs. */
struct inquiry {
    struct sim *sim;
    int node;
    bool is_cut_off;                 /* truth_is_cut_off */
    struct process *leader;          /* truth_controller_for; NULL also while random faults go on */
    const struct metadata *metadata; /* of `leader` */
    char mistake[BELIEF_TEXT_BYTES]; /* the first one that was found; "": none */
};

/* The other node is connected with this one and with the leading controller. */
bool beliefs_is_partner(const struct inquiry *q, int other);
/* Notes a wrong belief. Its time runs for as long as its text stays the same. */
void beliefs_mistake(struct inquiry *q, const char *format, ...) __attribute__((format(printf, 2, 3)));

#define PARTITIONS_EACH(metadata, p)                                                                         \
    for (const struct metadata_partition *p = metadata_partition_next(metadata, 0); p;                       \
         p = metadata_partition_next(metadata, p->id))

/* beliefs_controller.c */
void compare_former_controller(struct inquiry *q);
void compare_isolation(struct inquiry *q);
void compare_isolation_event(struct inquiry *q);
void compare_controller(struct inquiry *q);
void compare_peers(struct inquiry *q);
void compare_readiness(struct inquiry *q);

/* beliefs_copies.c */
void compare_copies(struct inquiry *q);

/* beliefs_partitions.c */
void compare_clients(struct inquiry *q);
void compare_gateway(struct inquiry *q);
void compare_shards(struct inquiry *q);

#endif
