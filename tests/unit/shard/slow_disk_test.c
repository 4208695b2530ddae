// SPDX-License-Identifier: Apache-2.0
/* When a disk counts as slow. Each test has its own process. */
#include <criterion/criterion.h>

#include "shard/core/host/slow_disk.h"

enum { TICK_MS = 50 };

static struct slow_disk disk;
static struct sync_totals totals;
static usec_t now = 1000 * USEC_S;

static void tick(usec_t ms) {
    now += ms * USEC_MS;
    slow_disk_look(&disk, totals, now);
}

static void sync_ends(usec_t ms) {
    totals.count++;
    totals.time += ms * USEC_MS;
}

static void syncs(int count, usec_t ms) {
    for (int i = 0; i < count; i++) {
        for (usec_t waited = TICK_MS; waited < ms; waited += TICK_MS)
            tick(TICK_MS);
        sync_ends(ms);
        tick(TICK_MS);
    }
}

Test(slow_disk, has_the_figure_and_ends_with_quick_syncs) {
    syncs(20, 1);
    syncs(5, 300);
    cr_expect_eq(disk.sync, 300 * USEC_MS);
    syncs(5, 1);
    cr_expect_eq(disk.sync, 0);
}

Test(slow_disk, a_few_slow_syncs_do_not_count) {
    syncs(4, 2000);
    cr_expect_eq(disk.sync, 0);
    for (int i = 0; i < 20; i++) {
        syncs(5, 30);
        syncs(1, 2000);
        cr_expect_eq(disk.sync, 0);
    }
}

Test(slow_disk, rare_writes_are_enough_and_rest_ends_it) {
    for (int i = 0; i < 5; i++) {
        tick(5000);
        syncs(1, 300);
    }
    cr_expect_eq(disk.sync, 300 * USEC_MS);
    tick(SLOW_DISK_FORGET_US / USEC_MS);
    cr_expect_eq(disk.sync, 0);
}

Test(slow_disk, pauses_of_the_process_do_not_count) {
    for (int i = 0; i < 40; i++) {
        bool loop_wakes_first = i >= 20;
        if (loop_wakes_first)
            tick(300);
        sync_ends(300);
        tick(loop_wakes_first ? TICK_MS : 300);
        cr_expect_eq(disk.sync, 0);
    }
}
