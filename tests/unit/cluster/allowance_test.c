// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>

#include <criterion/criterion.h>

#include "base/rng.h"
#include "cluster/placement/allowance.h"

enum { CLAIMS_MAX = 12, WALKS = 2000 };

Test(allowance, a_lower_limit_takes_nothing) {
    cr_assert_eq(allowance_ceiling(1000, 10, 400), 400);
    cr_assert_eq(allowance_ceiling(400, 10, 450), 400);
    cr_assert_eq(allowance_ceiling(400, 10, 5), 10);
    cr_assert_eq(allowance_ceiling(400, 2000, 450), 2000);
}

struct node {
    struct room_ceilings ceilings;
    usec_t now;
};

/* The node has only asides. Returns what is missing after these reviews, which are 10 ms apart. */
static int64_t review(struct node *n, int64_t usable, int64_t used, int reviews) {
    const struct shared_room r = {.usable = usable, .margin = 120, .used = used, .asides = used};
    int64_t missing = 0;
    for (int i = 0; i < reviews; i++, n->now += 10 * USEC_MS)
        missing = allowance_missing(&r, &n->ceilings, n->now);
    return missing;
}

Test(allowance, wrong_measurements_leave_the_margin_as_it_is) {
    struct node n = {0};
    review(&n, 1000, 0, 1);
    for (int i = 0; i < 100; i++) {
        review(&n, i % 2 ? 1100 : 970, 880, 5);
        review(&n, 1000, 880, 20);
    }
    cr_assert_eq(review(&n, 1000, 890, 1), 10);
}

Test(allowance, new_room_counts_at_once_and_takes_nothing_when_it_goes_again) {
    struct node n = {0};
    review(&n, 1000, 0, 1);
    cr_assert_eq(review(&n, 1000, 900, 1), 20);
    cr_assert_leq(review(&n, 2000, 1500, 1), 0);
    cr_assert_leq(review(&n, 2000, 1500, 500), 0);
    for (int i = 0; i < 500; i++)
        cr_assert_leq(review(&n, 1550, 1500, 1), 0);
    cr_assert_eq(review(&n, 1550, 1535, 1), 10);
}

Test(allowance, lost_room_counts_at_once) {
    struct node n = {0};
    review(&n, 2000, 0, 1);
    review(&n, 1000, 0, 1);
    cr_assert_eq(review(&n, 1000, 890, 1), 10);
}

Test(allowance, equal_asides_with_one_letter_lose_only_what_is_missing) {
    struct aside_claim claims[] = {{1, 100, 100}, {2, 100, 100}, {3, 100, 100}};
    allowance_divide(claims, 3, 150, false);
    cr_assert_eq(claims[0].keep + claims[1].keep + claims[2].keep, 200);
    allowance_divide(claims, 3, 150, true);
    cr_assert_eq(claims[0].keep + claims[1].keep + claims[2].keep, 100);
}

static void expect_largest_lost_first(const struct aside_claim *claims, size_t count) {
    for (size_t i = 0; i < count; i++)
        for (size_t k = 0; k < count && claims[i].keep < claims[i].size; k++)
            cr_assert_geq(claims[i].keep + claims[i].step, claims[k].keep);
}

Test(allowance, random_claims_lose_from_the_top_and_no_more_than_is_missing) {
    struct rng rng = {1};
    for (int walk = 0; walk < WALKS; walk++) {
        struct aside_claim claims[CLAIMS_MAX];
        size_t count = 1 + rng_below(&rng, CLAIMS_MAX);
        int64_t sum = 0, taken = 0, largest_step = 0;
        for (size_t i = 0; i < count; i++) {
            int64_t step = 1 + (int64_t)rng_below(&rng, 20);
            claims[i] = (struct aside_claim){i, step * (1 + (int64_t)rng_below(&rng, 30)), step};
            sum += claims[i].size;
            largest_step = MAX(largest_step, step);
        }
        int64_t missing = 1 + (int64_t)rng_below(&rng, (uint64_t)sum);
        bool must_cover = walk % 2;
        allowance_divide(claims, count, missing, must_cover);
        for (size_t i = 0; i < count; i++)
            taken += claims[i].size - claims[i].keep;
        cr_assert(must_cover ? taken >= missing : taken <= missing);
        cr_assert_lt(llabs(taken - missing), largest_step);
        expect_largest_lost_first(claims, count);
    }
}
