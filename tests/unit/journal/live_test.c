// SPDX-License-Identifier: Apache-2.0
/* The compact list of live batches, against a plain array. */
#include <criterion/criterion.h>

#include "base/rng.h"
#include "journal/live.h"

enum { PLACES = 200, SEEDS = 50 };

Test(live, equals_an_array_for_any_gaps_epochs_and_order) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct rng rng = {seed};
        struct live_list list = {0};
        uint64_t epochs[PLACES] = {0}, gap = 1 + rng_below(&rng, seed % 2 ? 3 : 70000);
        uint32_t offsets[PLACES] = {0};
        for (uint32_t n = 1; n <= PLACES; n++) {
            uint64_t at = rng_below(&rng, PLACES);
            epochs[at] = 1 + (rng_below(&rng, 10) == 0);
            struct slot old = live_put(&list, 1 + at * gap, epochs[at], (struct slot){.offset = n});
            cr_assert_eq(old.offset, offsets[at]);
            offsets[at] = n;
        }
        struct live_cursor next = live_from(&list, 0);
        for (uint64_t at = 0; at < PLACES; at++) {
            uint64_t epoch;
            const struct slot *slot = live_find(&list, 1 + at * gap, &epoch);
            cr_assert_eq(slot ? slot->offset : 0, offsets[at]);
            cr_assert_eq(live_from(&list, 1 + at * gap).slot, next.slot);
            if (!slot)
                continue;
            cr_assert(epoch == epochs[at] && next.epoch == epoch && next.index == 1 + at * gap);
            live_next(&list, &next);
        }
        cr_assert_null(next.slot);
        live_free(&list);
    }
}

Test(live, a_batch_takes_16_bytes) {
    struct live_list list = {0};
    for (uint64_t index = 1; index <= 200000; index++)
        live_append(&list, index * 2, 1, (struct slot){0});
    cr_assert_lt(live_memory(&list), list.count * 16 + 1000);
    live_free(&list);
}
