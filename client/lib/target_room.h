// SPDX-License-Identifier: Apache-2.0
/* Some mailboxes confirm a message and lose it, or another one in its place: those that drop their oldest,
 * and those that nobody subscribes to, beyond their retention. Others pass it on to such a mailbox at once,
 * as a dead letter. A redrive takes room here for each message, in every mailbox that the message will reach.
 */
#ifndef MAILROOM_LIB_TARGET_ROOM_H
#define MAILROOM_LIB_TARGET_ROOM_H

#include <stdbool.h>

#include "base/avl.h"
#include "client/lib/mailbox_room.h"
#include "client/lib/publish.h"
#include "model/exchanges.h"

/* The caller sets the first three fields, and zeroes the others. */
struct target_rooms {
    mr_client *client;
    int64_t timeout_ms;
    bool may_drop;
    bool is_current;             /* false: the next message needs a new look */
    usec_t kept_until;           /* a slow look stays current until then */
    bool guards_letters;         /* a dead letter was sent towards a mailbox that drops */
    usec_t consumers_until;      /* until then, a full mailbox may get room from its consumers */
    struct avl places;           /* the mailboxes that were met since the last look, by name */
    struct place *passing;       /* a list of those whose messages die at once */
    struct room_amount expected; /* the dead letters that their contents will become, in any of the others */
    bool has_exchanges;          /* they were checked since the last look */
    struct exchanges exchanges;
};

/* Takes room by the last look. MR_EFULL or MR_EUNSAFE: wait for all receipts, and call the next function. */
int target_rooms_take(struct target_rooms *t, const char *mailbox, const struct outgoing *o, mr_error *error);
/* Takes room by a new look. MR_OK also if the publish will be refused, because its error names the cause. */
int target_rooms_look_and_take(struct target_rooms *t, const char *mailbox, const struct outgoing *o,
                               mr_error *error);
/* Others may have used up the room, or changed the mailboxes. */
void target_rooms_outdate(struct target_rooms *t);
/* Waits until dead letters have arrived where they take room, so that the next redrive sees them. */
void target_rooms_settle(struct target_rooms *t);
void target_rooms_free(struct target_rooms *t);

#endif
