// SPDX-License-Identifier: Apache-2.0
/*
 * Counts of the messages of exchanges. Only the client that routes a message knows its exchange and key. So
 * clients count, and report to their gateway. The gateway checks and joins the reports for its controller,
 * which passes them to the other controllers. Each controller keeps the sums. A lost report is not repeated.
 */
#ifndef MAILROOM_WIRE_TRAFFIC_H
#define MAILROOM_WIRE_TRAFFIC_H

#include "base/units.h"
#include "wire/frames.h"

#define TRAFFIC_REPORT_US (200 * USEC_MS)

enum traffic_kind { TRAFFIC_PUBLISHED, TRAFFIC_ROUTED, TRAFFIC_RETURNED, TRAFFIC_DROPPED, TRAFFIC_KINDS };
enum {
    TRAFFIC_EXCHANGES_MAX = 4096, /* in a report, and in the sums; they fit into one response */
    TRAFFIC_FRAME_EXCHANGES_MAX = 256
};

/* The counts that are not sent yet. Initially zeroed. */
struct traffic_report {
    struct traffic_row *rows;
    usec_t due; /* if there are rows */
};

static inline bool traffic_has_unroutable(const uint64_t counts[TRAFFIC_KINDS]) {
    return counts[TRAFFIC_RETURNED] || counts[TRAFFIC_DROPPED];
}

bool traffic_valid(const Mr__Traffic *frame);
void traffic_add(struct traffic_report *r, const char *exchange, const uint64_t counts[TRAFFIC_KINDS],
                 const char *key);
/* Empties the report. Sends nothing if the link is NULL. */
void traffic_send(struct traffic_report *r, struct link *link);

#endif
