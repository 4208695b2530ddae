// SPDX-License-Identifier: Apache-2.0
/*
 * "A hung worker harms only the jobs that it held."
 *
 * A consumer is hung from the time that one of its leases runs out until its program settles anything. Any
 * other consumer that has ever offered credit is healthy, however busy, and also during the grace after its
 * loss. Passive consumers are neither: they ask for each message.
 *
 * Beside a healthy consumer, a hung one rests: it gets no messages and no active role. After an ack timeout
 * without a lease it gets one message, the probe, which is not on its last attempt.
 *
 * Without a healthy consumer, hung ones are served, but each holds only one message on its last attempt.
 *
 * A message is a probe at most once, so that hung consumers cannot pass it around among themselves.
 *
 * A probe or a last attempt needs the consumer's permit. The consumer's gateway gives the permit to one
 * partition at a time, and tells all partitions whether the consumer is hung (gateway/health.c).
 */
#ifndef MAILROOM_MAILBOX_HUNG_H
#define MAILROOM_MAILBOX_HUNG_H

#include "mailbox/dispatcher.h"

/* ---- events ---- */

/* `known`: the gateway has attached this connection before, so the gateway's view counts. */
void hung_attached(struct consumer *c, bool known);
void hung_credit_offered(struct consumer *c);
void hung_forget(struct consumer *c); /* the consumer is freed, or has become passive */
void hung_lease_ran_out(struct consumer *c);
void hung_settled(struct consumer *c, const struct mailbox_settlement *item); /* whatever the result */

/* ---- dispatch ---- */

/* Begins and ends rests and permits. Each dispatch starts with this call. */
void hung_review(struct queue *q);
void hung_send_probes(struct queue *q);
/* Whether the leader keeps the credit of this resting consumer for a probe. */
bool hung_awaits_probe(const struct consumer *c);
/* Whether READY for any consumer could miss those that are served. */
bool hung_must_ask_all(const struct queue *q);
bool is_last_attempt(const struct queue *q, const struct returned *history);
/* Returns the consumer that must now get one message on its last attempt: the hung consumer `c`, or with
 * `or_other` any eligible one. Returns NULL if the message has to wait. */
struct consumer *hung_assign_last_attempt(struct consumer *c, bool or_other);
/* Corrects a planned delivery that would give last attempts to a hung consumer: shortens the run, or replaces
 * the consumer or the run. Returns WAIT_NOTHING if there is something to deliver. */
enum wait_reason hung_correct_delivery(struct consumer **c, struct range *r, const struct stored_batch **b,
                                       struct returned *history);

#endif
