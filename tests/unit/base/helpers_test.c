// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>

#include "base/hash.h"
#include "base/now.h"
#include "base/search.h"

Test(helpers, lower_bound_finds_every_border_within_its_range) {
    for (uint64_t begin = 0; begin < 9; begin++)
        for (uint64_t end = begin; end < 20; end++)
            for (uint64_t border = begin; border <= end; border++) {
                bool outside = false;
                uint64_t found = LOWER_BOUND(i, begin, end, (outside |= i < begin || i >= end, i < border));
                cr_assert_eq(found, border);
                cr_assert_not(outside);
            }
}

Test(helpers, lower_bound_does_not_overflow) {
    uint64_t found = LOWER_BOUND(i, 1, UINT64_MAX, i < UINT64_MAX - 2);
    cr_assert_eq(found, UINT64_MAX - 2);
}

struct item {
    int key, times_freed;
    UT_hash_handle hh;
};

static void erase(struct item *item) {
    *item = (struct item){.times_freed = item->times_freed + 1};
}

Test(helpers, each_item_of_a_table_is_freed_once) {
    struct item items[] = {{.key = 1}, {.key = 2}, {.key = 3}}, *table = NULL;
    for (int i = 0; i < 3; i++)
        HASH_ADD_INT(table, key, &items[i]);
    HASH_FREE_ALL(table, erase);
    cr_assert_null(table);
    HASH_FREE_ALL(table, erase);
    for (int i = 0; i < 3; i++)
        cr_assert_eq(items[i].times_freed, 1);
}

Test(helpers, a_deadline_carries_into_its_seconds) {
    usec_t wait = 2 * USEC_S - 1, before = monotonic_us();
    struct timespec t = clock_after(CLOCK_MONOTONIC, wait);
    usec_t began = t.tv_sec * USEC_S + t.tv_nsec / 1000 - wait;
    cr_assert_lt(t.tv_nsec, 1000000000);
    cr_assert(before <= began && began <= monotonic_us());
}
