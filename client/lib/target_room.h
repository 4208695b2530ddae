// SPDX-License-Identifier: Apache-2.0
/* Some mailboxes confirm a message and lose it, or another one in its place: those that drop their oldest,
 * and those that nobody subscribes to, beyond their retention. A redrive asks here how much its target takes
 * without a loss or a refusal. */
#ifndef MAILROOM_LIB_TARGET_ROOM_H
#define MAILROOM_LIB_TARGET_ROOM_H

#include <stdbool.h>

#include "client/lib/publish.h"

struct target_room {
    bool limited;             /* false: any number of messages may be sent */
    bool drops;               /* beyond its room, the mailbox loses messages instead of refusing them */
    bool counts_bodies;       /* the limit leaves out keys and headers */
    bool divided;             /* it drops, and its limit is divided among several partitions */
    uint64_t messages, bytes; /* at least so many fit into each partition */
};

/* MR_EUNSAFE: the mailbox would not keep the next message. A mailbox that is missing or hidden counts as not
 * limited, because a publish names that cause. With may_drop, so does one that would lose messages. */
int target_room_find(mr_client *c, const char *mailbox, const struct outgoing *next, bool may_drop,
                     int64_t timeout_ms, struct target_room *room, mr_error *error);
/* Takes the room for one message. False: there is not enough. */
bool target_room_take(struct target_room *room, size_t body_bytes, size_t stored_bytes);

#endif
