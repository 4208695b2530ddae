// SPDX-License-Identifier: Apache-2.0
/* Shared by peeks and searches. A search is a peek that chooses its messages in another way. */
#ifndef MAILROOM_SHARD_PEEK_H
#define MAILROOM_SHARD_PEEK_H

#include "shard/core/queries/layer.h"

struct peek {
    struct wanted_batch batch; /* first */
    struct peek *prev, *next;  /* in shard.peeks */
    usec_t arrived;
    uint64_t link, request, partition;
    uint64_t end;         /* the partition's next offset when the peek began */
    Mr__MailboxPeek what; /* without its strings */
    char subscription[NAME_BYTES_MAX + 1];
    struct mailbox_peeked run;
    usec_t skew;     /* see mailbox_skew */
    bool unverified; /* of the run's batch */
    /* The first page of a cancel. Programs send many at once, and all would time out if they took turns. */
    bool gives_way;
    bool reads_ahead;          /* the latest batch was small, so the next ones are read together */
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
/* Reads these batches in one job, as rlog_read_list, but fewer if memory is short. Then the peek or the
 * search goes on. */
void peek_read(struct hosted_partition *h, struct peek *p, const uint64_t *indexes, size_t count,
               size_t bytes_max);
/* The run's batch, from memory or from such a job (may be NULL). *at: the place of the previous batch in the
 * job, at first 0. NULL: neither has the batch. */
const struct body *peek_batch(struct hosted_partition *h, const struct mailbox_peeked *run,
                              const struct rlog_read *read, size_t *at);
void peek_reply(struct shard *shard, struct peek *p, enum err code); /* frees p */

/* search.c */
void search_begin(struct shard_link *l, struct hosted_partition *h, struct peek *p,
                  const Mr__MailboxSearch *what,
                  const Mr__PurgePartition *removal /* NULL: the matches are shown */);
void search_proceed(struct hosted_partition *h, struct peek *p);
void search_resume(struct hosted_partition *h, struct peek *p, const struct rlog_read *read);
/* Says where the next page begins. True: the search was a removal, which has its own reply. */
bool search_reply(struct shard *shard, const struct peek *p, Mr__ShowPartitionReply *reply);
void search_free(struct search *s);

#endif
