// SPDX-License-Identifier: Apache-2.0
/* Dead letters between a source and real targets: each arrives once, and none blocks another. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "model/exchanges.h"
#include "world.h"

#define SAFE(...) WORLD(.level = RELEASE_LEVEL, __VA_ARGS__)

enum { LIMIT = 4096, LARGE = 2 * LIMIT };

/* The source's effects are taken before its world sees them. Targets are named a, b, ... */
struct post {
    struct world *source, *targets[2];
    struct exchanges exchanges;
    bool deaf; /* the source gets no replies */
};

static enum err store(struct world *target, const struct body *batch) {
    struct body *copy = body_copy(batch->data, batch->size);
    enum err code = ERR_OK;
    cr_assert(eq(int, batch_check(copy->data, copy->size, NULL), ERR_OK));
    mailbox_publish(target->leader, (struct mailbox_origin){1, 1}, copy, target->now, NULL, &target->fx);
    body_drop(copy);
    for (size_t i = 0; i < target->fx.count; i++)
        if (target->fx.items[i].type == MAILBOX_REFUSED)
            code = target->fx.items[i].refused.code;
    world_clear_trace(target);
    world_turn(target);
    return target->trace && strstr(target->trace, err_name(ERR_STALE)) ? ERR_STALE : code;
}

static void turn(struct post *p) {
    struct world *w = p->source;
    do {
        world_run(w);
        mailbox_surroundings(w->leader, w->pressure, WORLD_STAMP, &p->exchanges);
        mailbox_pump(w->leader, w->now, &w->fx);
        for (size_t i = 0; i < w->fx.count; i++) {
            struct mailbox_effect e = w->fx.items[i];
            if (e.type != MAILBOX_DEAD_LETTER)
                continue;
            enum err code = store(p->targets[e.dead_letter.target[0] - 'a'], e.dead_letter.body);
            if (!p->deaf)
                mailbox_dead_lettered(w->leader, e.dead_letter.intent, e.dead_letter.copy, code, w->now,
                                      &w->fx);
        }
        world_run(w);
        world_clear_trace(w);
    } while (mailbox_dirty(w->leader));
}

static void run_for(struct post *p, usec_t time) {
    struct world *w = p->source;
    for (usec_t until = w->now + time; turn(p), w->now < until;) {
        w->now += 100 * USEC_MS;
        mailbox_tick(w->leader, w->now, &w->fx);
    }
}

/* Messages of these sizes are published and rejected together. */
static void die(struct post *p, const char *key, const size_t *sizes, uint32_t count) {
    static const char zeros[LARGE];
    struct world *w = p->source;
    struct batch_builder b = {0};
    struct batch_field subject = {"subject", strlen("subject"), key, strlen(key)};
    uint64_t first = mailbox_next_offset(w->leader);
    for (uint32_t i = 0; i < count; i++)
        batch_add(&b, NULL, 0, &subject, 1, zeros, sizes[i]);
    batch_finish(&b, &(struct producer_id){{'p'}}, first + 1, 0, 0, 0);
    struct body *body = body_copy(b.data, b.size);
    mailbox_publish(w->leader, (struct mailbox_origin){1, 1}, body, w->now, NULL, &w->fx);
    body_drop(body);
    batch_builder_free(&b);
    turn(p);
    struct consumer_id id = world_consumer('A');
    mailbox_attach(w->leader, &id, (struct mailbox_place){1, 0}, "default", "", count, w->now, &w->fx);
    mailbox_hold(w->leader, &id, "default", NULL, 0, w->now, &w->fx);
    world_run(w);
    struct mailbox_settlement reject = {SETTLE_REJECT, first, count, w->epoch};
    mailbox_settle(w->leader, (struct mailbox_origin){1, 2}, &id, "default", &reject, 1, w->now, &w->fx);
    turn(p);
}
#define DIE(p, key, ...)                                                                                     \
    die(p, key, (size_t[]){__VA_ARGS__}, sizeof((size_t[]){__VA_ARGS__}) / sizeof(size_t))

/* The source loses what it has not committed. It leads twice, because its world takes the first copies. */
static void fail_over(struct post *p) {
    struct world *w = p->source;
    p->deaf = w->manual_commit = false;
    world_restart(w);
    mailbox_lead(w->leader, ++w->epoch, NULL, 0, 0, w->now, w->now + WORLD_STAMP, &w->fx);
    mailbox_allow(w->leader, USEC_NEVER, w->now, &w->fx);
}

