// SPDX-License-Identifier: Apache-2.0
/*
 * The rule of least-loaded dispatch.
 *
 * Idle consumers come first: the one that has waited longest, where a slow one has to wait longer. Busy
 * consumers follow, by when each would have finished one more message. That time comes from the consumer's
 * load and pace (workload.h), and grows while an ack is overdue, sooner if jobs vary widely. A new consumer
 * has the pace of its pool. A failure beyond what is usual in the pool counts as one more job to do, and two
 * in a row put the consumer last. No verdict is final: a failing consumer counts as idle again after a
 * while, for one job. A silent consumer is tried with one job when no consumer is idle, and again at growing
 * intervals if the pool is short of workers.
 *
 * Pure: no clock.
 */
#ifndef MAILROOM_MODEL_RANKING_H
#define MAILROOM_MODEL_RANKING_H

#include "model/workload.h"

struct usual { /* for the pool: the consumers of a subscription */
    struct pace pace;
    int64_t recoveries; /* of a million acks, so many follow a failure: the job was bad, not the consumer */
    int64_t queued;     /* the load that a delivery finds at its consumer, in millionths of a message */
    usec_t round;       /* in this time, as many messages are delivered as there are consumers */
};

struct rank {
    int64_t value;   /* the lowest gets the next message */
    usec_t until;    /* then the value changes without an event */
    usec_t patience; /* how long a message should wait for a better consumer's credit */
};

/* A consumer of the pool has acked. after_failure: its previous settlement was a failure. */
void ranking_learn_ack(struct usual *pool, const struct workload *w, bool after_failure);
void ranking_learn_load(struct usual *pool, uint64_t load);
void ranking_learn_round(struct usual *pool, usec_t round);
/* known_at: until then, the caller would have heard of any settlement. */
struct rank ranking_of(const struct workload *w, uint64_t load, const struct usual *pool, usec_t known_at,
                       usec_t now);
/* How many messages the consumer may get before the ranks are compared again. */
uint64_t ranking_run(const struct workload *w);

#endif
