// SPDX-License-Identifier: Apache-2.0
/* Frames over real loopback sockets. */
#include <criterion/criterion.h>
#include <criterion/parameterized.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/codec.h"
#include "base/rng.h"
#include "base/xalloc.h"
#include "pair.h"
#include "wire/loop_private.h"

static const char *const schemes[] = {"tcp", "ipc"};
static int scheme_indexes[] = {0, 1};

/* --- sizes ---------------------------------------------------------------- */

static const size_t sizes[] = {0,      1,      11,      12,          1023,        1024,  4084,
                               4085,   4096,   16383,   16384,       65535,       65536, 131060,
                               131072, 131084, 1000000, 4 * 1048576, 8 * 1048576, 0,     7};
enum { SIZES = sizeof sizes / sizeof sizes[0] };

static void send_sizes(struct link *link, uint32_t seed) {
    for (uint32_t i = 0; i < SIZES; i++) {
        struct body *body = pattern_body(sizes[i], seed + i);
        uint8_t header[64];
        memset(header, (int)(seed + i), sizeof header);
        cr_assert_eq(link_send_raw(link, (uint16_t)(i + 1), header, i, &body, 1), ERR_OK);
        body_drop(body);
    }
}

static void check_sizes(const struct side *side, uint32_t seed) {
    cr_assert_eq(side->frames, SIZES);
    for (uint32_t i = 0; i < SIZES; i++) {
        const struct received *received = &side->received[i];
        cr_assert_eq(received->type, i + 1);
        cr_assert_eq(received->header_size, i);
        cr_assert_eq(received->first, i ? (uint8_t)(seed + i) : 0);
        cr_assert(pattern_matches(received->body, sizes[i], seed + i), "frame %u of %zu bytes", i, sizes[i]);
    }
}

ParameterizedTestParameters(link, frames_of_all_sizes_both_ways) {
    return cr_make_param_array(int, scheme_indexes, 2);
}

ParameterizedTest(int *scheme, link, frames_of_all_sizes_both_ways) {
    struct pair *p = pair_new(schemes[*scheme], NULL, NULL);
    p->client.keep_bodies = p->server.keep_bodies = true;
    send_sizes(p->client.link, 100);
    send_sizes(p->server.link, 7000);
    UNTIL(p->loop, p->client.frames >= SIZES && p->server.frames >= SIZES);
    check_sizes(&p->server, 100);
    check_sizes(&p->client, 7000);
    UNTIL(p->loop, p->client.drained && p->server.drained);
    cr_assert_eq(link_queued_bytes(p->client.link), 0);
    cr_assert_eq(link_partial_bytes(p->server.link), 0);
    pair_free(p);
}

/* Random sizes, including headers larger than the small buffer, all at once. */
STORY(link, random_frames_arrive_unchanged_and_in_order,
      pair_new("tcp", &(struct link_options){.queued_bytes = GIB}, NULL)) {
    enum { FRAMES = 3000 };
    static size_t want[FRAMES];
    struct rng rng = {.state = 42};
    p->server.keep_bodies = true;
    uint8_t *header = xcalloc(1, 20000);
    for (uint32_t i = 0; i < FRAMES; i++) {
        want[i] = rng_below(&rng, (uint64_t)1 << rng_below(&rng, 17));
        size_t header_size = i % 50 == 0 ? rng_below(&rng, 20000) : rng_below(&rng, 40);
        struct body *body = pattern_body(want[i], i);
        cr_assert_eq(link_send_raw(p->client.link, (uint16_t)(i + 1), header, header_size, &body, 1), ERR_OK);
        body_drop(body);
        if (i % 100 == 0)
            loop_turn(p->loop, 0);
    }
    UNTIL(p->loop, p->server.frames == FRAMES);
    for (uint32_t i = 0; i < FRAMES; i++) {
        cr_assert_eq(p->server.received[i].type, (uint16_t)(i + 1));
        cr_assert(pattern_matches(p->server.received[i].body, want[i], i));
    }
    free(header);
}

/* A large socket buffer stands for a sender that is as fast as the receiver. */
STORY(link, a_large_body_is_received_over_several_turns,
      pair_new("tcp", &(struct link_options){.queued_bytes = GIB}, NULL)) {
    size_t size = 4 * LOOP_TURN_BYTES_MAX;
    if (setsockopt(link_descriptor(p->server.link), SOL_SOCKET, SO_RCVBUFFORCE, &(int){2 * (int)size}, sizeof(int)))
        cr_skip_test("a large socket buffer needs root");
    struct body *body = pattern_body(size, 5);
    p->server.keep_bodies = true;
    link_hold(p->server.link, true);
    cr_assert_eq(link_send(p->client.link, 9, NULL, &body, 1), ERR_OK);
    body_drop(body);
    UNTIL(p->loop, link_queued_bytes(p->client.link) == 0);
    link_hold(p->server.link, false);
    while (!p->server.frames) {
        uint64_t before = loop_stats(p->loop)->bytes_in;
        loop_turn(p->loop, USEC_S);
        cr_assert_leq(loop_stats(p->loop)->bytes_in - before, 2 * LOOP_TURN_BYTES_MAX);
    }
    cr_assert(pattern_matches(p->server.received[0].body, size, 5));
}

