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
/* Drops so many of the oldest ready letters, unless an earlier drop is still in flight. */
void mailbox_shed(struct mailbox *m, uint64_t letters, usec_t now, struct mailbox_effects *fx);

#endif
