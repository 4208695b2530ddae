// SPDX-License-Identifier: Apache-2.0
/* Batches from the network. If batch_check accepts a batch, it can be read, sliced and counted. If not, it
 * must still be safe to read. */
#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "base/crc.h"
#include "base/xalloc.h"
#include "fuzz.h"
#include "proto/attributes.h"
#include "proto/batch_parts.h"

enum { SIZE_AT = 24, CRC_AT = 28, SLICE_STEPS = 8 };

static volatile uint64_t sink;

static void read_attributes(struct batch_string bytes) {
    struct batch_attributes a;
    struct encoder first = {0}, second = {0};
    if (!attributes_read(bytes, &a) || attributes_check(&a, NULL) != ERR_OK)
        return;
    attributes_write(&a, &first);
    EXPECT(attributes_read((struct batch_string){(const char *)first.data, first.size}, &a));
    attributes_write(&a, &second);
    fuzz_expect_same(&first, &second);
}

static uint32_t read_messages(struct batch_cursor cursor, const uint8_t *start, const uint8_t *end) {
    struct batch_message m;
    struct batch_string name, value;
    uint32_t count = 0;
    for (; batch_next(&cursor, &m); count++) {
        EXPECT(m.start >= start && m.start + m.bytes <= end);
        EXPECT((const uint8_t *)m.payload.data + m.payload.size <= m.start + m.bytes);
        const uint8_t *at = m.headers_start;
        for (uint16_t i = 0; i < m.headers; i++) {
            batch_header_next(&at, &name, &value);
            sink = name.size + value.size;
        }
        read_attributes(m.attributes);
        sink = batch_key_hash(m.key.data, m.key.size);
        if (m.payload.size)
            sink = (uint8_t)m.payload.data[m.payload.size - 1];
    }
    return count;
}

static void check_slices(const uint8_t *batch, size_t size, uint32_t count, struct fuzz_input *in) {
    for (int i = 0; i < SLICE_STEPS; i++) {
        uint32_t first = (uint32_t)fuzz_take(in, 2), n = (uint32_t)fuzz_take(in, 2);
        size_t at, bytes;
        bool found = batch_slice(batch, size, first, n, &at, &bytes);
        EXPECT(!found || (at <= size && bytes <= size - at && (uint64_t)first + n <= count));
        if (found)
            EXPECT(read_messages(batch_run(batch + at, bytes), batch, batch + size) == n);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    bool fix_checksum = fuzz_take(&in, 1) & 1;
    uint8_t *batch = xmalloc(in.size + 1);
    size_t bytes = in.size;
    memcpy(batch, in.data, bytes);
    if (fix_checksum && bytes >= BATCH_HEADER_BYTES) { /* otherwise, most inputs would fail at the checksum */
        put_u32(batch + SIZE_AT, (uint32_t)bytes);
        put_u32(batch + CRC_AT, crc32c(0, batch + BATCH_LEADER_BYTES, bytes - BATCH_LEADER_BYTES));
    }
    if (batch_check(batch, bytes, NULL) == ERR_OK) {
        struct batch_header h;
        batch_read_header(batch, &h);
        EXPECT(h.size == bytes && h.sequence > h.after && (h.count || h.version == BATCH_VERSION_PLACED));
        EXPECT(batch_position_since(batch, bytes, batch_last_stamp(batch, bytes)) < h.count + !h.count);
        EXPECT(read_messages(batch_messages(batch, bytes), batch, batch + bytes) == h.count);
        check_slices(batch, bytes, h.count, &in);
        struct batch_cursor list = batch_settled_list(batch, bytes);
        for (struct batch_settled item; batch_settled_next(&list, &item);)
            EXPECT(item.first > h.after && item.first + item.count - 1 <= h.sequence);
        batch_stamp(batch, 7, 8, 9);
        EXPECT(batch_check(batch, bytes, NULL) == ERR_OK);
    }
    read_messages(batch_run(batch, bytes), batch, batch + bytes);
    free(batch);
    return 0;
}

static void seed(const struct batch_builder *b) {
    uint8_t *out = xmalloc(b->size + 1);
    out[0] = 1;
    memcpy(out + 1, b->data, b->size);
    fuzz_seed(out, b->size + 1);
    free(out);
}

void fuzz_seeds(void) {
    struct batch_builder b = {0};
    struct producer_id id = {{1, 2, 3}};
    struct batch_field field = {"name", 4, "value", 5};
    struct encoder deaths = {0};
    deaths_append(&deaths, &(struct batch_death){.reason = DEAD_LETTER_EXPIRED, .mailbox = {"jobs", 4}});
    struct batch_attributes a = {.ttl = 9, .id = {"id", 2}, .deaths = {(char *)deaths.data, deaths.size}};
    for (int i = 0; i < 5; i++) {
        batch_add_with(&b, i == 3 ? &a : NULL, "key", (size_t)i, &field, i >= 2, "payload", 7);
        if (i == 4)
            batch_append_settled(&b, "\2\3\5audit", 8);
        batch_finish(&b, &id, 5, i == 4 ? 0 : 4, 1000, i == 4 ? BATCH_FLAG_RESTORED | BATCH_FLAG_ANY_ID : 0);
        seed(&b);
    }
    batch_builder_free(&b);
    for (int i = 0; i < 3; i++)
        batch_add(&b, "", 0, NULL, 0, "payload", 7);
    batch_append_settled(&b, "\3\0\5\7", 4);
    batch_append_settled(&b, "\7\2\5audit", 8);
    batch_finish_placed(&b, &id, 9, 2, 1000);
    EXPECT(batch_check(b.data, b.size, NULL) == ERR_OK);
    seed(&b);
    batch_builder_free(&b);
    encoder_free(&deaths);
}
