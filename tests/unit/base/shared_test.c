// SPDX-License-Identifier: Apache-2.0
#include "base/shared.h"

#include <criterion/criterion.h>
#include <string.h>

#include "base/crc.h"
#include "base/tally.h"

Test(shared, a_joined_body_reads_like_its_bytes) {
    uint8_t bytes[BODY_HEAD_BYTES + 40];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)(i * 7);
    for (size_t size = BODY_HEAD_BYTES + 1; size <= sizeof bytes; size += 13) {
        struct body *tail = body_share(body_copy(bytes + BODY_HEAD_BYTES, size - BODY_HEAD_BYTES));
        struct body *joined = body_join(bytes, tail);
        body_drop(tail);
        cr_assert_eq(joined->size, size);
        for (size_t at = 0; at <= BODY_HEAD_BYTES; at++)
            cr_assert_eq(body_crc(5, joined, at), crc32c(5, bytes + at, size - at));
        for (size_t at = 0; at <= size; at++)
            for (size_t count = 0; at + count <= size; count++) {
                struct body *part = body_slice(joined, at, count);
                cr_assert(part->size == count && memcmp(part->data, bytes + at, count) == 0);
                cr_assert_eq(part == tail, at == BODY_HEAD_BYTES && at + count == size);
                body_drop(part);
            }
        body_drop(joined);
    }
}

Test(shared, only_equal_bytes_in_use_are_united) {
    enum { CRC = 7 }; /* as if the checksums collided */
    struct body *first = body_unite(body_copy("same", 4), CRC),
                *equal = body_unite(body_copy("same", 4), CRC);
    struct body *other = body_unite(body_copy("else", 4), CRC);
    uint64_t id = shared_id(other);
    cr_assert_eq(first, equal);
    cr_assert_arr_eq(other->data, "else", 4);
    body_drop(first);
    body_drop(equal);
    body_drop(other);
    other = body_unite(body_copy("else", 4), CRC);
    cr_assert_neq(shared_id(other), id);
    body_drop(other);
}

Test(shared, a_window_counts_the_bytes_until_the_last_copy_leaves) {
    enum { SIZE = SHARED_BYTES_MIN, PART = SIZE / TALLY_COPY_PART };
    struct window_tally t = {0};
    struct body tail = {0};
    cr_assert_eq(tally_add(&t, SIZE, &tail), SIZE);
    cr_assert_eq(tally_price(&t, SIZE, NULL), SIZE);
    cr_assert_eq(tally_add(&t, SIZE, &tail), PART);
    cr_assert_eq(tally_remove(&t, SIZE, &tail), PART);
    cr_assert_eq(tally_remove(&t, SIZE, &tail), SIZE);
    cr_assert(!t.bytes && !t.tails);
}
