// SPDX-License-Identifier: Apache-2.0
/*
 * What deliveries and settlements tell about a consumer, for ranking.h.
 *
 * The load is the number of messages that the consumer has got after the newest one that it has settled.
 * Earlier ones keep no message waiting: other threads have them, or the consumer has set them aside. The pace
 * is the time under load for each ack.
 *
 * Gateways and leaders both measure. A gateway sees all partitions and outlasts a leader, so its report
 * replaces what the leader has measured.
 */
#ifndef MAILROOM_MODEL_WORKLOAD_H
#define MAILROOM_MODEL_WORKLOAD_H

#include <stdbool.h>
#include <stdint.h>

#include "base/minmax.h"
#include "base/units.h"

enum {
    WORKLOAD_NOISE_US = 1000, /* shorter times say more about the broker than about a consumer */
    WORKLOAD_RUNS = 8,
    WORKLOAD_NS_PER_US = 1000
};
#define WORKLOAD_JOB_US_MAX (21600 * USEC_S)

struct pace {
    int64_t mean_ns;   /* 0: not measured yet */
    int64_t spread_ns; /* mean deviation of the measurements */
};

struct workload_run {
    uint32_t partition;
    uint32_t first; /* the low bits of the offset */
    uint32_t count;
};

struct workload {
    struct pace pace;
    uint32_t weight;    /* of the measurements so far, against the next one */
    uint32_t failures;  /* in a row */
    uint64_t pending;   /* the load, unless leases have ended */
    usec_t since;       /* the last settlement, or the first delivery after an idle time */
    usec_t took_at;     /* the last delivery, or `since` if that is later */
    usec_t measured_at; /* acks that follow closely belong to the same measurement */
    bool overtakes;     /* it has settled a message before an earlier one */
    uint8_t newest;
    struct workload_run runs[WORKLOAD_RUNS]; /* the last deliveries, as a ring */
};

struct workload_report { /* from a gateway to a leader, whose clocks differ */
    struct pace pace;
    uint32_t failures;
    usec_t age, took_age; /* of `since` and `took_at` */
    uint64_t load;
    bool overtakes;
};

/* `held` is always the number of the consumer's unsettled messages before the event. */
void workload_init(struct workload *w, uint64_t held, usec_t now);
uint64_t workload_load(const struct workload *w, uint64_t held);
void workload_took(struct workload *w, struct workload_run run, uint64_t held, usec_t now);
void workload_acked(struct workload *w, struct workload_run run, uint64_t held, usec_t now);
void workload_failed(struct workload *w, struct workload_run run, uint64_t held, usec_t now);

struct workload_report workload_report(const struct workload *w, uint64_t held, usec_t now);
void workload_adopt(struct workload *w, const struct workload_report *report, usec_t now);

static inline int64_t workload_clamp(int64_t value, int64_t least, int64_t most) {
    if (value < least)
        return least;
    return MIN(value, most);
}

#endif
