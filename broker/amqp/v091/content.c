// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/content.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "amqp/value.h"
#include "base/check.h"

enum {
    SHORT_BYTES_MAX = 255,   /* of a short string */
    BUILT_BYTES_MAX = 60000, /* properties that are created from headers; they have to fit into a frame */
    FIELD_BYTES = 1 + 1 + 4, /* of a table's entry, without name and value */
    DEAD_BYTES_MAX = 1024,   /* all headers with the reason of a dead letter */
    PERSISTENT = 2           /* delivery mode */
};

#define DEAD "mailroom-dead-" /* headers of a dead letter */
static const char KEY_HEADER[] = "group-id", SUBJECT[] = "subject";

/* Properties that are short strings. */
static const struct {
    const char *name; /* of the header */
    amqp_flags_t flag;
    size_t offset;
} texts[] = {
#define TEXT(name, flag, field)                                                                              \
    { name, AMQP_BASIC_##flag##_FLAG, offsetof(amqp_basic_properties_t, field) }
    TEXT("content-type", CONTENT_TYPE, content_type),
    TEXT("content-encoding", CONTENT_ENCODING, content_encoding),
    TEXT("correlation-id", CORRELATION_ID, correlation_id),
    TEXT("reply-to", REPLY_TO, reply_to),
    TEXT("message-id", MESSAGE_ID, message_id),
    TEXT("type", TYPE, type),
    TEXT("expiration", EXPIRATION, expiration),
    TEXT("user-id", USER_ID, user_id),
    TEXT("app-id", APP_ID, app_id),
#undef TEXT
};
enum { TEXTS = sizeof texts / sizeof *texts };

static amqp_bytes_t *text_at(amqp_basic_properties_t *p, int i) {
    return (amqp_bytes_t *)((char *)p + texts[i].offset);
}

/* ---- from AMQP ---- */

/* Returns the text's size; -1: tables and arrays have none. */
static int number_text(const amqp_field_value_t *v, char out[AMQP_TEXT_BYTES]) {
    switch (v->kind) {
    case AMQP_FIELD_KIND_BOOLEAN:
        return snprintf(out, AMQP_TEXT_BYTES, "%s", v->value.boolean ? "true" : "false");
    case AMQP_FIELD_KIND_I8:
        return snprintf(out, AMQP_TEXT_BYTES, "%d", v->value.i8);
    case AMQP_FIELD_KIND_U8:
        return snprintf(out, AMQP_TEXT_BYTES, "%u", v->value.u8);
    case AMQP_FIELD_KIND_I16:
        return snprintf(out, AMQP_TEXT_BYTES, "%d", v->value.i16);
    case AMQP_FIELD_KIND_U16:
        return snprintf(out, AMQP_TEXT_BYTES, "%u", v->value.u16);
    case AMQP_FIELD_KIND_I32:
        return snprintf(out, AMQP_TEXT_BYTES, "%" PRId32, v->value.i32);
    case AMQP_FIELD_KIND_U32:
        return snprintf(out, AMQP_TEXT_BYTES, "%" PRIu32, v->value.u32);
    case AMQP_FIELD_KIND_I64:
        return snprintf(out, AMQP_TEXT_BYTES, "%" PRId64, v->value.i64);
    case AMQP_FIELD_KIND_U64:
    case AMQP_FIELD_KIND_TIMESTAMP:
        return snprintf(out, AMQP_TEXT_BYTES, "%" PRIu64, v->value.u64);
    case AMQP_FIELD_KIND_F32:
        return snprintf(out, AMQP_TEXT_BYTES, "%.9g", (double)v->value.f32);
    case AMQP_FIELD_KIND_F64:
        return snprintf(out, AMQP_TEXT_BYTES, "%.17g", v->value.f64);
    case AMQP_FIELD_KIND_VOID:
        return 0;
    default:
        return -1;
    }
}

static void read_headers(struct incoming *in, const amqp_table_t *headers) {
    char number[AMQP_TEXT_BYTES];
    for (int i = 0; i < headers->num_entries; i++) {
        const amqp_table_entry_t *e = &headers->entries[i];
        const amqp_field_value_t *v = &e->value;
        bool text = v->kind == AMQP_FIELD_KIND_UTF8 || v->kind == AMQP_FIELD_KIND_BYTES;
        int size = text ? 0 : number_text(v, number);
        if (text && v->value.bytes.len <= MR_KEY_BYTES_MAX &&
            amqp_text_equals(e->key.bytes, e->key.len, KEY_HEADER)) {
            in->publication.key = v->value.bytes.bytes;
            in->publication.key_size = v->value.bytes.len;
        } else if (text) {
            incoming_header(in, e->key.bytes, e->key.len, v->value.bytes.bytes, v->value.bytes.len);
        } else if (size >= 0) {
            incoming_header(in, e->key.bytes, e->key.len, number, (size_t)size);
        }
    }
}

static void write_short(struct encoder *e, const char *text) {
    encode_u8(e, (uint8_t)strlen(text));
    encode_raw(e, text, strlen(text));
}

static void write_properties(struct encoder *e, amqp_basic_properties_t *p) {
    encoder_reserve(e, UINT16_MAX);
    int size = amqp_encode_properties(AMQP_BASIC_CLASS, p, (amqp_bytes_t){UINT16_MAX, e->data + e->size});
    CHECK(size >= 0);
    e->size += (size_t)size;
}

const char *content_parse(struct incoming *in, amqp_pool_t *pool, const char *exchange, const char *key,
                          const char *reply_to, const void *properties, size_t size) {
    void *decoded;
    amqp_bytes_t encoded = {size, (void *)(uintptr_t)properties};
    if (size < 2 || amqp_decode_properties(AMQP_BASIC_CLASS, pool, encoded, &decoded) < 0)
        return "malformed properties";
    amqp_basic_properties_t *p = decoded;
    bool replaced = p->_flags & AMQP_BASIC_REPLY_TO_FLAG &&
                    amqp_text_equals(p->reply_to.bytes, p->reply_to.len, CONTENT_REPLY_TO);
    if (replaced && !reply_to[0])
        return "consume from " CONTENT_REPLY_TO " first";
    if (replaced)
        p->reply_to = framing_text(reply_to);
    incoming_start(in);
    for (int i = 0; i < TEXTS; i++) {
        const amqp_bytes_t *text = text_at(p, i);
        if (p->_flags & texts[i].flag)
            incoming_header(in, texts[i].name, strlen(texts[i].name), text->bytes, text->len);
    }
    if (exchange[0])
        incoming_header(in, SUBJECT, strlen(SUBJECT), key, strlen(key));
    if (p->_flags & AMQP_BASIC_HEADERS_FLAG)
        read_headers(in, &p->headers);
    write_short(&in->head, exchange);
    write_short(&in->head, key);
    if (replaced)
        write_properties(&in->head, p);
    else
        encode_raw(&in->head, properties, size);
    if (in->head.size > MESSAGE_HEAD_BYTES_MAX)
        return "the properties are too large, expected at most 65535 bytes with exchange and routing key";
    incoming_end(in, exchange[0] || p->_flags ? MESSAGE_091_HEADER : NULL);
    return NULL;
}

/* ---- to AMQP ---- */

/* NULL: malformed. A native client may have written any header "amqp-0-9-1". */
static amqp_basic_properties_t *read_head(const uint8_t *head, size_t size, amqp_pool_t *pool,
                                          struct content *out) {
    struct decoder d = decoder_of(head, size);
    void *decoded;
    out->exchange.len = decode_u8(&d);
    out->exchange.bytes = (void *)(uintptr_t)decode_raw(&d, out->exchange.len);
    out->key.len = decode_u8(&d);
    out->key.bytes = (void *)(uintptr_t)decode_raw(&d, out->key.len);
    if (d.failed || decoder_left(&d) < 2)
        return NULL;
    out->properties = head + d.position;
    out->size = decoder_left(&d);
    amqp_bytes_t encoded = {out->size, (void *)(uintptr_t)out->properties};
    return amqp_decode_properties(AMQP_BASIC_CLASS, pool, encoded, &decoded) == 0 ? decoded : NULL;
}

static bool set_text(amqp_basic_properties_t *p, const char *name, size_t name_size, amqp_bytes_t value) {
    for (int i = 0; i < TEXTS; i++)
        if (!(p->_flags & texts[i].flag) && value.len <= SHORT_BYTES_MAX &&
            amqp_text_equals(name, name_size, texts[i].name) && amqp_is_utf8(value.bytes, value.len)) {
            p->_flags |= texts[i].flag;
            *text_at(p, i) = value;
            return true;
        }
    return false;
}

static void add_entry(amqp_table_t *table, const char *name, size_t name_size, amqp_bytes_t value) {
    bool text = amqp_is_utf8(value.bytes, value.len);
    table->entries[table->num_entries++] = (amqp_table_entry_t){
        .key = {name_size, (void *)(uintptr_t)name},
        .value = {.kind = text ? AMQP_FIELD_KIND_UTF8 : AMQP_FIELD_KIND_BYTES, .value.bytes = value}};
}

/* The headers that name the reason of a dead letter are not in its publisher's properties. A publisher may
 * have written such headers itself, of any size: those that do not fit are left out. */
static void add_reason(const mr_message *m, amqp_basic_properties_t *p, amqp_pool_t *pool,
                       struct encoder *scratch, struct content *out) {
    const char *name;
    const void *data;
    size_t name_size, size, bytes = FIELD_BYTES; /* the table itself */
    int own = p->_flags & AMQP_BASIC_HEADERS_FLAG ? p->headers.num_entries : 0;
    amqp_table_t headers = {.num_entries = own};
    headers.entries = amqp_pool_alloc(pool, ((size_t)own + MR_HEADERS_MAX) * sizeof *headers.entries);
    CHECK(headers.entries);
    if (own)
        memcpy(headers.entries, p->headers.entries, (size_t)own * sizeof *headers.entries);
    for (size_t i = 0; mr_message_header(m, i, &name, &name_size, &data, &size) == 0; i++) {
        size_t more = FIELD_BYTES + name_size + size;
        if (name_size <= strlen(DEAD) || memcmp(name, DEAD, strlen(DEAD)) != 0 ||
            name_size > SHORT_BYTES_MAX || bytes + more > DEAD_BYTES_MAX)
            continue;
        bytes += more;
        add_entry(&headers, name, name_size, (amqp_bytes_t){size, (void *)(uintptr_t)data});
    }
    p->headers = headers;
    p->_flags |= AMQP_BASIC_HEADERS_FLAG;
    scratch->size = 0;
    write_properties(scratch, p);
    out->properties = scratch->data;
    out->size = scratch->size;
}

void content_of(const mr_message *m, amqp_pool_t *pool, struct encoder *scratch, struct content *out) {
    amqp_table_entry_t entries[MR_HEADERS_MAX + 1];
    amqp_basic_properties_t p = {._flags = AMQP_BASIC_DELIVERY_MODE_FLAG | AMQP_BASIC_HEADERS_FLAG,
                                 .delivery_mode = PERSISTENT,
                                 .headers.entries = entries};
    const char *name;
    const void *data;
    size_t name_size, size, bytes = 0;
    const uint8_t *head = mr_message_header_get(m, MESSAGE_091_HEADER, &size);
    *out = (struct content){0};
    amqp_basic_properties_t *original = head ? read_head(head, size, pool, out) : NULL;
    if (original) {
        if (mr_message_header_get(m, DEAD "reason", &size) && out->size + DEAD_BYTES_MAX <= UINT16_MAX)
            add_reason(m, original, pool, scratch, out);
        return;
    }
    for (size_t i = 0; mr_message_header(m, i, &name, &name_size, &data, &size) == 0; i++) {
        amqp_bytes_t value = {size, (void *)(uintptr_t)data};
        if (message_is_head(name, name_size) || set_text(&p, name, name_size, value) ||
            name_size > SHORT_BYTES_MAX || bytes + name_size + size > BUILT_BYTES_MAX ||
            p.headers.num_entries == MR_HEADERS_MAX)
            continue; /* headers that do not fit into a frame are left out */
        bytes += name_size + size + FIELD_BYTES;
        add_entry(&p.headers, name, name_size, value);
    }
    data = mr_message_key(m, &size);
    if (size)
        add_entry(&p.headers, KEY_HEADER, strlen(KEY_HEADER), (amqp_bytes_t){size, (void *)(uintptr_t)data});
    scratch->size = 0;
    write_properties(scratch, &p);
    *out = (struct content){.exchange = amqp_empty_bytes,
                            .key = framing_text(mr_message_mailbox(m)),
                            .properties = scratch->data,
                            .size = scratch->size};
}
