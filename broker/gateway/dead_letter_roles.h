// SPDX-License-Identifier: Apache-2.0
/*
 * Which mailboxes have no consumer by design. Settings alone do not tell: a work queue whose messages expire
 * into a dead-letter mailbox looks like a delay queue whose messages expire into a work queue. So it also
 * counts which of them are consumed.
 */
#ifndef MAILROOM_GATEWAY_DEAD_LETTER_ROLES_H
#define MAILROOM_GATEWAY_DEAD_LETTER_ROLES_H

#include "base/exchanges.h"
#include "gateway/core/map.h"
#include "wire/frames.h"

/* Sets `delays` and `collects`. stats: of all mailboxes of the map. */
void dead_letter_roles(const struct map *map, const struct exchanges *exchanges, Mr__MailboxStats *stats,
                       size_t count);

#endif
