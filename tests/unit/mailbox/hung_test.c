// SPDX-License-Identifier: Apache-2.0
/* A hung consumer harms only the messages that it held. */
#include <string.h>

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "mailbox/dispatcher.h"
#include "world.h"

#define TIMEOUT           (30 * USEC_S)
#define WITH(...)         WORLD(.level = LEVEL_RESILIENCE, .keys = true, .settings = {__VA_ARGS__})
#define ATTACH(name, ...) world_attach_as(w, name, (struct consumer_role){__VA_ARGS__})
#define HOLDS(name, n)    cr_assert(eq(u64, held_by(w, name), n), "%s", w->trace)
#define SAW(text)         cr_assert(strstr(w->trace, text) != NULL, "%s", w->trace)
#define HUNG(n)           cr_assert(eq(u32, world_stats(w).hung_consumers, n))

static uint64_t held_by(struct world *w, char name) {
    struct consumer_id id = world_consumer(name);
    return consumer_find(queue_find(w->leader->dispatcher, "default"), &id)->unsettled;
}

static void lend_with(struct world *w, char name, uint32_t more, unsigned terms) {
    struct consumer_id id = world_consumer(name);
    mailbox_lend_terms(w->leader, &id, "default", terms, w->now, &w->fx);
    mailbox_lend(w->leader, &id, "default", more, MAILBOX_MESSAGE_BYTES_ANY, w->now, &w->fx);
    world_turn(w);
}

static void lend(struct world *w, char name, uint32_t more) {
    lend_with(w, name, more, LEND_KEEP);
}

static void tell(struct world *w, char name, enum health_news news) {
    struct consumer_id id = world_consumer(name);
    mailbox_health(w->leader, &id, "default", news, w->now, &w->fx);
    world_turn(w);
}

/* A healthy consumer that has no credit left for this partition. */
static void attach_busy(struct world *w, char name) {
    struct consumer_id id = world_consumer(name);
    ATTACH(name, 0);
    mailbox_total_credit(w->leader, &id, "default", 1);
    world_turn(w);
}

/* Consumer A takes so many messages, and lets their leases run out. */
static void hang_as(struct world *w, unsigned count, struct consumer_role role) {
    world_attach_as(w, 'A', role);
    lend(w, 'A', count);
    world_publish_next(w, count);
    world_wait(w, TIMEOUT);
    HUNG(1);
}

static void hang(struct world *w, unsigned count) {
    hang_as(w, count, (struct consumer_role){0});
}

static const enum dispatch modes[] = {DISPATCH_ROUND_ROBIN, DISPATCH_LEAST_LOADED, DISPATCH_KEY,
                                      DISPATCH_EXCLUSIVE};

Test(hung, messages_wait_for_a_busy_consumer_whatever_the_priority) {
    for (size_t i = 0; i < sizeof modes / sizeof *modes; i++) {
        struct world *w = WITH(.dispatch = modes[i]);
        hang_as(w, 4, (struct consumer_role){.priority = 5});
        attach_busy(w, 'B');
        lend(w, 'A', 9);
        HOLDS('A', 0);
        lend(w, 'B', 9);
        HOLDS('B', 4);
        world_detach(w, 'B', DETACH_CLEAN);
        lend(w, 'A', 9);
        HOLDS('A', 4);
        world_close(w);
    }
}

Test(hung, a_lone_consumer_holds_one_last_attempt_and_only_order_stops_later_messages) {
    static const uint64_t held[] = {4, 4, 3, 1}; /* by key, one new message waits behind message 1 */
    for (size_t i = 0; i < sizeof modes / sizeof *modes; i++) {
        struct world *w = WITH(.dispatch = modes[i], .max_deliveries = 2);
        hang(w, 2);
        lend(w, 'A', 20);
        HOLDS('A', 1);
        world_publish_next(w, 3);
        HOLDS('A', held[i]);
        world_settle(w, 'A', SETTLE_ACK, 0, 1, 1);
        HOLDS('A', 4);
        world_close(w);
    }
}

