// SPDX-License-Identifier: Apache-2.0
#include "model/annotations.h"

#include <string.h>

enum { SIZES_BYTES = 4 /* two varints below ANNOTATIONS_BYTES_MAX */ };

bool annotations_have(const struct annotations *all, const void *name, size_t size) {
    for (const struct annotation *a = all->items; a < all->items + all->count; a++)
        if (a->name_size == size && memcmp(a->name, name, size) == 0)
            return true;
    return false;
}

void annotations_add(struct annotations *all, struct annotation one) {
    size_t bytes = SIZES_BYTES + one.name_size + one.value_size;
    if (!one.name_size || annotations_have(all, one.name, one.name_size))
        return;
    if (all->count == ANNOTATIONS_MAX || all->bytes + bytes > ANNOTATIONS_BYTES_MAX) {
        all->incomplete = true;
        return;
    }
    all->items[all->count++] = one;
    all->bytes += bytes;
}

void annotations_read(struct annotations *all, const void *data, size_t size) {
    struct decoder d = decoder_of(data, size);
    for (int i = 0; i < ANNOTATIONS_MAX && decoder_left(&d); i++) {
        struct annotation one;
        one.name = decode_bytes(&d, &one.name_size);
        one.value = decode_bytes(&d, &one.value_size);
        if (d.failed)
            return;
        annotations_add(all, one);
    }
}

void annotations_write(const struct annotations *all, struct encoder *e) {
    for (const struct annotation *a = all->items; a < all->items + all->count; a++) {
        encode_bytes(e, a->name, a->name_size);
        encode_bytes(e, a->value, a->value_size);
    }
}
