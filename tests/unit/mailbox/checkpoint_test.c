// SPDX-License-Identifier: Apache-2.0
/* Checkpoints: restore, release levels, and damaged input. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "base/rng.h"
#include "fixture_v1.h"
#include "world.h"

static struct mailbox *make(const struct mailbox_settings *s) {
    return mailbox_new(&(struct mailbox_options){.id = 7, .settings = *s});
}

/* A mailbox with settled, returned, delayed and dying messages, and two subscriptions. */
static struct world *filled(void) {
    struct world *w = WORLD(.keys = true, .settings = {.dispatch = DISPATCH_KEY, .dead_letter = "dlq"});
    mailbox_subscribe(w->leader, "audit", FROM_NEW, 0, 0, &w->fx);
    world_run(w);
    world_attach(w, 'A', 100);
    for (uint64_t i = 1; i <= 6; i++)
        world_publish(w, 'p', i, i - 1, 5);
    world_publish(w, 'q', 1, 0, 1);
    world_ack(w, 'A', 3, 9);
    world_settle(w, 'A', SETTLE_NACK, 1, 1, 0);
    world_old_reject(w, 2, 0);
    world_fail_over(w, (uint64_t[]){1}, 1);
    world_settle_with(w, 'A',
                      (struct mailbox_settlement){
                          .kind = SETTLE_NACK, .first_offset = 14, .count = 3, .epoch = 1, .delay = USEC_S});
    return w;
}

STORY(checkpoint, a_restored_mailbox_can_lead, filled()) {
    world_lose_holders(w);
    struct encoder e = world_checkpoint(w->follower);
    struct mailbox *copy = make(&w->settings);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(mailbox_restore(copy, &d));
    encoder_free(&e);
    mailbox_free(w->follower);
    w->follower = copy;
    mailbox_doubt_log(copy, true);
    world_fail_over(w, NULL, 0);
    world_clear_trace(w);
    world_attach(w, 'B', 100);
    /* The keys of each batch are 0 1 2 0 1. Messages 14 to 16, with keys 1, 0 and 1, are delayed. */
    EXPECT(w,
           "ready 1: 18\n"
           "B gets 0 #1 attempt 1\nB gets 1 #2 attempt 2\nB gets 12-13 #1 attempt 1\nB gets 17 #1 attempt 1\n"
           "B gets 22 #1 attempt 1\nB gets 27 #1 attempt 1\n");
    world_publish(w, 'p', 6, 5, 5);
    world_publish(w, 'p', 8, 7, 5);
    EXPECT(w, "receipt p/6 at 25 again\nrefused p/8 OUT_OF_ORDER last 6\n");
}

/* Applies the log as the first release wrote it: without LEVEL and HOLDER entries. */
static struct mailbox *replay_at_first_level(const struct world *w) {
    struct mailbox *m = make(&w->settings);
    struct mailbox_effects fx = {0};
    uint64_t index = 0;
    for (size_t i = 0; i < w->committed; i++) {
        struct entry e = w->log[i];
        if (e.type == ENTRY_LEVEL || e.type == ENTRY_HOLDER)
            continue;
        e.index = ++index;
        mailbox_apply(m, &e, w->now, &fx);
    }
    mailbox_effects_free(&fx);
    return m;
}

STORY(checkpoint, version_1_can_be_restored, filled()) {
    struct mailbox *old = make(&w->settings), *replayed = replay_at_first_level(w);
    struct decoder d = decoder_of(fixture_v1_mailbox, sizeof fixture_v1_mailbox);
    cr_assert(mailbox_restore(old, &d));
    struct encoder same = world_checkpoint(replayed), e = world_checkpoint(old);
    cr_assert(eq(sz, e.size, same.size));
    cr_assert(zero(int, memcmp(e.data, same.data, e.size)));
    encoder_free(&same);
    encoder_free(&e);
    mailbox_free(old);
    mailbox_free(replayed);
}

/* ---- release levels ---- */

static uint32_t checkpoint_level(const struct mailbox *m) {
    struct encoder e = world_checkpoint(m);
    struct decoder d = decoder_of(e.data, e.size);
    uint32_t level = mailbox_checkpoint_level(&d);
    encoder_free(&e);
    return level;
}

STORY(checkpoint, a_checkpoint_names_the_release_level_once_all_nodes_have_it, WORLD(.level = LEVEL_OLDEST)) {
    world_publish_next(w, 1);
    cr_assert(eq(uint, checkpoint_level(w->leader), LEVEL_OLDEST));
    size_t before = w->log_count;
    mailbox_use_level(w->leader, RELEASE_LEVEL);
    world_turn(w);
    cr_assert(eq(sz, w->log_count, before), "a partition that nobody uses writes nothing");
    world_publish_next(w, 1);
    world_publish_next(w, 1);
    cr_assert(eq(sz, w->log_count, before + 3));
    cr_assert(eq(int, w->log[before].type, ENTRY_LEVEL));
    cr_assert(eq(int, w->log[before + 1].type, ENTRY_BATCH));
    cr_assert(eq(uint, checkpoint_level(w->leader), RELEASE_LEVEL));
    cr_assert(eq(uint, checkpoint_level(w->follower), RELEASE_LEVEL));
    world_fail_over(w, NULL, 0);
    mailbox_use_level(w->leader, RELEASE_LEVEL);
    before = w->log_count;
    world_publish_next(w, 1);
    cr_assert(eq(sz, w->log_count, before + 1), "the next leader learns the level from the log");
}

