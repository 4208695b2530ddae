// SPDX-License-Identifier: Apache-2.0
/* Leases and settlements, also across leader changes. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "world.h"

static const uint64_t gateways[] = {1, 2};

static struct world *leased(unsigned count) {
    return world_leased(&(struct world){0}, count);
}

STORY(settle, an_ack_is_answered_when_it_is_committed, leased(3)) {
    w->manual_commit = true;
    world_ack(w, 'A', 0, 2);
    world_ack(w, 'A', 1, 1); /* repeated while the first is uncommitted */
    EXPECT(w, "");
    world_commit(w, 9);
    EXPECT(w, "settled done\nsettled already\n");
}

STORY(settle, a_strict_ack_is_too_late_if_a_later_delivery_has_settled_the_message, leased(1)) {
    struct mailbox_settlement strict = {.kind = SETTLE_ACK, .count = 1, .epoch = w->epoch, .strict = true};
    world_credit(w, 'A', 1);
    world_settle(w, 'A', SETTLE_NACK, 0, 1, 0);
    world_settle(w, 'A', SETTLE_ACK, 0, 1, 1);
    world_fail_over(w, NULL, 0);
    world_clear_trace(w);
    world_settle_with(w, 'A', strict);
    EXPECT(w, "settled too-late\n");
    world_ack(w, 'A', 0, 1);
    strict.delivery_number = 1;
    world_settle_with(w, 'A', strict);
    EXPECT(w, "settled already\nsettled already\n");
}

static void check_lease(struct world *w, uint64_t offset, uint64_t epoch) {
    world_clear_trace(w);
    world_settle_with(w, 'A',
                      (struct mailbox_settlement){
                          .kind = SETTLE_EXTEND, .first_offset = offset, .count = 1, .epoch = epoch, .strict = true});
}

/* Every second message is settled with a later delivery, until the ledger forgets the first of these. */
STORY(settle, a_check_is_too_late_if_a_later_delivery_may_be_forgotten, leased(600)) {
    world_credit(w, 'A', 600);
    for (uint64_t offset = 2; offset < 598; offset += 2) {
        world_settle(w, 'A', SETTLE_NACK, offset, 1, 0);
        world_settle(w, 'A', SETTLE_ACK, offset, 1, 1);
        world_clear_trace(w);
    }
    world_ack(w, 'A', 599, 1);
    check_lease(w, 2, w->epoch);
    EXPECT(w, "settled too-late\n");
    check_lease(w, 1, w->epoch);
    EXPECT(w, "settled done\n");
    check_lease(w, 599, w->epoch);
    EXPECT(w, "settled already\n");
}

STORY(settle, a_nacked_message_is_delivered_again_after_the_commit, leased(3)) {
    world_credit(w, 'A', 10);
    w->manual_commit = true;
    world_settle(w, 'A', SETTLE_NACK, 1, 1, 0);
    world_ack(w, 'A', 1, 1); /* too late: the nack is already proposed */
    EXPECT(w, "");
    world_commit(w, 9);
    EXPECT(w, "settled done\nsettled too-late\nA gets 1 #1 attempt 2\n");
    w->manual_commit = false;
    world_ack(w, 'A', 1, 1);
    world_settle(w, 'A', SETTLE_ACK, 1, 1, 1);
    EXPECT(w, "settled too-late\nsettled done\n");
}

STORY(settle, a_release_does_not_count_as_an_attempt, leased(2)) {
    world_settle(w, 'A', SETTLE_RELEASE, 0, 2, 0);
    world_credit(w, 'A', 2);
    EXPECT(w, "settled done\nready 1: 2\nA gets 0-1 #1 attempt 1\n");
}

STORY(settle, returned_messages_are_delivered_before_new_ones, leased(3)) {
    world_publish(w, 'p', 2, 1, 2);
    world_settle(w, 'A', SETTLE_RELEASE, 2, 1, 0);
    world_settle(w, 'A', SETTLE_NACK, 0, 1, 0);
    world_clear_trace(w);
    world_credit(w, 'A', 3);
    EXPECT(w, "A gets 0 #1 attempt 2\nA gets 2 #1 attempt 1\nA gets 3\n");
}

