// SPDX-License-Identifier: Apache-2.0
/*
 * The shard's cache for reads. A batch is read and checked as a whole, but its messages often leave one by
 * one, in turn with those of many other batches. So the cache keeps:
 *
 *   - each partition's last reads;
 *   - a batch whose delivery has begun, until as many messages were sent as it had left;
 *   - if those batches do not fit, pages: copies of the messages that follow a delivery;
 *   - marks, so that a delivery does not walk through its batch from the start.
 *
 * All of it counts against budget.cache_limit, or memory that the backlog does not use. A piece that is not
 * used for a minute is dropped.
 */
#ifndef MAILROOM_SHARD_READ_CACHE_H
#define MAILROOM_SHARD_READ_CACHE_H

#include "mailbox/mailbox.h"
#include "proto/batch_parts.h"

struct hosted_partition;
struct shard;

enum { READ_CACHE_LAST_READS = 4 };

struct read_cache {
    struct piece_list {
        struct piece *first; /* the one that was used longest ago */
        size_t count, bytes;
    } wholes, pages;
    usec_t crowded_until; /* a batch that was still needed has been dropped: pages are kept until then */
};

struct partition_reads {
    struct cached_batch *batches;         /* hash */
    uint64_t last[READ_CACHE_LAST_READS]; /* a ring of indexes */
    unsigned count;
};

struct batch_place {
    uint32_t position; /* of a message in its batch */
    struct batch_cursor messages;
    struct batch_parts parts; /* `part` contains the message */
    struct body *holder;      /* of the bytes */
};

void batch_place_skip(struct batch_place *place, uint32_t count);

void read_cache_add(struct hosted_partition *h, uint64_t index, struct body *batch);
struct body *read_cache_batch(struct hosted_partition *h, uint64_t index); /* NULL: not here as a whole */
bool read_cache_has_page(struct hosted_partition *h, const struct mailbox_effect *run);
/* The place of the run's first message, valid until read_cache_sent. `batch` may be NULL if a page has the
 * run. */
struct batch_place read_cache_seek(struct hosted_partition *h, const struct mailbox_effect *run,
                                   struct body *batch);
void read_cache_sent(struct hosted_partition *h, const struct mailbox_effect *run, struct batch_place end);
size_t read_cache_bytes(const struct shard *s);
void read_cache_trim(struct shard *s, size_t bytes_max); /* also to its own limits */
void read_cache_forget(struct hosted_partition *h);

#endif
