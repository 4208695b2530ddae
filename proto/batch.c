// SPDX-License-Identifier: Apache-2.0
#include "proto/batch.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/codec.h"
#include "base/crc.h"
#include "base/xalloc.h"
#include "proto/attributes.h"
#include "proto/batch_body.h"

#define ATTRIBUTES_HEADER "mailroom"

/* Positions of the fields; batch.h has the table. */
enum {
    AT_BASE_OFFSET = 0,
    AT_EPOCH = 8,
    AT_STAMP = 16,
    AT_SIZE = 24,
    AT_CRC = 28,
    AT_MAGIC = 32,
    AT_VERSION = 34,
    AT_FLAGS = 35,
    AT_COUNT = 36,
    AT_PRODUCER = 40,
    AT_SEQUENCE = 56,
    AT_AFTER = 64,
    AT_PUBLISHED = 72,
    MESSAGE_FIXED_BYTES = BATCH_MESSAGE_OVERHEAD_BYTES,
    FIELD_FIXED_BYTES = 4,
    LIST_SIZE_BYTES = 4,
    MESSAGE_FLAG_ATTRIBUTES = 1
};

_Static_assert((int)AT_PUBLISHED + 8 == (int)BATCH_HEADER_BYTES, "the header's last field ends it");
_Static_assert((int)AT_MAGIC == (int)BATCH_LEADER_BYTES, "the checksum starts behind the leader's bytes");

/* Earlier releases stored unknown flags without looking at them. */
static uint8_t flags_of(const uint8_t *batch) {
    return batch[AT_VERSION] == BATCH_VERSION ? batch[AT_FLAGS] & BATCH_FLAG_DEAD_LETTER : batch[AT_FLAGS];
}

void batch_read_header(const void *data, struct batch_header *out) {
    const uint8_t *p = data;
    out->base_offset = get_u64(p + AT_BASE_OFFSET);
    out->epoch = get_u64(p + AT_EPOCH);
    out->stamp = (int64_t)get_u64(p + AT_STAMP);
    out->size = get_u32(p + AT_SIZE);
    out->crc = get_u32(p + AT_CRC);
    out->version = p[AT_VERSION];
    out->flags = flags_of(p);
    out->count = get_u32(p + AT_COUNT);
    memcpy(out->producer.bytes, p + AT_PRODUCER, sizeof out->producer.bytes);
    out->sequence = get_u64(p + AT_SEQUENCE);
    out->after = get_u64(p + AT_AFTER);
    out->published = (int64_t)get_u64(p + AT_PUBLISHED);
}

static void take_attributes(struct batch_message *m) {
    const uint8_t *at = m->headers_start;
    struct batch_string name, value;
    batch_header_next(&at, &name, &value);
    if (name.size != strlen(ATTRIBUTES_HEADER) || memcmp(name.data, ATTRIBUTES_HEADER, name.size) != 0)
        return;
    m->attributes = value;
    m->headers_start = at;
    m->headers--;
}

/* Read the fields of one message; false if they do not fit in `left` bytes at p. */
static bool read_message(const uint8_t *p, size_t left, struct batch_message *out) {
    if (left < MESSAGE_FIXED_BYTES)
        return false;
    size_t size = get_u32(p);
    if (size < MESSAGE_FIXED_BYTES - 4 || size > left - 4)
        return false;
    const uint8_t *at = p + MESSAGE_FIXED_BYTES, *end = p + 4 + size;
    size_t key_size = get_u16(p + 5);
    out->start = p;
    out->bytes = 4 + size;
    out->headers = get_u16(p + 7);
    if (key_size > (size_t)(end - at))
        return false;
    out->key = (struct batch_string){(const char *)at, key_size};
    at += key_size;
    out->headers_start = at;
    for (unsigned i = 0; i < out->headers; i++) {
        if ((size_t)(end - at) < FIELD_FIXED_BYTES)
            return false;
        size_t field = (size_t)get_u16(at) + get_u16(at + 2);
        if (get_u16(at) == 0 || field > (size_t)(end - at) - FIELD_FIXED_BYTES)
            return false;
        at += FIELD_FIXED_BYTES + field;
    }
    out->payload = (struct batch_string){(const char *)at, (size_t)(end - at)};
    out->attributes = (struct batch_string){0};
    if (p[4] & MESSAGE_FLAG_ATTRIBUTES && out->headers)
        take_attributes(out);
    return true;
}