static uint8_t checkpoint_version(const struct mailbox *m) {
    struct encoder e = world_checkpoint(m);
    uint8_t version = e.data[0];
    encoder_free(&e);
    return version;
}

/* The last release demands the version that fits the level, in a snapshot and after a rollback. */
Test(checkpoint, an_idle_partition_keeps_its_old_format_until_its_first_entry) {
    static const uint8_t versions[] = {[1] = 2, [2] = 2, 3, 4, 5, 6, 6, 7, 8};
    for (uint32_t level = LEVEL_FIRST; level < sizeof versions; level++) {
        struct world *w = JOBS(.stored_level = level);
        world_publish_next(w, 1);
        mailbox_purge(w->leader, &w->fx); /* a new leader would return the message */
        world_turn(w);
        world_upgrade(w);
        cr_assert(eq(u8, checkpoint_version(w->leader), versions[level]));
        size_t before = w->log_count;
        world_publish_next(w, 1);
        cr_assert(eq(int, w->log[before].type, ENTRY_LEVEL));
        cr_assert(eq(uint, checkpoint_level(w->follower), RELEASE_LEVEL));
        cr_assert(eq(u8, checkpoint_version(w->follower), 9));
        world_clear_trace(w);
        world_close(w);
    }
}

Test(checkpoint, data_of_a_newer_release_is_not_reported_as_damage) {
    uint8_t seven = 7, version = 200;
    struct body *body = body_copy(&seven, 1);
    struct decoder d = decoder_of(&version, 1);
    cr_expect(eq(uint, mailbox_entry_level(&(struct entry){.type = ENTRY_EPOCH}), LEVEL_FIRST));
    cr_expect(eq(uint, mailbox_entry_level(&(struct entry){.type = ENTRY_LEVEL, .body = body}), 7));
    cr_expect(
        eq(uint, mailbox_entry_level(&(struct entry){.type = 99, .body = body}), MAILBOX_LEVEL_UNKNOWN));
    cr_expect(eq(uint, mailbox_checkpoint_level(&d), MAILBOX_LEVEL_UNKNOWN));
    body_drop(body);
}

STORY(checkpoint, damaged_checkpoints_are_refused_or_harmless, filled()) {
    struct encoder e = world_checkpoint(w->leader);
    struct rng rng = {1};
    uint8_t *copy = malloc(e.size);
    unsigned refused = 0;
    for (int i = 0; i < 20000; i++) {
        memcpy(copy, e.data, e.size);
        for (uint64_t n = 1 + rng_below(&rng, 3); n > 0; n--)
            copy[rng_below(&rng, e.size)] = (uint8_t)rng_next(&rng);
        struct mailbox *m = make(&w->settings);
        struct decoder d = decoder_of(copy, rng_below(&rng, 10) ? e.size : rng_below(&rng, e.size));
        struct subscription_stats stats;
        bool good = mailbox_restore(m, &d);
        refused += !good;
        cr_assert(mailbox_subscription_stats(m, 0, &stats) || good);
        if (!good)
            cr_assert(eq(u64, mailbox_next_offset(m), 0));
        mailbox_free(m);
    }
    cr_expect(gt(uint, refused, 5000));
    free(copy);
    encoder_free(&e);
}

static void release_annotated(struct world *w, uint64_t offset) {
    static const char annotations[] = "\3x-a\1\x41";
    world_settle_with(w, 'A',
                      (struct mailbox_settlement){SETTLE_RELEASE, offset, 1, w->epoch,
                                                  .annotations = {annotations, sizeof annotations - 1}});
    world_turn(w);
}

STORY(checkpoint, has_the_annotations_of_unsettled_messages,
      world_leased(&(struct world){.level = RELEASE_LEVEL}, 3)) {
    release_annotated(w, 1);
    world_restart(w);
    struct encoder before = world_checkpoint(w->leader);
    cr_expect_not_null(memmem(before.data, before.size, "x-a", 3));
    mailbox_purge(w->leader, &w->fx);
    world_turn(w);
    struct encoder after = world_checkpoint(w->leader);
    cr_expect_null(memmem(after.data, after.size, "x-a", 3));
    encoder_free(&before);
    encoder_free(&after);
    world_clear_trace(w);
}
