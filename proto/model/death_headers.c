// SPDX-License-Identifier: Apache-2.0
#include "model/death_headers.h"

#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "model/annotations.h"
#include "model/dead_letter_key.h"

enum { HAS_CONTENT_TYPE = 1 << 15, HAS_CONTENT_ENCODING = 1 << 14, HAS_HEADERS = 1 << 13, MORE_FLAGS = 1 };
enum { HEAD_PART_BYTES = UINT16_MAX, HEAD_PARTS_MAX = 3 /* the properties came in one frame */ };

static size_t read_number(struct decoder *d, int bytes) {
    size_t number = 0;
    while (bytes--)
        number = number << 8 | decode_u8(d);
    return number;
}

/* Read a length of length_bytes bytes, and the value that follows it. */
static struct decoder read_sized(struct decoder *d, int length_bytes) {
    size_t size = read_number(d, length_bytes);
    const uint8_t *data = decode_raw(d, size);
    return decoder_of(data, d->failed ? 0 : size);
}

/* The content of a string, array or table. Other values are skipped. */
static struct decoder read_value(struct decoder *d, uint8_t kind) {
    static const char *const kinds_by_size[] = {
        [0] = "V", [1] = "tbB", [2] = "su", [4] = "Iif", [5] = "D", [8] = "lLdT"};
    if (kind && strchr("SxAF", kind))
        return read_sized(d, 4);
    for (size_t size = 0; kind && size < sizeof kinds_by_size / sizeof *kinds_by_size; size++)
        if (kinds_by_size[size] && strchr(kinds_by_size[size], kind)) {
            decode_raw(d, size);
            return decoder_of(NULL, 0);
        }
    d->failed = true;
    return decoder_of(NULL, 0);
}

/* Empty if the table has no such field of one of these kinds. */
static struct decoder field_of(struct decoder table, const char *name, const char *kinds) {
    while (!table.failed && decoder_left(&table)) {
        struct decoder key = read_sized(&table, 1);
        uint8_t kind = decode_u8(&table);
        struct decoder value = read_value(&table, kind);
        if (value.size && key.size == strlen(name) && memcmp(key.data, name, key.size) == 0 &&
            strchr(kinds, kind))
            return value;
    }
    return decoder_of(NULL, 0);
}

bool death_queue_of_text(const void *value, size_t size, char out[ROUTE_NAME_BYTES]) {
    out[0] = 0;
    if (!value || !size || size >= ROUTE_NAME_BYTES || memchr(value, 0, size))
        return false;
    memcpy(out, value, size);
    out[size] = 0;
    return true;
}

/* The table of headers among the properties; empty if there is none. */
static struct decoder headers_of_head(const void *head, size_t size, struct decoder *key) {
    struct decoder d = decoder_of(head, size);
    read_sized(&d, 1); /* exchange */
    *key = read_sized(&d, 1);
    size_t flags = read_number(&d, 2);
    for (size_t more = flags; more & MORE_FLAGS && !d.failed;)
        more = read_number(&d, 2);
    if (flags & HAS_CONTENT_TYPE)
        read_sized(&d, 1);
    if (flags & HAS_CONTENT_ENCODING)
        read_sized(&d, 1);
    return flags & HAS_HEADERS ? read_sized(&d, 4) : decoder_of(NULL, 0);
}

bool death_queue_of_head(const void *head, size_t size, char out[ROUTE_NAME_BYTES]) {
    struct decoder unused, queue = decoder_of(NULL, 0);
    struct decoder deaths = field_of(headers_of_head(head, size, &unused), DEATHS_HEADER, "A");
    if (decode_u8(&deaths) == 'F')
        queue = field_of(read_sized(&deaths, 4), "queue", "Sx");
    return death_queue_of_text(queue.data, queue.size, out);
}

/* ---- the history ---- */

static bool is_named(const char *name, size_t size, const char *wanted) {
    return size == strlen(wanted) && memcmp(name, wanted, size) == 0;
}