STORY(hung, only_the_program_ends_the_state, WITH(0)) {
    hang(w, 1);
    world_settle(w, 'A', SETTLE_EXTEND, 0, 1, 0);
    world_settle_with(
        w, 'A', (struct mailbox_settlement){.kind = SETTLE_RELEASE, .count = 1, .epoch = 1, .unseen = true});
    ATTACH('A', 0);
    HUNG(1);
    world_ack(w, 'A', 0, 1);
    HUNG(0);
    cr_expect(eq(u64, world_stats(w).acked, 0));
}

STORY(hung, a_late_ack_takes_no_role_back, WITH(.dispatch = DISPATCH_EXCLUSIVE)) {
    hang(w, 2);
    attach_busy(w, 'B');
    world_wait(w, 2 * TIMEOUT);
    lend(w, 'A', 9);
    world_ack(w, 'A', 0, 1);
    lend(w, 'A', 9);
    lend(w, 'B', 9);
    HOLDS('B', 2);
}

STORY(hung, a_probe_is_one_message_and_no_last_attempt, WITH(.max_deliveries = 2)) {
    hang(w, 2);
    attach_busy(w, 'B');
    world_publish_next(w, 3);
    world_wait(w, TIMEOUT);
    lend(w, 'A', 9);
    SAW("A gets 2\n");
    lend(w, 'A', 9);
    HOLDS('A', 1);
    world_wait(w, TIMEOUT);
    lend(w, 'A', 9);
    HOLDS('A', 0);
    world_wait(w, TIMEOUT);
    lend(w, 'A', 9);
    SAW("A gets 3\n");
}

Test(hung, a_message_is_a_probe_only_once) {
    for (size_t i = 0; modes[i] != DISPATCH_EXCLUSIVE; i++) {
        struct world *w = WITH(.dispatch = modes[i]);
        hang(w, 1);
        attach_busy(w, 'B');
        world_wait(w, TIMEOUT);
        lend(w, 'A', 9);
        HOLDS('A', 1);
        world_wait(w, TIMEOUT);
        world_wait(w, TIMEOUT);
        lend(w, 'A', 9);
        HOLDS('A', 0);
        world_close(w);
    }
}

STORY(hung, a_probe_has_a_key_that_nobody_holds, WITH(.dispatch = DISPATCH_KEY)) {
    hang(w, 1);
    attach_busy(w, 'B');
    world_wait(w, TIMEOUT);
    lend(w, 'B', 1);
    world_publish_next(w, 3);
    lend(w, 'A', 9);
    SAW("A gets 2\n");
    HOLDS('A', 1);
}

STORY(hung, consumers_that_take_nothing_are_not_healthy, WITH(.max_deliveries = 1)) {
    hang(w, 1);
    ATTACH('B', 0);
    ATTACH('G', .passive = true);
    lend_with(w, 'G', 1, LEND_DRAIN);
    lend(w, 'A', 9);
    world_publish_next(w, 3);
    HOLDS('A', 1);
    lend_with(w, 'G', 2, LEND_DRAIN);
    HOLDS('G', 2);
}

STORY(hung, a_lost_consumer_is_healthy_until_its_grace_ends, WITH(0)) {
    hang(w, 2);
    attach_busy(w, 'B');
    world_detach(w, 'B', 0);
    lend(w, 'A', 9);
    HOLDS('A', 0);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    lend(w, 'A', 9);
    HOLDS('A', 2);
}

STORY(hung, a_last_attempt_waits_for_the_permit, WITH(.max_deliveries = 2)) {
    hang_as(w, 3, (struct consumer_role){.relays_health = true, .shares_permit = true});
    SAW("A: hung\n");
    lend(w, 'A', 9);
    SAW("A: permit wanted\n");
    HOLDS('A', 0);
    tell(w, 'A', HEALTH_PERMIT_GRANTED);
    HOLDS('A', 1);
    world_wait(w, TIMEOUT);
    SAW("A: permit spent\n");
    HOLDS('A', 0);
    tell(w, 'A', HEALTH_SETTLED);
    HOLDS('A', 2);
}