static void change_binding(struct post *p, enum exchange_action action, const char *mailbox,
                           const char *key) {
    struct exchange_change c = {.action = action, .exchange = "amq.direct"};
    name_copy(c.binding.mailbox, mailbox);
    name_copy(c.binding.key, key);
    cr_assert(eq(int, exchanges_change(&p->exchanges, &c, NULL), ERR_OK));
}

static void set_limit(struct world *target, uint64_t bytes) {
    target->settings.max_bytes = bytes;
    mailbox_settings(target->leader, &target->settings, &target->fx);
    world_turn(target);
}

#define EXPECT_COUNTS(p, left, in_a, in_b)                                                                   \
    do {                                                                                                     \
        cr_expect(eq(u64, world_stats((p)->source).dying, left));                                            \
        cr_expect(eq(u64, world_stats((p)->targets[0]).published, in_a));                                    \
        cr_expect(eq(u64, world_stats((p)->targets[1]).published, in_b));                                    \
    } while (0)

static void post_close(struct post *p) {
    cr_expect(zero(u64, world_stats(p->source).dropped));
    world_close(p->source);
    world_close(p->targets[0]);
    world_close(p->targets[1]);
    exchanges_free(&p->exchanges);
}

#define DIRECT(...) SAFE(.settings = {.dead_letter = "a", __VA_ARGS__})
#define ROUTED()    SAFE(.settings = {.dead_letter_exchange = "amq.direct"})

Test(lanes, a_log_that_went_back_makes_no_false_duplicates) {
    struct post p = {DIRECT(), {SAFE(), SAFE()}};
    for (int i = 0; i < 5; i++)
        DIE(&p, "k", 1);
    world_close(p.source);
    p.source = DIRECT();
    world_restart(p.source);
    DIE(&p, "k", 1);
    EXPECT_COUNTS(&p, 0, 6, 0);
    post_close(&p);
}

Test(lanes, a_new_leader_repeats_without_duplicates) {
    struct post p = {DIRECT(), {SAFE(), SAFE()}, .deaf = true};
    DIE(&p, "k", 1, 1);
    DIE(&p, "k", 1);
    fail_over(&p);
    run_for(&p, USEC_S);
    EXPECT_COUNTS(&p, 0, 3, 0);
    post_close(&p);
}

Test(lanes, large_ones_wait_aside_until_the_limit_is_raised) {
    for (int i = 0; i < 4; i++) {
        struct post p = {DIRECT(.durability = i == 3 ? DURABILITY_NONE : DURABILITY_SYNCED),
                         {SAFE(.settings = {.max_bytes = LIMIT,
                                            .overflow = i == 1 ? OVERFLOW_DROP_OLDEST : OVERFLOW_REJECT,
                                            .limit_ready = i == 2}),
                          SAFE()}};
        DIE(&p, "k", 1, LARGE, 1, LARGE - 1000);
        DIE(&p, "k", 1);
        run_for(&p, 5 * USEC_S);
        EXPECT_COUNTS(&p, 2, 3, 0);
        cr_expect_str_eq(world_stats(p.source).dying_reason, "TOO_LARGE");
        set_limit(p.targets[0], i == 1 ? LARGE : 10 * LARGE); /* 1: enough for the second of them only */
        run_for(&p, 5 * USEC_S);
        EXPECT_COUNTS(&p, i == 1, 5 - (i == 1), 0);
        post_close(&p);
    }
}

Test(lanes, a_split_does_not_repeat_what_other_targets_have) {
    struct post p = {ROUTED(), {SAFE(.settings = {.max_bytes = LIMIT}), SAFE()}};
    change_binding(&p, EXCHANGE_BIND, "a", "k");
    change_binding(&p, EXCHANGE_BIND, "b", "k");
    DIE(&p, "k", 1, LARGE, 1);
    run_for(&p, USEC_S);
    EXPECT_COUNTS(&p, 1, 2, 3);
    change_binding(&p, EXCHANGE_UNBIND, "a", "k");
    run_for(&p, 5 * USEC_S);
    EXPECT_COUNTS(&p, 0, 2, 3);
    post_close(&p);
}

Test(lanes, a_full_target_does_not_hold_up_another) {
    struct post p = {ROUTED(), {SAFE(.settings = {.max_messages = 1}), SAFE()}};
    change_binding(&p, EXCHANGE_BIND, "a", "k");
    change_binding(&p, EXCHANGE_BIND, "a", "other");
    change_binding(&p, EXCHANGE_BIND, "b", "k");
    for (int i = 0; i < 200; i++)
        DIE(&p, "k", 1);
    EXPECT_COUNTS(&p, 199, 1, 200);
    change_binding(&p, EXCHANGE_UNBIND, "a", "k");
    run_for(&p, 3 * USEC_S);
    EXPECT_COUNTS(&p, 0, 1, 200);
    post_close(&p);
}

