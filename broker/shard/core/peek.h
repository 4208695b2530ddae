// SPDX-License-Identifier: Apache-2.0
/* Shared by peeks and searches. A search is a peek that chooses its messages in another way. */
#ifndef MAILROOM_SHARD_PEEK_H
#define MAILROOM_SHARD_PEEK_H

#include "shard/core/core.h"

struct peek {
    struct wanted_batch batch; /* first */
    struct peek *prev, *next;  /* in shard.peeks */
    usec_t arrived;
    uint64_t link, request, partition;
    uint64_t end;         /* the partition's next offset when the peek began */
    Mr__MailboxPeek what; /* without its strings */
    char subscription[NAME_BYTES_MAX + 1];
    struct mailbox_peeked run;
    usec_t skew;               /* see mailbox_skew */
    bool unverified;           /* of the run's batch */
    struct due from;           /* within the run; the time of a message with an offset is 0 */
    Mr__PeekedMessage **found; /* in order; each is a struct found */
    size_t count, capacity, bytes;
    struct search *search; /* NULL: a plain peek */
    Mr__Unreadable gap;    /* a gap with offsets ends the reply */
};

/* peek.c */
struct peek *peek_new(struct shard_link *l, uint64_t request, uint64_t partition);
/* Goes on once a majority has confirmed the leader, or replies with an error. */
void peek_begin(struct shard_link *l, struct hosted_partition *h, struct peek *p, ProtobufCBinaryData owner);
bool peek_is_full(const struct peek *p);
/* Appends a message that a search has found, with its states. */
void peek_append(struct peek *p, const struct mailbox *box, const struct batch_message *m, struct due at);
void peek_reply(struct shard *shard, struct peek *p, enum err code); /* frees p */

/* search.c */
void search_begin(struct shard_link *l, struct hosted_partition *h, struct peek *p,
                  const Mr__MailboxSearch *what,
                  const Mr__PurgePartition *removal /* NULL: the matches are shown */);
void search_proceed(struct hosted_partition *h, struct peek *p);
/* Says where the next page begins. True: the search was a removal, which has its own reply. */
bool search_reply(struct shard *shard, const struct peek *p, Mr__ShowPartitionReply *reply);
void search_free(struct search *s);

#endif
