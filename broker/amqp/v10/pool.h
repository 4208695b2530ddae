// SPDX-License-Identifier: Apache-2.0
/*
 * Counts libqpid-proton's deliveries of one connection. That library frees none before the connection ends,
 * and uses settled ones again. So the most that existed at once stay charged. Pure.
 */
#ifndef MAILROOM_AMQP_POOL_H
#define MAILROOM_AMQP_POOL_H

#include "front/account.h"

/* Measured with version 0.37, a small message and an event. Later versions need less. */
enum { POOL_DELIVERY_BYTES = 1536 };

/* The deliveries in one direction. */
struct pool_side {
    size_t used, most_used;
    size_t settled; /* of the used ones: they are free when the library's output is next collected */
};

/* Start with zeros, and set the account. */
struct pool {
    struct account *account;
    size_t charged;
    struct pool_side in, out;
    size_t size;                             /* deliveries that the library has allocated */
    size_t response_bytes, largest_response; /* of the buffers for responses of /management */
};

/* Counts a new delivery. */
void pool_take(struct pool *p, struct pool_side *side);
/* True: the side has had more deliveries than now, so another one needs no room. */
bool pool_has_spare(const struct pool_side *side);
/* Counts a response that the library gets whole, behind `waiting` others. */
void pool_add_response(struct pool *p, size_t bytes, size_t waiting);
/* Call it when the library's output was collected. */
void pool_reclaim(struct pool *p);
void pool_end(struct pool *p);

#endif