STORY(settle, a_nacked_message_waits_for_its_delay, leased(1)) {
    world_settle_with(
        w, 'A',
        (struct mailbox_settlement){.kind = SETTLE_NACK, .count = 1, .epoch = 1, .delay = 5 * USEC_S});
    cr_expect(eq(u64, world_stats(w).delayed, 1));
    world_wait(w, 4999999);
    EXPECT(w, "settled done\n");
    world_wait(w, 1);
    EXPECT(w, "ready 1: 1\n");
    cr_expect(eq(u64, world_stats(w).delayed, 0));
}

STORY(settle, a_new_leader_continues_a_delay, leased(1)) {
    world_settle_with(
        w, 'A',
        (struct mailbox_settlement){.kind = SETTLE_NACK, .count = 1, .epoch = 1, .delay = 5 * USEC_S});
    world_wait(w, USEC_S);
    world_lose_holders(w);
    world_fail_over(w, NULL, 0);
    world_attach(w, 'A', 0);
    world_clear_trace(w);
    cr_expect(eq(u64, world_stats(w).delayed, 1));
    world_wait(w, 3999999);
    EXPECT(w, "");
    world_wait(w, 1);
    EXPECT(w, "ready 1: 1\n");
}

/* The leader's clock may be far ahead of its successor's. The delay must still last one second. */
STORY(settle, a_delay_advances_the_log_time_of_the_followers, leased(1)) {
    w->now += 3600 * USEC_S;
    cr_expect(lt(i64, mailbox_last_stamp(w->follower), w->now + WORLD_STAMP));
    world_settle_with(
        w, 'A', (struct mailbox_settlement){.kind = SETTLE_NACK, .count = 1, .epoch = 1, .delay = USEC_S});
    world_turn(w);
    cr_expect(eq(i64, mailbox_last_stamp(w->follower), w->now + WORLD_STAMP));
}

/* Message 0 was returned with a delay and then delivered again to A, under number 1. The next leader's
 * clock is 3 s behind, so for that leader the message still seems to be delayed. */
static struct world *leader_with_slow_clock(enum dispatch dispatch) {
    struct world *w = world_leased(&(struct world){.keys = true, .settings = {.dispatch = dispatch}}, 1);
    w->now += 5 * USEC_S;
    world_settle_with(
        w, 'A', (struct mailbox_settlement){.kind = SETTLE_NACK, .count = 1, .epoch = 1, .delay = USEC_S});
    world_wait(w, USEC_S);
    world_credit(w, 'A', 1);
    w->now -= 3 * USEC_S;
    world_fail_over(w, gateways, 2);
    cr_expect(eq(u64, world_stats(w).delayed, 1));
    world_clear_trace(w);
    return w;
}

static void settle_inherited(struct world *w, enum settle_kind kind) {
    world_settle_with(
        w, 'A', (struct mailbox_settlement){.kind = kind, .count = 1, .epoch = 1, .delivery_number = 1});
}

Test(settle, a_message_that_seems_delayed_can_be_settled_by_its_consumer) {
    static const enum settle_kind kinds[] = {SETTLE_ACK, SETTLE_NACK, SETTLE_REJECT, SETTLE_RELEASE};
    for (size_t i = 0; i < 4; i++) {
        struct world *w = leader_with_slow_clock(DISPATCH_ROUND_ROBIN);
        w->manual_commit = true;
        settle_inherited(w, kinds[i]);
        struct subscription_stats t = world_stats(w);
        cr_expect(eq(u64, t.leased, 1));
        cr_expect(zero(u64, t.delayed));
        mailbox_presented(w->leader, 1, w->now, &w->fx);
        mailbox_presented(w->leader, 2, w->now, &w->fx);
        world_attach(w, 'B', 1);
        world_wait(w, 4 * USEC_S);
        world_clear_trace(w);
        world_credit(w, 'B', 1);
        EXPECT(w, "");
        world_commit(w, 9);
        bool again = kinds[i] == SETTLE_NACK || kinds[i] == SETTLE_RELEASE;
        bool is_kept = kinds[i] == SETTLE_REJECT; /* for the aside */
        const char *got = kinds[i] == SETTLE_NACK ? "settled done\nready 1: 1\nB gets 0 #2 attempt 3\n"
                          : again                 ? "settled done\nready 1: 1\nB gets 0 #2 attempt 2\n"
                          : is_kept               ? "settled done\n"
                                                  : "dead batch 1\nsettled done\n";
        EXPECT(w, got);
        cr_expect(eq(u64, world_stats(w).dying, is_kept));
        world_close(w);
    }
}

