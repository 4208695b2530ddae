// SPDX-License-Identifier: Apache-2.0
/*
 * The order of a queue's eligible consumers, and how many messages the first one gets.
 *
 * Each consumer has a seat in a ring. The turn goes round the ring, past the consumers without credit. Under
 * least-loaded, model/ranking.h gives the order instead, unless a consumer acks automatically: its load
 * cannot be seen, so it would always look idle.
 */
#ifndef MAILROOM_MAILBOX_ROTATION_H
#define MAILROOM_MAILBOX_ROTATION_H

#include "base/heap.h"
#include "model/ranking.h"

struct consumer;
struct mailbox_settlement;
struct queue;
struct range;

struct seat { /* of a consumer */
    uint32_t number;
    int64_t turn; /* its next one: the round in the high bits, then `number` */
    struct workload workload;
    uint64_t held_elsewhere; /* load from other partitions, at `reported_at` */
    usec_t reported_at;
    usec_t patience;         /* see struct rank */
    struct heap_node review; /* in rotation.reviews */
};

struct rotation {            /* of a queue */
    uint32_t seats;          /* given out so far */
    int64_t turn;            /* the last one that was taken */
    uint64_t served;         /* messages since a consumer attached or left */
    size_t automatic;        /* consumers that ack automatically */
    uint64_t admitted_after; /* committed proposals before all consumers that have lent are eligible */
    bool staggered;          /* the ring begins at this partition's own seat */
    /* in one dispatch: */
    uint64_t quantum;  /* messages for each turn of this round */
    uint64_t taken;    /* of these, in the current turn */
    size_t turns_left; /* in this round */
    /* least-loaded: */
    bool by_load; /* the present order */
    struct usual pool;
    usec_t delivered_at;
    struct heap reviews;  /* eligible consumers, by when their rank changes */
    usec_t waiting_since; /* messages have been ready without a pause since then; 0: none is */
};

void rotation_join(struct consumer *c);
void rotation_leave(struct consumer *c);
/* Puts the consumer in its place among the eligible ones, or takes it out. */
void rotation_place(struct consumer *c, bool eligible);
int64_t rotation_next_turn(const struct consumer *c);

void rotation_begin(struct queue *q); /* before a dispatch */
void rotation_end(struct queue *q);   /* after it */
/* True: the credit of a better consumer than c may be on its way. The queue is dispatched again soon. */
bool rotation_awaits_better(const struct consumer *c);
/* The most messages for the next delivery, from a batch that was published with this size. */
uint64_t rotation_run(const struct consumer *c, uint64_t batch_messages);
void rotation_delivered(struct consumer *c, const struct range *messages);
void rotation_settled(struct consumer *c, const struct mailbox_settlement *item,
                      const struct range *messages);

#endif
