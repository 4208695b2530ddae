// SPDX-License-Identifier: Apache-2.0
/*
 * Sums the drops of a shard's mailboxes (mailbox/queue/drops.h) into events. The limits hold for each cause
 * by itself, so a flood of expired messages hides no job that has used up its attempts.
 *
 * - A mailbox has a tally. Its first event comes after a second. While the drops go on, the pause between
 *   its events doubles, up to the cause's period. A pause without a drop ends the tally.
 * - A shard has only so many tallies. One more, without a name, sums the drops of all other mailboxes.
 *   Routine drops of temporary mailboxes leave most tallies to the others.
 * - After as many events in one period, each pause lasts a whole period.
 *
 * An event has one sample, for whose id at most one batch is read.
 */
#ifndef MAILROOM_SHARD_DROP_EVENTS_H
#define MAILROOM_SHARD_DROP_EVENTS_H

#include "mailbox/queue/drops.h"

struct hosted_partition;
struct shard;

/* For NOTICE_DROPPED. */
void drop_events_add(struct hosted_partition *h, const struct mailbox_drop *drop);
/* For messages that cannot be read any more. sample: from drop_sample_text. */
void drop_events_add_gone(struct hosted_partition *h, enum drop_cause cause, uint64_t messages,
                          const char *sample);
/* The batch of a sample, without a reference; NULL: it is not in memory. */
const struct body *drop_events_batch(struct hosted_partition *h, const struct drop_sample *sample);
/* Writes the events that are due. It is part of the periodic work, so it needs no timer. */
void drop_events_tick(struct shard *s);
/* Writes all events that wait, and frees the tallies. */
void drop_events_close(struct shard *s);

#endif
