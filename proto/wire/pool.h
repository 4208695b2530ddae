// SPDX-License-Identifier: Apache-2.0
/* Reuses buffers of one size. One thread. */
#ifndef MAILROOM_WIRE_POOL_H
#define MAILROOM_WIRE_POOL_H

#include <stddef.h>

struct pool_spare;

struct pool {
    size_t size;      /* bytes of each */
    size_t spare_max; /* how many unused ones to retain */
    size_t spare_count;
    size_t out; /* in use */
    struct pool_spare *spare;
};

void *pool_get(struct pool *p);
void pool_put(struct pool *p, void *buffer);
/* Free the unused ones. */
void pool_free(struct pool *p);

#endif
