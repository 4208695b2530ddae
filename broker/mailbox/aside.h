// SPDX-License-Identifier: Apache-2.0
/* A leader's part in keeping failed messages in an aside (model/aside.h). */
#ifndef MAILROOM_MAILBOX_ASIDE_H
#define MAILROOM_MAILBOX_ASIDE_H

#include "mailbox/mailbox.h"
#include "model/aside.h"

struct dispatcher;

/* Returns where this mailbox's failed messages go if no target takes them. */
enum aside_use aside_of(const struct dispatcher *d);
/* Whether the mailbox is an aside whose letters keep the mailbox from expiring. */
bool aside_holds_letters(const struct dispatcher *d);
/* Drops so many of the oldest ready letters, unless an earlier drop is still in flight. */
void mailbox_shed(struct mailbox *m, uint64_t letters, usec_t now, struct mailbox_effects *fx);

#endif
