// SPDX-License-Identifier: Apache-2.0
/* Work on a long backlog goes in steps, with the same result as at once. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>
#include <string.h>

#include "mailbox/dispatcher.h"
#include "mailbox/requests/rewind.h"
#include "world.h"

enum { BACKLOG = 600, STEP = 4 };

static struct world *backlog(struct mailbox_settings settings) {
    struct world *w = JOBS(.payload = 10, .settings = settings);
    w->leader->options.step = STEP;
    for (unsigned i = 0; i < BACKLOG; i++)
        PUBLISH(w, {.priority = i % 2});
    return w;
}

/* Returns the number of messages that are left. */
static uint64_t drop_in_pieces(struct world *w) {
    w->manual_commit = true;
    for (unsigned i = 0; i < BACKLOG; i++) {
        uint64_t before = world_totals(w).messages;
        world_turn(w);
        world_commit(w, BACKLOG);
        cr_assert(le(u64, before, world_totals(w).messages + 2 * STEP));
    }
    w->manual_commit = false;
    return world_totals(w).messages;
}

STORY(steps, a_checkpoint_has_the_state_of_its_beginning,
      backlog((struct mailbox_settings){.priorities = 2})) {
    uint64_t live[BACKLOG + STEP];
    size_t count = 0, wanted_count, more;
    world_attach(w, 'A', BACKLOG);
    for (uint64_t i = 0; i < BACKLOG; i += 2)
        world_ack(w, 'A', i, 1);
    struct encoder wanted = world_checkpoint(w->leader), e = {0};
    uint64_t *wanted_live = mailbox_live(w->leader, &wanted_count);
    cr_assert(mailbox_checkpoint_begin(w->leader, &e, STEP));
    for (uint64_t i = 0, done = false; !done; i++, count += more) {
        world_ack(w, 'A', i * 77 % BACKLOG, 1);
        PUBLISH(w, {0});
        mailbox_tidy(w->leader);
        done = mailbox_checkpoint_step(w->leader, &e, STEP, live + count, &more);
    }
    mailbox_checkpoint_end(w->leader);
    cr_expect(e.size == wanted.size && memcmp(e.data, wanted.data, e.size) == 0);
    cr_expect(count == wanted_count && memcmp(live, wanted_live, count * sizeof *live) == 0);
    free(wanted_live);
    encoder_free(&wanted);
    encoder_free(&e);
}

static void publish_id(struct world *w, uint64_t number) {
    PUBLISH(w, {.id = {(const char *)&number, sizeof number}});
}

/* The ids expire meanwhile: none of them, some before their step, and all at once. */
Test(steps, a_checkpoint_has_the_ids_of_its_beginning) {
    const usec_t pauses[] = {0, 3 * USEC_S, 2 * BACKLOG * USEC_S};
    for (size_t i = 0; i < sizeof pauses / sizeof *pauses; i++) {
        struct world *w = JOBS(.settings = {.dedup_window = BACKLOG * USEC_S});
        uint64_t number = 0, live[STEP];
        for (; number < BACKLOG; number++) {
            publish_id(w, number);
            world_wait(w, USEC_S);
        }
        world_attach(w, 'A', BACKLOG);
        world_ack(w, 'A', 0, BACKLOG);
        world_detach(w, 'A', 0);
        struct encoder wanted = world_checkpoint(w->leader), e = {0};
        size_t count, steps = 0;
        cr_assert(mailbox_checkpoint_begin(w->leader, &e, STEP));
        for (size_t before = e.size; !mailbox_checkpoint_step(w->leader, &e, STEP, live, &count); steps++) {
            cr_assert(pauses[i] || e.size - before < 100);
            before = e.size;
            world_wait(w, pauses[i]);
            publish_id(w, number++);
        }
        mailbox_checkpoint_end(w->leader);
        cr_expect(e.size == wanted.size && memcmp(e.data, wanted.data, e.size) == 0);
        cr_expect(pauses[i] || steps > BACKLOG / STEP);
        encoder_free(&wanted);
        encoder_free(&e);
        world_close(w);
    }
}

STORY(steps, a_purge_spares_later_messages, backlog((struct mailbox_settings){0})) {
    w->manual_commit = true;
    mailbox_purge(w->leader, &w->fx);
    PUBLISH(w, {0});
    PUBLISH(w, {.delay = USEC_S});
    cr_expect(eq(u64, drop_in_pieces(w), 1));
    cr_expect(eq(u64, world_totals(w).scheduled, 1));
}

STORY(steps, a_purge_of_ready_messages_counts_all_pieces,
      backlog((struct mailbox_settings){.priorities = 2})) {
    uint64_t purged;
    world_attach(w, 'A', 10);
    mailbox_purge_ready(w->leader, "default", &purged, w->now, &w->fx);
    cr_expect(eq(u64, drop_in_pieces(w), 10));
    cr_expect(eq(u64, mailbox_purged(w->leader), BACKLOG - 10));
}

