// SPDX-License-Identifier: Apache-2.0
#include "model/annotations.h"

#include <inttypes.h>
#include <stdio.h>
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

/* ---- values: the first byte is an AMQP 1.0 type code ---- */

static bool is_one_of(uint8_t code, const char *codes) {
    return code && strchr(codes, code);
}

const char *annotation_text(const struct annotation *a, char room[ANNOTATION_NUMBER_BYTES], size_t *size) {
    static const char short_texts[] = "\xa0\xa1\xa3", long_texts[] = "\xb0\xb1\xb3",
                      booleans[] = "\x41\x42\x56";
    static const char unsigned_integers[] = "\x43\x44\x50\x52\x53\x60\x70\x80";
    static const char signed_integers[] = "\x51\x54\x55\x61\x71\x81";
    enum { TRUE_CODE = 0x41 };
    uint8_t code = a->value_size ? a->value[0] : 0;
    size_t text_at = is_one_of(code, short_texts) ? 2 : is_one_of(code, long_texts) ? 5 : 0;
    if (text_at && text_at <= a->value_size) {
        *size = a->value_size - text_at;
        return (const char *)a->value + text_at;
    }
    if (!code || a->value_size > 1 + sizeof(uint64_t))
        return NULL;
    bool is_signed = is_one_of(code, signed_integers);
    uint64_t n = is_signed && a->value_size > 1 && a->value[1] >> 7 ? UINT64_MAX : 0;
    for (size_t i = 1; i < a->value_size; i++)
        n = n << 8 | a->value[i];
    if (is_one_of(code, booleans))
        snprintf(room, ANNOTATION_NUMBER_BYTES, "%s", n || code == TRUE_CODE ? "true" : "false");
    else if (is_signed)
        snprintf(room, ANNOTATION_NUMBER_BYTES, "%" PRId64, (int64_t)n);
    else if (is_one_of(code, unsigned_integers))
        snprintf(room, ANNOTATION_NUMBER_BYTES, "%" PRIu64, n);
    else
        return NULL;
    *size = strlen(room);
    return room;
}
