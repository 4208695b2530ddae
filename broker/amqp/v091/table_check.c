// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/table_check.h"

#include <string.h>

enum { DEPTH_MAX = 100 };

static uint32_t read_size(struct decoder *d) {
    return __builtin_bswap32(decode_u32(d));
}

static unsigned read_flags(struct decoder *d) {
    unsigned high = decode_u8(d);
    return high << 8 | decode_u8(d);
}

static void skip_short_text(struct decoder *d) {
    decode_raw(d, decode_u8(d));
}

/* named: a table; otherwise an array. The library itself refuses unknown kinds of fields. */
static bool check_fields(struct decoder *outer, bool named, int depth) {
    static const uint8_t widths[256] = {
        ['t'] = 1, ['b'] = 1, ['B'] = 1, ['s'] = 2, ['u'] = 2, ['I'] = 4, ['i'] = 4,
        ['f'] = 4, ['D'] = 5, ['l'] = 8, ['L'] = 8, ['d'] = 8, ['T'] = 8};
    size_t size = read_size(outer);
    const void *fields = decode_raw(outer, size);
    if (outer->failed || depth > DEPTH_MAX)
        return false;
    struct decoder d = decoder_of(fields, size);
    while (!d.failed && decoder_left(&d)) {
        if (named)
            skip_short_text(&d);
        uint8_t kind = decode_u8(&d);
        if (kind == AMQP_FIELD_KIND_UTF8 || kind == AMQP_FIELD_KIND_BYTES)
            decode_raw(&d, read_size(&d));
        else if (kind != AMQP_FIELD_KIND_TABLE && kind != AMQP_FIELD_KIND_ARRAY)
            decode_raw(&d, widths[kind]);
        else if (!check_fields(&d, kind == AMQP_FIELD_KIND_TABLE, depth + 1))
            return false;
    }
    return !d.failed;
}

bool table_check(amqp_bytes_t encoded) {
    struct decoder d = decoder_of(encoded.bytes, encoded.len);
    return check_fields(&d, true, 1);
}

bool table_check_method(amqp_method_number_t method, amqp_bytes_t encoded) {
    static const struct {
        amqp_method_number_t method;
        uint8_t bytes, texts, flag_bytes; /* what precedes its table, in this order */
    } layouts[] = {{AMQP_CONNECTION_START_METHOD, 2, 0, 0}, {AMQP_CONNECTION_START_OK_METHOD, 0, 0, 0},
                   {AMQP_EXCHANGE_DECLARE_METHOD, 2, 2, 1}, {AMQP_EXCHANGE_BIND_METHOD, 2, 3, 1},
                   {AMQP_EXCHANGE_UNBIND_METHOD, 2, 3, 1},  {AMQP_QUEUE_DECLARE_METHOD, 2, 1, 1},
                   {AMQP_QUEUE_BIND_METHOD, 2, 3, 1},       {AMQP_QUEUE_UNBIND_METHOD, 2, 3, 0},
                   {AMQP_BASIC_CONSUME_METHOD, 2, 2, 1}};
    for (size_t i = 0; i < sizeof layouts / sizeof *layouts; i++) {
        if (layouts[i].method != method)
            continue;
        struct decoder d = decoder_of(encoded.bytes, encoded.len);
        decode_raw(&d, layouts[i].bytes);
        for (int text = 0; text < layouts[i].texts; text++)
            skip_short_text(&d);
        decode_raw(&d, layouts[i].flag_bytes);
        return check_fields(&d, true, 1);
    }
    return true;
}

bool table_check_properties(amqp_bytes_t encoded) {
    enum { MORE_FLAGS = 1 };
    struct decoder d = decoder_of(encoded.bytes, encoded.len);
    unsigned flags = read_flags(&d);
    /* the library would mix a third word of flags into the first */
    if (flags & MORE_FLAGS && read_flags(&d) & MORE_FLAGS)
        return false;
    if (flags & AMQP_BASIC_CONTENT_TYPE_FLAG)
        skip_short_text(&d);
    if (flags & AMQP_BASIC_CONTENT_ENCODING_FLAG)
        skip_short_text(&d);
    return !(flags & AMQP_BASIC_HEADERS_FLAG) || check_fields(&d, true, 1);
}

bool table_check_names_other(amqp_bytes_t head, const char *user) {
    struct decoder d = decoder_of(head.bytes, head.len);
    skip_short_text(&d);
    skip_short_text(&d);
    amqp_bytes_t encoded = {decoder_left(&d), (uint8_t *)head.bytes + d.position};
    if (!(read_flags(&d) & AMQP_BASIC_USER_ID_FLAG) || d.failed)
        return false;
    amqp_pool_t pool;
    void *decoded;
    bool is_own = false;
    init_amqp_pool(&pool, AMQP_FRAME_MIN_SIZE);
    if (table_check_properties(encoded) &&
        amqp_decode_properties(AMQP_BASIC_CLASS, &pool, encoded, &decoded) >= 0) {
        amqp_bytes_t id = ((const amqp_basic_properties_t *)decoded)->user_id;
        is_own = id.len == strlen(user) && memcmp(id.bytes, user, id.len) == 0;
    }
    empty_amqp_pool(&pool);
    return !is_own;
}
