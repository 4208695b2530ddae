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