static enum err check_attributes(const struct batch_header *h, const struct batch_message *m,
                                 struct err_detail *detail) {
    struct batch_attributes a;
    if (h->version == BATCH_VERSION || m->start[4] != (m->attributes.size ? MESSAGE_FLAG_ATTRIBUTES : 0) ||
        (m->attributes.size && m->headers == BATCH_HEADERS_MAX) || !attributes_read(m->attributes, &a))
        return err_set(detail, ERR_INVALID, "batch: the attributes of a message are malformed");
    if (attributes_timed(&a) != !!(h->flags & BATCH_FLAG_SCHEDULED))
        return err_set(detail, ERR_INVALID, "batch: delayed messages need a batch of their own");
    return attributes_check(&a, detail);
}

static enum err check_messages(struct batch_cursor cursor, const struct batch_header *h, struct err_detail *detail) {
    struct batch_message m;
    uint32_t seen = 0;
    while (batch_next(&cursor, &m)) {
        if (m.key.size > BATCH_KEY_BYTES_MAX || m.headers > BATCH_HEADERS_MAX)
            return err_set(detail, ERR_INVALID,
                           "batch: message %u: key of %zu bytes and %u headers, expected at most %d and %d",
                           seen, m.key.size, m.headers, BATCH_KEY_BYTES_MAX, BATCH_HEADERS_MAX);
        if ((h->version != BATCH_VERSION || m.attributes.data) && check_attributes(h, &m, detail) != ERR_OK)
            return ERR_INVALID;
        seen++;
    }
    if (cursor.at != cursor.end)
        return err_set(detail, ERR_INVALID, "batch: message %u is malformed", seen);
    if (seen != h->count)
        return err_set(detail, ERR_INVALID, "batch: %u messages found, header says %u", seen, h->count);
    return ERR_OK;
}

static bool placed_is_valid(const void *data, const struct batch_header *h) {
    struct batch_parts p = batch_parts(data, h->size);
    if (h->flags != (BATCH_FLAG_RESTORED | BATCH_FLAG_ANY_ID) || h->sequence - h->after < h->count ||
        (h->sequence | (uint64_t)h->published) >> BATCH_PLACED_BITS ||
        batch_placed_parts(data, h->size).end == batch_settled_list(data, h->size).at)
        return false;
    for (int64_t before = h->published; batch_parts_next(&p); before = p.part.stamp)
        if (p.part.stamp < before || p.part.stamp >> BATCH_PLACED_BITS || !p.part.unverified)
            return false;
    return !p.list.failed && p.part.first + p.part.count == h->count;
}

static bool restored_is_valid(const void *data, const struct batch_header *h) {
    struct batch_cursor list = batch_settled_list(data, h->size);
    struct batch_settled s;
    if ((h->flags & ~BATCH_FLAG_SCHEDULED) != (BATCH_FLAG_RESTORED | BATCH_FLAG_ANY_ID) ||
        (h->version != BATCH_VERSION_PLACED && h->sequence - h->after != h->count) ||
        h->sequence > INT64_MAX || list.end == (const uint8_t *)data + h->size)
        return false;
    while (batch_settled_next(&list, &s))
        if (h->flags & BATCH_FLAG_SCHEDULED || s.first <= h->sequence - h->count || s.first > h->sequence ||
            s.count > h->sequence - s.first + 1)
            return false;
    return list.at == list.end;
}

bool batch_may_join(const void *header) {
    const uint8_t *p = header;
    if (p[AT_VERSION] != BATCH_VERSION && p[AT_VERSION] != BATCH_VERSION_ATTRIBUTES)
        return false;
    return !(p[AT_FLAGS] & ~BATCH_FLAG_ANY_ID);
}

enum err batch_check(const void *data, size_t size, struct err_detail *detail) {
    return batch_body_check(&(struct body){.data = (uint8_t *)(uintptr_t)data, .size = size}, detail);
}

