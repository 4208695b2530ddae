// SPDX-License-Identifier: Apache-2.0
/* What consumers and queues store for hung.c. hung.h explains the terms. */
#ifndef MAILROOM_MAILBOX_HUNG_STATE_H
#define MAILROOM_MAILBOX_HUNG_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

struct consumer_health {
    bool hung, healthy, rests;
    bool offered_credit;
    struct consumer *prev, *next; /* in queue_health.hung */
};

struct queue_health {
    struct consumer *hung;
    int healthy_count;
    uint64_t waiting_below; /* new messages below this offset wait for a healthy consumer's credit, */
    usec_t waiting_until;   /* but only until this time */
};

#endif
