// SPDX-License-Identifier: Apache-2.0
/* Measures how much one mailbox takes before it refuses or loses messages, by what its leaders show. */
#ifndef MAILROOM_LIB_CAPACITY_H
#define MAILROOM_LIB_CAPACITY_H

#include "client/lib/tools/view.h"
#include "model/forecast.h"

/* In floating point, because products of copies and sizes must not overflow. */
struct quantity {
    double messages, bytes;
};

struct capacity {
    struct forecast_mailbox mailbox;
    struct quantity left;     /* at least so much fits, whatever the keys are; INFINITY: no limit */
    struct quantity contents; /* unsettled and scheduled messages, as they are stored */
    double credit;            /* the consumers of each subscription take at least so many messages at once */
    bool drops;               /* beyond its capacity, the mailbox loses messages instead of refusing them */
    bool counts_bodies;       /* the limit leaves out keys and headers */
    bool is_consumed;         /* consumers hold messages, whose acks will free capacity */
    bool is_emptying;         /* if its messages die at once: some are on their way out */
};

/* Returns false if a leader that must count has not answered. */
bool capacity_measure(const struct view_mailbox *shown, struct capacity *out);

/* Returns why a message dies at once unless a consumer is waiting, as DEAD_LETTER_ON_*; 0 if it stays. */
static inline unsigned capacity_deaths(const struct capacity *c) {
    return forecast_deaths(&c->mailbox.settings, 0, FORECAST_AT_ONCE_US);
}

#endif
