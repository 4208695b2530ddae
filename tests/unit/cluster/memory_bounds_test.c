// SPDX-License-Identifier: Apache-2.0
/* When a limit of memory deserves a warning. */
#include <criterion/criterion.h>
#include <string.h>

#include "cluster/liveness/memory_bounds.h"

/* A shard reports these percentages, one each second, up to the first 0. Returns a mark for each: 'W' while
 * there is a warning. */
static const char *warnings_for(const uint32_t *percents) {
    static char marks[32];
    struct memory_bounds known = {0};
    memset(marks, 0, sizeof marks);
    for (int i = 0; percents[i]; i++) {
        struct memory_bound bound = {.percent = percents[i], .stops = percents[i] >= 100};
        bounds_replace(&known, &bound, percents[i] >= BOUND_NEAR_PERCENT, i * USEC_S);
        marks[i] = known.count && known.items[0].warns ? 'W' : '.';
    }
    bounds_replace(&known, NULL, 0, 0);
    return marks;
}
#define WARNINGS(...) warnings_for((uint32_t[]){__VA_ARGS__, 0})

Test(memory_bounds, a_lasting_high_use_warns) {
    cr_expect_str_eq(WARNINGS(79, 79, 79, 79, 79, 80, 80, 80, 80), "........W");
}

Test(memory_bounds, bursts_do_not) {
    cr_expect_str_eq(WARNINGS(50, 90, 95, 85, 78, 90, 95, 85, 30), ".........");
}

Test(memory_bounds, a_stop_warns_at_once) {
    cr_expect_str_eq(WARNINGS(50, 100, 90, 50), ".WW.");
}

Test(memory_bounds, a_warning_does_not_flap) {
    cr_expect_str_eq(WARNINGS(81, 81, 81, 81, 79, 81, 75, 80, 74, 81, 79), "...WWWWW...");
}

Test(memory_bounds, each_limit_has_its_own_history) {
    struct memory_bounds known = {0};
    struct memory_bound report[] = {{.kind = BOUND_SHARE, .prefix = "vh.a.", .percent = 90},
                                    {.kind = BOUND_SHARE, .prefix = "vh.b.", .percent = 90}};
    bounds_replace(&known, &report[1], 1, 0);
    bounds_replace(&known, report, 2, BOUND_PATIENCE_US);
    cr_expect(!known.items[0].warns && known.items[1].warns);
    bounds_replace(&known, NULL, 0, 0);
}

Test(memory_bounds, the_largest_backlogs_are_kept_in_order) {
    struct memory_bound bound = {0};
    for (uint64_t i = 0; i < 101; i++)
        bound_add_backlog(&bound, (struct backlog){.bytes = i * 37 % 101});
    for (uint64_t i = 0; i < BOUND_BACKLOGS_MAX; i++)
        cr_expect_eq(bound.largest[i].bytes, 100 - i);
}
