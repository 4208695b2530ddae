// SPDX-License-Identifier: Apache-2.0
/*
 * The rule of least-loaded dispatch.
 *
 * Idle consumers come first: the one that has waited longest, where a slow one has to wait longer. Busy
 * consumers follow, by when each would have finished one more message. That time comes from the consumer's
 * pace, which is its busy time for each ack, and grows while an ack is overdue. A new consumer has the pace
 * of its pool, and differences in pace count less the more the pool's jobs vary. A failure is no work done:
 * the consumer counts as busy for the time of one more job, and comes last after two failures in a row. It
 * is tried again after the time of as many jobs as it has failed, and of eight at most.
 *
 * Gateways and leaders both keep a `struct workload` for each consumer. The gateway's covers all partitions
 * and outlasts a leader, so it replaces the leader's whenever the gateway reports it.
 *
 * Pure: no clock.
 */
#ifndef MAILROOM_MODEL_RANKING_H
#define MAILROOM_MODEL_RANKING_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

struct pace {          /* of a consumer, or of all consumers of a subscription */
    int64_t mean_ns;   /* busy time for one message; 0: not measured yet */
    int64_t spread_ns; /* mean deviation of the measurements */
};

struct workload {
    struct pace pace;
    uint32_t weight;    /* of the measurements so far, against the next one */
    uint32_t failures;  /* in a row */
    usec_t since;       /* the last settlement, or the first delivery after an idle time */
    usec_t measured_at; /* acks that follow closely belong to the same measurement */
};

struct workload_report { /* from a gateway to a leader, whose clocks differ */
    struct pace pace;
    uint32_t failures;
    usec_t age;    /* of `since` */
    uint64_t held; /* messages of all partitions */
};

struct rank {
    int64_t value;   /* the lowest gets the next message */
    usec_t until;    /* then the value changes without an event */
    usec_t patience; /* how long a message should wait for a better consumer's credit */
};

void workload_begins(struct workload *w, usec_t now); /* an idle consumer gets a message */
void workload_acked(struct workload *w, uint64_t messages, usec_t now);
void workload_failed(struct workload *w, uint64_t messages, usec_t now);
bool workload_is_failing(const struct workload *w);
struct workload_report workload_report(const struct workload *w, uint64_t held, usec_t now);
void workload_adopt(struct workload *w, const struct workload_report *report, usec_t now);

/* A consumer of the pool has acked. */
void ranking_learn(struct pace *pool, const struct workload *w);
/* known_at: until then, the caller would have heard of any settlement. */
struct rank ranking_of(const struct workload *w, uint64_t held, const struct pace *pool, usec_t known_at,
                       usec_t now);
/* How many messages the consumer may get before the ranks are compared again. */
uint64_t ranking_run(const struct workload *w);

#endif