STORY(steps, a_subscription_ends_at_once_and_can_begin_again, backlog((struct mailbox_settings){0})) {
    mailbox_unsubscribe(w->leader, "default", &w->fx);
    world_run(w);
    cr_expect(zero(sz, w->follower->ledger.subscriptions_count));
    mailbox_subscribe(w->leader, "default", FROM_FIRST, 0, 0, &w->fx);
    PUBLISH(w, {0});
    cr_expect(eq(u64, drop_in_pieces(w), 1));
}

Test(steps, a_lower_limit_holds_after_a_publish_and_a_failover) {
    for (int ready = 0; ready < 2; ready++) {
        struct world *w =
            backlog((struct mailbox_settings){.overflow = OVERFLOW_DROP_OLDEST, .limit_ready = ready});
        w->manual_commit = true;
        w->settings.max_messages = 7;
        mailbox_settings(w->leader, &w->settings, &w->fx);
        PUBLISH(w, {0});
        for (int i = 0; i < 2; i++) { /* the publish, then a queue's own drop */
            world_commit(w, BACKLOG);
            world_turn(w);
        }
        world_fail_over(w, NULL, 0);
        w->manual_commit = false;
        for (unsigned i = 0; ready && i < BACKLOG; i++) { /* the new leader completes a queue's trim */
            world_wait(w, 1);
            world_turn(w);
        }
        cr_expect(eq(u64, world_totals(w).messages, 7));
        world_close(w);
    }
}

/* A get of G that begins now must return the message at this offset. */
static void expect_get(struct world *w, uint64_t offset) {
    struct mailbox_peeked first;
    struct consumer_id id = world_consumer('G');
    w->manual_commit = true;
    mailbox_lend_terms(w->leader, &id, "default", LEND_DRAIN, w->now, &w->fx);
    mailbox_lend(w->leader, &id, "default", 1, MAILBOX_MESSAGE_BYTES_ANY, w->now, &w->fx);
    for (unsigned i = 0; i < BACKLOG; i++) {
        world_wait(w, 1);
        world_turn(w);
        world_commit(w, BACKLOG);
    }
    mailbox_peek(w->leader, "default", 0, &first);
    cr_assert(eq(u64, first.first, offset));
    cr_expect(strcmp(first.state, "leased") == 0);
}

Test(steps, a_get_during_a_purge_finds_the_later_message) {
    for (int ready = 0; ready < 2; ready++) {
        struct world *w = backlog((struct mailbox_settings){0});
        uint64_t purged;
        world_attach_as(w, 'G', (struct consumer_role){.passive = true});
        w->manual_commit = true;
        if (ready)
            mailbox_purge_ready(w->leader, "default", &purged, w->now, &w->fx);
        else
            mailbox_purge(w->leader, &w->fx);
        PUBLISH(w, {0});
        expect_get(w, BACKLOG);
        world_close(w);
    }
}

Test(steps, a_get_skips_what_a_lower_byte_cap_drops) {
    struct world *w =
        backlog((struct mailbox_settings){.overflow = OVERFLOW_DROP_OLDEST, .limit_ready = true});
    w->settings.max_bytes = BACKLOG * w->payload * 2;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    for (unsigned i = 0; i < BACKLOG; i++)
        world_wait(w, 1);
    world_attach_as(w, 'G', (struct consumer_role){.passive = true});
    w->settings.max_bytes = w->payload;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_publish_next(w, 1);
    expect_get(w, BACKLOG);
    world_close(w);
}

Test(steps, a_get_skips_what_a_large_message_has_pushed_out) {
    enum { MESSAGES = 100000, BATCH = 100 };
    struct world *w =
        JOBS(.payload = 1,
             .settings = {.overflow = OVERFLOW_DROP_OLDEST, .limit_ready = true, .max_bytes = MESSAGES});
    for (unsigned i = 0; i < MESSAGES / BATCH; i++)
        world_publish_next(w, BATCH);
    world_attach_as(w, 'G', (struct consumer_role){.passive = true});
    w->payload = MESSAGES;
    world_publish_next(w, 1);
    expect_get(w, MESSAGES);
    world_close(w);
}

STORY(steps, a_byte_cap_holds_while_the_backlog_is_summed,
      backlog((struct mailbox_settings){.limit_ready = true})) {
    w->settings.max_bytes = BACKLOG * w->payload;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_run(w);
    PUBLISH(w, {0});
    world_attach(w, 'A', 100);
    for (unsigned i = 0; i < BACKLOG; i++)
        world_wait(w, 1);
    cr_expect(eq(u64, w->leader->dispatcher->queues[0]->limited_bytes, (BACKLOG - 100) * w->payload));
}

STORY(steps, a_new_subscription_gets_the_backlog_by_priority,
      backlog((struct mailbox_settings){.priorities = 2})) {
    mailbox_subscribe(w->leader, "audit", FROM_OFFSET, 0, 0, &w->fx);
    world_run(w);
    const struct queue *q = queue_find(w->leader->dispatcher, "audit");
    cr_expect(le(u64, q->counts[MESSAGE_READY], STEP));
    for (unsigned i = 0; i < BACKLOG; i++) {
        world_wait(w, 1);
        world_turn(w);
    }
    cr_expect(q->levels[0].count == BACKLOG / 2 && q->levels[1].count == BACKLOG / 2);
}

