// SPDX-License-Identifier: Apache-2.0
/* Which segments are copied forward, on disks from roomy to full. */
#include <criterion/criterion.h>

#include "base/xalloc.h"
#include "rig.h"

enum { QUEUES = 10, DATA_BYTES = 2 << 20, SEGMENT_BYTES = 32 << 10, RESERVE_BYTES = 256 << 10 };

static struct journal_statistics statistics(const struct rig *r) {
    struct journal_statistics s;
    journal_statistics(r->journal, &s);
    return s;
}

static void leave_free(struct rig *r, uint64_t bytes) {
    mem_disk_limit(r->disk, mem_disk_used(r->disk) + bytes);
    journal_measure(r->journal);
    rig_run(r);
}

/* The batches of the queues alternate. */
static struct rig *filled(uint64_t queues, size_t size, uint32_t journals) {
    struct rig *r = xmalloc(sizeof *r);
    rig_new(r);
    r->options.segment_bytes = SEGMENT_BYTES;
    r->options.reserve_bytes = RESERVE_BYTES;
    r->options.journals = journals;
    cr_assert_eq(rig_open(r), ERR_OK);
    for (uint64_t i = 0; mem_disk_used(r->disk) < DATA_BYTES; i++) {
        rig_entry(r, 1 + i % queues, 1, 1 + i / queues, size);
        rig_sync(r);
    }
    return r;
}

static void delete_queues(struct rig *r, uint64_t count) {
    for (uint64_t p = 1; p <= count; p++)
        journal_write_drop(r->journal, p, 1);
    rig_sync(r);
}

/* The batches of partition 1 up to this one are dead. */
static uint64_t consumed;
static bool keeps_log;

static void write_checkpoint(void *ctx, uint64_t partition) {
    struct rig *r = ctx;
    struct journal_partition p;
    cr_assert(journal_get(r->journal, partition, &p));
    if (keeps_log) {
        journal_carry(r->journal, partition);
        return;
    }
    uint64_t dead = partition == 1 ? consumed : 0;
    struct journal_live *live = xcalloc(p.last_index + 1, sizeof *live);
    for (uint64_t i = dead; i < p.last_index; i++)
        live[i - dead].index = i + 1;
    struct journal_checkpoint c = {
        .base_index = p.last_index, .base_epoch = 1, .live = live, .live_count = p.last_index - dead};
    cr_assert_eq(journal_write_checkpoint(r->journal, partition, &c), ERR_OK);
    free(live);
}

static void reclaim(struct rig *r) {
    for (int i = 0; i < 3; i++) {
        rig_reclaim(r, write_checkpoint, r);
        journal_prove(r->journal);
        rig_sync(r);
    }
}

static void consume(struct rig *r, uint64_t count) {
    for (uint64_t i = 0; i < count; i++)
        journal_mark_dead(r->journal, 1, ++consumed);
}

Test(worth, a_full_disk_takes_messages_again_when_a_part_is_deleted) {
    static const size_t sizes[] = {100, 900};
    for (uint64_t deleted = 2; deleted <= 4; deleted++) {
        for (size_t i = 0; i < 4; i++) {
            struct rig *r = filled(QUEUES, sizes[i % 2], 4);
            leave_free(r, RESERVE_BYTES - 1);
            delete_queues(r, deleted);
            if (i >= 2)
                rig_reopen(r);
            cr_assert(journal_full(r->journal));
            reclaim(r);
            cr_expect_not(journal_full(r->journal), "%d deleted, case %zu", (int)deleted, i);
            cr_expect_lt(statistics(r).moved_bytes, DATA_BYTES);
            cr_expect(rig_has(r, QUEUES, 1, 1, sizes[i % 2]));
            rig_end(r);
        }
    }
}

static uint64_t moved_with(uint64_t free_bytes, uint64_t deleted) {
    struct rig *r = filled(QUEUES, 900, 1);
    leave_free(r, free_bytes);
    delete_queues(r, deleted);
    reclaim(r);
    uint64_t moved = statistics(r).moved_bytes;
    rig_end(r);
    return moved;
}

