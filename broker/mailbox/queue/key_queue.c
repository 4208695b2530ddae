// SPDX-License-Identifier: Apache-2.0
#include "mailbox/leader/key_queue.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "mailbox/queue/layer.h"

enum { RUN_BYTES_MAX = 20, SPREAD_BYTES = 31, SMALL_USED_BYTES = 36 };
_Static_assert(SMALL_USED_BYTES * 3 / 2 + 2 * RUN_BYTES_MAX + SPREAD_BYTES <= KEY_QUEUE_SMALL_BYTES,
               "see repack");

static void put_varint(struct key_queue *l, uint64_t value) {
    for (; value >= 128; value >>= 7)
        l->bytes[l->size++] = (uint8_t)(value | 128);
    l->bytes[l->size++] = (uint8_t)value;
}

static uint64_t take_varint(struct key_queue *l) {
    uint64_t value = 0;
    for (unsigned shift = 0;; shift += 7) {
        uint8_t byte = l->bytes[l->head++];
        value |= (uint64_t)(byte & 127) << shift;
        if (byte < 128)
            return value;
    }
}

/* Gives back the bytes before the head, and leaves room to grow by half. The room differs between keys, so
 * that those which grow at one pace are not all copied in one turn. */
static void repack(struct key_queue *l) {
    uint32_t used = l->size - l->head;
    if (l->head)
        memmove(l->bytes, l->bytes + l->head, used);
    l->head = 0;
    l->size = used;
    l->capacity = used + used / 2 + 2 * RUN_BYTES_MAX + (uint32_t)(l->first % SPREAD_BYTES);
    l->bytes = xrealloc(l->bytes, l->capacity);
}

bool key_queue_grows_large(const struct key_queue *l, uint64_t first) {
    bool is_full = l->size + RUN_BYTES_MAX > l->capacity;
    return is_full && l->end != first && l->size - l->head > SMALL_USED_BYTES;
}

void key_queue_push(struct key_queue *l, uint64_t first, uint64_t end) {
    if (l->first == l->end) {
        l->first = first;
        l->end = end;
    } else if (l->end == first) {
        l->end = end;
    } else {
        bool is_long = end - first > 1;
        if (l->size + RUN_BYTES_MAX > l->capacity)
            repack(l);
        put_varint(l, (first - l->last) << 1 | is_long);
        if (is_long)
            put_varint(l, end - first);
    }
    l->last = end;
}

void key_queue_drop_below(struct key_queue *l, uint64_t offset) {
    while (l->end <= offset && l->head < l->size) {
        uint64_t word = take_varint(l);
        l->first = l->end + (word >> 1);
        l->end = l->first + (word & 1 ? take_varint(l) : 1);
    }
    if (l->end <= offset)
        key_queue_free(l);
    else if (l->first < offset)
        l->first = offset;
    if (l->head > l->capacity - l->capacity / 4)
        repack(l);
}

void key_queue_free(struct key_queue *l) {
    free(l->bytes);
    *l = (struct key_queue){0};
}
