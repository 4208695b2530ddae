// SPDX-License-Identifier: Apache-2.0
/* Controllers at two sites: votes, leases, and what the active site keeps for a missing standby. */
#include <criterion/criterion.h>

#include "world.h"

/* The last node is site west. */
static struct world *two_sites(int count) {
    static struct config_address seed = {.text = "n1:7410"};
    struct world *w = world_new(count);
    for (int i = 0; i < count; i++)
        w->hosts[i].config.initial_count = (size_t)count - 1;
    struct config *west = &w->hosts[count - 1].config;
    strcpy(west->site, "west");
    west->initial_count = 0;
    west->join = &seed;
    west->join_count = 1;
    world_form(w);
    return w;
}

/* Without the check of the safe point, because these shards run no rounds. */
static void switch_to_west(struct world *w) {
    struct encoder e = {0};
    command_encode(&(struct command){.type = COMMAND_SITE_SWITCH, .site.name = "west"}, &e);
    struct body *body = encoder_body(&e);
    cr_assert_eq(group_propose(&world_leader(w)->core, body, &(uint64_t){0}), ERR_OK);
    body_drop(body);
    world_run(w, 2 * USEC_S);
    cr_assert_str_eq(metadata_sites(w->hosts[0].core.metadata)->active, "west");
}

/* Whether a new exchange is confirmed although only this node's processes have it. */
static bool declares_alone(struct host *h, char name) {
    h->answers_count = 0;
    world_request(h, 1, &(struct command){.type = COMMAND_EXCHANGE, .exchange.exchange = {name}}, 0);
    world_run(h->world, 10 * USEC_MS);
    world_confirm(&h->gateway);
    world_confirm(&shards_find(&h->core, 0, 0, true)->link);
    world_run(h->world, 10 * USEC_MS);
    return h->answers_count == 1 && h->answers[0].code == ERR_OK;
}

Test(controller_sites, only_the_active_site_votes) {
    struct world *w = two_sites(4);
    struct controller *west = &w->hosts[3].core;
    world_kill(w, 2);
    world_run(w, 3 * west->config->replace_after);
    cr_expect_not(election_voter(west->election));
    switch_to_west(w);
    cr_expect(west->leads);
    cr_expect_eq(replica_voters(west->replica)->count, 1);
    world_free(w);
}

Test(controller_sites, the_old_site_has_a_lease_only_while_it_has_clients) {
    struct world *w = two_sites(2);
    struct host *old = &w->hosts[0], *west = &w->hosts[1];
    usec_t lease = config_times(&old->config).routes_lease;
    cr_expect_eq(west->core.lease_until, 0);
    cr_expect(declares_alone(old, 'a'));
    switch_to_west(w);
    on_applied(&old->gateway, NEW(applied, .serves_until = w->now + 3 * lease), NULL);
    world_run(w, 2 * lease);
    cr_expect_gt(old->core.lease_until, w->now);
    cr_expect_not(declares_alone(west, 'b'));
    world_run(w, 3 * lease);
    on_applied(&old->gateway, NEW(applied, .serves_until = USEC_NEVER), NULL); /* too late */
    world_run(w, lease);
    cr_expect_lt(old->core.lease_until, w->now);
    cr_expect(declares_alone(west, 'c'));
    world_free(w);
}

Test(controller_sites, the_other_site_has_a_longer_timeout) {
    struct world *w = two_sites(2);
    const struct controller *c = &w->hosts[0].core;
    w->cut[1] = true;
    world_run(w, 3 * c->config->timeout);
    cr_expect_eq(detector_process(c->detector, 2, DETECTOR_CONTROLLER), DETECTOR_UP);
    world_run(w, 4 * c->config->timeout);
    cr_expect_eq(detector_process(c->detector, 2, DETECTOR_CONTROLLER), DETECTOR_DEAD);
    world_free(w);
}

Test(controller_sites, the_standby_itself_finds_copies_of_deleted_mailboxes) {
    struct world *w = two_sites(2);
    struct host *active = &w->hosts[0], *west = &w->hosts[1];
    struct command create = {.type = COMMAND_MAILBOX_CREATE};
    settings_default(&create.mailbox_create.settings);
    for (int i = 0; i < 2; i++) {
        strcpy(create.mailbox_create.name, i ? "kept" : "deleted");
        world_request(active, 1, &create, 0);
    }
    world_request(active, 2, &(struct command){.type = COMMAND_MAILBOX_DELETE, .mailbox.name = "deleted"}, 0);
    world_run(w, USEC_S);
    cr_expect_eq(metadata_partition(west->core.metadata, 2)->record.standby, 1002);
    cr_expect_null(metadata_drop_find(active->core.metadata, 1, 1002));

    west->sent[FRAME_INVENTORY_ASK] = 0;
    world_shard(w, 1, 1002);
    cr_expect_eq(west->sent[FRAME_INVENTORY_ASK], 1);
    for (uint64_t id = 1; id <= 3; id++) { /* the third is newer than the metadata */
        on_inventory(
            &shards_find(&west->core, 0, 0, true)->link,
            NEW(inventory, .request = SITES_SWEEP, .n_logs = 1, .logs = ONE(inventory_log, .partition = id)),
            NULL);
        cr_expect_eq(west->sent[FRAME_DROP_REPLICA], 1);
    }
    world_free(w);
}
