// SPDX-License-Identifier: Apache-2.0
/*
 * Which mailboxes have no consumer by design. Settings alone do not tell: a work queue whose messages expire
 * into a dead-letter mailbox looks like a delay queue whose messages expire into a work queue. So it also
 * counts which of them are consumed.
 */
#ifndef MAILROOM_GATEWAY_DEAD_LETTER_ROLES_H
#define MAILROOM_GATEWAY_DEAD_LETTER_ROLES_H

#include "gateway/core/map.h"
#include "model/exchanges.h"
#include "wire/frames.h"

/* It starts zeroed. The map may change between calls. */
struct roles {
    struct role *by_id; /* of mailboxes that send or get dead letters */
    struct way *ways;   /* by name */
    bool outdated;      /* the roles need a review. The caller sets this if mailboxes or bindings change */
    struct role *next;  /* of a review in progress */
    bool comparing;     /* the review has followed all ways */
};

/* Once for each mailbox of the map. */
void roles_add(struct roles *all, const struct map *map, const struct exchanges *exchanges,
               const struct map_mailbox *box, const Mr__MailboxStats *stats);
/* After that: sets `delays` and `collects`. */
void roles_tell(const struct roles *all, const struct map_mailbox *box, Mr__MailboxStats *stats);

/* Instead of roles_add, for a changed mailbox when the others have their roles already. */
void roles_update(struct roles *all, const struct map_mailbox *box, const Mr__MailboxStats *stats);
/* After that, until it returns false: takes one step in reviewing outdated roles. *changed: a mailbox that
 * has got another role, or NULL. */
bool roles_review(struct roles *all, const struct map *map, const struct exchanges *exchanges,
                  const struct map_mailbox **changed);

void roles_clear(struct roles *all);

#endif
