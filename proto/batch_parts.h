// SPDX-License-Identifier: Apache-2.0
/*
 * A leader merges small retained batches into one (mailbox/retention/merging.c). The merged batch has
 * BATCH_VERSION_MERGED, and `after` is the size of a list that follows its messages. The list has a part for
 * each source: varint (messages * 2 + unverified), varint microseconds since the previous stamp. The first
 * part counts from the batch's stamp.
 */
#ifndef MAILROOM_PROTO_BATCH_PARTS_H
#define MAILROOM_PROTO_BATCH_PARTS_H

#include "base/codec.h"
#include "proto/batch.h"

struct batch_part {        /* messages that were stored together */
    uint32_t first, count; /* positions in the batch or run */
    int64_t stamp;
    bool unverified; /* no broker vouches for their headers mailroom-dead-* */
};

/* for (struct batch_parts p = batch_parts(data, size); batch_parts_next(&p);) .. p.part .. */
struct batch_parts {
    struct batch_part part;
    bool single;         /* the only part is still to come */
    struct decoder list; /* `failed`: it is malformed */
};

/* Of any stored batch. One that is neither merged nor placed has one part. */
struct batch_parts batch_parts(const void *data, size_t size);
struct batch_parts batch_parts_of_list(const void *list, size_t size, int64_t stamp);
bool batch_parts_next(struct batch_parts *p);
void batch_part_encode(struct encoder *list, const struct batch_part *part, int64_t previous_stamp);
int64_t batch_last_stamp(const void *data, size_t size);
/* The position of the first message that is not older; the number of messages if there is none. */
uint32_t batch_position_since(const void *data, size_t size, int64_t stamp);

#endif
