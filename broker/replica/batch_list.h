// SPDX-License-Identifier: Apache-2.0
/*
 * The list of live batches with which a snapshot begins. For each batch, ascending:
 *
 *   varint  twice the distance to the index before, plus 1 if epoch and type follow
 *   varint  epoch, u8 type
 *   varint  bytes, at least 1
 *
 * A zero ends the list.
 */
#ifndef MAILROOM_REPLICA_BATCH_LIST_H
#define MAILROOM_REPLICA_BATCH_LIST_H

#include "base/codec.h"

enum { BATCH_LIST_ITEM_BYTES_MAX = 31 };

struct listed_batch { /* all zero: before the first one */
    uint64_t index, epoch;
    uint32_t bytes;
    uint8_t type;
};

/* `last` is the batch before, and becomes `next`. */
void batch_list_add(struct encoder *e, struct listed_batch *last, struct listed_batch next);
void batch_list_end(struct encoder *e);

enum batch_list_item { BATCH_LIST_BATCH, BATCH_LIST_END, BATCH_LIST_MALFORMED };
/* Replaces `batch` by the next one. */
enum batch_list_item batch_list_next(struct decoder *d, struct listed_batch *batch);

#endif