Test(settle, a_message_that_seemed_delayed_is_returned_before_it_is_delivered_again) {
    static const enum dispatch ways[] = {DISPATCH_ROUND_ROBIN, DISPATCH_EXCLUSIVE, DISPATCH_KEY};
    for (size_t i = 0; i < 3; i++) {
        struct world *w = leader_with_slow_clock(ways[i]);
        world_wait(w, USEC_S); /* the leader stops waiting for the gateways */
        world_attach(w, 'B', 0);
        world_wait(w, 2 * USEC_S);
        cr_expect(zero(u64, world_stats(w).delayed));
        settle_inherited(w, SETTLE_ACK);
        world_clear_trace(w);
        world_credit(w, 'B', 1);
        EXPECT(w, "B gets 0 #2 attempt 2\n");
        settle_inherited(w, SETTLE_ACK);
        EXPECT(w, "settled too-late\n");
        world_close(w);
    }
}

STORY(settle, a_lease_expires_unless_it_is_extended, leased(4)) {
    world_wait(w, 20 * USEC_S);
    world_settle(w, 'A', SETTLE_EXTEND, 1, 2, 0);
    EXPECT(w, "settled done\n");
    world_credit(w, 'A', 9);
    world_wait(w, 10 * USEC_S);
    EXPECT(w, "A returns 9\nA: hung\nready 1: 2\n");
    world_credit(w, 'A', 9);
    EXPECT(w, "A gets 0 #1 attempt 2\nA gets 3 #1 attempt 2\n");
    world_ack(w, 'A', 0, 1);
    world_ack(w, 'A', 1, 2);
    EXPECT(w, "A: settled\nsettled too-late\nsettled done\n");
}

STORY(settle, a_clean_detach_releases_messages_at_once, leased(4)) {
    world_attach(w, 'B', 4);
    struct consumer_id a = world_consumer('A');
    mailbox_detach(w->leader, &a, "default", true, w->now, &w->fx);
    world_turn(w);
    EXPECT(w, "B gets 0-3 #1 attempt 1\n");
}

STORY(settle, after_a_lost_connection_leases_last_for_a_grace_period, leased(4)) {
    world_attach(w, 'B', 0);
    struct consumer_id a = world_consumer('A');
    mailbox_detach(w->leader, &a, "default", false, w->now, &w->fx);
    world_wait(w, MAILBOX_LOST_GRACE_US - 1);
    EXPECT(w, "");
    world_wait(w, 1);
    EXPECT(w, "ready 1: 4\n");
    world_credit(w, 'B', 4);
    EXPECT(w, "B gets 0-3 #1 attempt 2\n");
}

STORY(settle, a_consumer_that_reconnects_in_time_keeps_its_messages, leased(4)) {
    struct consumer_id a = world_consumer('A');
    mailbox_gateway_lost(w->leader, 1, w->now, &w->fx);
    world_wait(w, USEC_S / 2);
    mailbox_attach(w->leader, &a, (struct mailbox_place){2}, "default", "client", 0, w->now, &w->fx);
    world_wait(w, 5 * USEC_S);
    world_ack(w, 'A', 0, 4);
    EXPECT(w, "dead batch 1\nsettled done\n");
}

