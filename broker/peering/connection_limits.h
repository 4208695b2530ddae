// SPDX-License-Identifier: Apache-2.0
/*
 * The limits of connections and channels, in a gateway or an amqp process.
 *
 * Each process counts the slots that its own clients hold, and nobody else stores that. So a slot is free
 * as soon as its client, process or node has gone, and a new controller has nothing to recover. A client
 * without a limit gets its slot at once. For the others, the process first marks the slot as wanted, and
 * then has its controller count in all other processes of the cluster (controller/connection_counts.c).
 *
 * Of two processes that want the last slot, at least one sees the other's mark, so no limit is exceeded. If
 * only such marks are in the way, it withdraws its own and counts again after a random pause. It does the
 * same while a process has not answered. After CLAIM_WAIT_US it decides by those that have.
 */
#ifndef MAILROOM_PEERING_CONNECTION_LIMITS_H
#define MAILROOM_PEERING_CONNECTION_LIMITS_H

#include "base/err.h"
#include "peering/connection_counts.h"
#include "wire/loop.h"

#define CLAIM_WAIT_US (5 * USEC_S)

enum { CLAIM_KEYS = 2 };

/* The slots of one client under the same keys. It starts zeroed. */
struct claim {
    struct connection_count *keys[CLAIM_KEYS]; /* NULL: unused */
    uint32_t held;
    /* reached: the limit that refuses the slot; NULL: it is granted */
    void (*decided)(struct claim *c, const Mr__CensusItem *reached);
    struct claim **list; /* in which it waits; NULL: none */
    usec_t deadline;
    struct claim *prev, *next;
};

/* It starts zeroed, but for `loop`. */
struct connection_limits {
    struct loop *loop;
    struct link *controller;
    bool lacks_limits; /* The controller has not sent the limits yet. New clients wait briefly. */
    struct connection_count *own, *limits;
    struct claim *queued, *asked; /* for the next count, and for the one under way */
    uint64_t number;
    struct loop_timer timer;
};

/* The link to the node's controller after its WELCOME; NULL: it is lost. */
void connection_limits_connect(struct connection_limits *all, struct link *controller);
/* False: the frame is of another type. */
bool connection_limits_receive(struct connection_limits *all, struct link *link, const struct frame *frame);
/* For the log: "; user 'a' has the most connections, 997", or "". */
const char *connection_limits_most(const struct connection_limits *all, char text[ERR_DETAIL_BYTES]);
void connection_limits_free(struct connection_limits *all); /* after all claims have ended */

/* Before its first slot. */
void claim_under(struct connection_limits *all, struct claim *c, enum count_kind kind, const char *name);
/* Asks for one more slot. c->decided is called, perhaps before this returns. */
void claim_more(struct connection_limits *all, struct claim *c);
void claim_less(struct claim *c);
/* Frees all its slots. If it waits, it gets no decision. */
void claim_end(struct connection_limits *all, struct claim *c);
/* Words the refusal as RabbitMQ does, and logs an event. */
void claim_refusal(const Mr__CensusItem *reached, const char *user, const char *vhost, const char *peer,
                   char text[ERR_DETAIL_BYTES]);

#endif
