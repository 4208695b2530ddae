// SPDX-License-Identifier: Apache-2.0
/* Which deliveries have the flag `redelivered`, and which returns count as an attempt. */
#include "world.h"

static const struct consumer_role plain;

/* Of three messages, A holds the first. */
static struct world *one_held(enum durability durability) {
    struct world *w = WORLD(.level = RELEASE_LEVEL, .flags = true, .settings = {.durability = durability});
    PUBLISH(w, {0}, {0}, {0});
    world_attach(w, 'A', 1);
    world_clear_trace(w);
    return w;
}
#define ONE_HELD one_held(DURABILITY_SYNCED)

static void expect_for_b(struct world *w, const char *deliveries) {
    world_attach(w, 'B', 0);
    world_clear_trace(w);
    world_credit(w, 'B', 3);
    EXPECT(w, deliveries);
}

STORY(redelivered, a_backlog_without_consumers_stays_new, WORLD(.level = RELEASE_LEVEL, .flags = true)) {
    PUBLISH(w, {0}, {0}, {0});
    world_fail_over(w, NULL, 0);
    world_restart(w);
    expect_for_b(w, "B gets 0-2\n");
}

STORY(redelivered, a_release_is_remembered, ONE_HELD) {
    world_detach(w, 'A', DETACH_CLEAN);
    world_restart(w);
    expect_for_b(w, "B gets 0 again\nB gets 1-2\n");
}

STORY(redelivered, what_has_not_reached_the_program_stays_new, ONE_HELD) {
    world_settle_with(w, 'A', (struct mailbox_settlement){SETTLE_RELEASE, 0, 1, 1, 0, .unseen = true});
    world_credit(w, 'A', 2);
    world_detach(w, 'A', DETACH_UNSEEN);
    expect_for_b(w, "B gets 0\nB gets 1\nB gets 2\n");
}

STORY(redelivered, what_was_seen_once_never_becomes_new, ONE_HELD) {
    world_settle(w, 'A', SETTLE_RELEASE, 0, 1, 0);
    world_credit(w, 'A', 1);
    world_detach(w, 'A', DETACH_CLEAN | DETACH_UNSEEN);
    expect_for_b(w, "B gets 0 again\nB gets 1-2\n");
}

STORY(redelivered, the_report_of_all_holders_shows_what_is_new, ONE_HELD) {
    world_fail_over(w, NULL, 0);
    world_report(w, 'A', plain, (struct mailbox_hold){0, 1, 1, 0});
    expect_for_b(w, "B gets 1-2\n");
}

STORY(redelivered, a_partial_report_does_not, ONE_HELD) {
    world_fail_over(w, NULL, 0);
    world_report(w, 'A', (struct consumer_role){.partial = true}, (struct mailbox_hold){0, 1, 1, 0});
    expect_for_b(w, "B gets 1-2 again\n");
}

STORY(redelivered, a_silent_holder_may_have_seen_everything, ONE_HELD) {
    world_fail_over(w, NULL, 0);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    PUBLISH(w, {0});
    world_restart(w);
    world_clear_trace(w);
    world_attach(w, 'B', 4);
    EXPECT(w, "ready 1: 4\nB gets 0-2 again\nB gets 3\n");
}

STORY(redelivered, a_silent_holder_is_remembered_until_the_messages_have_returned, ONE_HELD) {
    uint64_t gateway = 2;
    mailbox_lead(w->leader, ++w->epoch, &gateway, 1, 9 * USEC_S, w->now, w->now + WORLD_STAMP, &w->fx);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    world_fail_over(w, NULL, 0);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    expect_for_b(w, "B gets 0-2 again\n");
}

STORY(redelivered, a_holder_ends_after_its_messages_have_returned, ONE_HELD) {
    w->manual_commit = true;
    world_detach(w, 'A', DETACH_CLEAN);
    world_commit(w, 1);
    w->manual_commit = false;
    world_fail_over(w, NULL, 0);
    world_report(w, 'A', plain, (struct mailbox_hold){0});
    expect_for_b(w, "B gets 0 again\nB gets 1-2\n");
}

STORY(redelivered, a_log_that_may_lose_entries_proves_nothing, one_held(DURABILITY_WRITTEN)) {
    world_fail_over(w, NULL, 0);
    world_report(w, 'A', plain, (struct mailbox_hold){0, 1, 1, 0});
    expect_for_b(w, "B gets 1-2 again\n");
}

STORY(redelivered, a_consumer_that_was_sent_away_uses_up_no_attempt, ONE_HELD) {
    world_detach(w, 'A', DETACH_PLANNED);
    mailbox_gateway_lost(w->leader, 1, w->now, &w->fx);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    expect_for_b(w, "B gets 0 again\nB gets 1-2\n");
}

STORY(redelivered, its_later_crash_does, ONE_HELD) {
    world_detach(w, 'A', DETACH_PLANNED);
    world_report(w, 'A', plain, (struct mailbox_hold){0, 1, 1, 0});
    world_detach(w, 'A', 0);
    world_wait(w, MAILBOX_LOST_GRACE_US);
    expect_for_b(w, "B gets 0 again after a failure\nB gets 1-2\n");
}
