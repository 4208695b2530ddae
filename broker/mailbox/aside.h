// SPDX-License-Identifier: Apache-2.0
/* A leader's part in keeping failed messages in an aside (model/aside.h). */
#ifndef MAILROOM_MAILBOX_ASIDE_H
#define MAILROOM_MAILBOX_ASIDE_H

#include "mailbox/mailbox.h"
#include "model/aside.h"
#include "proto/attributes.h"

struct dispatcher;
struct queue;

/* Returns where a message goes that has died for this reason, if no target takes the message. */
enum aside_use aside_for(const struct dispatcher *d, enum dead_letter_reason reason);
/* Whether the dying messages may go on waiting, in a mailbox that cannot have its aside. */
bool aside_may_be_awaited(const struct queue *q);
/* Whether the mailbox is an aside whose letters keep the mailbox from ending. */
bool aside_holds_letters(const struct dispatcher *d);
/* Drops the oldest letters until the aside stores no more than `keep`, or until the next drop would free more
 * than that needs. Letters that are not ready stay, and no others go in their place. Does nothing while an
 * earlier drop is in flight. Returns the number of drops, in all subscriptions. */
uint64_t mailbox_shed(struct mailbox *m, struct stored_amount keep, usec_t now, struct mailbox_effects *fx);
/* Returns the fewest bytes that dropping the oldest letters can free. Also on a follower. */
int64_t mailbox_shed_step(const struct mailbox *m);

#endif