STORY(settle, a_leader_without_a_majority_waits_for_a_lost_gateway, leased(4)) {
    mailbox_allow(w->leader, 0, w->now, &w->fx);
    mailbox_gateway_lost(w->leader, 1, w->now, &w->fx);
    for (int i = 0; i < 20; i++)
        world_wait(w, USEC_S / 2);
    mailbox_allow(w->leader, USEC_NEVER, w->now, &w->fx);
    for (int i = 0; i < 6; i++) {
        if (i <= 3)
            cr_assert_eq(world_stats(w).leased, 4);
        world_wait(w, USEC_S / 2);
    }
    EXPECT(w, "");
    cr_assert_eq(world_stats(w).ready, 4);
}

STORY(settle, a_consumer_that_attaches_elsewhere_detaches_its_old_session, leased(1)) {
    struct consumer_id a = world_consumer('A');
    mailbox_attach(w->leader, &a, (struct mailbox_place){2}, "default", "client", 0, w->now, &w->fx);
    world_run(w);
    EXPECT(w, "A detached from 1: EXISTS\n");
}

STORY(settle, settlements_by_other_consumers_or_with_invalid_tokens_are_refused, leased(2)) {
    world_attach(w, 'B', 0);
    world_ack(w, 'B', 0, 2);
    world_settle(w, 'A', SETTLE_ACK, 0, 2, 1);
    world_ack(w, 'A', 1, 5);
    world_settle_with(w, 'A', (struct mailbox_settlement){.kind = SETTLE_ACK, .count = 2, .epoch = 9});
    EXPECT(w, "settled too-late\nsettled too-late\nsettled too-late\nsettled too-late\n");
    world_ack(w, 'A', 0, 2);
    EXPECT(w, "dead batch 1\nsettled done\n");
}

STORY(settle, without_a_leader_lease_nothing_is_delivered_or_settled, leased(2)) {
    mailbox_allow(w->leader, w->now, w->now, &w->fx);
    world_publish_next(w, 1);
    world_clear_trace(w);
    world_credit(w, 'A', 1);
    world_ack(w, 'A', 0, 1);
    EXPECT(w, "settled unknown\n");
    mailbox_allow(w->leader, w->now + 200000, w->now, &w->fx);
    world_run(w);
    EXPECT(w, "A gets 2\n");
}

STORY(settle, a_lease_outlasts_the_time_without_a_leader_lease, leased(1)) {
    mailbox_allow(w->leader, w->now, w->now, &w->fx);
    world_wait(w, 3600 * USEC_S);
    mailbox_allow(w->leader, USEC_NEVER, w->now, &w->fx);
    world_clear_trace(w);
    world_ack(w, 'A', 0, 1);
    EXPECT(w, "dead batch 1\nsettled done\n");
}

STORY(settle, a_rest_with_a_leader_lease_does_not_delay_the_ack_timeout, leased(1)) {
    mailbox_allow(w->leader, w->now + 200000, w->now, &w->fx);
    w->now += w->settings.ack_timeout;
    mailbox_lease_lasted(w->leader, w->now + 150000);
    mailbox_allow(w->leader, w->now + 150000, w->now, &w->fx);
    world_wait(w, 1);
    cr_expect(eq(u64, world_stats(w).timed_out, 1));
    world_clear_trace(w);
}

/* The delivery of message 0 that A holds is outdated: the newer one, number 1, was lost. */
STORY(settle, messages_return_if_a_reconnected_consumer_does_not_hold_them, leased(6)) {
    world_settle(w, 'A', SETTLE_RELEASE, 0, 1, 0);
    world_credit(w, 'A', 1);
    world_clear_trace(w);
    struct consumer_id a = world_consumer('A');
    struct mailbox_hold held[] = {{.first_offset = 4, .count = 1, .epoch = 1},
                                  {.first_offset = 0, .count = 3, .epoch = 1}};
    mailbox_attach(w->leader, &a, (struct mailbox_place){2}, "default", "client", 0, w->now, &w->fx);
    mailbox_still_held(w->leader, &a, "default", held, 2, w->now, &w->fx);
    world_turn(w);
    cr_assert(eq(u64, world_stats(w).leased, 3));
    world_clear_trace(w);
    world_credit(w, 'A', 6);
    EXPECT(w, "A gets 0 #2 attempt 1\nA gets 3 #1 attempt 1\nA gets 5 #1 attempt 1\n");
    world_ack(w, 'A', 1, 2);
    EXPECT(w, "settled done\n");
}

