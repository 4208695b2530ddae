// SPDX-License-Identifier: Apache-2.0
/*
 * What consumers get that are not healthy (queue/health.h). A probe is a message out of turn, by which such a
 * consumer can show that it works again.
 *
 * - A demoted consumer gets a new message whenever it holds none.
 * - An excused consumer gets one message at a time, at pauses that double. New messages need no pause as long
 *   as the jobs may be at fault, or a run of bad jobs would hold up the good ones behind it. If it holds its
 *   probes for long without failing, it gets several more: its program may need a batch.
 * - A message that has failed at another consumer goes to an excused one that holds nothing. That may be the
 *   only consumer which wants the message, as when consumers filter.
 *
 * Exclusive dispatch has no messages out of turn. A demoted consumer rests there: it gets no messages and no
 * active role. An excused one passes the role on, and gets the next messages at a probe's pace until then.
 *
 * Without a healthy consumer, a message's last retry waits for a hung consumer that holds nothing, while new
 * messages pass. Ordered dispatch lets no message pass, so there nothing waits.
 */
#ifndef MAILROOM_MAILBOX_PROBES_H
#define MAILROOM_MAILBOX_PROBES_H

#include "mailbox/dispatch/layer.h"

/* ---- the steps of a dispatch ---- */

void probes_review_rests(struct queue *q);
void probes_send_new(struct queue *q);
/* Gives one of these messages to an excused consumer, if the rule allows that. */
bool probes_take_retry(struct queue *q, struct job job);
/* The messages that are left wait for a healthy consumer. Or a mended one would sit out such a backlog. */
void probes_send_old(struct queue *q);
/* Asks for the credit of unwell consumers by name, because READY for any consumer may skip them. */
void probes_invite(struct queue *q);

/* ---- it is the turn of an unwell consumer ---- */

/* So many messages may go to this excused consumer now. If none, the queue is dispatched when one may. */
uint64_t probes_due(const struct consumer *c);
bool probes_is_new(const struct queue *q, const struct job *job);
/* Whether a new message waits for a better consumer's credit, instead of going to this one. */
bool probes_await_better(const struct consumer *c, uint64_t offset);
/* Corrects a planned delivery without keys: shortens the run, or replaces the consumer or the run. Returns
 * false if there is nothing to deliver now. */
bool probes_correct_delivery(struct consumer **c, struct job *job);
void probes_delivered(struct consumer *c, const struct range *r);

#endif
