// SPDX-License-Identifier: Apache-2.0
/* Equal messages cross a local socket once in a turn, and arrive as they were sent. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/level.h"
#include "base/rng.h"
#include "pair.h"
#include "proto/batch.h"
#include "wire/link_private.h"

enum { BYTES = 16384, FRAMES = 1000 };

struct traffic {
    const char *scheme;
    uint32_t level;
    uint16_t type;
    unsigned kinds; /* of messages */
    bool rough;     /* some messages differ in one byte, and turns come in between */
};

/* Returns the bytes on the socket, in whole bodies. */
static uint64_t carry(struct traffic t) {
    struct pair *p = pair_new(t.scheme, NULL, NULL);
    struct body *sent[FRAMES];
    struct rng rng = {1};
    p->server.keep_bodies = true;
    link_set_level(p->client.link, t.level);
    link_set_level(p->server.link, t.level);
    for (unsigned i = 0; i < FRAMES; i++) {
        sent[i] = pattern_body(BYTES, (uint32_t)rng_below(&rng, t.kinds));
        if (t.type == FRAME_PUBLISH)
            memset(sent[i]->data, (int)i, BATCH_HEADER_BYTES);
        if (t.rough && i % 3 == 0)
            sent[i]->data[rng_below(&rng, BYTES)]++;
        struct body *copy = body_copy(sent[i]->data, BYTES);
        cr_assert_eq(link_send_raw(p->client.link, t.type, NULL, 0, (struct body *[]){copy, NULL}, 2),
                     ERR_OK);
        body_drop(copy);
        if (t.rough && rng_below(&rng, 200) == 0)
            loop_turn(p->loop, 0);
    }
    UNTIL(p->loop, p->server.frames == FRAMES);
    for (unsigned i = 0; i < FRAMES; i++) {
        const struct body *got = p->server.received[i].body;
        cr_assert(got->size == BYTES && memcmp(got->data, sent[i]->data, BYTES) == 0, "frame %u", i);
        body_drop(sent[i]);
    }
    for (unsigned i = 0; p->server.link->repeats && i < REPEAT_SLOTS; i++)
        cr_assert_null(p->server.link->repeats->kept[i]);
    uint64_t bodies = loop_stats(p->loop)->bytes_in / BYTES;
    pair_free(p);
    return bodies;
}

Test(repeats, equal_messages_are_sent_once) {
    cr_assert_eq(carry((struct traffic){"ipc", LEVEL_TENANTS, FRAME_DELIVERY, 8}), 8);
    cr_assert_lt(carry((struct traffic){"ipc", LEVEL_TENANTS, FRAME_PUBLISH, 8}), 16);
}

Test(repeats, similar_messages_stay_different) {
    carry((struct traffic){"ipc", LEVEL_TENANTS, FRAME_DELIVERY, 2, true});
    carry((struct traffic){"ipc", LEVEL_TENANTS, FRAME_PUBLISH, 2 * REPEAT_SLOTS, true});
}

Test(repeats, other_peers_get_complete_frames) {
    cr_assert_eq(carry((struct traffic){"ipc", LEVEL_TENANTS - 1, FRAME_DELIVERY, 1}), FRAMES);
    cr_assert_eq(carry((struct traffic){"tcp", LEVEL_TENANTS, FRAME_DELIVERY, 1}), FRAMES);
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
