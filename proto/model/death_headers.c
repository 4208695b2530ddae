// SPDX-License-Identifier: Apache-2.0
#include "model/death_headers.h"

#include <string.h>

#include "base/codec.h"

enum { HAS_CONTENT_TYPE = 1 << 15, HAS_CONTENT_ENCODING = 1 << 14, HAS_HEADERS = 1 << 13, MORE_FLAGS = 1 };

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

bool death_queue_of_head(const void *head, size_t size, char out[ROUTE_NAME_BYTES]) {
    struct decoder d = decoder_of(head, size), queue = decoder_of(NULL, 0);
    read_sized(&d, 1); /* exchange */
    read_sized(&d, 1); /* routing key */
    size_t flags = read_number(&d, 2);
    for (size_t more = flags; more & MORE_FLAGS && !d.failed;)
        more = read_number(&d, 2);
    if (flags & HAS_CONTENT_TYPE)
        read_sized(&d, 1);
    if (flags & HAS_CONTENT_ENCODING)
        read_sized(&d, 1);
    if (flags & HAS_HEADERS) {
        struct decoder deaths = field_of(read_sized(&d, 4), "x-death", "A");
        if (decode_u8(&deaths) == 'F')
            queue = field_of(read_sized(&deaths, 4), "queue", "Sx");
    }
    return death_queue_of_text(queue.data, queue.size, out);
}
