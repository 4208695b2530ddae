// SPDX-License-Identifier: Apache-2.0
/* The gateway's work for one client does not grow with the number of others. Work is counted, not timed. */
#include "base/reason.h"
#include "gateway/handlers.h"
#include "gateway/publish/private.h"
#include "gateway/session/private.h"
#include "world.h"

enum { POOL = 6, POOL_P0 = 60 };

static unsigned handled_again; /* parked frames; the linker sends the calls of parked.c here */

void __real_session_handle(struct session *s, const struct frame *frame); // NOLINT
void __wrap_session_handle(struct session *s, const struct frame *frame); // NOLINT
void __wrap_session_handle(struct session *s, const struct frame *frame) {
    handled_again++;
    __real_session_handle(s, frame);
}

/* Adds a mailbox with two partitions. Their ids start at ten times its own. */
static void add_mailbox(struct world *w, uint64_t id, const char *name, enum route route) {
    Mr__MapPartition *parts[] = {
        NEW(map_partition, .id = 10 * id, .leader = 11, .epoch = 1),
        NEW(map_partition, .id = 10 * id + 1, .number = 1, .leader = 11, .epoch = 1)};
    SEND(w->controller.link, map, .version = 7, .level = RELEASE_LEVEL,
         .mailboxes = ONE(map_mailbox, .id = id, .name = (char *)(uintptr_t)name,
                          .settings = NEW(settings, .partitions = 2, .route = route,
                                          .ack_timeout_us = 30 * USEC_S, .dead_letter = ""),
                          .partitions = parts, .n_partitions = 2),
         .n_mailboxes = 1);
    UNTIL(w->loop, map_find_id(&w->gateway->map, id));
}

static void look_up(struct end *c, const char *name) {
    SEND(c->link, lookup, .request = 1, .mailbox = (char *)(uintptr_t)name);
}

/* ---- loads ---- */

static void connect_all(struct world *w, const char *mailbox) {
    for (unsigned i = 0; i < WORLD_CLIENTS; i++) {
        look_up(client(w, i), mailbox);
        end_expect(&w->clients[i], FRAME_MAILBOX_INFO);
    }
}

static uint64_t frames_of_a_tick(struct world *w) {
    uint64_t before = loop_stats(w->loop)->frames_out;
    lookups_tick(w->gateway);
    return loop_stats(w->loop)->frames_out - before;
}

STORY(loads, are_not_sent_if_publishers_do_not_route_by_them, world_ready()) {
    connect_all(w, "orders");
    map_load(&w->gateway->map, WORLD_P0, 9000);
    cr_assert_eq(frames_of_a_tick(w), 0);
}

STORY(loads, reach_idle_sessions_a_few_at_a_time, world_ready()) {
    add_mailbox(w, POOL, "pool", ROUTE_LEAST_LOADED);
    connect_all(w, "pool");
    map_load(&w->gateway->map, POOL_P0, 9000);
    cr_assert_eq(frames_of_a_tick(w), 8);
    for (unsigned i = 0; i < WORLD_CLIENTS; i++)
        UNTIL(w->loop, w->clients[i].loads == 1);
    cr_assert_null(w->gateway->map.changed);
}

STORY(loads, reach_a_publisher_that_was_idle_before_its_turn, world_ready()) {
    struct body *body = batch_of(1, 1, "x");
    add_mailbox(w, POOL, "pool", ROUTE_LEAST_LOADED);
    connect_all(w, "pool");
    run_until_idle(w);
    map_load(&w->gateway->map, POOL_P0, 9000);
    struct session *s = sessions_first(w->gateway);
    uint64_t before = loop_stats(w->loop)->frames_out;
    on_publish(s, s->link, NEW(publish, .request = 2, .mailbox_id = POOL, .exchange = ""), body);
    cr_assert_eq(loop_stats(w->loop)->frames_out - before, 1);
    UNTIL(w->loop, w->clients[0].loads);
    body_drop(body);
}

STORY(loads, tell_of_a_lost_leader_with_any_route, world_ready()) {
    connect_all(w, "orders");
    gateway_leader_lost(w->gateway, map_find_partition(&w->gateway->map, WORLD_P0));
    for (unsigned i = 0; i < WORLD_CLIENTS; i++)
        UNTIL(w->loop, w->clients[i].loads == 1);
}

STORY(loads, come_with_the_return_of_a_batch_that_may_move, world_ready()) {
    struct body *body = batch_of(1, 1, "x");
    add_mailbox(w, POOL, "pool", ROUTE_ROUND_ROBIN);
    connect_all(w, "pool");
    map_find_partition(&w->gateway->map, POOL_P0)->leader = 0;
    struct session *s = sessions_first(w->gateway);
    on_publish(s, s->link, NEW(publish, .request = 2, .mailbox_id = POOL, .exchange = "", .may_move = true),
               body);
    cr_assert_eq(w->gateway->publish->inflight.count, 0);
    Mr__Receipts *answers = (Mr__Receipts *)end_expect(&w->clients[0], FRAME_RECEIPTS);
    cr_assert_eq(answers->refused[0]->reason, REASON_PARTITION_DOWN);
    cr_assert_eq(w->clients[0].loads, 1);
    body_drop(body);
}

/* ---- parked frames ---- */

static uint64_t next_round(struct world *w) {
    return ((Mr__Request *)end_expect(&w->controller, FRAME_REQUEST))->request;
}

STORY(parked, a_map_wakes_only_the_frames_that_name_its_mailboxes, world_ready()) {
    enum { WAITING = 2 * SESSION_PARKED_ANY_SIZE };
    struct end *c = client(w, 0);
    add_mailbox(w, 6, "first", ROUTE_ROUND_ROBIN);
    for (int i = 0; i < WAITING; i++)
        look_up(c, "never");
    look_up(c, "late");
    UNTIL(w->loop, sessions_first(w->gateway)->own->parked_count == WAITING + 1);
    add_mailbox(w, 7, "other", ROUTE_ROUND_ROBIN);
    cr_assert_eq(handled_again, 0);
    add_mailbox(w, 8, "late", ROUTE_ROUND_ROBIN);
    cr_assert_eq(((Mr__MailboxInfo *)end_expect(c, FRAME_MAILBOX_INFO))->mailbox_id, 8);
    cr_assert_eq(handled_again, 1);
}

STORY(parked, a_late_reply_counts_for_the_frames_before_its_round, world_ready()) {
    struct end *c = client(w, 0);
    add_mailbox(w, 6, "first", ROUTE_ROUND_ROBIN);
    look_up(c, "never");
    uint64_t first = next_round(w);
    look_up(c, "later");
    UNTIL(w->loop, sessions_first(w->gateway)->own->parked_count == 2);
    w->gateway->sessions->parked.next_round_at = 0; /* as if the reply were overdue */
    cr_assert_neq(next_round(w), first);
    SEND(w->controller.link, response, .request = first);
    cr_assert_eq(((Mr__Fail *)end_expect(c, FRAME_FAIL))->code, ERR_NOT_FOUND);
    cr_assert_eq(sessions_first(w->gateway)->own->parked_count, 1);
}
