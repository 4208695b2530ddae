// SPDX-License-Identifier: Apache-2.0
/* Shared messages cross a link once, arrive as they were sent, and take bounded memory for a bounded time. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/level.h"
#include "base/rng.h"
#include "pair.h"
#include "proto/batch_body.h"
#include "wire/frames.h"
#include "wire/link_private.h"

enum { BYTES = 16384, AT_VERSION = 34, AT_FLAGS = 35 };

static struct share_room room;

static struct pair *greeted_pair(void) {
    struct pair *p = pair_new("tcp", NULL, &(struct link_options){.share_room = &room});
    p->server.keep_bodies = true;
    link_set_level(p->client.link, LEVEL_OLDEST);
    link_set_level(p->server.link, LEVEL_OLDEST);
    return p;
}

/* Sends the messages in a frame with this number, and returns the body that arrives. */
static const struct body *carry(struct pair *p, uint16_t type, struct body *messages, uint8_t number) {
    uint8_t head[BODY_HEAD_BYTES] = {number, [AT_VERSION] = BATCH_VERSION};
    struct body *body = type == FRAME_DELIVERY ? body_keep(messages) : body_join(head, messages);
    size_t index = p->server.frames;
    cr_assert_eq(link_send(p->client.link, type, NULL, &body, 1), ERR_OK);
    body_drop(body);
    UNTIL(p->loop, p->server.frames > index);
    return p->server.received[index].body;
}

/* Returns the bytes on the socket, in whole bodies. */
static uint64_t carry_many(uint16_t type, unsigned kinds, size_t size, unsigned frames) {
    struct pair *p = greeted_pair();
    struct body *messages[2 * SHARE_SLOTS], *got = body_new(size);
    struct rng rng = {1};
    size_t own = type == FRAME_DELIVERY ? 0 : BODY_HEAD_BYTES;
    for (unsigned i = 0; i < kinds; i++) {
        messages[i] = pattern_body(size, i);
        memcpy(messages[i]->data, &i, sizeof i);
        messages[i] = body_share(messages[i]);
    }
    for (unsigned i = 0; i < frames; i++) {
        struct body *sent = messages[rng_below(&rng, kinds)];
        const struct body *arrived = carry(p, type, sent, (uint8_t)i);
        loop_timer_stop(p->loop, &p->client.link->shares_timer); /* a slow machine must not empty the table */
        cr_assert_eq(arrived->size, own + size);
        cr_assert(!own || body_head(arrived)[0] == (uint8_t)i);
        body_read(arrived, own, size, got->data);
        cr_assert(memcmp(got->data, sent->data, size) == 0, "frame %u", i);
        cr_assert_leq(room.bytes, SHARE_BYTES_MAX + size);
    }
    uint64_t bodies = loop_stats(p->loop)->bytes_in / size;
    for (unsigned i = 0; i < kinds; i++)
        body_drop(messages[i]);
    body_drop(got);
    pair_free(p);
    cr_assert_eq(room.bytes, 0);
    return bodies;
}

Test(shares, messages_are_sent_once) {
    cr_assert_eq(carry_many(FRAME_DELIVERY, 8, BYTES, 100), 8);
    cr_assert_eq(carry_many(FRAME_PUBLISH, 8, BYTES, 100), 8);
}

Test(shares, other_frames_get_all_bytes) {
    cr_assert_eq(carry_many(FRAME_CHUNK, 1, BYTES, 100), 100);
}

Test(shares, a_full_table_sends_bytes_again) {
    cr_assert_gt(carry_many(FRAME_PUBLISH, 2 * SHARE_SLOTS, BYTES, 2000), 2 * SHARE_SLOTS);
    cr_assert_gt(carry_many(FRAME_PUBLISH, 5, 3 * MIB, 20), 5);
}

STORY(shares, an_idle_link_holds_nothing, greeted_pair()) {
    struct body *messages = body_share(pattern_body(BYTES, 1));
    cr_assert_eq(carry(p, FRAME_DELIVERY, messages, 0)->form, BODY_SHARED);
    UNTIL(p->loop, room.bytes == 0);
    cr_assert_eq(messages->refs, 1);
    cr_assert_not(loop_timer_started(&p->client.link->shares_timer));
    body_drop(messages);
}

