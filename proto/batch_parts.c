// SPDX-License-Identifier: Apache-2.0
#include "proto/batch_parts.h"

struct batch_parts batch_parts_of_list(const void *list, size_t size, int64_t stamp) {
    return (struct batch_parts){.part.stamp = stamp, .list = decoder_of(list, size)};
}

struct batch_parts batch_parts(const void *data, size_t size) {
    struct batch_header h;
    batch_read_header(data, &h);
    if (h.version == BATCH_VERSION_PLACED) {
        struct batch_cursor list = batch_placed_parts(data, size);
        return batch_parts_of_list(list.at, (size_t)(list.end - list.at), h.published);
    }
    if (h.version != BATCH_VERSION_MERGED)
        return (struct batch_parts){{0, h.count, h.stamp, !(h.flags & BATCH_FLAG_ORIGIN)}, .single = true};
    const uint8_t *list = batch_messages(data, size).end;
    return batch_parts_of_list(list, size - (size_t)(list - (const uint8_t *)data), h.stamp);
}

bool batch_parts_next(struct batch_parts *p) {
    if (p->single) {
        p->single = false;
        return true;
    }
    if (p->list.failed || !decoder_left(&p->list))
        return false;
    uint64_t form = decode_varint(&p->list), later = decode_varint(&p->list), count = form / 2;
    uint32_t first = p->part.first + p->part.count;
    p->list.failed |= !count || count > BATCH_MESSAGES_MAX - first;
    if (p->list.failed)
        return false;
    p->part =
        (struct batch_part){first, (uint32_t)count, (int64_t)((uint64_t)p->part.stamp + later), form % 2};
    return true;
}

void batch_part_encode(struct encoder *list, const struct batch_part *part, int64_t previous_stamp) {
    encode_varint(list, (uint64_t)part->count * 2 + part->unverified);
    encode_varint(list, (uint64_t)part->stamp - (uint64_t)previous_stamp);
}

int64_t batch_last_stamp(const void *data, size_t size) {
    struct batch_parts p = batch_parts(data, size);
    while (batch_parts_next(&p)) {
    }
    return p.part.stamp;
}

uint32_t batch_position_since(const void *data, size_t size, int64_t stamp) {
    struct batch_parts p = batch_parts(data, size);
    while (batch_parts_next(&p))
        if (p.part.stamp >= stamp)
            return p.part.first;
    return p.part.first + p.part.count;
}