enum err batch_body_check(const struct body *batch, struct err_detail *detail) {
    const uint8_t *p = body_head(batch);
    size_t size = batch->size;
    if (size < BATCH_HEADER_BYTES)
        return err_set(detail, ERR_INVALID, "batch: %zu bytes, expected at least %d", size,
                       BATCH_HEADER_BYTES);
    if (get_u16(p + AT_MAGIC) != BATCH_MAGIC)
        return err_set(detail, ERR_INVALID, "batch: magic %04x, expected %04x", get_u16(p + AT_MAGIC),
                       BATCH_MAGIC);
    bool placed = p[AT_VERSION] == BATCH_VERSION_PLACED;
    if (p[AT_VERSION] != BATCH_VERSION && p[AT_VERSION] != BATCH_VERSION_ATTRIBUTES && !placed)
        return err_set(detail, ERR_INVALID, "batch: version %u, expected 1, 2 or 4", p[AT_VERSION]);
    struct batch_header h;
    batch_read_header(p, &h);
    if (body_tail(batch) && !batch_may_join(p))
        return err_set(detail, ERR_INVALID, "batch: only an ordinary publish can share its messages");
    if (h.size != size)
        return err_set(detail, ERR_INVALID, "batch: %zu bytes, header says %u", size, h.size);
    if (h.crc != body_crc(0, batch, BATCH_LEADER_BYTES))
        return err_set(detail, ERR_INVALID, "batch: checksum does not match its bytes");
    if ((h.count == 0 && !placed) || h.count > BATCH_MESSAGES_MAX)
        return err_set(detail, ERR_INVALID, "batch: %u messages, expected 1 to %d", h.count,
                       BATCH_MESSAGES_MAX);
    if (h.sequence <= h.after)
        return err_set(detail, ERR_INVALID, "batch: sequence %llu not above after %llu",
                       (unsigned long long)h.sequence, (unsigned long long)h.after);
    unsigned origin = h.flags & BATCH_FLAG_DEAD_LETTER ? BATCH_FLAG_ORIGIN : 0;
    unsigned allowed = BATCH_FLAG_DEAD_LETTER | BATCH_FLAG_SCHEDULED | BATCH_FLAG_ANY_ID | BATCH_FLAG_RESTORED;
    if (h.flags & ~(allowed | origin))
        return err_set(detail, ERR_INVALID, "batch: flags %02x are not allowed in a publish", h.flags);
    if (placed && !placed_is_valid(p, &h))
        return err_set(detail, ERR_INVALID, "batch: the offsets or times of restored messages are malformed");
    if (h.flags & BATCH_FLAG_RESTORED && !restored_is_valid(p, &h))
        return err_set(detail, ERR_INVALID, "batch: the numbers of restored messages are malformed");
    return check_messages(batch_body_messages(batch), &h, detail);
}

void batch_stamp(void *data, uint64_t base_offset, uint64_t epoch, int64_t stamp) {
    uint8_t *p = data;
    put_u64(p + AT_BASE_OFFSET, base_offset);
    put_u64(p + AT_EPOCH, epoch);
    put_u64(p + AT_STAMP, (uint64_t)stamp);
}

struct batch_cursor batch_settled_list(const void *data, size_t size) {
    const uint8_t *p = data, *end = p + size;
    if (size < BATCH_HEADER_BYTES + LIST_SIZE_BYTES || !(flags_of(p) & BATCH_FLAG_RESTORED) ||
        get_u32(end - LIST_SIZE_BYTES) > size - BATCH_HEADER_BYTES - LIST_SIZE_BYTES)
        return (struct batch_cursor){end, end};
    end -= LIST_SIZE_BYTES;
    return (struct batch_cursor){end - get_u32(end), end};
}

struct batch_cursor batch_placed_parts(const void *data, size_t size) {
    return batch_settled_list(data, (size_t)(batch_settled_list(data, size).at - (const uint8_t *)data));
}

bool batch_settled_next(struct batch_cursor *list, struct batch_settled *out) {
    struct decoder d = decoder_of(list->at, (size_t)(list->end - list->at));
    out->first = decode_varint(&d);
    out->count = decode_varint(&d);
    out->subscription.data = (const char *)decode_bytes(&d, &out->subscription.size);
    list->at += d.failed ? 0 : d.position;
    return !d.failed;
}