Test(lanes, an_unbound_target_keeps_its_dead_letters_until_there_is_another) {
    struct post p = {ROUTED(), {SAFE(.settings = {.max_messages = 1}), SAFE()}};
    change_binding(&p, EXCHANGE_BIND, "a", "k");
    DIE(&p, "k", 1);
    DIE(&p, "k", 1, 1);
    change_binding(&p, EXCHANGE_UNBIND, "a", "k");
    run_for(&p, 5 * USEC_S);
    EXPECT_COUNTS(&p, 2, 1, 0);
    change_binding(&p, EXCHANGE_BIND, "b", "k");
    run_for(&p, 5 * USEC_S);
    EXPECT_COUNTS(&p, 0, 1, 2);
    post_close(&p);
}

static void expect_all_arrived(const struct world *target, uint64_t count) {
    bool *arrived = calloc(count + 1, sizeof *arrived);
    for (const struct entry *e = target->log; e < target->log + target->log_count; e++) {
        if (e->type != ENTRY_BATCH)
            continue;
        struct batch_cursor cursor = batch_messages(e->body->data, e->body->size);
        for (struct batch_message m; batch_next(&cursor, &m);) {
            struct batch_string text = world_header(&m, "mailroom-dead-offset");
            uint64_t offset = 0;
            for (size_t i = 0; i < text.size; i++)
                offset = offset * 10 + (uint64_t)(text.data[i] - '0');
            arrived[offset] = true;
        }
    }
    for (uint64_t offset = 0; offset < count; offset++)
        cr_assert(arrived[offset], "offset %llu is missing", (unsigned long long)offset);
    free(arrived);
}

static void random_step(struct post *p, struct rng *dice) {
    struct world *w = p->source, *target = p->targets[rng_below(dice, 2)];
    uint64_t action = rng_below(dice, 8);
    if (action < 3) {
        w->manual_commit = false;
        p->deaf = rng_below(dice, 2);
        DIE(p, "k", rng_below(dice, 1000), rng_below(dice, LARGE), rng_below(dice, 1000));
        if (p->deaf)
            fail_over(p);
    } else if (action == 3) {
        set_limit(target, LIMIT / 2 + rng_below(dice, 2 * (uint64_t)LARGE));
    } else if (action == 4) {
        mailbox_purge(target->leader, &target->fx);
        world_turn(target);
    } else if (action == 5) {
        fail_over(p);
    } else {
        w->manual_commit = true;
        run_for(p, (usec_t)rng_below(dice, 3 * USEC_S));
        world_commit(w, rng_below(dice, 3));
    }
}

Test(lanes, every_one_arrives_whatever_limits_and_leaders_do) {
    for (uint64_t seed = 1; seed <= 200; seed++) {
        struct post p = {ROUTED(), {SAFE(.settings = {.max_bytes = LIMIT}), SAFE()}};
        struct rng dice = {seed};
        change_binding(&p, EXCHANGE_BIND, "a", "k");
        change_binding(&p, EXCHANGE_BIND, "b", "k");
        for (int i = 0; i < 60; i++)
            random_step(&p, &dice);
        p.source->manual_commit = false;
        set_limit(p.targets[0], 0);
        set_limit(p.targets[1], 0);
        run_for(&p, 5 * USEC_S);
        cr_assert(zero(u64, world_stats(p.source).dying), "seed %llu", (unsigned long long)seed);
        expect_all_arrived(p.targets[0], mailbox_next_offset(p.source->leader));
        expect_all_arrived(p.targets[1], mailbox_next_offset(p.source->leader));
        post_close(&p);
    }
}

Test(lanes, many_targets_get_their_copies_in_slices_also_if_none_replies) {
    enum { TARGETS = 600 };
    struct post p = {ROUTED(), {SAFE(), SAFE()}, .deaf = true};
    char name[16];
    for (int i = 0; i < TARGETS; i++) {
        snprintf(name, sizeof name, "a%d", i);
        change_binding(&p, EXCHANGE_BIND, name, "k");
    }
    DIE(&p, "k", 1);
    cr_expect(lt(u64, world_stats(p.targets[0]).published, TARGETS / 2));
    run_for(&p, 3 * USEC_S);
    EXPECT_COUNTS(&p, 1, TARGETS, 0);
    post_close(&p);
}
