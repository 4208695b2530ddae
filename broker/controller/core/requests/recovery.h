// SPDX-License-Identifier: Apache-2.0
/*
 * `mailbox recover` and its preview. A comparison asks the running copies of a mailbox's partitions what
 * their journals hold; any controller can make one. The leading controller then acts on it.
 */
#ifndef MAILROOM_CONTROLLER_RECOVERY_H
#define MAILROOM_CONTROLLER_RECOVERY_H

#include "cluster/liveness/best_copy.h"
#include "controller/core/requests/layer.h"

struct compared_partition {
    uint64_t id;
    struct copies copies;
    Mr__Unreadable unreadable; /* as its leader reports */
};

struct comparison {
    uint64_t number; /* of its InventoryAsk */
    usec_t deadline;
    size_t count;
    struct compared_partition partitions[]; /* by their numbers */
};

/* What an operator has asked for. A preview names only the mailbox. */
struct recovery_order {
    char mailbox[NAME_BYTES_MAX + 1];
    char node[NODE_NAME_BYTES_MAX + 1];
    bool allows_worse;             /* Recover even if another node has a better copy. */
    struct comparison *comparison; /* NULL: none is being made */
};

/* ---- comparison.c ---- */

/* Begins or continues r->comparison. True: it is complete, and has the replicas of the present records. */
bool comparison_take(struct controller *c, struct recovery_order *r, const struct metadata_mailbox *b,
                     bool lists_holes);
void comparison_on_inventory(struct shard_peer *s, const Mr__Inventory *m);
void comparison_end(struct recovery_order *r);

/* ---- recovery.c ---- */

/* Compares, and recovers if this controller leads. ERR_BUSY: call again. ERR_UNSAFE: no partition needs a
 * recovery, or one has a better copy; the others are recovered all the same. ERR_NOT_FOUND. */
enum err recovery_run(struct controller *c, struct recovery_order *r, struct err_detail *detail);
/* Only compares, and fills m->compared with message parts. ERR_BUSY: call again. ERR_NOT_FOUND. */
enum err recovery_preview(struct controller *c, struct recovery_order *r, Mr__Response *m,
                          struct err_detail *detail);

#endif