struct batch_cursor batch_messages(const void *data, size_t size) {
    const uint8_t *p = data;
    if (size >= BATCH_HEADER_BYTES &&
        (flags_of(p) & BATCH_FLAG_MOVED || p[AT_VERSION] == BATCH_VERSION_MERGED) &&
        get_u64(p + AT_AFTER) <= size - BATCH_HEADER_BYTES)
        size -= get_u64(p + AT_AFTER);
    else if (size >= BATCH_HEADER_BYTES && p[AT_VERSION] == BATCH_VERSION_PLACED)
        size = (size_t)(batch_placed_parts(data, size).at - p);
    else if (size >= BATCH_HEADER_BYTES && flags_of(p) & BATCH_FLAG_RESTORED)
        size = (size_t)(batch_settled_list(data, size).at - p);
    return (struct batch_cursor){p + (size < BATCH_HEADER_BYTES ? size : BATCH_HEADER_BYTES), p + size};
}

struct batch_cursor batch_run(const void *run, size_t size) {
    const uint8_t *p = run;
    return (struct batch_cursor){p, p + size};
}

/* Each size leads to the next message, so a walk would wait for one cache miss after the other. Messages of a
 * batch tend to be alike, which predicts where later ones start. */
static void advance(struct batch_cursor *cursor, size_t bytes) {
    enum { MESSAGES_AHEAD = 8, CACHE_LINE_BYTES = 64 };
    size_t ahead = MESSAGES_AHEAD * bytes;
    if (ahead + CACHE_LINE_BYTES < (size_t)(cursor->end - cursor->at)) {
        __builtin_prefetch(cursor->at + ahead);
        __builtin_prefetch(cursor->at + ahead + CACHE_LINE_BYTES);
    }
    cursor->at += bytes;
}

bool batch_next(struct batch_cursor *cursor, struct batch_message *out) {
    if (cursor->at == cursor->end || !read_message(cursor->at, (size_t)(cursor->end - cursor->at), out))
        return false;
    advance(cursor, out->bytes);
    return true;
}

void batch_header_next(const uint8_t **at, struct batch_string *name, struct batch_string *value) {
    const uint8_t *p = *at;
    *name = (struct batch_string){(const char *)p + FIELD_FIXED_BYTES, get_u16(p)};
    *value = (struct batch_string){name->data + name->size, get_u16(p + 2)};
    *at = p + FIELD_FIXED_BYTES + name->size + value->size;
}

bool batch_skip(struct batch_cursor *cursor, uint32_t count) {
    for (; count > 0; count--) {
        size_t left = (size_t)(cursor->end - cursor->at);
        if (left < MESSAGE_FIXED_BYTES || get_u32(cursor->at) > left - 4)
            return false;
        advance(cursor, 4 + (size_t)get_u32(cursor->at));
    }
    return true;
}

bool batch_slice(const void *data, size_t size, uint32_t first, uint32_t count, size_t *offset,
                 size_t *bytes) {
    struct batch_cursor cursor = batch_messages(data, size);
    if (!batch_skip(&cursor, first))
        return false;
    const uint8_t *start = cursor.at;
    if (!batch_skip(&cursor, count))
        return false;
    *offset = (size_t)(start - (const uint8_t *)data);
    *bytes = (size_t)(cursor.at - start);
    return true;
}

size_t batch_message_bytes(size_t key_size, const struct batch_field *headers, size_t headers_count,
                           size_t payload_size) {
    size_t n = MESSAGE_FIXED_BYTES + key_size + payload_size;
    for (size_t i = 0; i < headers_count; i++)
        n += FIELD_FIXED_BYTES + headers[i].name_size + headers[i].value_size;
    return n;
}

static bool fields_fit(const struct batch_field *headers, size_t count) {
    if (count > BATCH_HEADERS_MAX)
        return false;
    for (size_t i = 0; i < count; i++)
        if (headers[i].name_size == 0 || headers[i].name_size > UINT16_MAX ||
            headers[i].value_size > UINT16_MAX)
            return false;
    return true;
}

static uint8_t *put_bytes(uint8_t *p, const void *data, size_t size) {
    if (size)
        memcpy(p, data, size);
    return p + size;
}

