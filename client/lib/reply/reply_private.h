// SPDX-License-Identifier: Apache-2.0
/* Shared by reply.c and reply_mailbox.c. The caller holds the client's lock. */
#ifndef MAILROOM_CLIENT_REPLY_PRIVATE_H
#define MAILROOM_CLIENT_REPLY_PRIVATE_H

#include "client/lib/consume/consume.h"
#include "client/lib/reply/reply.h"
#include "model/settings.h"

struct reply_mailbox {
    enum { REPLIES_NONE, REPLIES_NAMED, REPLIES_CREATING, REPLIES_OPEN } state;
    char name[NAME_BYTES_MAX + 1];
    uint8_t owner_id[16], consumer_id[16];
    mr_temporary *owner; /* these two may have ended */
    mr_consumer *consumer;
    struct mailbox_settings settings;
    mr_error refusal;  /* of its creation, or of its consumer */
    usec_t refused_at; /* 0: never */
};

struct replies {
    struct reply_mailbox stored, in_memory;
    struct request *requests;
    uint64_t last_id;  /* of a request; the first one is random */
    size_t kept_bytes; /* of the requests' copies */
    usec_t due_at;     /* none of the requests has an earlier deadline that is still to be handled */
};

/* Gives the mailbox a new name, unless it has one that is in use or still unused. */
int reply_mailbox_name(mr_client *c, struct reply_mailbox *box, mr_error *error);
/* Returns an open mailbox for a request that began at `since`, and starts to create what is missing.
 * NULL: the request fails with *error, or waits if that has no code. */
struct reply_mailbox *reply_mailbox_choose(mr_client *c, bool in_memory, usec_t since, mr_error *error);
/* Returns the mailbox whose consumer has ended. */
struct reply_mailbox *reply_mailbox_ended(mr_client *c, const mr_consumer *k, const mr_error *why);

#endif