STORY(link, a_frame_can_have_several_bodies, pair_new("tcp", NULL, NULL)) {
    p->server.keep_bodies = true;
    struct body *whole = pattern_body(70000, 3);
    struct body *parts[] = {body_slice(whole, 0, 10), NULL, body_slice(whole, 10, 60000),
                            body_slice(whole, 60010, 0), body_slice(whole, 60010, 9990)};
    cr_assert_eq(link_send(p->client.link, 9, NULL, parts, 5), ERR_OK);
    for (int i = 0; i < 5; i++)
        body_drop(parts[i]);
    body_drop(whole);
    UNTIL(p->loop, p->server.frames == 1);
    cr_assert(pattern_matches(p->server.received[0].body, 70000, 3));
}

STORY(link, a_frame_may_arrive_byte_by_byte, pair_listen("tcp", NULL)) {
    p->server.keep_bodies = true;
    int fd = raw_connect(listener_url(p->listener));
    UNTIL(p->loop, p->accepted == 1);
    uint8_t frame[12 + 5 + 30] = {0};
    put_u32(frame, 8 + 5 + 30);
    put_u16(frame + 4, 77);
    put_u32(frame + 8, 5);
    struct body *body = pattern_body(30, 1);
    memcpy(frame + 17, body->data, 30);
    body_drop(body);
    for (int round = 0; round < 3; round++)
        for (size_t i = 0; i < sizeof frame; i++) {
            raw_write(fd, frame + i, 1);
            loop_turn(p->loop, 200);
        }
    UNTIL(p->loop, p->server.frames == 3);
    for (int i = 0; i < 3; i++) {
        cr_assert_eq(p->server.received[i].type, 77);
        cr_assert(pattern_matches(p->server.received[i].body, 30, 1));
    }
    close(fd);
    UNTIL(p->loop, p->server.closed == 1);
    cr_assert_eq(p->server.cause, LINK_END_PEER);
}

/* --- a peer that reads slowly --------------------------------------------- */

/* Reads the available bytes, at most 150000. More arrive only while the loop runs. */
static size_t read_some(int fd, uint8_t *to, size_t room) {
    ssize_t n = recv(fd, to, 150000 < room ? 150000 : room, MSG_DONTWAIT);
    cr_assert(n > 0 || (n < 0 && errno == EAGAIN));
    return n > 0 ? (size_t)n : 0;
}

STORY(link, a_slow_reader_gets_every_byte, pair_listen("tcp", NULL)) {
    int fd = raw_connect(listener_url(p->listener));
    UNTIL(p->loop, p->accepted == 1);
    struct body *body = pattern_body(8 * MIB, 5);
    for (int i = 0; i < 3; i++)
        cr_assert_eq(link_send(p->server.link, 3, NULL, &body, 1), ERR_OK);
    body_drop(body);
    loop_turn(p->loop, 0);
    UNTIL(p->loop, link_queued_bytes(p->server.link) < 24 * MIB);
    cr_assert_gt(link_queued_bytes(p->server.link), 0, "the data must exceed the kernel's buffers");
    size_t total = 0, whole = 3 * (8 * MIB + FRAME_PREFIX_BYTES);
    uint8_t *got = xmalloc(whole);
    for (usec_t deadline = clock_now() + 30 * USEC_S; total < whole; loop_turn(p->loop, 500)) {
        cr_assert(clock_now() < deadline, "%zu of %zu bytes arrived", total, whole);
        total += read_some(fd, got + total, whole - total);
    }
    UNTIL(p->loop, p->server.drained == 1);
    struct body *expected = pattern_body(8 * MIB, 5);
    for (int i = 0; i < 3; i++)
        cr_assert_eq(memcmp(got + (size_t)i * (8 * MIB + 12) + 12, expected->data, 8 * MIB), 0);
    body_drop(expected);
    free(got);
    close(fd);
    UNTIL(p->loop, p->server.closed);
}

STORY(link, a_link_ends_when_its_queue_exceeds_the_limit,
      pair_new("tcp", NULL, &(struct link_options){.queued_bytes = 100 * 1000})) {
    struct body *body = pattern_body(60000, 1);
    cr_assert_eq(link_send(p->server.link, 1, NULL, &body, 1), ERR_OK);
    cr_assert_eq(link_send(p->server.link, 2, NULL, &body, 1), ERR_FULL);
    cr_assert_eq(link_send(p->server.link, 3, NULL, &body, 1), ERR_CLOSED);
    cr_assert_eq(p->server.closed, 0, "handlers are never called during link_send");
    body_drop(body);
    UNTIL(p->loop, p->server.closed && p->client.closed);
    cr_assert_eq(p->server.cause, LINK_END_OVERFLOW);
    cr_assert_eq(p->server.code, ERR_FULL);
    cr_assert_eq(p->client.cause, LINK_END_PEER);
}

