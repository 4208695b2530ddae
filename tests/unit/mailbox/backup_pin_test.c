// SPDX-License-Identifier: Apache-2.0
/* What a hold shows to a backup. */
#include "mailbox/requests/backup_pin.h"
#include "world.h"

STORY(hold, one_that_gave_way_before_its_seal_is_not_empty, JOBS()) {
    struct backup_pin *h = backup_pin_begin(w->leader, 1, w->now);
    backup_pins_give_way(w->leader);
    PUBLISH(w, {0});
    backup_pin_seal(h);
    cr_expect(backup_pin_state(h).gave_way && backup_pin_state(h).messages);
}

STORY(hold, has_the_jobs_of_a_subscription_that_came_and_went, JOBS()) {
    mailbox_unsubscribe(w->leader, "default", &w->fx);
    world_run(w);
    struct backup_pin *h = backup_pin_begin(w->leader, 1, w->now);
    mailbox_subscribe(w->leader, "brief", FROM_NEW, 0, 1, &w->fx);
    world_run(w);
    PUBLISH(w, {0}, {0});
    mailbox_unsubscribe(w->leader, "brief", &w->fx);
    world_run(w);
    backup_pin_seal(h);
    cr_expect_eq(backup_pin_peek(h, 0).count, 2);
}