/* ---- leader changes ---- */

STORY(settle, a_new_leader_waits_until_all_gateways_have_presented_their_deliveries, leased(3)) {
    world_fail_over(w, gateways, 2);
    world_attach(w, 'A', 10);
    world_attach(w, 'B', 10);
    struct consumer_id a = world_consumer('A');
    struct mailbox_hold held = {.first_offset = 0, .count = 2, .epoch = 1};
    mailbox_hold(w->leader, &a, "default", &held, 1, w->now, &w->fx);
    mailbox_presented(w->leader, 1, w->now, &w->fx);
    world_turn(w);
    EXPECT(w, "");
    mailbox_presented(w->leader, 2, w->now, &w->fx);
    world_turn(w);
    EXPECT(w, "A gets 2 #1 attempt 1\n");
    world_settle_with(w, 'A', (struct mailbox_settlement){.kind = SETTLE_ACK, .count = 2, .epoch = 1});
    EXPECT(w, "settled done\n");
}

STORY(settle, deliveries_that_no_gateway_presents_are_repeated, leased(3)) {
    world_lose_holders(w);
    world_fail_over(w, gateways, 2);
    world_attach(w, 'B', 10);
    world_wait(w, 600000 - 6000);
    world_credit(w, 'B', 10);
    world_wait(w, 6000);
    EXPECT(w, "B returns 10\nB returns 10\nready 1: 3\n");
    world_settle_with(w, 'A', (struct mailbox_settlement){.kind = SETTLE_ACK, .count = 3, .epoch = 1});
    EXPECT(w, "settled too-late\n");
}

STORY(settle, a_token_of_an_earlier_epoch_is_good_until_redelivery, leased(3)) {
    world_fail_over(w, gateways, 2);
    world_settle_with(w, 'A', (struct mailbox_settlement){.kind = SETTLE_ACK, .count = 2, .epoch = 1});
    world_settle_with(
        w, 'A', (struct mailbox_settlement){.kind = SETTLE_NACK, .first_offset = 2, .count = 1, .epoch = 1});
    EXPECT(w, "settled done\nsettled done\n");
    world_attach(w, 'B', 10);
    EXPECT(w, "ready 1: 1\nB gets 2 #1 attempt 2\n");
}

STORY(settle, messages_published_in_the_new_epoch_are_delivered_at_once, leased(3)) {
    world_fail_over(w, gateways, 2);
    world_attach(w, 'C', 0);
    world_attach(w, 'B', 10);
    world_publish(w, 'p', 2, 1, 2);
    EXPECT(w, "receipt p/2 at 3\nB gets 3-4\n");
}

STORY(settle, an_exclusive_mailbox_keeps_the_order_across_a_leader_change,
      world_leased(&(struct world){.settings = {.dispatch = DISPATCH_EXCLUSIVE}}, 3)) {
    world_lose_holders(w);
    world_fail_over(w, gateways, 1);
    world_attach(w, 'B', 10);
    world_publish(w, 'p', 2, 1, 2);
    EXPECT(w, "receipt p/2 at 3\n");
    mailbox_presented(w->leader, 1, w->now, &w->fx);
    world_turn(w);
    EXPECT(w, "B is active\nB gets 0-2 #1 attempt 1\nB gets 3-4\n");
}

/* ---- consumers that may hold messages ---- */

static struct world *with_holder(void) {
    struct world *w = WORLD();
    world_publish_next(w, 3);
    world_attach(w, 'A', 3);
    world_turn(w);
    cr_assert(eq(u64, world_stats(w).leased, 3));
    return w;
}