STORY(link, a_frame_above_the_peers_limit_is_refused_locally, pair_new("tcp", NULL, NULL)) {
    link_limit(p->client.link, 0, 1000);
    struct body *body = pattern_body(1001, 1);
    cr_assert_eq(link_send(p->client.link, 1, NULL, &body, 1), ERR_TOO_LARGE);
    body_drop(body);
    cr_assert_eq(link_queued_bytes(p->client.link), 0);
    cr_assert(link_is_open(p->client.link));
    cr_assert_eq(link_send(p->client.link, 2, NULL, NULL, 0), ERR_OK);
    UNTIL(p->loop, p->server.frames == 1);
}

/* --- many links ----------------------------------------------------------- */

enum { MANY = 2000 };

struct crowd {
    struct listener *listener;
    struct side *client; /* shared by all links, as a counter */
    struct link *links[MANY];
    unsigned accepted, opened, answered, closed;
};

static void crowd_echo(void *ctx, struct link *link, const struct frame *frame) {
    cr_assert_eq(link_send_raw(link, frame->type, frame->header, frame->header_size, &frame->body, 1),
                 ERR_OK);
}
static const struct link_handlers crowd_server = {.frame = crowd_echo};

static void crowd_accepted(void *ctx, struct listener *listener, struct link *link) {
    ((struct crowd *)ctx)->accepted++;
    link_attach(link, &crowd_server, ctx);
}
static void crowd_opened(void *ctx, struct link *link) {
    ((struct crowd *)ctx)->opened++;
}
static void crowd_answer(void *ctx, struct link *link, const struct frame *frame) {
    ((struct crowd *)ctx)->answered++;
}
static void crowd_closed(void *ctx, struct link *link, const struct link_end *end) {
    ((struct crowd *)ctx)->closed++;
}
static const struct link_handlers crowd_client = {
    .opened = crowd_opened, .frame = crowd_answer, .closed = crowd_closed};
static const struct listener_handlers crowd_listener = {.accepted = crowd_accepted};

ParameterizedTestParameters(link, two_thousand_links_work_at_once) {
    return cr_make_param_array(int, scheme_indexes, 2);
}

ParameterizedTest(int *scheme, link, two_thousand_links_work_at_once) {
    static struct crowd crowd;
    struct rlimit files;
    getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
    if (files.rlim_cur < 2 * MANY + 200)
        cr_skip_test("needs %d descriptors", 2 * MANY + 200);
    char url[LINK_PEER_BYTES];
    struct loop *loop = loop_new(NULL);
    struct listener_options listening = {.handlers = &crowd_listener,
                                         .ctx = &crowd,
                                         .link.security = pair_security(),
                                         .link.dial_timeout = 60 * USEC_S};
    crowd.listener = listener_open(loop, fresh_url(schemes[*scheme], url), &listening, NULL);
    cr_assert_not_null(crowd.listener);
    struct link_options options = {
        .handlers = &crowd_client, .ctx = &crowd, .dial_timeout = 10 * USEC_S, .security = pair_security()};
    for (int i = 0; i < MANY; i++) {
        crowd.links[i] = link_dial(loop, listener_url(crowd.listener), &options, NULL);
        if (i % 100 == 99)
            UNTIL(loop, crowd.opened == (unsigned)i + 1);
    }
    UNTIL(loop, crowd.accepted == MANY);
    struct body *body = pattern_body(3000, 1);
    for (unsigned round = 1; round <= 3; round++) {
        for (int i = 0; i < MANY; i++)
            cr_assert_eq(link_send(crowd.links[i], 5, NULL, &body, 1), ERR_OK);
        UNTIL(loop, crowd.answered == round * MANY);
    }
    body_drop(body);
    for (int i = 0; i < MANY; i++)
        link_close(crowd.links[i], ERR_OK, "done");
    UNTIL(loop, crowd.closed == MANY);
    listener_close(crowd.listener);
    cr_assert(loop_drain(loop, 10 * USEC_S));
    loop_free(loop);
}

static void on_costly_frame(void *ctx, struct link *link, const struct frame *frame) {
    static uint64_t last_turn;
    if (frame->type == FRAME_PING) {
        cr_assert_neq(loop_stats(link_loop(link))->turns + 1, last_turn, "two costly frames in one turn");
        last_turn = loop_stats(link_loop(link))->turns + 1;
        usleep(80000);
    }
    side_handlers.frame(ctx, link, frame);
}

STORY(link, costly_frames_are_spread_over_turns, pair_new("tcp", NULL, NULL)) {
    static struct link_handlers handlers;
    handlers = side_handlers;
    handlers.frame = on_costly_frame;
    link_attach(p->server.link, &handlers, &p->server);
    p->server.keep_bodies = true;
    struct body *body = pattern_body(300 * KIB, 3);
    for (int i = 0; i < 8; i++)
        cr_assert_eq(link_send(p->client.link, i % 4 < 3 ? FRAME_PING : FRAME_PONG, NULL, &body, i % 4 == 3),
                     ERR_OK);
    body_drop(body);
    UNTIL(p->loop, p->server.frames == 8);
    for (int i = 3; i < 8; i += 4)
        cr_assert(pattern_matches(p->server.received[i].body, 300 * KIB, 3));
}
