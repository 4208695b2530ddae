// SPDX-License-Identifier: Apache-2.0
/* Values of the last 15 minutes, every 5 s: rates of the cluster, latencies of this node. */
#ifndef MAILROOM_ADMIN_HISTORY_H
#define MAILROOM_ADMIN_HISTORY_H

#include <jansson.h>
#include <stdint.h>

enum { HISTORY_STEP_S = 5, HISTORY_STEPS = 15 * 60 / HISTORY_STEP_S };

#define HISTORY_SERIES(X)                                                                                    \
    X(published_per_s)                                                                                       \
    X(delivered_per_s)                                                                                       \
    X(acked_per_s) X(ready) X(receipt_p50_s) X(receipt_p99_s) X(delivery_p50_s) X(delivery_p99_s)

enum history_series {
#define HISTORY_ENUM(name) HISTORY_##name,
    HISTORY_SERIES(HISTORY_ENUM) HISTORY_SERIES_COUNT
#undef HISTORY_ENUM
};

/* Zeroed = empty. */
struct history {
    int64_t step; /* number of the latest step: seconds since 1970 / HISTORY_STEP_S */
    double values[HISTORY_STEPS][HISTORY_SERIES_COUNT];
};

/* Add the values for the time since the last call. NAN: unknown. */
void history_add(struct history *h, int64_t now_s, const double values[HISTORY_SERIES_COUNT]);
/* {"step_s","from","series":{NAME:[...]}}; null: unknown. */
json_t *history_json(const struct history *h);

#endif
