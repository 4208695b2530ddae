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

Test(account, each_full_host_leaves_as_much_as_it_holds) {
    struct hosts all = {0};
    hosts_set_spare(&all, 60000, 0);
    for (char name[] = "a"; name[0] <= 'd'; name[0]++) {
        struct host *h = hosts_acquire(&all, name);
        for (enum use use = 0; use < USES; use++) {
            cr_assert_gt(account_room(&h->uses[use]), 0);
            fill(&h->uses[use]);
        }
        cr_assert_geq(account_room(&all.root.account) + 1, (int64_t)h->account.used);
    }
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
