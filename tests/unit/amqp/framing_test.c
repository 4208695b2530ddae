// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/framing.h"

#include <criterion/criterion.h>
#include <string.h>

enum { FRAME_MAX = 4096 };

Test(framing, a_written_method_can_be_read) {
    struct encoder e = {0};
    struct framed f;
    amqp_pool_t pool;
    void *fields;
    amqp_basic_deliver_t m = {
        .consumer_tag = bytes_text("tag"), .delivery_tag = 7, .routing_key = bytes_text("orders")};
    framing_method(&e, 3, AMQP_BASIC_DELIVER_METHOD, &m);
    for (size_t cut = 0; cut < e.size; cut++)
        cr_expect_eq(framing_read(e.data, cut, FRAME_MAX, &f), 0);
    cr_assert_eq(framing_read(e.data, e.size, FRAME_MAX, &f), (int)e.size);
    cr_expect(f.type == AMQP_FRAME_METHOD && f.channel == 3 &&
              framing_u32(f.payload) == AMQP_BASIC_DELIVER_METHOD);
    init_amqp_pool(&pool, 4096);
    cr_assert_eq(amqp_decode_method(AMQP_BASIC_DELIVER_METHOD, &pool,
                                    (amqp_bytes_t){f.size - 4, (void *)(uintptr_t)(f.payload + 4)}, &fields),
                 0);
    cr_expect_eq(((amqp_basic_deliver_t *)fields)->delivery_tag, 7);
    empty_amqp_pool(&pool);
    encoder_free(&e);
}

Test(framing, malformed_frames_are_refused) {
    struct framed f;
    uint8_t heartbeat[] = {8, 0, 0, 0, 0, 0, 0, 0xce};
    cr_expect_eq(framing_read(heartbeat, sizeof heartbeat, FRAME_MAX, &f), (int)sizeof heartbeat);
    heartbeat[7] = 0;
    cr_expect_eq(framing_read(heartbeat, sizeof heartbeat, FRAME_MAX, &f), -1, "the end byte is missing");
    memset(heartbeat + 3, 0xff, 4);
    cr_expect_eq(framing_read(heartbeat, sizeof heartbeat, FRAME_MAX, &f), -1, "too large");
}

Test(framing, a_body_is_divided_into_frames) {
    struct encoder e = {0};
    struct framed f;
    static const uint8_t body[10000], none[2];
    size_t at = 0, received = 0;
    framing_content(&e, 1, FRAME_MAX, none, sizeof none, body, sizeof body);
    for (int i = 0; at < e.size; i++) {
        int n = framing_read(e.data + at, e.size - at, FRAME_MAX, &f);
        cr_assert_gt(n, 0);
        cr_expect_eq(f.type, i ? AMQP_FRAME_BODY : AMQP_FRAME_HEADER);
        if (i == 0)
            cr_expect_eq(framing_u64(f.payload + 4), sizeof body);
        else
            received += f.size;
        at += (size_t)n;
    }
    cr_expect_eq(received, sizeof body);
    encoder_free(&e);
}
