// SPDX-License-Identifier: Apache-2.0
/* A journal on a disk with next to no free space. */
#include <criterion/criterion.h>

#include "rig.h"
#include "tests/disk/executor.h"
#include "tests/world/story.h"

#define STORY(suite, name) STORY_IN(struct rig, r, rig_end, suite, name, rig_start())

enum { ENTRIES = 60, ENTRY_BYTES = 900, NEW_SEGMENT_BYTES = 8192 };

static void leave_free(struct rig *r, uint64_t bytes) {
    mem_disk_limit(r->disk, mem_disk_used(r->disk) + bytes);
}

/* One turn over many segments, which no later turn proves. */
static void write_unproven(struct rig *r) {
    for (uint64_t i = 1; i <= ENTRIES; i++)
        rig_entry(r, 1, 1, i, ENTRY_BYTES);
    rig_sync(r);
    rig_abandon(r);
}

static void expect_all(struct rig *r) {
    cr_assert_not(r->recovered.damaged);
    for (uint64_t i = 1; i <= ENTRIES; i++)
        cr_assert(rig_has(r, 1, 1, i, ENTRY_BYTES), "entry %d", (int)i);
}

STORY(full, opens_without_space_for_a_copy_of_the_last_turn) {
    write_unproven(r);
    leave_free(r, NEW_SEGMENT_BYTES);
    cr_assert_eq(rig_open(r), ERR_OK);
    expect_all(r);
}

Test(full, power_may_fail_at_each_step_of_opening) {
    bool opened = false;
    for (int step = 1; !opened; step++) {
        struct rig *r = rig_start();
        write_unproven(r);
        leave_free(r, NEW_SEGMENT_BYTES);
        mem_disk_fail_after(r->disk, step);
        opened = rig_open(r) == ERR_OK;
        if (opened)
            rig_abandon(r);
        mem_disk_crash(r->disk, &(struct rng){.state = (uint64_t)step});
        leave_free(r, NEW_SEGMENT_BYTES);
        cr_assert_eq(rig_open(r), ERR_OK, "step %d", step);
        expect_all(r);
        rig_end(r);
    }
}

STORY(full, what_opening_has_found_survives_a_power_failure) {
    mem_disk_defer(r->disk, true);
    write_unproven(r);
    mem_disk_defer(r->disk, false);
    leave_free(r, NEW_SEGMENT_BYTES);
    cr_assert_eq(rig_open(r), ERR_OK);
    rig_abandon(r);
    mem_disk_crash(r->disk, &(struct rng){.state = 1});
    leave_free(r, NEW_SEGMENT_BYTES);
    cr_assert_eq(rig_open(r), ERR_OK);
    expect_all(r);
}

/* A disk is measured on the journal's thread, often before the owner has learned that a turn is complete. */
STORY(full, a_turn_counts_once_while_its_completion_is_on_the_way) {
    enum { FREE_BYTES = 1 << 20, TURN_BYTES = ENTRIES * ENTRY_BYTES };
    leave_free(r, FREE_BYTES);
    for (uint64_t i = 1; i <= ENTRIES; i++)
        rig_entry(r, 1, 1, i, ENTRY_BYTES);
    journal_flush(r->journal);
    journal_measure(r->journal);
    cr_assert_geq(journal_unmeasured(r->journal), TURN_BYTES);

    journal_run(r->jobs);
    r->jobs = NULL;
    cr_assert_geq(journal_unwritten(r->journal), TURN_BYTES);
    cr_assert_leq(journal_measured_space(r->journal), FREE_BYTES - TURN_BYTES);
    cr_assert_eq(journal_unmeasured(r->journal), 0);

    rig_entry(r, 1, 1, ENTRIES + 1, ENTRY_BYTES);
    cr_assert_geq(journal_unmeasured(r->journal), ENTRY_BYTES);
    rig_sync(r);
}

/* The oldest segment has more live bytes than fit. The later ones have none. */
STORY(full, reclaiming_starts_with_segments_whose_copies_fit) {
    enum { SEGMENT_BYTES = 64 << 10, KEPT_BYTES = 25000 };
    r->options.segment_bytes = SEGMENT_BYTES;
    rig_reopen(r);
    rig_entry(r, 1, 1, 1, KEPT_BYTES);
    for (uint64_t i = 1; i <= 20; i++) {
        rig_entry(r, 2, 1, i, 15000);
        journal_write_promise(r->journal, 1, i + 1, 0);
        rig_sync(r);
    }
    rig_close(r);
    mem_disk_delete(r->disk, "spare");
    leave_free(r, NEW_SEGMENT_BYTES);
    cr_assert_eq(rig_open(r), ERR_OK);
    for (uint64_t i = 1; i <= 20; i++)
        journal_mark_dead(r->journal, 2, i);
    struct body *state = body_copy("state", 5);
    struct journal_checkpoint empty = {.base_index = 20, .base_epoch = 1, .body = state};
    cr_assert_eq(journal_write_checkpoint(r->journal, 2, &empty), ERR_OK);
    body_drop(state);
    rig_sync(r);
    rig_reclaim(r, NULL, NULL);
    cr_assert_eq(r->failures, 0);
    cr_assert_not(journal_full(r->journal));
    cr_assert(rig_has(r, 1, 1, 1, KEPT_BYTES));
}
