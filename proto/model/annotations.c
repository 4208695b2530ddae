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

/* ---- the annotations of a publisher ---- */

enum { DESCRIBED = 0x00, NULL_CODE = 0x40, EMPTY_LIST = 0x45, SMALL_ULONG = 0x53, LIST8 = 0xc0, MAP8 = 0xc1 };
enum { WIDE = 0x10 }; /* added to the code of a type whose size takes four bytes */
enum { ANNOTATIONS_SECTION = 0x72, BODY_SECTIONS = 0x75 };

static struct decoder failed_decoder(void) {
    struct decoder d = decoder_of(NULL, 0);
    d.failed = true;
    return d;
}

/* Reads the bytes that follow a type code, without their size. */
static struct decoder read_contents(struct decoder *d, uint8_t code) {
    static const uint8_t fixed_sizes[] = {[5] = 1, [6] = 2, [7] = 4, [8] = 8, [9] = 16};
    unsigned half = code >> 4;
    size_t size = half < sizeof fixed_sizes ? fixed_sizes[half]
                  : code & WIDE             ? __builtin_bswap32(decode_u32(d))
                                            : decode_u8(d);
    const uint8_t *contents = decode_raw(d, size);
    return d->failed ? failed_decoder() : decoder_of(contents, size);
}

/* A described value is two values. */
static void skip_value(struct decoder *d) {
    for (size_t left = 1; left && !d->failed;) {
        uint8_t code = decode_u8(d);
        if (code == DESCRIBED) {
            left++;
        } else {
            read_contents(d, code);
            left--;
        }
    }
}

/* kind: LIST8 or MAP8. */
static struct decoder read_elements(struct decoder *d, uint8_t kind) {
    uint8_t code = decode_u8(d);
    if (code == EMPTY_LIST && kind == LIST8)
        return decoder_of(NULL, 0);
    if ((code & ~WIDE) != kind)
        return failed_decoder();
    struct decoder elements = read_contents(d, code);
    decode_raw(&elements, code & WIDE ? sizeof(uint32_t) : 1); /* their count */
    return elements;
}

struct decoder annotation_list(const struct annotation *a) {
    struct decoder d = decoder_of(a->value, a->value_size);
    return read_elements(&d, LIST8);
}

struct decoder annotation_next_text(struct decoder *list) {
    struct decoder start = *list;
    uint8_t code = decode_u8(&start);
    skip_value(list);
    return is_one_of(code & (uint8_t)~WIDE, "\xa0\xa1\xa3") ? read_contents(&start, code) : failed_decoder();
}

/* Stored sections have the short form of their descriptors. */
static struct decoder map_of_head(const void *head, size_t size) {
    struct decoder d = decoder_of(head, size);
    for (;;) {
        const uint8_t *descriptor = decode_raw(&d, 3);
        if (d.failed || descriptor[0] != DESCRIBED || descriptor[1] != SMALL_ULONG ||
            descriptor[2] >= BODY_SECTIONS)
            return failed_decoder();
        if (descriptor[2] == ANNOTATIONS_SECTION)
            return read_elements(&d, MAP8);
        skip_value(&d);
    }
}

static bool next_annotation(struct decoder *map, struct annotation *out) {
    while (!map->failed && decoder_left(map)) {
        struct decoder name = annotation_next_text(map);
        size_t start = map->position;
        skip_value(map);
        if (map->failed || name.failed)
            continue;
        *out = (struct annotation){name.data, map->data + start, name.size, map->position - start};
        return true;
    }
    return false;
}

void annotations_read_head(struct annotations *all, const void *head, size_t size) {
    struct decoder map = map_of_head(head, size);
    for (struct annotation a; all->count < ANNOTATIONS_MAX && next_annotation(&map, &a);)
        if (a.name_size >= strlen("x-") && memcmp(a.name, "x-", strlen("x-")) == 0)
            annotations_add(all, a);
}

bool annotation_find(const void *head, size_t size, const char *name, struct annotation *out) {
    for (struct decoder map = map_of_head(head, size); next_annotation(&map, out);)
        if (out->name_size == strlen(name) && memcmp(out->name, name, out->name_size) == 0)
            return out->value[0] != NULL_CODE;
    return false;
}
