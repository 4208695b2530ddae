// SPDX-License-Identifier: Apache-2.0
/*
 * Lets equal deliveries share their bytes. After a broadcast, each of a client's consumers gets the same
 * message, and each takes at least one message, however small its buffer is.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/client.h"

#define EQUAL_BYTES_MIN  (16 * KIB)
#define EQUAL_SWEEP_USEC (1 * USEC_S)

enum { EQUAL_BODIES = 32 };

struct equal_bodies {
    struct body *bodies[EQUAL_BODIES]; /* of recent deliveries; NULL: none */
    uint32_t crcs[EQUAL_BODIES];
    size_t next;
};

/* Drops the bodies that no delivery uses any more. True: some are left. */
static bool sweep(struct equal_bodies *all) {
    bool some = false;
    for (struct body **b = all->bodies; b < all->bodies + EQUAL_BODIES; b++) {
        if (*b && __atomic_load_n(&(*b)->refs, __ATOMIC_RELAXED) == 1) {
            body_drop(*b);
            *b = NULL;
        }
        some |= *b != NULL;
    }
    return some;
}

struct body *equal_body(mr_client *c, struct body *body, uint32_t crc) {
    if (body->size < EQUAL_BYTES_MIN || c->consumers_live < 2)
        return body;
    if (!c->equal_bodies)
        c->equal_bodies = xcalloc(1, sizeof *c->equal_bodies);
    struct equal_bodies *all = c->equal_bodies;
    size_t slot = all->next++ % EQUAL_BODIES;
    sweep(all);
    for (size_t i = 0; i < EQUAL_BODIES; i++) {
        struct body *other = all->bodies[i];
        if (!other)
            slot = i;
        else if (all->crcs[i] == crc && other->size == body->size &&
                 (other == body || !memcmp(other->data, body->data, body->size)))
            return other;
    }
    body_drop(all->bodies[slot]);
    all->bodies[slot] = body_keep(body);
    all->crcs[slot] = crc;
    client_wake(c, loop_now(c->loop) + EQUAL_SWEEP_USEC);
    return body;
}

size_t equal_body_share(const struct body *body) {
    enum { CACHES = 2 }; /* this table and the link may have references too */
    int users = __atomic_load_n(&body->refs, __ATOMIC_RELAXED) - CACHES;
    return users > 1 ? body->size / (size_t)users : body->size;
}

void equal_bodies_tick(mr_client *c, usec_t now) {
    if (c->equal_bodies && sweep(c->equal_bodies))
        client_wake(c, now + EQUAL_SWEEP_USEC);
}

void equal_bodies_free(mr_client *c) {
    for (size_t i = 0; c->equal_bodies && i < EQUAL_BODIES; i++)
        body_drop(c->equal_bodies->bodies[i]);
    free(c->equal_bodies);
}
