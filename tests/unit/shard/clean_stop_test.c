// SPDX-License-Identifier: Apache-2.0
/* When the record of a clean stop makes a log complete under the next boot. */
#include <criterion/criterion.h>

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
