// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>

#include "supervisor/core_rule.h"

/* Measured, for request and reply and for other loads. */
static const struct core_sample spread = {CORE_SAMPLE_USEC, .ran = 10000, .waited = 2000, .runs = 170},
                                shared = {CORE_SAMPLE_USEC, .ran = 8000, .waited = 8000, .runs = 320},
                                crowded = {CORE_SAMPLE_USEC, .ran = 4400, .waited = 12000, .runs = 230},
                                bulk = {CORE_SAMPLE_USEC, .ran = 15000, .waited = 3000, .runs = 100},
                                none = {CORE_SAMPLE_USEC};
static struct core_rule rule;
static usec_t now;

/* Repeats the sample, with traffic, until the phase changes. Returns how long that took. */
static usec_t endure(struct core_sample sample) {
    usec_t began = now;
    for (enum core_phase phase = rule.phase; rule.phase == phase;) {
        now += CORE_SAMPLE_USEC;
        cr_assert_lt(now - began, 60 * USEC_S);
        if (phase == CORE_RESTING)
            core_rule_traffic(&rule, now);
        else
            core_rule_sample(&rule, sample, now);
    }
    return now - began;
}

static usec_t begin_sharing(void) {
    usec_t pause = endure(spread);
    endure(spread);
    cr_assert_eq(rule.phase, CORE_SHARING);
    return pause;
}

Test(core_rule, sharing_is_judged_again_each_second) {
    begin_sharing();
    cr_assert_eq(endure(shared), USEC_S);
    cr_assert_eq(rule.phase, CORE_WATCHING);
}

Test(core_rule, bulk_load_and_starvation_end_sharing_at_once) {
    begin_sharing();
    cr_assert_eq(endure(bulk), CORE_SAMPLE_USEC);
    begin_sharing();
    cr_assert_eq(endure(none), CORE_SAMPLE_USEC);
    cr_assert_eq(rule.phase, CORE_RESTING);
}

Test(core_rule, only_light_loops_beside_idle_cores_begin_to_share) {
    const struct core_sample others[] = {shared, crowded, bulk, none};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        endure(others[i]);
        endure(others[i]);
        cr_assert_eq(rule.phase, CORE_RESTING);
    }
}

Test(core_rule, a_crowded_core_is_tried_ever_more_rarely_until_sharing_works) {
    for (int i = 0; i < 100; i++) {
        begin_sharing();
        cr_assert_eq(endure(crowded), 2 * CORE_SAMPLE_USEC);
    }
    cr_assert_gt(begin_sharing(), 5 * USEC_S);
    endure(shared);
    endure(none);
    cr_assert_leq(begin_sharing(), 100 * USEC_MS);
}

Test(core_rule, a_busy_core_is_not_chosen) {
    const unsigned idle[] = {8, 0, 1, 6, 8}, all_busy[] = {0, 0};
    cr_assert_eq(core_rule_choose(&rule, all_busy, 2), -1);
    cr_assert_eq(core_rule_choose(&rule, idle, 5), 3);
    rule.failures = 1;
    cr_assert_eq(core_rule_choose(&rule, idle, 5), 4);
    rule.failures = 9;
    cr_assert_eq(core_rule_choose(&rule, idle, 5), 0);
}
