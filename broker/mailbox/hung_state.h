// SPDX-License-Identifier: Apache-2.0
/* What consumers and queues store for hung.c. hung.h explains the terms. */
#ifndef MAILROOM_MAILBOX_HUNG_STATE_H
#define MAILROOM_MAILBOX_HUNG_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/heap.h"
#include "base/units.h"

enum permit { PERMIT_NONE, PERMIT_ASKED, PERMIT_GRANTED, PERMIT_USED };

struct consumer_health {
    bool hung, healthy, rests;
    bool offered_credit;
    enum permit permit;
    usec_t permit_until;          /* an unused permit goes back to the gateway then */
    usec_t probe_at;              /* the earliest time for the next probe */
    uint64_t last_attempts;       /* held messages that are on their last attempt */
    struct consumer *prev, *next; /* in queue_health.hung */
};

struct queue_health {
    struct consumer *hung;
    int healthy_count;
    struct heap_node timer;
};

#endif
