// SPDX-License-Identifier: Apache-2.0
/* Learns from a consumer's deliveries and settlements: its workload, and what its failures have cost. */
#include <utlist.h>

#include "base/minmax.h"
#include "gateway/core/consumers.h"

/* Partitions get scarce credit in turn, so those whose jobs fail slowly would take nearly all of the
 * consumer's time. Therefore the partition that has last succeeded is first in line, for as long as failures
 * have taken. */
static void share_time(struct consumer *c, enum measured event, struct part *p, usec_t now) {
    enum { OWED_US_MAX = 10000000 };
    usec_t took = now - c->workload.since;
    if (event == MEASURED_ACK) {
        c->owed_us -= MIN(took, c->owed_us);
        c->succeeding = p;
    } else {
        c->owed_us = MIN(c->owed_us + took, OWED_US_MAX);
        c->succeeding = c->succeeding == p ? NULL : c->succeeding;
    }
}

bool consumer_put_succeeding_first(struct consumer *c) {
    struct part *p = c->succeeding;
    if (!c->owed_us || !p || !p->prev_wanting || p->state != PART_ATTACHED || !p->want)
        return false;
    DL_DELETE2(c->wanting, p, prev_wanting, next_wanting);
    DL_PREPEND2(c->wanting, p, prev_wanting, next_wanting);
    return true;
}

void consumer_measure(struct consumer *c, enum measured event, uint32_t partition,
                      const struct unacked_range *range, usec_t now) {
    struct workload_run run = {partition, (uint32_t)range->first, range->count};
    uint64_t held = consumer_unsettled(c);
    if (event != MEASURED_DELIVERY && c->group->partitions > 1)
        share_time(c, event, &c->parts[partition], now);
    if (event == MEASURED_DELIVERY)
        workload_took(&c->workload, run, held > run.count ? held - run.count : 0, now);
    else if (event == MEASURED_ACK)
        workload_acked(&c->workload, run, held, now);
    else
        workload_failed(&c->workload, run, held, now);
}
