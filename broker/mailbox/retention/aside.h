// SPDX-License-Identifier: Apache-2.0
/* A leader's part in keeping failed messages in an aside (model/aside.h). */
#ifndef MAILROOM_MAILBOX_ASIDE_H
#define MAILROOM_MAILBOX_ASIDE_H

#include "mailbox/mailbox.h"
#include "model/aside.h"
#include "proto/attributes.h"

struct dispatcher;
struct queue;

/* Whether the dying messages may go on waiting, in a mailbox that cannot have its aside. */
bool aside_may_be_awaited(const struct queue *q);
/* Whether the mailbox is an aside whose letters keep the mailbox from ending. */
bool aside_holds_letters(const struct dispatcher *d);

enum letter_measure {
    BY_NUMBER,
    BY_BYTES, /* as stored */
    BY_WEIGHT /* by their sizes in their source, if the aside has a max-bytes; otherwise as BY_BYTES */
};

/* Drops the oldest letters until the aside holds no more than `keep`, or until the next drop would free more
 * than that needs. Letters that are not ready stay, and no others go in their place. Does nothing while an
 * earlier drop is in flight. Returns the number of drops, in all subscriptions. */
uint64_t mailbox_shed(struct mailbox *m, enum letter_measure measure, int64_t keep, usec_t now,
                      struct mailbox_effects *fx);
/* Returns the least that dropping the oldest letters can free. BY_WEIGHT needs a leader. */
int64_t mailbox_shed_step(const struct mailbox *m, enum letter_measure measure);
/* On the leader: all letters BY_WEIGHT. -1: the leader is still weighing them. */
int64_t mailbox_letter_weight(const struct mailbox *m);
/* The part of mailbox_memory that grows only with new letters, and not with scattered settlements. */
size_t mailbox_letter_memory(const struct mailbox *m);

#endif
