// SPDX-License-Identifier: Apache-2.0
/*
 * The one rule by which advice and `mailbox recover` compare the copies of a partition: the best copy lacks
 * the fewest entries of the newest log. A copy lacks what follows its end, its holes, and what a lost
 * checkpoint stood for. Pure.
 */
#ifndef MAILROOM_CLUSTER_BEST_COPY_H
#define MAILROOM_CLUSTER_BEST_COPY_H

#include "cluster/metadata/metadata.h"

enum copy_answer {
    COPY_DOWN,
    COPY_SILENT, /* it runs, but has not answered */
    COPY_KNOWN
};

/* The fields after `answer` are those of InventoryLog and LogHealth in proto/peer.proto. */
struct copy_facts {
    member_t member;
    enum copy_answer answer;
    bool damaged, idle, holes_last, stands; /* idle: it is known not to lead */
    uint64_t last_epoch, last_index, lost_to, holes;
    uint64_t *first_holes, *hole_epochs;
    size_t first_holes_count;
};

struct copies {
    struct replica_record record;
    struct copy_facts *items; /* the replicas first, then learners and the standby copy */
    size_t replicas, count;
};

const struct copy_facts *copies_find(const struct copies *all, member_t member); /* NULL: none */
/* A lower bound, for a known copy. */
uint64_t copies_lacks(const struct copies *all, const struct copy_facts *copy);
/* NULL: no replica is known to have entries. */
const struct copy_facts *copies_best(const struct copies *all);
/* A running replica that has more than this copy, or may have; NULL: none. */
const struct copy_facts *copies_better(const struct copies *all, const struct copy_facts *copy);
/* A running copy that may be able to read this entry; NULL: none. epoch: the entry's, or 0 if that is lost.
 */
const struct copy_facts *copies_supplier(const struct copies *all, uint64_t index, uint64_t epoch);

#endif
