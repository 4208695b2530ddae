// SPDX-License-Identifier: Apache-2.0
#include "replica/batch_list.h"

#include "base/large.h"
#include "replica/replica.h"

void batch_list_add(struct encoder *e, struct listed_batch *last, struct listed_batch next) {
    bool differs = next.epoch != last->epoch || next.type != last->type;
    large_grow(&e->data, &e->capacity, e->size + BATCH_LIST_ITEM_BYTES_MAX, 1);
    encode_varint(e, (next.index - last->index) * 2 + differs);
    if (differs) {
        encode_varint(e, next.epoch);
        encode_u8(e, next.type);
    }
    encode_varint(e, next.bytes);
    *last = next;
}

void batch_list_end(struct encoder *e) {
    encode_varint(e, 0);
}

enum batch_list_item batch_list_next(struct decoder *d, struct listed_batch *batch) {
    struct listed_batch next = *batch;
    uint64_t head = decode_varint(d);
    if (!head && !d->failed)
        return BATCH_LIST_END;
    next.index += head / 2;
    if (head % 2) {
        next.epoch = decode_varint(d);
        next.type = decode_u8(d);
    }
    uint64_t bytes = decode_varint(d);
    bool ascends = next.index > batch->index && next.index < UINT64_MAX;
    if (d->failed || !ascends || !bytes || bytes > REPLICA_STATE_BYTES_MAX)
        return BATCH_LIST_MALFORMED;
    next.bytes = (uint32_t)bytes;
    *batch = next;
    return BATCH_LIST_BATCH;
}
