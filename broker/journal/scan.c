// SPDX-License-Identifier: Apache-2.0
#include "journal/scan.h"

#include <stdlib.h>
#include <string.h>

#include "base/crc.h"
#include "base/xalloc.h"
#include "journal/bad_blocks.h"

enum { WINDOW_BYTES = 256 << 10 };

static void add(struct scan *s, const struct record *r, uint32_t offset, uint32_t end, uint8_t what) {
    xgrow(&s->items, &s->capacity, s->count + 1, sizeof *s->items);
    s->items[s->count++] = (struct scan_item){.record = *r, .offset = offset, .end = end, .what = what};
    s->end = end;
}

/* The part [from, to) of a segment, so that a scan needs little memory. */
struct window {
    struct store *store;
    uint32_t number;
    uint8_t *buffer;
    const uint8_t *data;
    size_t from, to, size;
    enum err error;
};

/* At least `need` bytes from `at` on; NULL: the segment ends before. `at` never decreases. */
static const uint8_t *window_at(struct window *w, size_t at, size_t need) {
    if (at + need > w->to && at + need <= w->size) {
        size_t want = w->size - at < WINDOW_BYTES ? w->size - at : WINDOW_BYTES, got = 0;
        w->error = bad_blocks_read(w->store, w->number, at, w->buffer, want, &got);
        w->from = at;
        w->to = at + got;
        if (got < want || w->error)
            w->size = w->to;
    }
    return at + need <= w->to ? w->data + (at - w->from) : NULL;
}

/* Moves *at to the next valid header. False: none. */
static bool next_header(struct window *w, uint32_t seed, size_t *at, struct record *out) {
    for (const uint8_t *data; (data = window_at(w, *at, RECORD_HEADER_BYTES));)
        for (; *at + RECORD_HEADER_BYTES <= w->to; *at += RECORD_ALIGN_BYTES, data += RECORD_ALIGN_BYTES)
            if (data[7] == RECORD_MAGIC && record_decode(data, seed, (uint32_t)*at, out))
                return true;
    return false;
}

static bool body_is_right(struct window *w, uint32_t crc, size_t at, const struct record *r) {
    for (size_t end = at + r->bytes; at < end; at = w->to) {
        const uint8_t *data = window_at(w, at, 1);
        if (!data)
            return false;
        crc = crc32c(crc, data, (end < w->to ? end : w->to) - at);
    }
    return crc == r->body_crc;
}

static void scan_window(struct window *w, uint32_t seed, uint32_t from, struct scan *out) {
    struct record r;
    *out = (struct scan){.end = from};
    for (size_t at = from; next_header(w, seed, &at, &r); at = out->end) {
        if (at > out->end)
            add(out, &(struct record){0}, out->end, (uint32_t)at, SCAN_GAP);
        const uint8_t *joined = record_is_joined(&r) ? window_at(w, at + RECORD_HEADER_BYTES, JOINED_BYTES) : NULL;
        bool right = body_is_right(w, seed, at + RECORD_HEADER_BYTES, &r);
        if (joined && right)
            r.tail_offset = get_u32(joined);
        size_t end = at + record_space(r.bytes);
        add(out, &r, (uint32_t)at, (uint32_t)(end < w->size ? end : w->size),
            right ? SCAN_RECORD : SCAN_BAD_BODY);
    }
}

void scan_bytes(const uint8_t *data, size_t size, uint32_t seed, uint32_t from, struct scan *out) {
    scan_window(&(struct window){.data = data, .to = size, .size = size}, seed, from, out);
}

enum err scan_segment(struct store *s, uint64_t identity, uint32_t number, uint32_t size, struct scan *out) {
    struct window w = {.store = s, .number = number, .size = size};
    w.data = w.buffer = xmalloc(size < WINDOW_BYTES ? size : WINDOW_BYTES);
    scan_window(&w, segment_seed(identity, number), SEGMENT_HEADER_BYTES, out);
    free(w.buffer);
    if (w.error)
        scan_free(out);
    return w.error;
}

bool seal_read(struct seal_reader *r, size_t most, struct scan *out) {
    out->count = 0;
    for (out->end = r->at; r->left && out->count < most; r->left--, r->at = out->end) {
        struct record record;
        if (!seal_next(&r->rest, &record) || r->at + record_space(record.bytes) > r->end)
            return false;
        add(out, &record, r->at, (uint32_t)(r->at + record_space(record.bytes)), SCAN_RECORD);
    }
    return r->left || (decoder_left(&r->rest) == 0 && r->at == r->end);
}

bool seal_open(struct store *s, uint64_t identity, uint32_t number, uint32_t data_bytes, uint32_t end,
               struct seal_reader *out) {
    uint8_t header[SEAL_HEADER_BYTES];
    struct seal seal;
    size_t got = 0;
    *out = (struct seal_reader){0};
    if (bad_blocks_read(s, number, data_bytes, header, sizeof header, &got) != ERR_OK || got < sizeof header)
        return false;
    /* an index is smaller than the records it lists */
    if (!seal_header_decode(header, &seal) || seal.bytes > data_bytes || seal.end > data_bytes ||
        seal.end < end)
        return false;
    uint8_t *index = xmalloc(seal.bytes + 1);
    *out = (struct seal_reader){index, decoder_of(index, seal.bytes), seal.count, SEGMENT_HEADER_BYTES,
                                seal.end};
    return bad_blocks_read(s, number, data_bytes + sizeof header, index, seal.bytes, &got) == ERR_OK &&
           got == seal.bytes && seal_check(header, segment_seed(identity, number), &seal, index);
}

void seal_close(struct seal_reader *r) {
    free(r->index);
    *r = (struct seal_reader){0};
}

bool scan_seal(struct store *s, uint64_t identity, uint32_t number, uint32_t data_bytes, uint32_t end,
               struct scan *out) {
    struct seal_reader r;
    *out = (struct scan){0};
    bool good = seal_open(s, identity, number, data_bytes, end, &r) && seal_read(&r, SIZE_MAX, out);
    seal_close(&r);
    if (!good)
        scan_free(out);
    return good;
}

static int by_offset(const void *key, const void *item) {
    uint32_t wanted = *(const uint32_t *)key, offset = ((const struct scan_item *)item)->offset;
    return (wanted > offset) - (wanted < offset);
}

struct scan_item *scan_tail_of(const struct scan *s, const struct scan_item *item) {
    if (!item->record.tail_offset)
        return NULL;
    size_t earlier = (size_t)(item - s->items);
    struct scan_item *tail = bsearch(&item->record.tail_offset, s->items, earlier, sizeof *s->items, by_offset);
    return tail && tail->what == SCAN_RECORD && tail->record.kind == RECORD_SHARED ? tail : NULL;
}

void scan_free(struct scan *s) {
    free(s->items);
    *s = (struct scan){0};
}
