// SPDX-License-Identifier: Apache-2.0
/*
 * Measures the loops of gateways, shards and amqp processes, and pins their threads as core_rule.h decides.
 * The supervisor does this, because a loop that starves on its core could not release itself.
 */
#ifndef MAILROOM_SUPERVISOR_SHARED_CORE_H
#define MAILROOM_SUPERVISOR_SHARED_CORE_H

#include <sched.h>

#include "supervisor/core_rule.h"
#include "supervisor/tree.h"

struct supervisor;

struct measured_loop {
    pid_t pid;
    int schedstat; /* a descriptor of that file in /proc */
    bool pinned;
    struct core_sample total;
};

/* Initially zeroed. */
struct shared_core {
    struct core_rule rule;
    struct measured_loop loops[TREE_CHILDREN_MAX];
    unsigned count; /* 0 while the rule rests */
    usec_t sampled_at;
    unsigned idle_ticks[CPU_SETSIZE]; /* of each core, when the watching began */
    cpu_set_t core;                   /* to which the loops are pinned; empty: they are not */
};

void shared_core_traffic(struct supervisor *s); /* for CONTROL_TRAFFIC */
/* Once per turn, and by shared_core_deadline. Releases the loops when an upgrade or a stop begins. */
void shared_core_turn(struct supervisor *s);
usec_t shared_core_deadline(const struct shared_core *c);

#endif
