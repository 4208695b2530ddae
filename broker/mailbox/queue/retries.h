// SPDX-License-Identifier: Apache-2.0
/*
 * Shares the consumers between retries and first deliveries, so that neither starves the other.
 *
 * A message that has failed waits in a lane of its own. While first deliveries wait too, a retry goes only
 * within two limits. Each covers the case that the other cannot see:
 *
 * - Retries are at most half of the messages that consumers hold. That divides the threads of a worker.
 * - Retries have taken no more time than first deliveries. A message is charged the time since its consumer's
 *   previous settlement, so waiting in a prefetch costs nothing. That divides the time of a single thread.
 *
 * The two lanes of retries take turns, so that a job which has failed once does not wait for all that keep
 * failing. Within a lane, the messages take turns too.
 *
 * A message stays with the first deliveries where it is meant to keep its place: under exclusive dispatch,
 * without a back-off, in a quorum queue's prompt retries, and after a mere loss of its consumer.
 */
#ifndef MAILROOM_MAILBOX_RETRIES_H
#define MAILROOM_MAILBOX_RETRIES_H

#include "mailbox/leader/layer.h"

/* These messages are not READY. They belong to this lane, or a later one, until they are settled. */
void retries_note(struct queue *q, const struct range *r, enum lane lane);
void retries_forget(struct queue *q, const struct range *r); /* the same, back to LANE_FIRST */
/* Shortens the range to the messages in the lane of its first one. */
enum lane retries_lane(const struct queue *q, struct range *r);

/* These messages of a priority become READY. Returns how many of them are retries. */
uint64_t retries_ready(struct queue *q, struct range r, uint32_t priority);
/* These messages are READY no more. Returns how many of them are retries. */
uint64_t retries_taken(struct queue *q, const struct range *r);
/* The consumer has ended its work on messages of this lease. */
void retries_charge(const struct lease *l);

/* Chooses one of the lanes in which messages wait. *most: so many of its messages may go. */
enum lane retries_choose(struct queue *q, const bool waits[LANES], uint64_t *most);
/* The READY retries of a priority whose turn it is in this lane; NULL: there are none. */
const struct range *retries_next(const struct queue *q, enum lane lane, uint32_t priority);
void retries_delivered(struct queue *q, enum lane lane, const struct range *r);

#endif
