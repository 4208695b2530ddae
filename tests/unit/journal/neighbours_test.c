// SPDX-License-Identifier: Apache-2.0
/* A backlog must not multiply the writes of a busy neighbour, and the neighbour's space must return. */
#include <criterion/criterion.h>

#include "base/xalloc.h"
#include "rig.h"

enum { SEGMENT_BYTES = 1 << 20, BATCH_BYTES = 32 << 10, SEGMENT_BATCHES = SEGMENT_BYTES / BATCH_BYTES };
enum { BACKLOG = 1, BUSY = 2 };

static struct rig *rig;
static size_t state_bytes; /* of the backlog */

static void begin(void) {
    rig = xmalloc(sizeof *rig);
    rig_new(rig);
    rig->options.segment_bytes = SEGMENT_BYTES;
    cr_assert_eq(rig_open(rig), ERR_OK);
}

static void end(void) {
    rig_end(rig);
}

TestSuite(neighbours, .init = begin, .fini = end);

static struct journal_statistics statistics(void) {
    struct journal_statistics s;
    journal_statistics(rig->journal, &s);
    return s;
}

static uint64_t last_of(uint64_t partition) {
    struct journal_partition p = {0};
    journal_get(rig->journal, partition, &p);
    return p.last_index;
}

static uint64_t append(uint64_t partition, size_t bytes) {
    rig_entry(rig, partition, 1, last_of(partition) + 1, bytes);
    return last_of(partition);
}

static void write_checkpoint(void *ctx, uint64_t partition) {
    size_t count = partition == BACKLOG ? last_of(BACKLOG) : 0;
    struct journal_live *live = xcalloc(count + 1, sizeof *live);
    for (size_t i = 0; i < count; i++)
        live[i].index = i + 1;
    struct journal_checkpoint c = {
        .base_index = last_of(partition), .base_epoch = 1, .live = live, .live_count = count};
    c.body = rig_body(0, 0, 0, partition == BACKLOG ? state_bytes : 100);
    cr_assert_eq(journal_write_checkpoint(rig->journal, partition, &c), ERR_OK);
    body_drop(c.body);
    free(live);
}

static void reclaim(void) {
    rig_sync(rig);
    rig_reclaim(rig, write_checkpoint, NULL);
}

static void store_backlog(size_t state, unsigned batches) {
    state_bytes = state;
    while (batches--)
        append(BACKLOG, BATCH_BYTES);
    write_checkpoint(NULL, BACKLOG);
}

/* The backlog gets a message in each segment. Returns the bytes written for 100 of the traffic. */
static uint64_t pass(unsigned segments) {
    uint64_t before = statistics().written_bytes;
    for (unsigned i = 0; i < segments * SEGMENT_BATCHES; i++) {
        if (i % (SEGMENT_BATCHES / 2) == 0)
            append(BACKLOG, 32);
        journal_mark_dead(rig->journal, BUSY, append(BUSY, BATCH_BYTES));
        reclaim();
    }
    return (statistics().written_bytes - before) * 100 / ((uint64_t)segments * SEGMENT_BYTES);
}

Test(neighbours, a_large_state_is_rarely_written_and_the_space_still_returns) {
    store_backlog(400 << 10, 0);
    cr_expect_leq(pass(50), 108);
    cr_expect_leq(statistics().segments, 12);
}

Test(neighbours, a_state_larger_than_a_segment_is_rarely_written) {
    store_backlog(SEGMENT_BYTES * 3 / 2, 0);
    cr_expect_leq(pass(55), 108);
    cr_expect_leq(statistics().segments, 30);
}

Test(neighbours, old_batches_are_not_passed_from_segment_to_segment) {
    store_backlog(100, 6);
    cr_expect_leq(pass(50), 105);
    cr_expect_leq(statistics().segments, 3);
}

Test(neighbours, nothing_waits_for_a_small_state) {
    store_backlog(10 << 10, 0);
    for (int i = 0; i < 10; i++) {
        pass(1);
        cr_expect_leq(statistics().segments, 2);
    }
}

Test(neighbours, waiting_segments_go_when_the_disk_fills) {
    store_backlog(SEGMENT_BYTES, 0);
    pass(10);
    cr_assert_geq(statistics().segments, 10);
    mem_disk_limit(rig->disk, mem_disk_used(rig->disk) + 10 * (uint64_t)SEGMENT_BYTES);
    journal_measure(rig->journal);
    reclaim();
    cr_expect_leq(statistics().segments, 3);
}

Test(neighbours, waiting_segments_go_when_a_copy_needs_room) {
    store_backlog(SEGMENT_BYTES, 0);
    pass(10);
    cr_assert_geq(statistics().segments, 10);
    journal_set_compacting(rig->journal, true);
    reclaim();
    cr_expect_leq(statistics().segments, 3);
}