Test(worth, the_threshold_rises_as_the_disk_fills) {
    cr_expect_gt(moved_with(DATA_BYTES * 5 / 4, 9), 0);
    cr_expect_eq(moved_with(DATA_BYTES * 5 / 4, 6), 0, "half of the disk is free");
    cr_expect_gt(moved_with(DATA_BYTES / 2, 6), 0);
    cr_expect_eq(moved_with(DATA_BYTES / 2, 2), 0);
    cr_expect_gt(moved_with(DATA_BYTES / 6, 2), 0);
}

Test(worth, a_full_disk_of_live_batches_is_not_copied) {
    static const size_t sizes[] = {1, 100, 900, SEGMENT_BYTES * 6 / 10, SEGMENT_BYTES * 2};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        struct rig *r = filled(QUEUES, sizes[i], 1);
        leave_free(r, RESERVE_BYTES - 1);
        reclaim(r);
        cr_expect_eq(statistics(r).moved_bytes, 0, "%zu bytes", sizes[i]);
        rig_end(r);
    }
}

Test(worth, copying_ends_on_a_disk_that_stays_full) {
    struct rig *r = filled(QUEUES, 100, 1);
    delete_queues(r, 2);
    rig_seem_free(r, 90);
    rig_reopen(r);
    reclaim(r);
    struct journal_statistics first = statistics(r);
    cr_expect(first.moved_bytes > DATA_BYTES / 2 && first.moved_bytes < DATA_BYTES);
    reclaim(r);
    cr_expect_eq(statistics(r).written_bytes, first.written_bytes);
    rig_end(r);
}

Test(worth, copies_do_not_make_the_disk_full) {
    for (uint64_t room = 1000; room < 4 * SEGMENT_BYTES; room += 5000) {
        struct rig *r = filled(QUEUES, 900, 1);
        delete_queues(r, 3);
        leave_free(r, RESERVE_BYTES + room);
        for (int step = 0; step < 200; step++) {
            if (journal_reclaim(r->journal) == JOURNAL_WAITS)
                journal_needs_checkpoint(r->journal, write_checkpoint, r);
            rig_sync(r);
            cr_assert_not(journal_full(r->journal), "room %d, step %d", (int)room, step);
        }
        cr_expect(room < 2 * SEGMENT_BYTES || statistics(r).moved_bytes > 0);
        rig_end(r);
    }
}

/* Each segment is partly dead for a while, and then dies by itself. */
Test(worth, a_backlog_that_is_consumed_in_order_is_hardly_copied) {
    struct rig *r = filled(1, 900, 1);
    struct journal_partition p;
    cr_assert(journal_get(r->journal, 1, &p));
    while (consumed < p.last_index / 2) {
        leave_free(r, RESERVE_BYTES * 3 / 2);
        consume(r, 1);
        reclaim(r);
    }
    cr_expect_lt(statistics(r).moved_bytes, DATA_BYTES / 2 / 2);
    rig_end(r);
}

/* A lagging replica may keep its leader from releasing anything. */
Test(worth, a_segment_that_was_left_is_asked_for_again_when_more_has_died) {
    struct rig *r = filled(1, 900, 1);
    write_checkpoint(r, 1);
    rig_entry(r, 2, 1, 1, SEGMENT_BYTES);
    rig_sync(r);
    rig_seem_free(r, 90);
    rig_reopen(r);
    for (uint64_t i = 1; i < 1000; i += 2)
        journal_mark_dead(r->journal, 1, i);
    keeps_log = true;
    reclaim(r);
    uint64_t before = statistics(r).segments;
    keeps_log = false;
    consume(r, 1000);
    reclaim(r);
    cr_expect_lt(statistics(r).segments, before * 2 / 3);
    rig_end(r);
}