static bool starts_with(const char *name, size_t size, const char *prefix) {
    return size > strlen(prefix) && memcmp(name, prefix, strlen(prefix)) == 0;
}

static bool names_place(const char *name, size_t size, const char *prefix) {
    if (!starts_with(name, size, prefix))
        return false;
    name += strlen(prefix);
    size -= strlen(prefix);
    return is_named(name, size, "queue") || is_named(name, size, "reason") ||
           is_named(name, size, "exchange");
}

bool death_header_is_history(const char *name, size_t size) {
    return is_named(name, size, DEATHS_HEADER) || starts_with(name, size, DEAD_PREFIX) ||
           names_place(name, size, FIRST_DEATH_PREFIX) || names_place(name, size, LAST_DEATH_PREFIX);
}

const char *death_reason_in_amqp(const char *reason) {
    if (strcmp(reason, "max-deliveries") == 0)
        return "delivery_limit";
    return strcmp(reason, "overflow") == 0 ? "maxlen" : reason;
}

/* ---- CC ---- */

bool copy_keys_possible(const void *head, size_t size) {
    struct decoder unused;
    return size == HEAD_PART_BYTES || field_of(headers_of_head(head, size, &unused), "CC", "A").size;
}

/* Properties that exceed a header continue in the next one of that name. */
static void join_head(const struct route_header *headers, size_t count, struct encoder *out) {
    for (size_t i = 0; i < count && out->size < HEAD_PARTS_MAX * HEAD_PART_BYTES; i++) {
        if (!is_named(headers[i].name, headers[i].name_size, PROPERTIES_HEADER))
            continue;
        encode_raw(out, headers[i].value, headers[i].value_size);
        if (headers[i].value_size < HEAD_PART_BYTES)
            return;
    }
}

/* Returns where the next key may be stored. */
static char *add_key(struct copy_keys *keys, char *at, struct decoder key) {
    if (key.size >= ROUTE_NAME_BYTES || (key.size && memchr(key.data, 0, key.size)))
        return at;
    if (key.size)
        memcpy(at, key.data, key.size);
    at[key.size] = 0;
    keys->items[keys->count++] = at;
    return at + key.size + 1;
}

void copy_keys_read(const struct route_header *headers, size_t count, struct copy_keys *out) {
    struct encoder head = {0};
    struct decoder published;
    *out = (struct copy_keys){0};
    join_head(headers, count, &head);
    struct decoder list = field_of(headers_of_head(head.data, head.size, &published), "CC", "A");
    if (list.size) { /* a key takes more bytes in the list than with its NUL */
        out->items = xmalloc(MIN(1 + list.size, COPY_KEYS_MAX) * sizeof *out->items);
        out->text = xmalloc(published.size + 1 + list.size);
        char *at = add_key(out, out->text, published);
        while (out->count < COPY_KEYS_MAX && !list.failed && decoder_left(&list)) {
            uint8_t kind = decode_u8(&list);
            struct decoder key = read_value(&list, kind);
            if (!list.failed && (kind == 'S' || kind == 'x'))
                at = add_key(out, at, key);
        }
    }
    encoder_free(&head);
}

bool copy_keys_read_annotation(const void *head, size_t size, struct copy_keys *out) {
    struct annotation cc;
    *out = (struct copy_keys){0};
    if (!annotation_find(head, size, ANNOTATION_CC, &cc))
        return true;
    struct decoder list = annotation_list(&cc);
    out->items = xmalloc(MIN(cc.value_size, COPY_KEYS_MAX) * sizeof *out->items);
    out->text = xmalloc(cc.value_size); /* a key takes more bytes in the list than with its NUL */
    for (char *at = out->text; !list.failed && decoder_left(&list) && out->count < COPY_KEYS_MAX;) {
        struct decoder key = annotation_next_text(&list);
        char *next = key.failed ? at : add_key(out, at, key);
        if (next == at)
            return false;
        at = next;
    }
    return !list.failed;
}

void copy_keys_free(struct copy_keys *keys) {
    free(keys->items);
    free(keys->text);
    *keys = (struct copy_keys){0};
}
