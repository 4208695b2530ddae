// SPDX-License-Identifier: Apache-2.0
/*
 * The limits of connections and channels, in a gateway or an amqp process.
 *
 * Each process counts the places that its own clients hold, and nobody else stores that. So a place is free
 * as soon as its client, process or node has gone, and a new controller has nothing to recover. A client
 * without a limit gets its place at once. For the others, the process first marks the place as wanted, and
 * then has its controller count in all other processes of the cluster (controller/connection_counts.c).
 *
 * Of two processes that want the last place, at least one sees the other's mark, so no limit is exceeded. If
 * only such marks are in the way, it withdraws its own and counts again after a random pause. It does the
 * same while a process has not answered. After PLACES_WAIT_US it decides by those that have.
 */
#ifndef MAILROOM_PEERING_PLACES_H
#define MAILROOM_PEERING_PLACES_H

#include "base/err.h"
#include "peering/connection_counts.h"
#include "wire/loop.h"

#define PLACES_WAIT_US (5 * USEC_S)

enum { CLAIM_KEYS = 2 };

/* The places of one client under the same keys. It starts zeroed. */
struct claim {
    struct census_entry *keys[CLAIM_KEYS]; /* NULL: unused */
    uint32_t held;
    /* reached: the limit that refuses the place; NULL: it is granted */
    void (*decided)(struct claim *c, const Mr__CensusItem *reached);
    struct claim **list; /* in which it waits; NULL: none */
    usec_t deadline;
    struct claim *prev, *next;
};

/* It starts zeroed, but for `loop`. */
struct places {
    struct loop *loop;
    struct link *controller;
    bool lacks_limits; /* The controller has not sent the limits yet. New clients wait briefly. */
    struct census_entry *own, *limits;
    struct claim *queued, *asked; /* for the next census, and for the one under way */
    uint64_t number;
    struct loop_timer timer;
};

/* The link to the node's controller after its WELCOME; NULL: it is lost. */
void places_connect(struct places *p, struct link *controller);
/* False: the frame is of another type. */
bool places_receive(struct places *p, struct link *link, const struct frame *frame);
/* For the log: "; user 'a' has the most connections, 997", or "". */
const char *places_most(const struct places *p, char text[ERR_DETAIL_BYTES]);
void places_free(struct places *p); /* after all claims have ended */

/* Before its first place. */
void claim_under(struct places *p, struct claim *c, enum census_kind kind, const char *name);
/* Asks for one more place. c->decided is called, perhaps before this returns. */
void claim_more(struct places *p, struct claim *c);
void claim_less(struct claim *c);
/* Frees all its places. If it waits, it gets no decision. */
void claim_end(struct places *p, struct claim *c);
/* Words the refusal as RabbitMQ does, and logs an event. */
void claim_refusal(const Mr__CensusItem *reached, const char *user, const char *vhost, const char *peer,
                   char text[ERR_DETAIL_BYTES]);

#endif
