// SPDX-License-Identifier: Apache-2.0
/* What a leader keeps for speed stays within its grant, and the results do not depend on that grant. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "base/minmax.h"
#include "base/rng.h"
#include "mailbox/dispatcher.h"
#include "mailbox/requests/removal.h"
#include "mailbox/requests/rewind.h"
#include "world.h"

#define HOUR         (3600 * USEC_S)
#define ORDERED(...) JOBS(.settings = {.ordered_keys = true, __VA_ARGS__})

enum { BATCH = 4096, GRANT = 256 << 10, BEYOND_GRANT = 32 << 10 /* what any queue may keep */ };

static void publish_batch(struct world *w, struct batch_builder *b) {
    batch_finish(b, &(struct producer_id){{'j'}}, ++w->sequence, 0, 0, 0);
    world_publish_bytes(w, b->data, b->size);
    batch_builder_free(b);
    world_turn(w);
    world_wait(w, USEC_MS);
}

static void add_keyed(struct batch_builder *b, unsigned key) {
    char text[16];
    batch_add(b, text, (size_t)sprintf(text, "k%u", key), NULL, 0, "", 0);
}

/* So many keys, from `first_key` on, take turns. */
static void publish_keys(struct world *w, unsigned count, unsigned first_key, unsigned keys) {
    for (unsigned i = 0; i < count;) {
        struct batch_builder b = {0};
        for (unsigned end = MIN(i + BATCH, count); i < end; i++)
            add_keyed(&b, first_key + i % keys);
        publish_batch(w, &b);
    }
}

static void lend(struct world *w, uint32_t credit) {
    struct consumer_id id = world_consumer('A');
    mailbox_lend_terms(w->leader, &id, "default", LEND_KEEP, w->now, &w->fx);
    mailbox_lend(w->leader, &id, "default", credit, MAILBOX_MESSAGE_BYTES_ANY, w->now, &w->fx);
    world_turn(w);
}

static void start_consumer(struct world *w, uint32_t credit) {
    struct consumer_id id = world_consumer('A');
    world_attach_as(w, 'A', (struct consumer_role){0});
    mailbox_total_credit(w->leader, &id, "default", credit, 0);
    lend(w, credit);
}

/* As a shard does, this sets the limit only while the caches want more. */
static void run_with(struct world *w, size_t grant, unsigned turns) {
    for (unsigned i = 0; i < turns; i++) {
        w->pressure.cache_bytes_max = mailbox_caches(w->leader).wanted_bytes > grant ? grant : 0;
        world_turn(w);
        world_wait(w, 1);
    }
}

static size_t cached_bytes(struct world *w) {
    return mailbox_caches(w->leader).bytes;
}

static const struct keys *keys_of(struct world *w) {
    return &w->leader->dispatcher->queues[0]->keys;
}

Test(caches, only_the_largest_claims_are_cut) {
    const uint64_t claims[] = {10, 500, 0, 40, 90};
    cr_expect(eq(u64, caches_level(claims, 5, 640), 0));
    cr_expect(eq(u64, caches_level(claims, 5, 340), 200));
    cr_expect(eq(u64, caches_level(claims, 5, 150), 50));
    cr_expect(eq(u64, caches_level(claims, 5, 0), 1));
}

/* ---- keys ---- */

STORY(caches, waiting_keys_are_a_cache_and_held_ones_are_not, ORDERED()) {
    publish_keys(w, 20000, 0, 20000);
    size_t memory = mailbox_memory(w->leader);
    cr_expect(gt(sz, cached_bytes(w), 20000 * sizeof(struct key)));
    cr_expect(lt(sz, memory, mailbox_memory(w->follower) + 20000));
    start_consumer(w, 1000);
    cr_expect(gt(sz, mailbox_memory(w->leader), memory + 1000 * sizeof(struct key)));
}

STORY(caches, keys_shrink_to_a_lower_grant_and_grow_with_a_higher_one, ORDERED()) {
    publish_keys(w, 50000, 0, 50000);
    uint64_t runnable = world_stats(w).runnable;
    run_with(w, GRANT, 200);
    cr_expect(le(sz, cached_bytes(w), GRANT + BEYOND_GRANT));
    cr_expect(gt(u64, world_stats(w).runnable, 500));
    run_with(w, SIZE_MAX, 200);
    cr_expect(eq(u64, world_stats(w).runnable, runnable));
}

