// SPDX-License-Identifier: Apache-2.0
/* Any changes to a link's table, and any marks: the table keeps its bounds, and a joined batch reads like a
 * flat one. */
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "fuzz.h"
#include "peering/replication.h"
#include "proto/batch_body.h"
#include "wire/link_private.h"

enum { ADD, FORGET, AGE, MARK, ENTRY, STEPS, ROOM_BYTES = 600 };

static void check_joined(struct body *batch) {
    struct err_detail detail;
    struct body *flat = body_tail(batch) ? body_slice(batch, 0, batch->size) : body_keep(batch);
    EXPECT(batch_body_check(batch, &detail) == batch_body_check(flat, &detail));
    struct batch_cursor a = batch_body_messages(batch), b = batch_body_messages(flat);
    EXPECT(a.end - a.at == b.end - b.at && memcmp(a.at, b.at, (size_t)(a.end - a.at)) == 0);
    body_drop(flat);
}

static void take_step(struct fuzz_input *in, struct link *link, struct share_room *room) {
    uint64_t step = fuzz_take(in, 1) % STEPS;
    uint16_t slot = (uint16_t)fuzz_take(in, 2);
    uint8_t type = (uint8_t)fuzz_take(in, 1);
    size_t size;
    const uint8_t *bytes = fuzz_bytes(in, fuzz_take(in, 1), &size);
    struct frame frame = {.type = type, .body = size ? body_copy(bytes, size) : NULL};
    struct entry entry = {.type = type, .body = body_keep(frame.body)};
    if (step == ADD)
        kept_shares_add(&link->kept_shares, slot, frame.body, room);
    if (step == FORGET)
        kept_shares_forget(&link->kept_shares, slot);
    if (step == AGE)
        share_room_age(room, room->ages_at);
    if (step == MARK && link_shares_restore(link, slot, &frame) && body_tail(frame.body))
        check_joined(frame.body);
    if (step == ENTRY && replication_join_entry(&entry, link_shared(link, slot)))
        check_joined(entry.body);
    body_drop(frame.body);
    body_drop(entry.body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    struct share_room room = {.limit = ROOM_BYTES};
    struct link link = {.level = LEVEL_OLDEST, .state = LINK_CLOSING /* it sends nothing */};
    while (in.size) {
        take_step(&in, &link, &room);
        EXPECT(room.bytes <= ROOM_BYTES && room.bytes <= link.kept_shares.bytes);
    }
    kept_shares_free(&link.kept_shares);
    EXPECT(!room.bytes && !room.oldest);
    return 0;
}

static void put_step(struct encoder *e, uint8_t step, uint8_t type, const void *bytes, size_t size) {
    encode_raw(e, (uint8_t[]){step, 1, 0, type, (uint8_t)size}, 5);
    encode_raw(e, bytes, size);
}

void fuzz_seeds(void) {
    struct batch_builder b = {0};
    struct encoder e = {0};
    batch_add(&b, "key", 3, NULL, 0, "text", 4);
    batch_finish(&b, &(struct producer_id){{1}}, 1, 0, 0, 0);
    put_step(&e, ADD, 0, b.data + BATCH_HEADER_BYTES, b.size - BATCH_HEADER_BYTES);
    put_step(&e, MARK, FRAME_PUBLISH, b.data, BATCH_HEADER_BYTES);
    put_step(&e, ENTRY, ENTRY_BATCH, b.data, BATCH_HEADER_BYTES);
    put_step(&e, MARK, FRAME_DELIVERY, "", 0);
    put_step(&e, FORGET, 0, "", 0);
    fuzz_seed(e.data, e.size);
    encoder_free(&e);
    batch_builder_free(&b);
}