/* The gateway of A failed with the old leader, so no other gateway can present A's deliveries. */
STORY(settle, a_new_leader_waits_for_a_consumer_whose_gateway_failed, with_holder()) {
    world_fail_over(w, gateways, 1);
    world_attach(w, 'B', 10);
    world_clear_trace(w);
    mailbox_presented(w->leader, 1, w->now, &w->fx);
    world_turn(w);
    EXPECT(w, "");
    struct consumer_id a = world_consumer('A');
    struct mailbox_hold held = {.first_offset = 0, .count = 2, .epoch = 1};
    mailbox_attach(w->leader, &a, (struct mailbox_place){1}, "default", "client", 0, w->now, &w->fx);
    mailbox_hold(w->leader, &a, "default", &held, 1, w->now, &w->fx);
    world_turn(w);
    EXPECT(w, "B gets 2 #1 attempt 1\n");
    world_settle_with(w, 'A', (struct mailbox_settlement){.kind = SETTLE_ACK, .count = 2, .epoch = 1});
    EXPECT(w, "settled done\n");
}

STORY(settle, a_new_leader_stops_waiting_for_a_consumer_after_the_grace_period, with_holder()) {
    world_fail_over(w, NULL, 0);
    world_attach(w, 'B', 0);
    world_clear_trace(w);
    world_wait(w, MAILBOX_LOST_GRACE_US - 1);
    world_credit(w, 'B', 10);
    EXPECT(w, "");
    world_wait(w, 1);
    EXPECT(w, "B gets 0-2 #1 attempt 1\n");
}

STORY(settle, a_new_leader_does_not_wait_for_a_consumer_that_has_left, with_holder()) {
    struct consumer_id a = world_consumer('A');
    mailbox_detach(w->leader, &a, "default", true, w->now, &w->fx);
    world_turn(w);
    world_fail_over(w, NULL, 0);
    world_clear_trace(w);
    world_attach(w, 'B', 10);
    EXPECT(w, "ready 1: 3\nB gets 0-2 #2 attempt 1\n");
}

/* A has reconnected through gateway 2. If gateway 1 has not noticed, it knows only A's earlier deliveries. */
STORY(settle, a_new_leader_refuses_the_previous_gateway_of_a_consumer, with_holder()) {
    struct consumer_id a = world_consumer('A');
    struct mailbox_place before = {.gateway = 1, .connection = 4}, now = {.gateway = 2, .connection = 5};
    mailbox_attach(w->leader, &a, now, "default", "client", 1, w->now, &w->fx);
    world_turn(w);
    world_fail_over(w, NULL, 0);
    cr_expect_eq(mailbox_attach(w->leader, &a, before, "default", "client", 1, w->now, &w->fx), ERR_EXISTS);
    cr_expect_eq(mailbox_attach(w->leader, &a, now, "default", "client", 1, w->now, &w->fx), ERR_OK);
}

STORY(settle, a_consumer_gets_messages_only_after_its_attach_is_committed, WORLD()) {
    world_publish_next(w, 1);
    w->manual_commit = true;
    world_attach(w, 'A', 1);
    cr_expect(zero(u64, world_stats(w).leased));
    world_commit(w, 1);
    cr_expect(eq(u64, world_stats(w).leased, 1));
    w->manual_commit = false;
}

STORY(settle, a_new_leader_does_not_wait_for_a_lost_gateway, leased(3)) {
    world_lose_holders(w);
    world_fail_over(w, gateways, 2);
    world_attach(w, 'B', 10);
    mailbox_presented(w->leader, 1, w->now, &w->fx);
    mailbox_gateway_lost(w->leader, 2, w->now, &w->fx);
    world_turn(w);
    EXPECT(w, "B gets 0-2 #1 attempt 1\n");
}

STORY(settle, uncommitted_settlements_are_unknown_after_a_leader_change, leased(3)) {
    w->manual_commit = true;
    world_ack(w, 'A', 0, 1);
    struct consumer_id a = world_consumer('A');
    struct mailbox_settlement item = {.kind = SETTLE_ACK, .first_offset = 1, .count = 1, .epoch = 1};
    mailbox_settle(w->leader, (struct mailbox_origin){0}, &a, "default", &item, 1, w->now, &w->fx);
    world_fail_over(w, NULL, 0);
    EXPECT(w, "settled unknown\nsettled unknown\n");
    w->manual_commit = false;
    world_turn(w);
    cr_expect(eq(u64, world_stats(w).acked, 0));
}

