// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/consumers.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/rng.h"
#include "gateway/core/positions.h"
#include "tests/world/story.h"

enum { BOX = 3, PARTITIONS = 4, CONSUMERS = 3, SMALL = 100 };

static struct consumers table;
static uint64_t session_lent_bytes;
static char trace[1024];

static const uint8_t *id(unsigned n) {
    static uint8_t bytes[CONSUMER_ID_BYTES];
    memset(bytes, 0, sizeof bytes);
    bytes[0] = (uint8_t)n;
    return bytes;
}

static void trace_lend(void *ctx, const struct part *part, uint32_t more) {
    size_t at = strlen(trace);
    snprintf(trace + at, sizeof trace - at, "c%u p%u +%u, ", part->consumer->key.id[0], part->number, more);
}

static const char *pump(void) {
    trace[0] = 0;
    consumers_pump(&table, trace_lend, NULL);
    return trace;
}

static struct consumer *consumer(unsigned n, uint32_t credit) {
    struct consumer *c =
        consumers_add(&table, BOX, "default", PARTITIONS, id(n), "test", credit, &session_lent_bytes);
    cr_assert_not_null(c);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        consumer_attaching(&table, c, p, 1);
        consumer_attached(&table, c, p);
    }
    return c;
}

static void begin(void) {
    consumers_init(&table, 1 << 30);
}

static void end(void) {
    consumers_free(&table);
    cr_assert_eq(table.lent_bytes, 0);
    cr_assert_eq(session_lent_bytes, 0);
    cr_assert_eq(table.parts, 0);
    cr_assert_null(table.mailboxes);
}

#define STORY(suite, name) STORY_BETWEEN(begin, end, suite, name)

static struct group *group(void) {
    return consumers_group(&table, BOX, "default");
}

static struct unacked_range run(uint64_t first, uint32_t count) {
    return (struct unacked_range){.first = first, .count = count, .epoch = 1};
}

STORY(consumers, a_small_message_passes_large_ones_that_wait_for_room) {
    for (unsigned n = 1; n <= 3; n++)
        consumer_ready(&table, consumer(n, 1), 0, 1, n < 3 ? SESSION_LENT_BYTES_MAX : SMALL);
    cr_assert_str_eq(pump(), "c3 p0 +1, c1 p0 +1, ");
}

STORY(consumers, credit_is_lent_only_for_announced_messages) {
    consumer(1, 100);
    cr_assert_str_eq(pump(), "");
    consumers_ready(&table, group(), 2, 7, SMALL);
    cr_assert_str_eq(pump(), "c1 p2 +7, ");
    cr_assert_str_eq(pump(), "");
}

STORY(consumers, lending_pauses_at_the_consumers_limit_in_bytes) {
    struct consumer *c = consumer(1, 100);
    struct unacked_range three = run(0, 3);
    consumer_bytes_until(&table, c, 2500);
    consumers_ready(&table, group(), 2, 50, 1000);
    cr_assert_str_eq(pump(), "c1 p2 +3, ");
    cr_assert(consumer_delivered(&table, c, 2, &three, 2997));
    cr_assert_str_eq(pump(), "");
    cr_assert_null(table.pending);
    consumer_bytes_until(&table, c, 4000);
    cr_assert_str_eq(pump(), "c1 p2 +2, ");
}

