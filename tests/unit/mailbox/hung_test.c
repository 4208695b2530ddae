// SPDX-License-Identifier: Apache-2.0
/* A hung consumer is kept from retries, but not from new messages. */
#include <string.h>

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "mailbox/dispatcher.h"
#include "world.h"

#define TIMEOUT           (30 * USEC_S)
#define WITH(...)         WORLD(.level = RELEASE_LEVEL, .keys = true, .settings = {__VA_ARGS__})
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
    mailbox_total_credit(w->leader, &id, "default", 1, 0);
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

Test(hung, retries_wait_for_a_busy_consumer_whatever_the_priority) {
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

Test(hung, a_lone_consumer_holds_one_last_retry_unless_order_forbids_that) {
    static const uint64_t held[] = {1, 1, 2, 2};
    for (size_t i = 0; i < sizeof modes / sizeof *modes; i++) {
        struct world *w = WITH(.dispatch = modes[i], .max_deliveries = 2);
        hang(w, 2);
        lend(w, 'A', 20);
        HOLDS('A', held[i]);
        world_publish_next(w, 3);
        HOLDS('A', held[i] + 3);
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
    ATTACH('A', .hung = true);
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

/* A is hung and holds nothing. B has acked A's message, and has room for so many more. */
static struct world *hung_beside_healthy(enum dispatch mode, uint32_t room) {
    struct world *w = WITH(.dispatch = mode);
    hang(w, 1);
    ATTACH('B', 0);
    lend(w, 'B', 1 + room);
    world_settle(w, 'B', SETTLE_ACK, 0, 1, 1);
    lend(w, 'A', 20);
    return w;
}

Test(hung, new_messages_come_as_a_probe_or_when_no_healthy_consumer_has_room) {
    for (size_t i = 0; modes[i] != DISPATCH_EXCLUSIVE; i++) {
        struct world *w = hung_beside_healthy(modes[i], 2);
        world_publish_next(w, 3);
        HOLDS('A', 1);
        HOLDS('B', 2);
        world_publish_next(w, 3);
        HOLDS('A', modes[i] == DISPATCH_KEY ? 2 : 4); /* B holds two of the three keys */
        world_close(w);
    }
}

Test(hung, a_message_that_the_library_releases_does_not_come_back) {
    for (size_t i = 0; modes[i] != DISPATCH_EXCLUSIVE; i++) {
        struct world *w = hung_beside_healthy(modes[i], 0);
        struct mailbox_settlement release = {
            .kind = SETTLE_RELEASE, .first_offset = 1, .count = 2, .epoch = 1, .unseen = true};
        world_publish_next(w, 2);
        HOLDS('A', 2);
        world_settle_with(w, 'A', release);
        HOLDS('A', 0);
        lend(w, 'B', 9);
        HOLDS('B', 2);
        world_close(w);
    }
}

/* B seems to have room all the time, but other partitions use most of its credit. */
STORY(hung, a_backlog_waits_only_briefly_for_healthy_credit, WITH(.max_deliveries = 1)) {
    struct consumer_id healthy = world_consumer('B');
    hang(w, 1);
    ATTACH('B', 0);
    mailbox_total_credit(w->leader, &healthy, "default", 100, 0);
    lend(w, 'A', 9);
    world_publish_next(w, 30);
    HOLDS('A', 1);
    for (int i = 0; i < 10; i++) {
        world_wait(w, 50 * USEC_MS);
        lend(w, 'B', 1);
    }
    HOLDS('A', 9);
}

STORY(hung, a_probe_has_a_key_that_nobody_holds, WITH(.dispatch = DISPATCH_KEY)) {
    hang(w, 1);
    attach_busy(w, 'B');
    lend(w, 'B', 1);
    world_publish_next(w, 3);
    lend(w, 'A', 1);
    SAW("A gets 2\n");
}

STORY(hung, consumers_that_take_nothing_are_not_healthy, WITH(.max_deliveries = 2)) {
    hang(w, 3);
    ATTACH('B', 0);
    ATTACH('G', .passive = true);
    lend(w, 'A', 9);
    HOLDS('A', 1);
    lend_with(w, 'G', 1, LEND_DRAIN);
    HOLDS('G', 1);
    world_wait(w, TIMEOUT);
    HOLDS('A', 1);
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

STORY(hung, a_settlement_in_another_partition_ends_the_state, WITH(.max_deliveries = 2)) {
    hang(w, 3);
    SAW("A: hung\n");
    lend(w, 'A', 9);
    HOLDS('A', 1);
    tell(w, 'A', HEALTH_SETTLED);
    HOLDS('A', 3);
}

STORY(hung, a_fetch_is_no_offer_of_credit, JOBS()) {
    world_attach_as(w, 'A', (struct consumer_role){.passive = true});
    world_credit(w, 'A', 1);
    world_attach_as(w, 'A', (struct consumer_role){0});
    const struct queue *q = w->leader->dispatcher->queues[0];
    cr_expect(q->health.healthy_count == 0);
    world_credit(w, 'A', 1);
    cr_expect(q->health.healthy_count == 1);
}
