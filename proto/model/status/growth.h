// SPDX-License-Identifier: Apache-2.0
/*
 * The rule for rates and exported totals. A counter falls when a new leader starts at 0, or when its mailbox
 * is created again. Its growth is then unknown, unless the caller knows that the whole value is new.
 */
#ifndef MAILROOM_MODEL_STATUS_GROWTH_H
#define MAILROOM_MODEL_STATUS_GROWTH_H

#include <math.h>
#include <stdint.h>

/* Returns NAN if the counter has fallen. */
static inline double growth_of(uint64_t now, uint64_t before) {
    return now >= before ? (double)(now - before) : NAN;
}

/* For a sum over the leaders of so many partitions. After a fall, a single leader has counted all of `now`.
 */
static inline double growth_at_leaders(uint64_t now, uint64_t before, uint32_t partitions) {
    double growth = growth_of(now, before);
    return isnan(growth) && partitions == 1 ? (double)now : growth;
}

/* For outputs that cannot say "unknown": metrics, and RabbitMQ's API. */
static inline double growth_or_zero(double growth) {
    return isnan(growth) ? 0 : growth;
}

#endif
