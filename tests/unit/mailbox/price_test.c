// SPDX-License-Identifier: Apache-2.0
/* The price of other settings, compared with what they remove. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>

#include "world.h"

static struct mailbox_price price_then_change(struct world *w) {
    struct mailbox_price price = mailbox_price(w->leader, &w->settings, w->now);
    int64_t before = mailbox_stored(w->leader).messages;
    mailbox_settings(w->leader, &w->settings, &w->fx);
    world_run(w);
    world_wait(w, USEC_S);
    cr_assert(eq(i64, before - mailbox_stored(w->leader).messages, (int64_t)price.removed));
    return price;
}

static void publish_each_minute(struct world *w) {
    for (int i = 0; i < 4; i++) {
        world_publish_next(w, 10);
        world_wait(w, 60 * USEC_S);
    }
}

STORY(price, a_ttl_spares_young_and_delivered_messages, JOBS()) {
    publish_each_minute(w);
    world_attach(w, 'A', 3);
    w->settings.ttl = 150 * USEC_S;
    struct mailbox_price price = price_then_change(w);
    cr_assert(eq(u64, price.removed, 17));
    cr_assert(eq(u64, price.sooner, 23));
    cr_assert(eq(i64, price.sooner_in, 30 * USEC_S));
}

STORY(price, a_shorter_retention_releases_the_oldest, JOBS(.settings = {.retain_time = 3600 * USEC_S})) {
    publish_each_minute(w);
    world_attach(w, 'A', 40);
    world_ack(w, 'A', 0, 40);
    w->settings.retain_time = 90 * USEC_S;
    cr_assert(eq(u64, price_then_change(w).removed, 30));
}

STORY(price, a_long_count_ends_with_an_upper_bound, JOBS(.settings = {.partitions = 1024})) {
    for (int i = 0; i < 3000; i++)
        world_publish_next(w, 1);
    w->settings.overflow = OVERFLOW_DROP_OLDEST;
    w->settings.max_bytes = MIB;
    struct mailbox_price price = mailbox_price(w->leader, &w->settings, w->now);
    cr_assert(price.at_most);
    cr_assert(eq(u64, price.removed, 3000));
}
