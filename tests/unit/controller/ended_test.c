// SPDX-License-Identifier: Apache-2.0
/* What counts as proof that a node has ended: for the mailboxes of its owners, and for its lease. */
#include <criterion/criterion.h>

#include "world.h"

enum { RUN = 77 };

static struct world *w;
static struct host *leader, *home, *third;

static void form(void) {
    w = world_new(3);
    world_form(w);
    leader = world_leader(w);
    home = &w->hosts[(leader->index + 1) % 3];
    third = &w->hosts[(leader->index + 2) % 3];
    home->core.run = RUN;
    world_run(w, USEC_S);
}

static void finish(void) {
    world_free(w);
}

TestSuite(ended, .init = form, .fini = finish);

static uint32_t home_id(void) {
    return metadata_node_named(leader->core.metadata, home->config.node)->id;
}

static void create_owned(uint64_t run) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE,
                        .mailbox_create = {.name = "q", .owner_run = {home_id(), run}}};
    settings_default(&c.mailbox_create.settings);
    memset(c.mailbox_create.settings.owner, 'a', sizeof c.mailbox_create.settings.owner - 1);
    world_request(leader, 1, &c, 0);
    world_run(w, USEC_S);
}

static bool mailbox_exists(void) {
    return metadata_mailbox_named(leader->core.metadata, "q");
}

static bool is_found_gone(void) {
    world_run(w, 300 * USEC_MS);
    return leader->core.runs.doubtful_count;
}

Test(ended, only_a_later_run_ends_a_mailbox) {
    w->cut[home->index] = true;
    create_owned(++home->core.run);
    cr_expect(mailbox_exists(), "the leader has heard only of an earlier run");
    w->cut[home->index] = false;
    world_run(w, 3 * USEC_S);
    cr_expect(mailbox_exists());
    home->core.run++;
    world_run(w, 300 * USEC_MS);
    cr_expect_not(mailbox_exists());
}

Test(ended, a_checkpoint_keeps_the_run) {
    struct encoder e = {0};
    struct metadata_changes changes = {0};
    struct metadata *copy = metadata_new();
    create_owned(RUN);
    metadata_encode(leader->core.metadata, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(metadata_restore(copy, &d, &changes));
    struct owner_run owner = metadata_mailbox_named(copy, "q")->owner_run;
    cr_expect(owner.node == home_id() && owner.run == RUN);
    metadata_free(copy);
    encoder_free(&e);
}

Test(ended, refusals_need_a_majority) {
    create_owned(RUN);
    w->cut[third->index] = true;
    world_kill(w, home->index);
    world_run(w, 150 * USEC_MS);
    cr_expect_eq(leader->core.runs.doubtful_count, 0);
    w->cut[third->index] = false;
    cr_expect(is_found_gone());
    cr_expect(mailbox_exists(), "its leader decides");
}

Test(ended, refusals_after_a_silence_prove_nothing) {
    create_owned(RUN);
    w->cut[home->index] = true;
    world_run(w, USEC_S);
    world_kill(w, home->index);
    cr_expect_not(is_found_gone());
}

/* ---- leases ---- */

static void stop_home(bool shard_ends, bool gateway_returns) {
    if (shard_ends)
        shards_own_gone(&home->core, 0);
    on_applied(&home->gateway, NEW(applied, .returns_lease = gateway_returns), NULL);
    controller_link_remove(&home->gateway);
    controller_stop(&home->core);
    world_run(w, WORLD_STEP_US);
    world_kill(w, home->index);
}

static bool change_waits(void) {
    world_request(leader, 1, &(struct command){.type = COMMAND_EXCHANGE, .exchange.exchange = "a"}, 0);
    world_run(w, 50 * USEC_MS);
    for (int i = 0; i < 2; i++) {
        struct host *h = i ? leader : third;
        world_confirm(&h->gateway);
        world_confirm(&shards_find(&h->core, 0, 0, true)->link);
    }
    world_run(w, CONTROLLER_CONFIRM_US + 100 * USEC_MS);
    return leader->answers_count == 0;
}

Test(ended, no_change_waits_for_a_returned_lease) {
    stop_home(true, true);
    cr_expect_not(change_waits());
}

Test(ended, a_running_shard_keeps_the_lease) {
    stop_home(false, true);
    cr_expect(change_waits());
}

Test(ended, a_client_keeps_the_lease) {
    stop_home(true, false);
    cr_expect(change_waits());
}

Test(ended, a_return_does_not_cover_the_next_process) {
    stop_home(true, true);
    controllers_member(&leader->core, home->core.self)->instance++;
    cr_expect(change_waits());
}

Test(ended, a_later_leader_does_not_rely_on_a_return) {
    stop_home(true, true);
    struct controller *c = &leader->core;
    cr_assert_eq(election_transfer(c->election, third->core.self, w->now, &c->election_effects), ERR_OK);
    group_run(c);
    world_run(w, 200 * USEC_MS);
    cr_assert_eq(world_leader(w), third);
    cr_expect(change_waits());
}
