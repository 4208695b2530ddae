// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/parsed.h"

#include <string.h>

/* Adds the value with a NUL. NULL has the size 0. */
static void add_bytes(struct encoder *e, const void *data, size_t size) {
    encode_varint(e, data ? size + 1 : 0);
    if (!data)
        return;
    encode_raw(e, data, size);
    encode_u8(e, 0);
}

static void add_text(struct encoder *e, const char *text) {
    add_bytes(e, text, text ? strlen(text) : 0);
}

static const void *next_bytes(struct decoder *d, size_t *size) {
    size_t with_nul = decode_varint(d);
    *size = with_nul ? with_nul - 1 : 0;
    return with_nul ? decode_raw(d, with_nul) : NULL;
}

static const char *next_text(struct decoder *d) {
    size_t size;
    return next_bytes(d, &size);
}

void parsed_add(struct encoder *e, const struct record *line) {
    const mr_publication *m = &line->message;
    encode_varint(e, line->partition);
    encode_u8(e, line->has_offset);
    encode_varint(e, line->offset);
    encode_varint(e, (uint64_t)line->time_us);
    add_bytes(e, m->payload, m->payload_size);
    add_bytes(e, m->key, m->key_size);
    add_text(e, m->id);
    encode_varint(e, m->priority);
    encode_varint(e, (uint64_t)m->at_us);
    encode_varint(e, (uint64_t)m->ttl_ms);
    encode_varint(e, m->headers_count);
    for (const mr_header *h = m->headers; h < m->headers + m->headers_count; h++) {
        add_text(e, h->name);
        add_bytes(e, h->value, h->value_size);
    }
    encode_varint(e, m->deaths_count);
    for (const mr_dead *death = m->deaths; death < m->deaths + m->deaths_count; death++) {
        add_text(e, death->mailbox);
        add_text(e, death->declared);
        add_text(e, death->reason);
        add_text(e, death->exchange);
        add_text(e, death->key);
        encode_varint(e, (uint64_t)death->ttl_ms);
        encode_varint(e, death->count);
        encode_varint(e, (uint64_t)death->time_us);
    }
    encode_varint(e, line->settled_count);
    encode_varint(e, line->replays_count);
    for (size_t i = 0; i < line->settled_count + line->replays_count; i++)
        add_text(e, line->settled[i]);
}

bool parsed_next(struct decoder *d, struct record *out) {
    mr_publication *m = &out->message;
    if (!decoder_left(d))
        return false;
    *m = (mr_publication){.struct_size = sizeof *m, .headers = out->headers, .deaths = out->deaths};
    out->partition = (uint32_t)decode_varint(d);
    out->has_offset = decode_u8(d);
    out->offset = decode_varint(d);
    out->time_us = (int64_t)decode_varint(d);
    m->payload = next_bytes(d, &m->payload_size);
    m->key = next_bytes(d, &m->key_size);
    m->id = next_text(d);
    m->priority = (uint32_t)decode_varint(d);
    m->at_us = (int64_t)decode_varint(d);
    m->ttl_ms = (int64_t)decode_varint(d);
    m->headers_count = decode_varint(d);
    for (mr_header *h = out->headers; h < out->headers + m->headers_count; h++) {
        h->name = next_text(d);
        h->value = next_bytes(d, &h->value_size);
    }
    m->deaths_count = decode_varint(d);
    for (mr_dead *death = out->deaths; death < out->deaths + m->deaths_count; death++) {
        death->mailbox = next_text(d);
        death->declared = next_text(d);
        death->reason = next_text(d);
        death->exchange = next_text(d);
        death->key = next_text(d);
        death->ttl_ms = (int64_t)decode_varint(d);
        death->count = decode_varint(d);
        death->time_us = (int64_t)decode_varint(d);
    }
    out->settled_count = decode_varint(d);
    out->replays_count = decode_varint(d);
    for (size_t i = 0; i < out->settled_count + out->replays_count; i++)
        out->settled[i] = next_text(d);
    return true;
}