/* ---- one batch with many holes ---- */

/* Every second message is acked, and consumer A has returned the others. */
static struct world *scattered(struct mailbox_settings settings) {
    struct world *w = JOBS(.payload = 10, .settings = settings);
    world_publish_next(w, BACKLOG);
    world_attach(w, 'A', BACKLOG);
    for (uint64_t i = 0; i < BACKLOG; i += 2)
        world_ack(w, 'A', i, 1);
    world_detach(w, 'A', DETACH_CLEAN);
    world_turn(w);
    w->leader->options.step = STEP;
    world_clear_trace(w);
    return w;
}

STORY(steps, a_purge_of_holes_goes_in_pieces, scattered((struct mailbox_settings){0})) {
    w->manual_commit = true;
    mailbox_purge(w->leader, &w->fx);
    cr_expect(eq(u64, drop_in_pieces(w), 0));
}

static void limit_to_one(struct world *w) {
    w->settings.max_messages = 1;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    for (unsigned i = 0; i < BACKLOG; i++) {
        uint64_t before = world_totals(w).messages;
        world_wait(w, 1);
        world_turn(w);
        cr_assert(le(u64, before, world_totals(w).messages + 4 * STEP));
    }
    cr_expect(eq(u64, world_totals(w).messages, 1));
}

STORY(steps, a_trim_of_holes_goes_in_pieces,
      scattered((struct mailbox_settings){.overflow = OVERFLOW_DROP_OLDEST, .limit_ready = true})) {
    limit_to_one(w);
}

STORY(steps, a_trim_of_many_batches_goes_in_pieces,
      backlog((struct mailbox_settings){.overflow = OVERFLOW_DROP_OLDEST, .limit_ready = true})) {
    limit_to_one(w);
}

/* The queue has only its first messages yet. Its counts are exact, and nothing overtakes the others. */
static void expect_start_in_pieces(struct world *w, const char *name, size_t number, uint64_t replaying) {
    const struct queue *q = queue_find(w->leader->dispatcher, name);
    const struct consumer_id id = world_consumer('B');
    const uint64_t delivered = q->delivered;
    struct subscription_stats stats;
    cr_assert(gt(u64, q->unfilled.total, BACKLOG / 2));
    mailbox_subscription_stats(w->leader, number, &stats);
    cr_expect(stats.ready == BACKLOG && stats.delayed == 0 && stats.replaying == replaying);
    mailbox_attach_as(w->leader, &id, (struct mailbox_place){1}, name, "", &(struct consumer_role){0}, w->now,
                      &w->fx);
    mailbox_lend(w->leader, &id, name, BACKLOG + 1, MAILBOX_MESSAGE_BYTES_ANY, w->now, &w->fx);
    PUBLISH(w, {0});
    cr_expect(eq(u64, q->delivered, delivered));
    for (unsigned i = 0; i < BACKLOG; i++) {
        world_wait(w, 1);
        world_turn(w);
    }
    cr_expect(q->delivered == delivered + BACKLOG + 1 && !q->unfilled.total);
}

STORY(steps, a_new_subscription_fills_its_holes_in_pieces, scattered((struct mailbox_settings){0})) {
    mailbox_subscribe(w->leader, "audit", FROM_FIRST, 0, 1, &w->fx);
    world_run(w);
    expect_start_in_pieces(w, "audit", 1, 0);
}

STORY(steps, a_rewind_fills_its_holes_in_pieces,
      scattered((struct mailbox_settings){.retain_time = 60 * USEC_S})) {
    struct rewound rewound;
    mailbox_rewind(w->leader, &(struct rewind){"default", FROM_FIRST}, &rewound, w->now, &w->fx);
    world_run(w);
    cr_expect(eq(u64, rewound.messages, BACKLOG / 2));
    expect_start_in_pieces(w, "default", 0, BACKLOG / 2);
}

/* Each of these messages costs a visit to its key. */
Test(steps, long_leases_with_keys_end_over_several_turns) {
    enum { LEASES = 64, MESSAGES = LEASES * MAILBOX_RUN_MESSAGES_MAX };
    struct world *w = JOBS(.keys = true, .settings = {.key_limit = MAILBOX_KEY_LIMIT_MAX});
    struct queue *q = w->leader->dispatcher->queues[0];
    world_attach(w, 'A', 0);
    for (uint64_t first = 0; first < MESSAGES; first += MAILBOX_RUN_MESSAGES_MAX) {
        world_publish_next(w, MAILBOX_RUN_MESSAGES_MAX);
        w->now++;
        const struct range r = *ranges_at(&q->messages, first);
        messages_delay(q, &r, w->epoch, WORLD_STAMP + w->now + USEC_S);
    }
    w->now += 2 * USEC_S;
    mailbox_tick(w->leader, w->now, &w->fx);
    cr_expect(gt(u64, q->counts[MESSAGE_READY], 0));
    cr_expect(lt(u64, q->counts[MESSAGE_READY], MESSAGES / 2));
    world_close(w);
}
