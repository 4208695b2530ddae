// SPDX-License-Identifier: Apache-2.0
/* Whether a log counts as complete after a clean stop, a crash, or the loss of the kernel's cache. */
#include <criterion/criterion.h>
#include <errno.h>

#include "rlog/rlog.h"
#include "tests/unit/journal/rig.h"

enum { LOG = 7 };

static struct rig *rig;
static struct rlogs logs;

static void start(uint64_t boot) {
    history_free(&logs.history);
    cr_assert_eq(rig_open(rig), ERR_OK);
    logs = (struct rlogs){.journal = rig->journal, .starts = rig->recovered.start, .boot = boot};
    history_open(&logs, 0, 0);
}

static void stop(void) {
    history_stop(&logs, 0);
    rig_sync(rig);
    rig_close(rig);
}

static bool is_complete(void) {
    struct journal_partition p;
    cr_assert(journal_get(rig->journal, LOG, &p));
    return p.boot == history_boot(&logs, true);
}

static void begin(void) {
    rig = rig_start();
    rig_close(rig);
    start(1);
    rig_entry(rig, LOG, 1, 1, 50);
    journal_write_boot(rig->journal, LOG, history_boot(&logs, true));
    rig_sync(rig);
}

static void end(void) {
    history_free(&logs.history);
    rig_end(rig);
}

TestSuite(clean_stop, .init = begin, .fini = end);

Test(clean_stop, covers_a_log_that_is_not_opened_between_two_reboots) {
    stop();
    start(2);
    stop();
    start(3);
    cr_assert(is_complete());
}

Test(clean_stop, is_used_up_by_a_start_that_loses_all_its_writes) {
    stop();
    start(1);
    rig_entry(rig, LOG, 1, 2, 50);
    rig_abandon(rig);
    start(2);
    cr_assert_not(is_complete());
}

Test(clean_stop, does_not_count_if_the_last_flush_fails) {
    rig_entry(rig, LOG, 1, 2, 50);
    history_stop(&logs, 0);
    journal_flush(rig->journal);
    rig_abandon(rig);
    start(2);
    cr_assert_not(is_complete());
}

Test(clean_stop, does_not_cover_a_log_that_was_set_back) {
    cr_assert(history_check(&logs, (struct history_mark){.start = 9, .random = 99}, 0));
    stop();
    start(2);
    cr_assert_not(is_complete());
}

Test(clean_stop, covers_a_log_that_has_caught_up_after_it_was_set_back) {
    cr_assert(history_check(&logs, (struct history_mark){.start = 9, .random = 99}, 0));
    journal_write_boot(rig->journal, LOG, history_boot(&logs, true));
    stop();
    start(2);
    cr_assert(is_complete());
}

TestSuite(cache_mark, .init = begin, .fini = end);

static void unmount(void) {
    *mem_disk_cache_mark(rig->disk) = false;
}

static void sync_history(void) {
    rlogs_flush(&logs);
    rig_run(rig);
    history_turn(&logs, 0);
}

Test(cache_mark, outlasts_a_crash) {
    rig_abandon(rig);
    start(1);
    cr_assert(is_complete());
}

Test(cache_mark, is_not_needed_after_a_clean_stop) {
    stop();
    unmount();
    start(1);
    rig_abandon(rig);
    start(1);
    cr_assert(is_complete());
}

Test(cache_mark, returns_only_when_the_suspicion_is_synced) {
    rig_abandon(rig);
    unmount();
    start(1);
    cr_assert_not(is_complete());
    rig_abandon(rig);
    start(1);
    cr_assert_not(is_complete());
    sync_history();
    cr_assert(*mem_disk_cache_mark(rig->disk));
    stop();
    start(1);
    cr_assert_not(is_complete());
}

Test(cache_mark, ends_with_a_failed_sync) {
    rig_entry(rig, LOG, 1, 2, 50);
    mem_disk_fail_after(rig->disk, 2);
    rig_sync(rig);
    cr_assert_eq(rig->failures, 1);
    rig_abandon(rig);
    mem_disk_fail_after(rig->disk, 0);
    start(1);
    cr_assert_not(is_complete());
}

static int refuse(struct disk *disk, struct disk_lock *lock, bool is_set) {
    return EPERM;
}

Test(cache_mark, is_not_missed_where_it_could_not_be_set) {
    struct disk *disk = mem_disk_disk(rig->disk), usual = *disk;
    stop();
    unmount();
    disk->set_cache_mark = refuse;
    start(1);
    sync_history();
    rig_abandon(rig);
    start(1);
    cr_assert(is_complete());
    rig_abandon(rig);
    *disk = usual;
    start(1);
    cr_assert(is_complete());
}
