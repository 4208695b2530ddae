// SPDX-License-Identifier: Apache-2.0
/*
 * One mailbox in simulated time: the real dispatcher of each partition, the real lending of each gateway, and
 * FIFO links between them. This stands in for gateway/consume/consume.c, gateway/consume/settle.c and
 * shard/core, and has to follow what their frames carry.
 */
#ifndef MAILROOM_TESTS_DISPATCH_WIRING_H
#define MAILROOM_TESTS_DISPATCH_WIRING_H

#include "mailbox/mailbox.h"
#include "pool.h"

struct delivery {
    unsigned worker, job, partition, attempt, number;
    uint64_t offset, epoch;
};

/* `deliver` is called when a gateway passes a job on to its worker. */
void wiring_open(const struct pool *pool, unsigned dispatch, void (*deliver)(const struct delivery *d));
void wiring_close(void);
void wiring_subscribe(unsigned worker);
/* Publishes one batch to a random partition, as many publishers together do. */
void wiring_publish(unsigned first_job, unsigned count);
void wiring_settle(const struct delivery *d, enum settle_kind kind);
/* Gives each partition a new leader, which knows only the log. */
void wiring_change_leaders(void);
/* Returns the number of published jobs that are neither acknowledged nor given up. */
unsigned wiring_unsettled(void);

#endif