STORY(consumers, credit_is_divided_among_partitions_with_messages) {
    consumer(1, 100);
    consumers_ready(&table, group(), 0, 1000, SMALL);
    consumers_ready(&table, group(), 1, 10, SMALL);
    consumers_ready(&table, group(), 3, 1000, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +33, c1 p1 +10, c1 p3 +57, ");
}

STORY(consumers, a_single_credit_rotates_over_the_partitions) {
    struct consumer *c = consumer(1, 1);
    for (uint32_t p = 0; p < PARTITIONS; p++)
        consumers_ready(&table, group(), p, 50, SMALL);
    char order[64] = "";
    for (uint64_t i = 0; i < 6; i++) {
        strcat(order, pump());
        uint32_t p = (uint32_t)(trace[4] - '0');
        struct unacked_range one = run(i, 1);
        cr_assert(consumer_delivered(&table, c, p, &one, SMALL));
        cr_assert_str_eq(pump(), "", "unacked messages count");
        consumer_settled(&table, c, p, &one);
    }
    cr_assert_str_eq(order, "c1 p0 +1, c1 p1 +1, c1 p2 +1, c1 p3 +1, c1 p0 +1, c1 p1 +1, ");
}

STORY(consumers, credit_of_settled_messages_is_lent_again_in_batches) {
    struct consumer *c = consumer(1, 80);
    consumers_ready(&table, group(), 0, 100000, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +80, ");
    struct unacked_range half = run(0, 40);
    cr_assert(consumer_delivered(&table, c, 0, &half, 40 * SMALL));
    for (uint64_t i = 0; i < 9; i++) {
        struct unacked_range one = run(i, 1);
        consumer_settled(&table, c, 0, &one);
        cr_assert_str_eq(pump(), "", "credit is not lent for a single message");
    }
    struct unacked_range tenth = run(9, 1);
    consumer_settled(&table, c, 0, &tenth);
    cr_assert_str_eq(pump(), "c1 p0 +10, ");
}

STORY(consumers, an_announcement_is_valid_until_credit_is_returned) {
    struct consumer *c = consumer(1, 100);
    consumers_ready(&table, group(), 0, 1, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +1, ");
    struct unacked_range one = run(0, 1), two = run(1, 2), three = run(3, 3);
    consumer_delivered(&table, c, 0, &one, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +2, ",
                     "the leader may have more messages: it does not announce them again");
    consumer_delivered(&table, c, 0, &two, 2 * SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +4, ");
    consumer_delivered(&table, c, 0, &three, 3 * SMALL);
    pump();
    consumer_credit_back(&table, c, 0, c->parts[0].lent);
    cr_assert_str_eq(pump(), "", "the leader returned credit, so it has no more messages");
    consumers_ready(&table, group(), 0, 5, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +5, ");
}

STORY(consumers, returned_credit_is_lent_to_partitions_with_messages) {
    struct consumer *c = consumer(1, 10);
    consumers_ready(&table, group(), 0, 10, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +10, ");
    consumers_ready(&table, group(), 1, 10, SMALL);
    cr_assert_str_eq(pump(), "");
    consumer_credit_back(&table, c, 0, 10);
    cr_assert_str_eq(pump(), "c1 p1 +10, ");
}

STORY(consumers, a_new_leader_starts_without_credit_and_deliveries_remain) {
    struct consumer *c = consumer(1, 10);
    consumers_ready(&table, group(), 0, 10, SMALL);
    pump();
    struct unacked_range three = run(0, 3);
    consumer_delivered(&table, c, 0, &three, 3 * SMALL);
    cr_assert_eq(c->lent, 7);
    consumer_idle(&table, c, 0);
    cr_assert_eq(c->lent, 0);
    cr_assert_eq(c->held, 3);
    struct unacked_range late = run(3, 1);
    cr_assert_not(consumer_delivered(&table, c, 0, &late, SMALL), "not attached");
    consumer_attaching(&table, c, 0, 2);
    consumer_attached(&table, c, 0);
    cr_assert_not(consumer_delivered(&table, c, 0, &late, SMALL), "of the previous epoch");
    consumers_ready(&table, group(), 0, 100, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +7, ");
}

STORY(consumers, every_consumer_of_the_subscription_gets_credit) {
    consumer(1, 5);
    consumer(2, 5);
    consumers_ready(&table, group(), 0, 1, SMALL);
    pump();
    cr_assert(strstr(trace, "c1 p0 +1, ") && strstr(trace, "c2 p0 +1, "), "%s", trace);
}

STORY(consumers, credit_is_limited_in_bytes) {
    struct consumer *c = consumer(1, 100000);
    consumers_ready(&table, group(), 0, 100000, MIB);
    cr_assert_str_eq(pump(), "c1 p0 +8, ");
    struct unacked_range one = run(0, 1);
    consumer_delivered(&table, c, 0, &one, 20 * MIB);
    consumer_credit_back(&table, c, 0, 7);
    consumers_ready(&table, group(), 0, 100000, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +1, ", "a message may be larger than the limit; recent sizes count");
}

STORY(consumers, consumers_of_a_session_share_the_limit_in_bytes) {
    struct consumer *first = consumer(1, 1);
    consumer(2, 1);
    consumer(3, 1);
    consumers_ready(&table, group(), 0, 10, 6 * MIB);
    cr_assert_str_eq(pump(), "c1 p0 +1, c2 p0 +1, ");
    cr_assert_str_eq(pump(), "");
    struct unacked_range one = run(0, 1);
    consumer_delivered(&table, first, 0, &one, 6 * MIB);
    cr_assert_str_eq(pump(), "c3 p0 +1, ", "it gets credit when a message of another consumer has arrived");
}

STORY(consumers, a_paused_consumer_gets_no_credit) {
    struct consumer *c = consumer(1, 5);
    consumer_pause(&table, c, true);
    consumers_ready(&table, group(), 0, 5, SMALL);
    cr_assert_str_eq(pump(), "");
    consumer_pause(&table, c, false);
    cr_assert_str_eq(pump(), "c1 p0 +5, ");
}

STORY(consumers, deliveries_of_the_last_session_count_against_the_credit) {
    struct consumer *c = consumer(1, 10);
    struct unacked_range old = {.first = 5, .count = 8, .epoch = 1};
    consumer_present(&table, c, 1, &old);
    consumers_ready(&table, group(), 0, 100, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +2, ");
}

/* ---- simulated leaders that deliver with the credit they have ---- */

struct leader {
    bool waiting; /* it has announced its messages and does not repeat that */
    uint64_t backlog;
    uint64_t next;
    uint32_t credit[CONSUMERS];
};

static struct leader leaders[PARTITIONS];

static void lend_to_leader(void *ctx, const struct part *part, uint32_t more) {
    leaders[part->number].credit[part->consumer->key.id[0]] += more;
}

static void check(struct consumer *const *all) {
    for (size_t i = 0; i < CONSUMERS; i++) {
        uint64_t lent = 0, held = 0;
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            cr_assert_eq(all[i]->parts[p].lent, leaders[p].credit[i],
                         "gateway and leader disagree about the credit");
            lent += leaders[p].credit[i];
            held += unacked_total(&all[i]->parts[p].unacked);
        }
        cr_assert_eq(all[i]->lent, lent);
        cr_assert_eq(all[i]->held, held);
        cr_assert_leq(lent + held, all[i]->credit);
    }
}

/* A leader delivers some messages, returns unused credit, or announces messages. */
static uint64_t leader_turn(struct rng *r, struct consumer *const *all, uint32_t p, uint64_t delivered) {
    struct leader *l = &leaders[p];
    for (size_t i = 0; i < CONSUMERS; i++) {
        if (l->credit[i] == 0)
            continue;
        if (l->backlog == 0) {
            consumer_credit_back(&table, all[i], p, l->credit[i]);
            l->credit[i] = 0;
            continue;
        }
        if (rng_below(r, 4) == 0)
            continue; /* skip this consumer once */
        uint64_t most = l->credit[i] < l->backlog ? l->credit[i] : l->backlog;
        struct unacked_range x = run(l->next, 1 + (uint32_t)rng_below(r, most));
        cr_assert(consumer_delivered(&table, all[i], p, &x, x.count * SMALL));
        l->credit[i] -= x.count;
        l->backlog -= x.count;
        l->next += x.count;
        delivered += x.count;
    }
    uint32_t credit = 0;
    for (size_t i = 0; i < CONSUMERS; i++)
        credit += l->credit[i];
    bool waiting = l->backlog > 0 && credit == 0;
    if (waiting && !l->waiting)
        consumers_ready(&table, group(), p, l->backlog, SMALL);
    l->waiting = waiting;
    return delivered;
}

static void settle_some(struct rng *r, struct consumer *c) {
    struct part *part = &c->parts[rng_below(r, PARTITIONS)];
    if (part->unacked.count == 0)
        return;
    struct unacked_range x = *unacked_at(&part->unacked, rng_below(r, part->unacked.count));
    x.first += rng_below(r, x.count);
    x.count = 1;
    cr_assert_eq(consumer_settled(&table, c, part->number, &x), 1);
}

STORY(consumers, credit_is_never_exceeded_and_delivery_never_stalls) {
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct rng r = {seed};
        struct consumer *all[CONSUMERS];
        uint64_t published = 0, delivered = 0;
        memset(leaders, 0, sizeof leaders);
        for (unsigned i = 0; i < CONSUMERS; i++)
            all[i] = consumer(i, 1 + (uint32_t)rng_below(&r, 20));
        for (int step = 0; step < 4000; step++) {
            uint32_t p = (uint32_t)rng_below(&r, PARTITIONS);
            if (step < 2000 && rng_below(&r, 3) == 0) {
                uint64_t more = 1 + rng_below(&r, 5);
                leaders[p].backlog += more;
                published += more;
            }
            delivered = leader_turn(&r, all, p, delivered);
            settle_some(&r, all[rng_below(&r, CONSUMERS)]);
            if (rng_below(&r, 2))
                consumers_pump(&table, lend_to_leader, NULL);
            check(all);
        }
        for (int step = 0; delivered < published && step < 200000; step++) {
            delivered = leader_turn(&r, all, (uint32_t)step % PARTITIONS, delivered);
            settle_some(&r, all[step % CONSUMERS]);
            consumers_pump(&table, lend_to_leader, NULL);
            check(all);
        }
        cr_assert_eq(delivered, published, "seed %llu", (unsigned long long)seed);
        for (unsigned i = 0; i < CONSUMERS; i++)
            consumers_remove(&table, all[i]);
    }
}

static struct consumer *eager_consumer(uint64_t mailbox, uint32_t credit) {
    struct consumer *c = consumers_add(&table, mailbox, "default", 1, id(1), "test", credit, &session_lent_bytes);
    c->eager = true;
    consumer_attaching(&table, c, 0, 1);
    consumer_attached(&table, c, 0);
    return c;
}

Test(lending_ahead, the_next_job_waits_neither_for_ready_nor_for_the_commit) {
    struct unacked_range job = {.count = 1, .epoch = 1};
    begin();
    struct consumer *c = eager_consumer(BOX, 1);
    cr_assert_str_eq(pump(), "c1 p0 +1, ");
    cr_assert(c->parts[0].keeps && consumer_delivered(&table, c, 0, &job, SMALL));
    cr_assert_str_eq(pump(), "");
    consumer_acking(&table, c, 1);
    cr_assert_str_eq(pump(), "c1 p0 +1, ");
    consumer_acking(&table, c, -1);
    consumer_settled(&table, c, 0, &job);
    cr_assert_str_eq(pump(), "", "the credit is freed only once");
    consumer_credit_back(&table, c, 0, 1);
    cr_assert_str_eq(pump(), "", "returned credit does not go back and forth");
    end();
}

Test(lending_ahead, idle_consumers_leave_bytes_for_a_busy_one) {
    struct consumer *last = NULL;
    begin();
    for (uint64_t mailbox = 1; mailbox <= 2000; mailbox++) {
        last = eager_consumer(mailbox, 100000);
        pump();
    }
    consumers_ready(&table, last->group, 0, 10000, SMALL);
    cr_assert_str_eq(pump(), "c1 p0 +10000, ");
    cr_assert_not(last->parts[0].keeps);
    end();
}

/* ---- many consumers ---- */

enum { MANY = 200 };

static struct consumer *many[MANY];
static unsigned lends, got[MANY];

static void count_lend(void *ctx, const struct part *part, uint32_t more) {
    lends++;
}

static void add_many(uint32_t credit) {
    for (unsigned i = 0; i < MANY; i++)
        many[i] = consumer(i, credit);
}

/* The leader of partition 0 delivers a message to the consumer with credit that got the fewest. */
static void deliver_one(uint64_t offset) {
    unsigned best = MANY;
    struct unacked_range one = run(offset, 1);
    for (unsigned i = 0; i < MANY; i++)
        if (many[i]->parts[0].lent && (best == MANY || got[i] < got[best]))
            best = i;
    cr_assert_lt(best, MANY);
    cr_assert(consumer_delivered(&table, many[best], 0, &one, SMALL));
    got[best]++;
    consumers_pump(&table, count_lend, NULL);
}

static void expect_one_each(void) {
    for (unsigned i = 0; i < MANY; i++)
        cr_assert_eq(got[i], 1, "consumer %u got %u", i, got[i]);
}

STORY(many, single_messages_ask_a_few_consumers_and_reach_all_in_turn) {
    add_many(10);
    for (uint64_t offset = 0; offset < MANY; offset++) {
        lends = 0;
        consumers_ready_any(&table, group(), 0, 1, SMALL);
        consumers_pump(&table, count_lend, NULL);
        deliver_one(offset);
        cr_assert_leq(lends, CONSUMERS_ASKED_MIN + 2);
        for (unsigned i = 0; i < MANY; i++)
            if (many[i]->parts[0].lent)
                consumer_credit_back(&table, many[i], 0, many[i]->parts[0].lent);
    }
    expect_one_each();
}

STORY(many, a_stream_reaches_all_consumers_after_one_announcement) {
    add_many(1000);
    consumers_ready_any(&table, group(), 0, 1, SMALL);
    consumers_pump(&table, count_lend, NULL);
    for (uint64_t offset = 0; offset < MANY; offset++)
        deliver_one(offset);
    expect_one_each();
}

STORY(many, consumers_without_free_credit_are_passed_over) {
    add_many(1);
    many[0]->passive = true;
    for (unsigned i = 1; i < MANY - 1; i++) {
        struct unacked_range held = run(i, 1);
        consumer_present(&table, many[i], 1, &held);
    }
    consumers_ready_any(&table, group(), 0, 1, SMALL);
    cr_assert_str_eq(pump(), "c199 p0 +1, ");
}

STORY(many, least_loaded_passes_over_those_that_hold_messages_of_other_partitions) {
    add_many(10);
    group()->by_load = true;
    for (unsigned i = 0; i < MANY; i++) {
        struct unacked_range held = run(i, 1);
        if (i % 4 != 3)
            consumer_present(&table, many[i], 1, &held);
    }
    consumers_ready_any(&table, group(), 0, 1, SMALL);
    consumers_pump(&table, count_lend, NULL);
    cr_assert_eq(lends, CONSUMERS_ASKED_MIN);
    for (unsigned i = 0; i < MANY; i++)
        cr_assert(!many[i]->parts[0].lent || i % 4 == 3, "consumer %u is busy", i);
}

STORY(many, partitions_do_not_wait_for_the_same_consumers) {
    add_many(1);
    consumers_ready_any(&table, group(), 0, 1, SMALL);
    consumers_ready_any(&table, group(), 1, 1, SMALL);
    pump();
    cr_assert_eq(group()->lines[0].lent, CONSUMERS_ASKED_MIN, "%s", trace);
    cr_assert_eq(group()->lines[1].lent, CONSUMERS_ASKED_MIN, "%s", trace);
}

STORY(many, a_closed_gate_pauses_only_the_consumers_that_would_lend) {
    struct gate gate = {.closed = true};
    add_many(1);
    for (unsigned i = 0; i < MANY; i++)
        many[i]->gate = &gate;
    consumer_ready(&table, many[7], 0, 1, SMALL);
    cr_assert_str_eq(pump(), "");
    cr_assert(gate.paused == many[7] && !many[7]->next_paused);
    gate.closed = false;
    consumer_pause(&table, many[7], false);
    cr_assert_str_eq(pump(), "c7 p0 +1, ");
    consumers_free(&table);
}

static struct consumer *reader(unsigned n, uint32_t credit, bool resolved) {
    struct consumer *c = consumer(n, credit);
    for (uint32_t p = 0; p < PARTITIONS; p++)
        position_set_start(c, p, (struct reader_start){.from = READER_OFFSET, .resolved = resolved});
    return c;
}

STORY(readers, credit_waits_for_all_positions) {
    struct consumer *c = reader(1, 10, false);
    consumer_ready(&table, c, 0, 5, SMALL);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        cr_assert_str_eq(pump(), "");
        cr_assert(position_started(c, p, 7, 1, 0));
        consumer_attached(&table, c, p);
    }
    cr_assert_str_eq(pump(), "c1 p0 +5, ");
    cr_assert_not(position_started(c, 0, 8, 1, 0));
}

STORY(readers, a_hole_makes_the_reader_attach_again) {
    struct consumer *c = reader(1, 10, true);
    cr_assert(position_advance(&table, c, 0, &(struct unacked_range){.first = 5, .count = 2, .epoch = 1}, 5, 0));
    cr_assert_not(
        position_advance(&table, c, 0, &(struct unacked_range){.first = 8, .count = 1, .epoch = 1}, 0, 0));
    cr_assert(c->parts[0].state == PART_IDLE && c->starts[0].value == 7);
}

STORY(readers, a_replay_leaves_bytes_for_other_consumers) {
    consumer_ready(&table, reader(1, CONSUMER_CREDIT_MAX, true), 0, CONSUMER_CREDIT_MAX, 1024);
    pump();
    consumer_ready(&table, consumer(2, 10), 0, 5, SMALL);
    cr_assert_str_eq(pump(), "c2 p0 +5, ");
}

/* Returns the partition that has got the consumer's only credit, after one job of that partition. */
static uint32_t do_next_job(struct consumer *c, uint64_t offset, usec_t *now) {
    enum { SUCCEEDS = 2 };
    const struct unacked_range job = run(offset, 1);
    uint32_t p = 0;
    for (uint32_t i = 0; i < PARTITIONS; i++)
        consumer_ready(&table, c, i, 100, SMALL);
    pump();
    while (!c->parts[p].lent)
        p++;
    cr_assert(consumer_delivered(&table, c, p, &job, SMALL));
    consumer_measure(c, MEASURED_DELIVERY, p, &job, *now);
    *now += p == SUCCEEDS ? 100 * USEC_MS : USEC_S;
    consumer_measure(c, p == SUCCEEDS ? MEASURED_ACK : MEASURED_FAILURE, p, &job, *now);
    consumer_settled(&table, c, p, &job);
    return p;
}

STORY(consumers, partitions_that_fail_slowly_get_half_of_the_time) {
    struct consumer *c = consumer(1, 1);
    unsigned jobs[PARTITIONS] = {0};
    usec_t now = USEC_S;
    for (uint64_t offset = 0; now < 61 * USEC_S; offset++)
        jobs[do_next_job(c, offset, &now)]++;
    cr_expect(jobs[2] >= 250 && jobs[2] <= 350, "%u successes", jobs[2]);
    cr_expect(jobs[0] >= 8 && jobs[1] >= 8 && jobs[3] >= 8);
}
