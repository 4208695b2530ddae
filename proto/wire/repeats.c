// SPDX-License-Identifier: Apache-2.0
#include "wire/repeats.h"

#include <stdlib.h>
#include <string.h>

#include "proto/batch.h"
#include "proto/frames.h"

enum { SAMPLE_BYTES = 512 };

/* The bytes of a body before its messages. SIZE_MAX: frames of this type are never shortened. */
static size_t own_bytes(uint16_t type) {
    if (type == FRAME_PUBLISH || type == FRAME_SHARD_PUBLISH)
        return BATCH_HEADER_BYTES;
    return type == FRAME_DELIVERY || type == FRAME_SHARD_DELIVERY ? 0 : SIZE_MAX;
}

static bool is_repeatable(size_t size) {
    return size >= REPEAT_BYTES_MIN && size <= REPEAT_BYTES_MAX;
}

static bool ends_match(const struct repeat_source *a, const struct repeat_source *b) {
    size_t tail = a->size - SAMPLE_BYTES;
    return a->type == b->type && a->size == b->size && memcmp(a->messages, b->messages, SAMPLE_BYTES) == 0 &&
           memcmp(a->messages + tail, b->messages + tail, SAMPLE_BYTES) == 0;
}

size_t repeats_shorten(struct repeats *r, uint16_t type, size_t size, const struct body *last,
                       uint8_t *mark) {
    size_t own = own_bytes(type), slot = 0;
    if (own == SIZE_MAX || !is_repeatable(size) || last->size < size - own)
        return 0;
    struct repeat_source next = {last->data + last->size - (size - own), size - own, type, mark};
    while (slot < r->count && !ends_match(&r->sources[slot], &next))
        slot++;
    if (slot == REPEAT_SLOTS)
        return 0;
    /* At most one full comparison, however similar the messages are. */
    struct repeat_source *source = &r->sources[slot];
    if (slot == r->count ||
        (source->messages != next.messages && memcmp(source->messages, next.messages, next.size) != 0)) {
        r->count += slot == r->count;
        *source = next;
        return 0;
    }
    source->mark[0] = mark[1] = (uint8_t)(slot + 1);
    source->mark = mark;
    return next.size;
}

/* Deliveries share their bytes. A batch is copied, because its leader writes into its header. */
static bool take(struct body **slot, size_t own, struct body **body) {
    struct body *whole = *slot;
    if (!whole || (*body ? (*body)->size : 0) != own)
        return false;
    if (own) {
        whole = body_copy(whole->data, whole->size);
        memcpy(whole->data, (*body)->data, own);
        body_drop(*slot);
    }
    body_drop(*body);
    *body = whole;
    *slot = NULL;
    return true;
}

bool repeats_restore(struct repeats *r, uint16_t type, uint16_t mark, struct body **body) {
    size_t own = own_bytes(type), to = mark & 0xff, from = mark >> 8;
    if (own == SIZE_MAX || to > REPEAT_SLOTS || from > REPEAT_SLOTS)
        return false;
    if (from && !take(&r->kept[from - 1], own, body))
        return false;
    if (!to)
        return true;
    if (r->kept[to - 1] || !*body || !is_repeatable((*body)->size))
        return false;
    r->kept[to - 1] = body_keep(*body);
    return true;
}

void repeats_free(struct repeats *r) {
    for (size_t i = 0; r && i < REPEAT_SLOTS; i++)
        body_drop(r->kept[i]);
    free(r);
}
