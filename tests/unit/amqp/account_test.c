// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>

#include "base/units.h"
#include "front/hosts.h"

static void fill(struct account *a) {
    while (account_room(a) > 0)
        account_charge(a, 1);
}

static void forget(struct hosts *all) {
    struct host *h, *next;
    HASH_ITER(hh, all->by_prefix, h, next) {
        for (enum use use = 0; use < USES; use++)
            account_set(&h->uses[use], 0);
        hosts_release(all, h);
    }
    cr_assert_eq(all->root.account.used, 0);
}

Test(account, one_connection_may_take_most_of_the_memory_for_any_use) {
    for (enum use use = 0; use < USES; use++) {
        struct hosts all = {0};
        hosts_set_spare(&all, 11000, 600);
        struct account connection = {.parent = &hosts_acquire(&all, "")->uses[use]};
        cr_assert(account_fits(&connection, 8000));
        cr_assert_not(account_fits(&connection, 8100));
        fill(&connection);
        cr_assert_eq(connection.used, 8000);
        cr_assert_eq(account_room(connection.parent), 500);
        forget(&all);
    }
}

Test(account, a_full_use_and_a_full_host_leave_room_for_the_next) {
    struct hosts all = {0};
    hosts_set_spare(&all, 600000, 0);
    for (char name[] = "a"; name[0] <= 'c'; name[0]++) {
        struct host *h = hosts_acquire(&all, name);
        for (enum use use = 0; use <= USE_TRANSACTIONS; use++) {
            cr_assert_gt(account_room(&h->uses[use]), 0);
            fill(&h->uses[use]);
        }
        cr_assert_geq(account_spare(&all.root) + 2, (int64_t)(h->account.used + all.root.account.used) / 8);
    }
    forget(&all);
}

Test(account, on_a_full_node_a_host_takes_no_more_than_its_assured_room) {
    struct hosts all = {0};
    struct host *h = hosts_acquire(&all, "");
    hosts_set_spare(&all, 0, 800);
    for (enum use use = 0; use < USES; use++) {
        cr_assert_gt(account_room(&h->uses[use]), 0);
        fill(&h->uses[use]);
    }
    cr_assert_leq(h->account.used, 800);
    forget(&all);
}

Test(account, an_overdrawn_host_cannot_take_the_assured_room_of_another) {
    struct hosts all = {0};
    struct host *large = hosts_acquire(&all, ""), *quiet = hosts_acquire(&all, "vh.b.");
    account_charge(&large->uses[USE_HELD], 5000);
    hosts_set_spare(&all, -1000, 800);
    cr_assert_lt(account_room(&large->uses[USE_FLOWING]), 0);
    cr_assert_eq(account_room(&quiet->account), 400);
    forget(&all);
}

Test(account, a_moved_account_takes_its_bytes_along) {
    struct hosts all = {0};
    char text[HOST_TEXT_BYTES];
    struct account connection = {.parent = &all.root.account};
    struct host *h = hosts_acquire(&all, "");
    account_charge(&connection, 3 * MIB);
    account_charge(&h->uses[USE_OBJECTS], 1);
    account_move(&connection, &h->uses[USE_HELD]);
    cr_assert_eq(all.root.account.used, 3 * MIB + 1);
    cr_assert_str_eq(host_holdings(h, text), "3.0 MiB of held messages");
    forget(&all);
}
