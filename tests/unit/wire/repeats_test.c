// SPDX-License-Identifier: Apache-2.0
/* The frames that release 0.4.0 shortens on a local socket arrive whole. */
#include <criterion/criterion.h>
#include <string.h>
#include <unistd.h>

#include "base/codec.h"
#include "base/level.h"
#include "pair.h"
#include "proto/batch.h"
#include "wire/link_private.h"

enum { BYTES = 16384 };

static void write_frame(int fd, uint16_t type, uint16_t mark, const void *body, size_t size) {
    uint8_t prefix[FRAME_PREFIX_BYTES] = {0};
    put_u32(prefix, (uint32_t)(FRAME_REST_BYTES + size));
    put_u16(prefix + 4, type);
    put_u16(prefix + 6, mark);
    raw_write(fd, prefix, sizeof prefix);
    if (size)
        raw_write(fd, body, size);
}

STORY(repeats, marked_frames_are_completed, pair_listen("ipc", NULL)) {
    struct body *body = pattern_body(BYTES, 1);
    int fd = plain_connect(listener_url(p->listener));
    UNTIL(p->loop, p->accepted);
    p->server.keep_bodies = true;
    link_set_level(p->server.link, LEVEL_TENANTS);
    write_frame(fd, FRAME_DELIVERY, 0x0001, body->data, BYTES);
    write_frame(fd, FRAME_PUBLISH, 0x0002, body->data, BYTES);
    write_frame(fd, FRAME_DELIVERY, 0x0100, NULL, 0);
    memset(body->data, 7, BATCH_HEADER_BYTES);
    write_frame(fd, FRAME_PUBLISH, 0x0200, body->data, BATCH_HEADER_BYTES);
    UNTIL(p->loop, p->server.frames == 4);
    for (unsigned i = 0; i < 3; i++)
        cr_assert(pattern_matches(p->server.received[i].body, BYTES, 1));
    cr_assert_arr_eq(p->server.received[3].body->data, body->data, BYTES);
    body_drop(body);
    close(fd);
}

Test(repeats, wrong_marks_are_refused) {
    struct repeats r = {0};
    struct body *none = NULL, *body = pattern_body(BYTES, 1);
    cr_assert_not(repeats_restore(&r, FRAME_DELIVERY, 0x0100, &none), "an empty slot");
    cr_assert_not(repeats_restore(&r, FRAME_DELIVERY, 1, &none), "nothing to keep");
    cr_assert_not(repeats_restore(&r, FRAME_DELIVERY, REPEAT_SLOTS + 1, &body));
    cr_assert_not(repeats_restore(&r, FRAME_PONG, 1, &body));
    cr_assert(repeats_restore(&r, FRAME_PUBLISH, 1, &body));
    cr_assert_not(repeats_restore(&r, FRAME_PUBLISH, 1, &body), "a full slot");
    cr_assert_not(repeats_restore(&r, FRAME_PUBLISH, 0x0100, &none), "a batch without a header of its own");
    body_drop(r.kept[0]);
    body_drop(body);
}