/* A attaches again and reports the messages of this epoch that it still has. */
static void reattach(struct world *w, uint64_t gateway, const struct mailbox_hold *held, size_t count) {
    struct consumer_id a = world_consumer('A');
    cr_assert(mailbox_attach(w->leader, &a, (struct mailbox_place){gateway}, "default", "client", 0, w->now,
                             &w->fx) == ERR_OK);
    mailbox_still_held(w->leader, &a, "default", held, count, w->now, &w->fx);
    mailbox_hold(w->leader, &a, "default", held, count, w->now, &w->fx);
    world_turn(w);
    world_clear_trace(w);
}

STORY(settle, a_lone_consumer_gets_deliveries_lost_in_transit_before_new_ones, leased(1)) {
    mailbox_gateway_lost(w->leader, 1, w->now, &w->fx);
    world_publish(w, 'q', 1, 0, 1);
    w->manual_commit = true;
    reattach(w, 2, NULL, 0);
    world_credit(w, 'A', 2);
    EXPECT(w, "");
    world_commit(w, SIZE_MAX);
    world_turn(w);
    EXPECT(w, "A gets 0 #1 attempt 1\nA gets 1\n");
}

STORY(settle, deliveries_lost_in_transit_are_repeated_at_once_as_the_same_attempt, leased(6)) {
    mailbox_gateway_lost(w->leader, 1, w->now, &w->fx);
    const struct mailbox_hold held[] = {{.first_offset = 0, .count = 2, .epoch = 1},
                                        {.first_offset = 3, .count = 1, .epoch = 1},
                                        {.first_offset = 4, .count = 1, .epoch = 1, .delivery_number = 7}};
    reattach(w, 2, held, 3);
    cr_assert(world_stats(w).leased == 3);
    world_credit(w, 'A', 10);
    EXPECT(w, "A gets 2 #1 attempt 1\nA gets 4-5 #1 attempt 1\n");
    world_ack(w, 'A', 0, 2);
    EXPECT(w, "settled done\n");
}

STORY(settle, the_previous_gateway_of_a_consumer_no_longer_represents_it, leased(2)) {
    struct consumer_id a = world_consumer('A');
    cr_assert(mailbox_consumer_at(w->leader, &a, "default", (struct mailbox_place){1, 0}));
    const struct mailbox_hold held[] = {{.first_offset = 0, .count = 2, .epoch = 1}};
    reattach(w, 2, held, 1);
    cr_assert(not(mailbox_consumer_at(w->leader, &a, "default", (struct mailbox_place){1, 0})));
    cr_assert(mailbox_consumer_at(w->leader, &a, "default", (struct mailbox_place){2, 0}));
}

static enum err attach_again(struct world *w, uint64_t gateway, uint64_t connection) {
    struct consumer_id a = world_consumer('A');
    return mailbox_attach(w->leader, &a, (struct mailbox_place){gateway, connection}, "default", "client", 0,
                          w->now, &w->fx);
}

STORY(settle, an_outdated_attach_changes_nothing, leased(2)) {
    struct consumer_id a = world_consumer('A');
    cr_assert(eq(int, attach_again(w, 2, 5), ERR_OK));
    world_turn(w);
    world_clear_trace(w);
    cr_assert(eq(int, attach_again(w, 3, 4), ERR_EXISTS));
    cr_assert(eq(int, attach_again(w, 1, 5), ERR_EXISTS),
              "the same connection, by an older link of its gateway");
    cr_assert(mailbox_consumer_at(w->leader, &a, "default", (struct mailbox_place){2, 0}));
    EXPECT(w, "");
    cr_assert(eq(int, attach_again(w, 3, 5), ERR_OK), "a newer link of its gateway");
    cr_assert(eq(int, attach_again(w, 1, 0), ERR_OK), "a client that does not number its connections");
    cr_assert(mailbox_consumer_at(w->leader, &a, "default", (struct mailbox_place){1, 0}));
}