STORY(shares, slots_stay_until_their_appends_are_queued, greeted_pair()) {
    for (uint32_t i = 1; i <= SHARE_SLOTS + 2; i++) {
        struct body *messages = body_share(pattern_body(100, i));
        uint32_t slot = link_share(p->client.link, messages);
        cr_assert_eq(slot, i % (SHARE_SLOTS + 1));
        if (!slot)
            link_send(p->client.link, FRAME_APPENDS, NULL, NULL, 0);
        body_drop(messages);
    }
}

STORY(shares, evicted_bytes_are_sent_again, greeted_pair()) {
    struct body *first = body_share(pattern_body(BYTES, 1)), *second = body_share(pattern_body(BYTES, 2));
    room.limit = BYTES;
    link_share(p->client.link, first); /* pinned, so that time does not matter */
    link_share(p->client.link, second);
    cr_assert_eq(carry(p, FRAME_PUBLISH, first, 0)->size, BODY_HEAD_BYTES);
    cr_assert_eq(room.bytes, BYTES);
    link_send(p->server.link, FRAME_RECEIPTS, NULL, NULL, 0);
    UNTIL(p->loop, p->client.frames == 1);
    cr_assert(pattern_matches(body_tail(carry(p, FRAME_PUBLISH, first, 0)), BYTES, 1));
    share_room_age(&room, 0);
    share_room_age(&room, SHARE_ABANDONED_USEC);
    cr_assert_eq(room.bytes, 0, "a sender that went idle without emptying its slots");
    body_drop(first);
    body_drop(second);
}

static void send_share(struct pair *p, uint32_t slot, size_t size) {
    struct body *body = size ? pattern_body(size, slot) : NULL;
    frame_send_share(p->client.link, NEW(share, .slot = slot), &body, 1);
    body_drop(body);
}

Test(shares, wrong_changes_end_the_link) {
    static const uint32_t wrong[][2] = {
        {0, 9}, {1, 9}, {2, 0}, {SHARE_SLOTS + 1, 9}, {2, SHARE_BYTES_MAX + 1}};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        struct pair *p = greeted_pair();
        send_share(p, 1, wrong[i][1] + 1);
        send_share(p, wrong[i][0], wrong[i][1]);
        UNTIL(p->loop, p->server.closed);
        cr_assert_eq(p->server.cause, LINK_END_PROTOCOL);
        cr_assert_eq(room.bytes, 0);
        pair_free(p);
    }
}

STORY(shares, a_closing_link_has_left_its_room, greeted_pair()) {
    send_share(p, 1, BYTES);
    UNTIL(p->loop, room.bytes);
    link_close(p->server.link, ERR_CLOSED, "the room's owner stops");
    cr_assert_null(room.oldest);
}

STORY(shares, wrong_marks_are_refused, greeted_pair()) {
    uint8_t scheduled[BODY_HEAD_BYTES] = {
        [AT_VERSION] = BATCH_VERSION_ATTRIBUTES, [AT_FLAGS] = BATCH_FLAG_SCHEDULED};
    struct body *head = body_copy(scheduled, sizeof scheduled);
    struct link *link = p->server.link;
    send_share(p, 1, BYTES);
    UNTIL(p->loop, room.bytes);
    cr_assert_not(link_shares_restore(link, 2, &(struct frame){.type = FRAME_DELIVERY}));
    cr_assert_not(link_shares_restore(link, 1, &(struct frame){.type = FRAME_PONG}));
    cr_assert_not(link_shares_restore(link, 1, &(struct frame){.type = FRAME_PUBLISH}));
    cr_assert_not(link_shares_restore(link, 1, &(struct frame){.type = FRAME_DELIVERY, .body = head}));
    cr_assert_not(link_shares_restore(link, 1, &(struct frame){.type = FRAME_PUBLISH, .body = head}));
    body_drop(head);
}
