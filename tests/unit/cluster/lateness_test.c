// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>

#include "cluster/liveness/lateness.h"

#define MS(n) ((usec_t)(n)*USEC_MS)

enum { PAUSE_MS = 100, CLOCKS_DIFFER_MS = 987654 };

/* The peer sends at this time, and its heartbeat takes so long. */
static usec_t beat(struct lateness *l, int sent_ms, int trip_ms) {
    return lateness_measure(l, MS(sent_ms), MS(PAUSE_MS), MS(CLOCKS_DIFFER_MS + sent_ms + trip_ms));
}

Test(lateness, a_slow_trip_and_a_slow_sender_are_both_late) {
    struct lateness l = {0};
    cr_expect_eq(beat(&l, 0, 300), 0);
    cr_expect_eq(beat(&l, 100, 300), 0, "distance is no lateness");
    cr_expect_eq(beat(&l, 200, 500), MS(200));
    cr_expect_eq(beat(&l, 650, 300), MS(350));
    cr_expect_eq(beat(&l, 660, 300), 0, "an extra heartbeat");
}

Test(lateness, a_longer_path_soon_becomes_the_usual_one) {
    struct lateness l = {0};
    int last_late_ms = 0;
    for (int at = 0; at < 30000; at += PAUSE_MS)
        if (beat(&l, at, at < 10000 ? 1 : 200))
            last_late_ms = at;
    cr_expect(last_late_ms >= 10000 && last_late_ms < 14200, "%d", last_late_ms);
}

Test(lateness, a_restart_and_an_overtaken_heartbeat_are_not_late) {
    struct lateness l = {0};
    beat(&l, 1000, 1);
    cr_expect_eq(beat(&l, 500, 900), 0);
    lateness_restarted(&l);
    cr_expect_eq(beat(&l, 9000, 1), 0);
}

Test(lateness, a_second_counts_once_and_then_fades) {
    struct lateness l = {0};
    for (int at = 100000; at < 103000; at += PAUSE_MS)
        lateness_note_late(&l, MS(at));
    lateness_note_silence(&l, MS(102500));
    cr_expect_eq(lateness_score(lateness_count(&l, MS(103000))), 2 + 3);
    cr_expect_eq(lateness_score(lateness_count(&l, MS(120000))), 1 + 3);
    cr_expect_eq(lateness_score(lateness_count(&l, MS(161000))), 3);
    cr_expect_eq(lateness_score(lateness_count(&l, MS(162000))), 0);
    cr_expect_eq(lateness_score(lateness_count(&l, MS(999000))), 0);
}

Test(lateness, only_a_clear_difference_stands_out) {
    cr_expect_not(lateness_stands_out(7, 0));
    cr_expect(lateness_stands_out(8, 0));
    cr_expect(lateness_stands_out(20, 6));
    cr_expect_not(lateness_stands_out(20, 7));
}