STORY(caches, a_rewind_and_a_new_leader_stay_within_the_grant, ORDERED(.retain_time = HOUR)) {
    struct rewound rewound;
    publish_keys(w, 50000, 0, 50000);
    world_restart(w);
    for (int turn = 0; turn < 100; turn++) {
        run_with(w, GRANT, 1);
        cr_assert(le(sz, cached_bytes(w), GRANT + BEYOND_GRANT));
    }
    mailbox_purge_ready(w->leader, "default", &(uint64_t){0}, w->now, &w->fx);
    run_with(w, GRANT, 100);
    cr_assert(eq(u64, world_stats(w).ready, 0));
    mailbox_rewind(w->leader, &(struct rewind){"default", FROM_FIRST}, &rewound, w->now, &w->fx);
    world_run(w);
    for (int turn = 0; turn < 100; turn++) {
        cr_assert(le(sz, cached_bytes(w), GRANT + BEYOND_GRANT));
        run_with(w, GRANT, 1);
    }
    cr_expect(eq(u64, world_stats(w).ready, 50000));
}

STORY(caches, one_large_queue_among_empty_ones_is_built_once, ORDERED()) {
    publish_keys(w, 50000, 0, 50000);
    for (char name[] = "a"; *name < 'j'; name[0]++)
        mailbox_subscribe(w->leader, name, FROM_NEW, 0, 0, &w->fx);
    run_with(w, GRANT, 200);
    uint32_t version = keys_of(w)->version;
    run_with(w, GRANT, 500);
    cr_expect(eq(u32, keys_of(w)->version, version));
    cr_expect(gt(sz, cached_bytes(w), GRANT / 2));
}

STORY(caches, subscriptions_share_the_grant, ORDERED()) {
    for (char name[] = "a"; *name < 'd'; name[0]++)
        mailbox_subscribe(w->leader, name, FROM_NEW, 0, 0, &w->fx);
    publish_keys(w, 20000, 0, 20000);
    run_with(w, GRANT, 500);
    cr_expect(le(sz, cached_bytes(w), GRANT + 4 * BEYOND_GRANT));
    for (size_t i = 0; i < 4; i++)
        cr_expect(gt(sz, w->leader->dispatcher->queues[i]->keys.runnable[LANE_FIRST].count, 100));
}

STORY(caches, a_later_subscription_and_a_full_one_come_to_rest, ORDERED()) {
    enum { LARGE_GRANT = 32 * GRANT }; /* far more than a turn adds */
    w->pressure.cache_bytes_max = LARGE_GRANT;
    publish_keys(w, 60000, 0, 60000);
    mailbox_subscribe(w->leader, "late", FROM_FIRST, 0, 1, &w->fx);
    run_with(w, LARGE_GRANT, 300);
    const struct keys *late = &w->leader->dispatcher->queues[1]->keys;
    uint32_t versions = keys_of(w)->version + late->version;
    run_with(w, LARGE_GRANT, 200);
    cr_expect(eq(u32, keys_of(w)->version + late->version, versions));
}

STORY(caches, keys_that_wait_for_a_retry_leave_room_for_the_others, ORDERED()) {
    enum { STALLED = 100, HEALTHY = 5 };
    w->pressure.cache_bytes_max = GRANT;
    publish_keys(w, STALLED, 0, STALLED);
    start_consumer(w, STALLED);
    for (uint64_t i = 0; i < STALLED; i++)
        world_settle_with(w, 'A', (struct mailbox_settlement){SETTLE_NACK, i, 1, w->epoch, .delay = HOUR});
    publish_keys(w, 200000, 0, STALLED);
    uint64_t unlisted = keys_of(w)->unlisted;
    publish_keys(w, 10000, STALLED, HEALTHY);
    cr_expect(gt(u64, unlisted, 0));
    cr_expect(eq(u64, keys_of(w)->unlisted, unlisted));
    cr_expect(eq(u64, keys_of(w)->waiting, 200000 + 10000), "the scan has reached every healthy message");
}

Test(caches, a_new_key_passes_floods_that_do_not_fit) {
    for (unsigned keys = 1; keys <= 100; keys *= 10) {
        struct world *w = ORDERED();
        w->pressure.cache_bytes_max = 1;
        start_consumer(w, 1000);
        publish_keys(w, 200000, 0, keys);
        world_clear_trace(w);
        publish_keys(w, 1, keys, 1);
        cr_expect(strstr(w->trace, "A gets 200000") != NULL, "%s", w->trace);
        cr_expect(eq(u64, world_stats(w).leased, keys + 1));
        cr_expect(eq(u64, world_stats(w).key_waiting, 200000 / keys - 1));
        cr_expect(le(sz, cached_bytes(w), BEYOND_GRANT));
        world_close(w);
    }
}

