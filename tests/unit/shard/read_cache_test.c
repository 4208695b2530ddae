// SPDX-License-Identifier: Apache-2.0
/* The cache for reads, with merged batches. The disk and the replica are stand-ins. */
#include <criterion/criterion.h>

#include "proto/batch_body.h"
#include "shard/core/core.h"

enum { COUNT = 240, PAYLOAD_BYTES = 1000, PART_MESSAGES = 3, PART_US = 7 };

static usec_t time_now = USEC_S;
static size_t bytes_read;

static usec_t now(void *host) {
    return time_now;
}

static const struct shard_calls calls = {.now = now};
static struct shard shard = {.calls = &calls, .budget = {.limit = GIB, .cache_limit = 8 * MIB, .shards = 8}};
static size_t cached_max = 8 * MIB;
static struct partition partition;
static struct hosted_partition hosted = {
    .shard = &shard, .partition = &partition, .settings.durability = DURABILITY_WRITTEN};

struct body *replica_cached(const struct replica *r, uint64_t index) {
    return NULL;
}

uint64_t budget_node_backlog(const struct budget *b) {
    return b->siblings_backlog_bytes;
}

/* A payload begins with the batch's index and the message's position. */
static struct body *read_from_disk(uint64_t index) {
    struct batch_builder b = {0};
    struct encoder list = {0};
    for (uint64_t i = 0; i < COUNT; i++) {
        uint64_t payload[PAYLOAD_BYTES / sizeof i] = {index, i};
        cr_assert_eq(batch_add(&b, NULL, 0, NULL, 0, payload, sizeof payload - i % 5), ERR_OK);
        if (i % PART_MESSAGES == 0)
            batch_part_encode(&list, &(struct batch_part){.count = PART_MESSAGES, .stamp = PART_US}, 0);
    }
    batch_finish_merged(&b, list.data, list.size);
    struct body *batch = body_copy(b.data, b.size);
    batch_builder_free(&b);
    encoder_free(&list);
    bytes_read += batch->size;
    return batch;
}

static void deliver(uint64_t index, uint32_t first, uint32_t count) {
    struct mailbox_effect run = {.deliver = {.batch_index = index, .first_offset = first, .count = count}};
    if (!read_cache_batch(&hosted, index) && !read_cache_has_page(&hosted, &run)) {
        struct body *batch = read_from_disk(index);
        read_cache_add(&hosted, index, batch);
        body_drop(batch);
    }
    struct batch_place place = read_cache_seek(&hosted, &run, read_cache_batch(&hosted, index));
    bool is_right = true;
    for (uint64_t i = first; i < first + count; i++) {
        struct batch_cursor cursor = place.messages;
        struct batch_message m;
        is_right &=
            batch_next(&cursor, &m) && memcmp(m.payload.data, (uint64_t[]){index, i}, 2 * sizeof i) == 0;
        is_right &= place.parts.part.first == i - i % PART_MESSAGES;
        is_right &= place.parts.part.stamp == (int64_t)(i / PART_MESSAGES + 1) * PART_US;
        batch_place_skip(&place, 1);
    }
    read_cache_sent(&hosted, &run, place);
    if (!is_right || read_cache_bytes(&shard) > cached_max)
        cr_assert_fail("at message %u: right %d, %zu bytes cached", first, is_right,
                       read_cache_bytes(&shard));
}

/* Returns how often each batch was read. */
static size_t take_turns(uint64_t batches, uint32_t run) {
    bytes_read = 0;
    for (uint32_t first = 0; first < COUNT; first += run)
        for (uint64_t index = 1; index <= batches; index++)
            deliver(index, first, run);
    return bytes_read / (batches * COUNT * PAYLOAD_BYTES);
}

static void forget(void) {
    read_cache_forget(&hosted);
}

TestSuite(read_cache, .fini = forget);

Test(read_cache, batches_that_fit_are_read_once) {
    cr_expect_eq(take_turns(30, 1), 1);
}

Test(read_cache, pages_serve_more_batches_than_fit) {
    size_t reads = take_turns(125, 1);
    cr_expect_leq(reads, 8, "%zu reads", reads);
}

Test(read_cache, runs_may_pass_the_end_of_a_page) {
    size_t reads = take_turns(125, 4);
    cr_expect_leq(reads, 8, "%zu reads", reads);
}

Test(read_cache, pages_shrink_so_that_all_fit) {
    size_t reads = take_turns(300, 1);
    cr_expect_leq(reads, 20, "%zu reads", reads);
}

Test(read_cache, it_borrows_memory_until_the_backlog_needs_it) {
    shard.budget.backlog_limit = 256 * MIB;
    cached_max = 32 * MIB;
    cr_expect_eq(take_turns(125, 1), 1);
    for (uint64_t index = 1; index <= 125; index++)
        deliver(index, 0, 1);
    shard.budget.siblings_backlog_bytes = 300 * MIB;
    read_cache_trim(&shard, SIZE_MAX);
    cr_expect_leq(read_cache_bytes(&shard), shard.budget.cache_limit);
}

Test(read_cache, any_run_has_its_own_bytes_and_times) {
    for (unsigned i = 0; i < 5000; i++)
        deliver(1 + (uint64_t)random() % 60, (uint32_t)random() % (COUNT - 9), 1 + (uint32_t)random() % 10);
    cr_expect_gt(shard.reads.pages.count, 0);
    forget();
    cr_expect_eq(read_cache_bytes(&shard), 0);
}

Test(read_cache, a_plain_backlog_leaves_only_the_last_reads) {
    for (uint64_t index = 1; index <= 20; index++)
        for (uint32_t first = 0; first < COUNT; first += 10)
            deliver(index, first, 10);
    cr_expect_eq(shard.reads.wholes.count, READ_CACHE_LAST_READS);
    cr_expect_eq(shard.reads.pages.count, 0);
}

Test(read_cache, it_gives_way_and_drops_what_is_not_used) {
    for (uint64_t index = 1; index <= 100; index++)
        deliver(index, 0, 1);
    read_cache_trim(&shard, MIB);
    cr_expect_leq(read_cache_bytes(&shard), MIB);
    cr_expect_gt(read_cache_bytes(&shard), 0);
    time_now += 61 * USEC_S;
    read_cache_trim(&shard, SIZE_MAX);
    cr_expect_eq(read_cache_bytes(&shard), 0);
}
