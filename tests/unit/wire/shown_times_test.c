// SPDX-License-Identifier: Apache-2.0
#include "wire/shown_times.h"

#include <criterion/criterion.h>

Test(shown_times, each_time_keeps_its_age_on_another_clock) {
    const int64_t theirs = 7200 * USEC_S, own = 3600 * USEC_S, age = 60 * USEC_S, then = theirs - age;
    Mr__KeyLine stalled = {.stalled_since = then}, longest = stalled, *keys[] = {&longest};
    Mr__SubscriptionShow subscription = {.oldest = then,
                                         .delayed_until = then,
                                         .expires = then,
                                         .stalled_key = &stalled,
                                         .n_longest_keys = 1,
                                         .longest_keys = keys};
    Mr__SubscriptionShow *subscriptions[] = {&subscription};
    Mr__PartitionShow show = {
        .wall = theirs, .next_due = then, .n_subscriptions = 1, .subscriptions = subscriptions};
    shown_partition_move(&show, own);
    const int64_t times[] = {show.next_due,        subscription.oldest,   subscription.delayed_until,
                             subscription.expires, stalled.stalled_since, longest.stalled_since};
    for (size_t i = 0; i < sizeof times / sizeof *times; i++)
        cr_expect_eq(own - times[i], age, "time %zu", i);
}