/* ---- keys at random, against a model ---- */

enum { MESSAGES = 6000, KEYS = 300, CREDIT = 50 };

struct model {
    struct rng rng;
    uint32_t limit; /* 0: dispatch by key */
    unsigned published, ended;
    unsigned key[MESSAGES];
    enum { WAITS, HELD, RETRIED, ENDED } state[MESSAGES];
    uint32_t number[MESSAGES]; /* of the delivery */
    unsigned under_way[KEYS];
};

static void check_delivery(struct model *m, unsigned offset) {
    unsigned key = m->key[offset];
    cr_assert(m->state[offset] == WAITS || m->state[offset] == RETRIED);
    for (unsigned earlier = 0; earlier < offset; earlier++)
        if (m->key[earlier] == key && m->state[earlier] == WAITS)
            cr_fatal("%u has overtaken %u", offset, earlier);
    m->under_way[key]++;
    m->state[offset] = HELD;
    cr_assert(m->limit == 0 || m->under_way[key] <= m->limit);
}

static void read_deliveries(struct world *w, struct model *m) {
    for (char *at = w->trace_size ? w->trace : NULL; at && (at = strstr(at, "A gets "));) {
        unsigned first = (unsigned)strtoul(at + strlen("A gets "), &at, 10);
        unsigned last = *at == '-' ? (unsigned)strtoul(at + 1, &at, 10) : first;
        for (unsigned offset = first; offset <= last; offset++)
            check_delivery(m, offset);
    }
    world_clear_trace(w);
}

/* Most messages belong to three keys. */
static void publish_some(struct world *w, struct model *m) {
    struct batch_builder b = {0};
    for (unsigned end = MIN(m->published + 500, MESSAGES); m->published < end; m->published++) {
        m->key[m->published] = (unsigned)rng_below(&m->rng, rng_below(&m->rng, 5) ? 3 : KEYS);
        add_keyed(&b, m->key[m->published]);
    }
    publish_batch(w, &b);
}

static void settle_one(struct world *w, struct model *m, unsigned offset) {
    bool fails = rng_below(&m->rng, 20) == 0;
    struct mailbox_settlement item = {.kind = fails ? SETTLE_NACK : SETTLE_ACK,
                                      .first_offset = offset,
                                      .count = 1,
                                      .epoch = w->epoch,
                                      .delivery_number = m->number[offset]++,
                                      .delay = fails ? 3 * USEC_MS : 0};
    m->state[offset] = fails ? RETRIED : ENDED;
    m->ended += !fails;
    m->under_way[m->key[offset]]--;
    world_settle_with(w, 'A', item);
    lend(w, 1);
}

static void remove_one(struct world *w, struct model *m, unsigned offset) {
    const struct removal in = {&(struct match){.at.number = offset}, 1};
    struct removed out;
    m->state[offset] = ENDED;
    m->ended++;
    cr_assert(eq(int, mailbox_remove(w->leader, &in, &out, w->now, &w->fx), ERR_OK));
    world_turn(w);
}

static void walk(struct world *w, uint32_t limit) {
    static const size_t grants[] = {1, 1, 1, 1, 1, 4000, 1, 30000, 0, 1};
    struct model *m = calloc(1, sizeof *m);
    uint64_t unlisted = 0;
    m->rng = (struct rng){7 + limit};
    m->limit = limit;
    start_consumer(w, CREDIT);
    for (unsigned step = 0; m->ended < MESSAGES; step++) {
        cr_assert(lt(uint, step, 20000), "%u have ended", m->ended);
        w->pressure.cache_bytes_max = grants[m->ended * 10 / MESSAGES];
        if (step % 10 == 0 && m->published < MESSAGES)
            publish_some(w, m);
        world_wait(w, USEC_MS);
        read_deliveries(w, m);
        for (unsigned offset = 0; offset < m->published; offset++) {
            if (m->state[offset] == HELD && rng_below(&m->rng, 2))
                settle_one(w, m, offset);
            else if (m->state[offset] == WAITS && rng_below(&m->rng, 10000) == 0)
                remove_one(w, m, offset);
            read_deliveries(w, m);
        }
        unlisted += keys_of(w)->unlisted;
        dispatcher_verify(w->leader->dispatcher);
    }
    cr_expect(gt(u64, unlisted, 0), "keys were cut");
    cr_expect(gt(u32, keys_of(w)->queues_from, 10), "the scan has started again");
    cr_expect(eq(sz, keys_of(w)->bytes, 0));
    free(m);
}

