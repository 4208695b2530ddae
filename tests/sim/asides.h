// SPDX-License-Identifier: Apache-2.0
/* The asides of the clients' mailboxes, and the invariant `kept`. */
#ifndef MAILROOM_SIM_ASIDES_H
#define MAILROOM_SIM_ASIDES_H

#include "clients.h"

void asides_draw_box(struct sim *s, struct box *b);
/* Whether consumers reject messages of this mailbox although it has no target. */
bool asides_take_rejects(const struct sim *s, const struct box *b);
/* Whether consumers fail at most jobs of this mailbox, so that its aside overflows. */
bool asides_get_most_jobs(const struct box *b);
/* `p` is the leading controller. Returns false if the mailbox must not be created yet. */
bool asides_reconcile(struct sim *s, struct process *p, struct box *b);
/* Call this function before a replica applies the entry. */
void asides_check_entry(struct sim *s, const struct partition *at, const struct entry *e);

#endif
