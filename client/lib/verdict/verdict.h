// SPDX-License-Identifier: Apache-2.0
/*
 * Decides the state of a mailbox, for `explain`, `top`, the dashboard and the metrics.
 *
 * Invariants:
 * - A verdict needs one reading of the statistics and no history, so it does not depend on who asks, or how
 *   often.
 * - No advice destroys a message.
 */
#ifndef MAILROOM_CLIENT_VERDICT_H
#define MAILROOM_CLIENT_VERDICT_H

#include "client/lib/core/core.h"
#include "model/status/states.h"

/* now: the wall clock of the times in `m`. The results belong to `info`, and point to nothing in `m`.
 * *lasts_us, unless NULL, gets the least time for which state and level hold if nothing happens. */
const mr_verdict *verdict_of_subscription(struct info *info, const Mr__MailboxStats *m,
                                          const Mr__SubscriptionShow *s, int64_t now, int64_t *lasts_us);
/* Why the messages wait, by the leader's word. If that is no kind of wait, by its coarser reason. */
enum state verdict_wait(const Mr__SubscriptionShow *s);
/* Ordered keys: "; message 0/17 holds up 5 messages with the same key", or "". */
const char *verdict_key_holder(struct info *info, const Mr__SubscriptionShow *s);
/* True: nothing is stuck, but messages have waited long for consumers that work. */
bool verdict_is_backlog(const mr_verdict *v);
/* That of its partitions if they have a problem, else that of its worst subscription. */
const mr_verdict *verdict_of_mailbox(struct info *info, const Mr__MailboxStats *m, int64_t now);
/* The words for a state of partitions, or for a reason why they refuse publishes. */
mr_verdict verdict_of_partitions(const char *state);
/* What the state mailbox-full means for a stream. */
const char *full_stream_text(struct info *info, bool has_scheduled);

/* The arguments of an advised command. names: one or more; options: "", or each with a space before it. A
 * name that begins with a hyphen must follow "--". */
const char *info_arguments(struct info *info, const char *names, const char *options);
/* "1 message waits", "2 messages wait"; verb: " wait", or "" for the messages alone */
const char *messages_text(uint64_t n, const char *verb, char out[40]);

#endif