STORY(caches, ordered_keys_keep_their_order_under_any_grant, ORDERED()) {
    walk(w, 1);
}

STORY(caches, a_key_limit_holds_under_any_grant, JOBS(.settings = {.key_limit = 3})) {
    walk(w, 3);
}

STORY(caches, dispatch_by_key_keeps_its_order_under_any_grant, JOBS(.settings = {.dispatch = DISPATCH_KEY})) {
    walk(w, 0);
}

/* ---- the schedule ---- */

/* Each id_step-th job has an id. */
static void schedule(struct world *w, unsigned count, unsigned per_batch, unsigned id_step) {
    for (unsigned i = 0; i < count;) {
        struct batch_builder b = {0};
        for (unsigned end = i + per_batch; i < end; i++) {
            char id[16];
            size_t size = i % id_step ? 0 : (size_t)sprintf(id, "j%u", i);
            batch_add_with(&b, &(struct batch_attributes){.delay = HOUR, .id = {id, size}}, NULL, 0, NULL, 0,
                           "", 0);
        }
        publish_batch(w, &b);
    }
}

static enum err cancel(struct world *w) {
    struct removed out;
    enum err code = ERR_BUSY;
    for (int tries = 0; code == ERR_BUSY && tries < 100; tries++) {
        code = mailbox_cancel(w->leader, (struct batch_string){"j0", 2}, &out, w->now, &w->fx);
        world_wait(w, 1);
    }
    return code;
}

STORY(caches, the_index_gives_way_and_comes_back, JOBS()) {
    schedule(w, 50000, 1000, 1);
    size_t memory = mailbox_memory(w->leader);
    cr_expect(eq(int, cancel(w), ERR_OK));
    cr_expect(gt(sz, cached_bytes(w), 50000 * sizeof(struct known_id)));
    cr_expect(lt(sz, mailbox_memory(w->leader), memory + 1000));
    run_with(w, GRANT, 1);
    cr_expect(le(sz, cached_bytes(w), GRANT));
    size_t reads = w->reads;
    cr_expect(eq(int, cancel(w), ERR_NO_MEMORY));
    cr_expect(eq(sz, w->reads, reads), "it does not try again at once");
    world_wait(w, 60 * USEC_S);
    w->pressure.cache_bytes_max = 0;
    cr_expect(eq(int, cancel(w), ERR_OK));
}

Test(caches, only_the_jobs_with_an_id_need_room) {
    for (unsigned id_step = 1; id_step <= 100; id_step *= 100) {
        struct world *w = JOBS();
        schedule(w, 50000, 1000, id_step);
        w->pressure.cache_bytes_max = GRANT;
        cr_expect(eq(int, cancel(w), id_step == 1 ? ERR_NO_MEMORY : ERR_OK));
        world_close(w);
    }
}

STORY(caches, scheduled_batches_leave_memory_and_still_become_due, JOBS()) {
    schedule(w, 6000, 100, 1);
    cr_assert(gt(sz, cached_bytes(w), 200000));
    run_with(w, 50000, 1);
    cr_expect(le(sz, cached_bytes(w), 50000));
    world_wait(w, HOUR + USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 6000));
}

STORY(caches, batches_that_are_read_ahead_stay_within_the_grant, JOBS()) {
    schedule(w, 50000, 1000, 1);
    size_t memory = mailbox_memory(w->leader);
    w->pressure.cache_bytes_max = GRANT;
    world_wait(w, HOUR - USEC_S / 2);
    cr_expect(gt(sz, cached_bytes(w), 0));
    cr_expect(le(sz, cached_bytes(w), GRANT));
    cr_expect(lt(sz, mailbox_memory(w->leader), memory + GRANT));
    size_t reads = w->reads;
    world_wait(w, USEC_S);
    cr_expect(eq(u64, world_stats(w).ready, 50000));
    cr_expect(le(sz, w->reads, reads + 50), "no batch is read twice");
}
