// SPDX-License-Identifier: Apache-2.0
/* Some mailboxes confirm a message and lose it, or another one in its place: those that drop their oldest,
 * and those that nobody subscribes to, beyond their retention. A redrive asks here how much its target takes
 * without a loss or a refusal. */
#ifndef MAILROOM_LIB_TARGET_ROOM_H
#define MAILROOM_LIB_TARGET_ROOM_H

#include <stdbool.h>

#include "client/lib/publish.h"
#include "model/exchanges.h"

struct target_room {
    bool limited;             /* false: any number of messages may be sent */
    bool drops;               /* beyond its room, the mailbox loses messages instead of refusing them */
    bool counts_bodies;       /* the limit leaves out keys and headers */
    bool divided;             /* the mailbox drops, and its limit is divided among several partitions */
    uint64_t messages, bytes; /* at least so many fit into each partition */
    uint64_t added_bytes;     /* for each message, which grows as a dead letter */
};

struct target_search {
    mr_client *client;
    int64_t timeout_ms;
    bool may_drop;
    bool has_exchanges; /* they are fetched for the first dead-letter exchange */
    struct exchanges exchanges;
};

/* MR_EUNSAFE: the mailbox would not keep the next message. A mailbox that is missing or hidden counts as not
 * limited, because a publish names that cause. With may_drop, so does one that would lose messages. */
int target_room_find(struct target_search *search, const char *mailbox, const struct outgoing *next,
                     struct target_room *room, mr_error *error);
/* Frees the exchanges, so that the next search fetches them again. */
void target_search_forget(struct target_search *search);
/* Takes the room for one message. False: there is not enough. */
bool target_room_take(struct target_room *room, const struct outgoing *o);

#endif