/* Room for `bytes` more at the end. */
static uint8_t *reserve(struct batch_builder *b, size_t bytes) {
    xgrow(&b->data, &b->capacity, (b->size ? b->size : BATCH_HEADER_BYTES) + bytes, 1);
    if (b->size == 0) {
        memset(b->data, 0, BATCH_HEADER_BYTES); /* batch_messages reads it, also before batch_finish */
        b->size = BATCH_HEADER_BYTES;
        b->attributes = b->timed = b->absolute = false;
    }
    return b->data + b->size;
}

enum err batch_add(struct batch_builder *b, const void *key, size_t key_size,
                   const struct batch_field *headers, size_t headers_count, const void *payload,
                   size_t payload_size) {
    if (key_size > BATCH_KEY_BYTES_MAX || !fields_fit(headers, headers_count) ||
        b->count == BATCH_MESSAGES_MAX || payload_size > UINT32_MAX / 2)
        return ERR_TOO_LARGE;
    size_t bytes = batch_message_bytes(key_size, headers, headers_count, payload_size);
    uint8_t *p = reserve(b, bytes);
    put_u32(p, (uint32_t)(bytes - 4));
    p[4] = 0;
    put_u16(p + 5, (uint16_t)key_size);
    put_u16(p + 7, (uint16_t)headers_count);
    p = put_bytes(p + MESSAGE_FIXED_BYTES, key, key_size);
    for (size_t i = 0; i < headers_count; i++) {
        put_u16(p, (uint16_t)headers[i].name_size);
        put_u16(p + 2, (uint16_t)headers[i].value_size);
        p = put_bytes(p + FIELD_FIXED_BYTES, headers[i].name, headers[i].name_size);
        p = put_bytes(p, headers[i].value, headers[i].value_size);
    }
    put_bytes(p, payload, payload_size);
    b->size += bytes;
    b->count++;
    return ERR_OK;
}

enum err batch_add_with(struct batch_builder *b, const struct batch_attributes *attributes, const void *key,
                        size_t key_size, const struct batch_field *headers, size_t headers_count,
                        const void *payload, size_t payload_size) {
    if (!attributes_any(attributes))
        return batch_add(b, key, key_size, headers, headers_count, payload, payload_size);
    if (headers_count >= BATCH_HEADERS_MAX)
        return ERR_TOO_LARGE;
    struct batch_field all[BATCH_HEADERS_MAX];
    struct encoder e = {0};
    size_t start = b->size ? b->size : BATCH_HEADER_BYTES;
    attributes_write(attributes, &e);
    all[0] = (struct batch_field){ATTRIBUTES_HEADER, strlen(ATTRIBUTES_HEADER), (const char *)e.data, e.size};
    for (size_t i = 0; i < headers_count; i++)
        all[i + 1] = headers[i];
    enum err err = batch_add(b, key, key_size, all, headers_count + 1, payload, payload_size);
    encoder_free(&e);
    if (err != ERR_OK)
        return err;
    b->data[start + 4] = MESSAGE_FLAG_ATTRIBUTES;
    b->attributes = true;
    b->timed |= b->count == 1 && attributes_timed(attributes);
    b->absolute |= b->count == 1 && attributes->due;
    return ERR_OK;
}

bool batch_takes(const struct batch_builder *b, const struct batch_attributes *attributes) {
    return b->count == 0 ||
           (b->timed == attributes_timed(attributes) && b->absolute == (attributes && attributes->due));
}

size_t batch_fields(const struct batch_message *m, struct batch_field out[BATCH_HEADERS_MAX]) {
    const uint8_t *at = m->headers_start;
    size_t n = 0;
    for (struct batch_string name, value; n < m->headers && n < BATCH_HEADERS_MAX; n++) {
        batch_header_next(&at, &name, &value);
        out[n] = (struct batch_field){name.data, name.size, value.data, value.size};
    }
    return n;
}

void batch_append(struct batch_builder *b, const void *data, size_t size, uint32_t count) {
    struct batch_cursor cursor = batch_run(data, size);
    struct batch_message m;
    struct batch_attributes a;
    put_bytes(reserve(b, size), data, size);
    b->size += size;
    for (; count > 0 && batch_next(&cursor, &m); count--, b->count++) {
        b->attributes |= m.attributes.size > 0;
        b->timed |= b->count == 0 && attributes_read(m.attributes, &a) && attributes_timed(&a);
    }
}

void batch_append_settled(struct batch_builder *b, const void *list, size_t size) {
    put_u32(put_bytes(reserve(b, size + LIST_SIZE_BYTES), list, size), (uint32_t)size);
    b->size += size + LIST_SIZE_BYTES;
}

/* Writes all fields except the checksum. */
static void put_header(uint8_t *p, const struct batch_builder *b, const struct producer_id *producer,
                       uint64_t sequence, uint64_t after, int64_t published, uint8_t flags) {
    memset(p, 0, BATCH_HEADER_BYTES);
    put_u32(p + AT_SIZE, (uint32_t)b->size);
    put_u16(p + AT_MAGIC, BATCH_MAGIC);
    p[AT_VERSION] =
        b->attributes || flags & ~BATCH_FLAG_DEAD_LETTER ? BATCH_VERSION_ATTRIBUTES : BATCH_VERSION;
    p[AT_FLAGS] = b->timed && !(flags & BATCH_FLAG_MOVED) ? flags | BATCH_FLAG_SCHEDULED : flags;
    put_u32(p + AT_COUNT, b->count);
    memcpy(p + AT_PRODUCER, producer->bytes, sizeof producer->bytes);
    put_u64(p + AT_SEQUENCE, sequence);
    put_u64(p + AT_AFTER, after);
    put_u64(p + AT_PUBLISHED, (uint64_t)published);
}

void batch_finish(struct batch_builder *b, const struct producer_id *producer, uint64_t sequence,
                  uint64_t after, int64_t published, uint8_t flags) {
    reserve(b, 0);
    uint8_t *p = b->data;
    put_header(p, b, producer, sequence, after, published, flags);
    put_u32(p + AT_CRC, crc32c(0, p + BATCH_LEADER_BYTES, b->size - BATCH_LEADER_BYTES));
}

struct body *batch_finish_joined(const struct batch_builder *b, struct body *messages,
                                 const struct producer_id *producer, uint64_t sequence, uint64_t after,
                                 int64_t published, uint8_t flags) {
    uint8_t header[BATCH_HEADER_BYTES];
    put_header(header, b, producer, sequence, after, published, flags);
    struct body *batch = body_join(header, messages);
    put_u32(body_head(batch) + AT_CRC, body_crc(0, batch, BATCH_LEADER_BYTES));
    return batch;
}

static void set_version(struct batch_builder *b, uint8_t version) {
    b->data[AT_VERSION] = version;
    put_u32(b->data + AT_CRC, crc32c(0, b->data + BATCH_LEADER_BYTES, b->size - BATCH_LEADER_BYTES));
}

void batch_finish_merged(struct batch_builder *b, const void *list, size_t size) {
    batch_append(b, list, size, 0);
    b->timed = false;
    batch_finish(b, &(struct producer_id){{0}}, 0, size, 0, 0);
    set_version(b, BATCH_VERSION_MERGED);
}

void batch_finish_refusing(struct batch_builder *b, const struct batch_header *published, uint32_t refused) {
    batch_finish(b, &published->producer, published->sequence, refused, published->published,
                 published->flags | BATCH_FLAG_FILTERED);
    set_version(b, BATCH_VERSION_REFUSING);
}

void batch_finish_directed(struct batch_builder *b, const struct batch_header *published, uint64_t subscription) {
    batch_finish(b, &published->producer, published->sequence, subscription, published->published,
                 published->flags);
    set_version(b, BATCH_VERSION_DIRECTED);
}

void batch_finish_placed(struct batch_builder *b, const struct producer_id *producer, uint64_t sequence,
                         uint64_t after, int64_t first_time) {
    batch_finish(b, producer, sequence, after, first_time, BATCH_FLAG_RESTORED | BATCH_FLAG_ANY_ID);
    set_version(b, BATCH_VERSION_PLACED);
}

struct body *batch_builder_body(struct batch_builder *b) {
    struct encoder bytes = {.data = b->data, .size = b->size, .capacity = b->capacity};
    *b = (struct batch_builder){0};
    return encoder_body(&bytes);
}

void batch_builder_free(struct batch_builder *b) {
    free(b->data);
    *b = (struct batch_builder){0};
}

uint64_t batch_key_hash(const void *key, size_t size) {
    return XXH64(key, size, 0);
}
