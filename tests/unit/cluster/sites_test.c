// SPDX-License-Identifier: Apache-2.0
/* Two sites: who may join, where the standby copies are, and the switch. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "cluster/control/operation.h"
#include "cluster/liveness/election.h"
#include "cluster/metadata/sites.h"
#include "control_story.h"
#include "fixture.h"

enum { PARTITIONS = 12 };

static struct command joining(unsigned node, const char *site) {
    struct command c = {.type = COMMAND_NODE_SET, .node = fixture_node(node, 1)};
    strcpy(c.node.site, site);
    return c;
}

static enum err join(struct metadata *m, unsigned node, const char *site) {
    struct command c = joining(node, site);
    return fixture_apply(m, &c, NULL).code;
}

static void west_grows(struct story *s) {
    struct command c = joining(s->nodes + 1, "west");
    propose_command(s, &c);
    node_joins(s);
}

/* The sites "main" and "west". The partitions are older than the standby. */
static struct story *two_sites(unsigned active, unsigned standby) {
    struct story *s = story_new(active, 7);
    fixture_apply(s->m, &(struct command){.type = COMMAND_LEVEL, .level = STORED_SITES}, NULL);
    create(s, "old", PARTITIONS, 3);
    for (unsigned i = 0; i < standby; i++)
        west_grows(s);
    world_run(s->world, 5 * USEC_S);
    return s;
}

static unsigned copies_on(const struct story *s, unsigned node) {
    unsigned count = 0;
    for (const struct metadata_partition *p = NULL; (p = metadata_partition_next(s->m, p ? p->id : 0));)
        count += p->record.standby == member_on(s, node, 0);
    return count;
}

#define EXPECT_COPIES(s, a, b, c)                                                                            \
    cr_expect(copies_on(s, 4) == (a) && copies_on(s, 5) == (b) && copies_on(s, 6) == (c), "%u, %u, %u",      \
              copies_on(s, 4), copies_on(s, 5), copies_on(s, 6))

static void set_state(struct story *s, unsigned node, enum node_state state) {
    struct command c = {.type = COMMAND_NODE_STATE, .node_state.state = state};
    snprintf(c.node_state.name, sizeof c.node_state.name, "n%u", node);
    cr_assert_eq(control_prepare(s->control, &c, NULL), ERR_OK);
    propose_command(s, &c);
    world_run(s->world, 3 * USEC_S);
}

/* ---- joining ---- */

Test(sites, only_two_named_sites_join) {
    struct metadata *m = metadata_new();
    fixture_form_at(m, 1, 1, STORED_SITES - 1);
    cr_expect_eq(join(m, 2, "west"), ERR_VERSION);
    fixture_apply(m, &(struct command){.type = COMMAND_LEVEL, .level = STORED_SITES}, NULL);
    cr_expect_eq(join(m, 2, "west"), ERR_OK);
    cr_expect_str_eq(metadata_sites(m)->active, "main");
    cr_expect_eq(join(m, 3, "north"), ERR_INVALID);
    cr_expect_eq(join(m, 3, ""), ERR_OK);
    cr_expect_eq(metadata_replicas(m, &(struct mailbox_settings){.replicas = 3}), 1, "two active nodes");
    fixture_apply(m, &(struct command){.type = COMMAND_SITE_NAME, .site = {"east", "main"}}, NULL);
    fixture_apply(m, &(struct command){.type = COMMAND_SITE_NAME, .site = {"west", "east"}}, NULL);
    cr_expect_str_eq(metadata_node(m, 3)->info.site, "east");
    cr_expect_eq(join(m, 4, ""), ERR_INVALID);

    cr_expect_eq(join(m, 2, "east"), ERR_OK);
    cr_expect(metadata_stands_by(m, metadata_node(m, 2)), "a member keeps its site");
    struct command new_disk = joining(2, "east");
    new_disk.node.controller++;
    cr_expect_eq(fixture_apply(m, &new_disk, NULL).code, ERR_INVALID);
    metadata_free(m);
}

/* ---- copies ---- */

STORY(sites, the_standby_gets_only_copies_and_evenly, two_sites(3, 2)) {
    EXPECT_COPIES(s, 6, 6, 0);
    west_grows(s);
    world_run(s->world, 3 * USEC_S);
    EXPECT_COPIES(s, 4, 4, 4);
    create(s, "new", 3, 5);
    EXPECT_COPIES(s, 5, 5, 5);
    cr_expect_neq(record(s, 1)->standby_since, 0);
    cr_expect_eq(record(s, PARTITIONS + 1)->standby_since, 0);
    kill_node(s, 1, true);
    world_run(s->world, MS(3 * GRACE_MS));
    cr_expect_eq(metadata_partitions_away(s->m), 0);
    EXPECT_COPIES(s, 5, 5, 5);
}

STORY(sites, a_cut_moves_no_copy_but_a_dead_node_does, two_sites(3, 3)) {
    for (unsigned n = 4; n <= 6; n++)
        kill_node(s, n, false);
    world_run(s->world, MS(3 * GRACE_MS));
    create(s, "meanwhile", 6, 3);
    start_node(s, 4);
    start_node(s, 5);
    world_run(s->world, MS(GRACE_MS / 2));
    EXPECT_COPIES(s, 6, 6, 6);
    world_run(s->world, MS(GRACE_MS));
    EXPECT_COPIES(s, 9, 9, 0);
    start_node(s, 6);
    control_standby_follows(s->control, true);
    world_run(s->world, 3 * USEC_S);
    EXPECT_COPIES(s, 9, 9, 0);
    cr_expect_eq(metadata_drops_count(s->m), 0);
}

STORY(sites, copies_follow_new_disks_drains_and_removals, two_sites(3, 3)) {
    wipe_node(s, 5);
    world_run(s->world, 3 * USEC_S);
    EXPECT_COPIES(s, 4, 4, 4);
    control_standby_follows(s->control, true);
    set_state(s, 4, NODE_DRAINING);
    EXPECT_COPIES(s, 0, 6, 6);
    cr_expect_eq(metadata_drops_count(s->m), 4, "the old copies stay until the new ones are complete");
    control_standby_follows(s->control, true);
    set_state(s, 4, NODE_ALIVE);
    EXPECT_COPIES(s, 4, 4, 4);
    for (unsigned n = 4; n <= 6; n++)
        kill_node(s, n, false);
    for (unsigned n = 4; n <= 6; n++)
        set_state(s, n, NODE_LEAVING);
    EXPECT_COPIES(s, 0, 0, 0);
    cr_expect_str_eq(metadata_away_site(s->m), "");
}

/* ---- the switch ---- */

static enum err switch_to(struct story *s, const char *site) {
    struct command c = {.type = COMMAND_SITE_SWITCH};
    strcpy(c.site.name, site);
    enum err err = control_prepare(s->control, &c, NULL);
    if (err == ERR_OK)
        propose_command(s, &c);
    world_run(s->world, MS(1));
    return err;
}

static void propose_end(struct story *s) {
    propose_command(s, &(struct command){.type = COMMAND_SITE_SWITCHED,
                                         .site.operation = metadata_sites(s->m)->operation});
    world_run(s->world, MS(1));
}

static void expect_arrival(struct story *s, const char *site, uint32_t replicas) {
    for (int i = 0; i < 200 && !control_all_at_home(s->control); i++) {
        if (replicas > 1) /* idle partitions have to move too */
            publish_all(s);
        world_run(s->world, MS(100));
    }
    propose_end(s);
    cr_assert_str_eq(metadata_sites(s->m)->target, "");
    cr_expect_str_eq(metadata_sites(s->m)->active, site);
    for (uint64_t id = 1; id <= PARTITIONS; id++) {
        cr_expect_eq(record(s, id)->current.count, replicas);
        cr_expect_str_eq(metadata_node_of(s->m, record(s, id)->leader, NULL)->info.site, site);
        cr_expect(metadata_stands_by(s->m, metadata_node_of(s->m, record(s, id)->standby, NULL)));
    }
    expect_all_led(s, "after the switch");
}

Test(sites, the_copy_and_the_leader_change_places) {
    static const unsigned sizes[][2] = {{3, 3}, {3, 1}, {1, 1}};
    for (size_t i = 0; i < 3; i++) {
        struct story *s = two_sites(sizes[i][0], sizes[i][1]);
        struct replica_record before = *record(s, 1);
        propose_command(s, &(struct command){.type = COMMAND_BALANCING, .paused = true});
        cr_assert_eq(switch_to(s, "west"), ERR_OK);
        uint64_t operation = metadata_sites(s->m)->operation;
        switch_to(s, "west");
        cr_expect_eq(metadata_sites(s->m)->operation, operation);
        expect_arrival(s, "west", sizes[i][1]);
        cr_expect_eq(record(s, 1)->leader, before.standby);
        cr_expect_eq(record(s, 1)->standby, before.leader);
        cr_expect_gt(record(s, 1)->standby_since, before.version);
        switch_to(s, "main");
        expect_arrival(s, "main", sizes[i][0]);
        story_free(s);
    }
}

Test(sites, a_switch_outlasts_a_cancellation_a_new_controller_or_a_failure_at_any_step) {
    for (int i = 0; i < 36; i++) {
        struct story *s = two_sites(3, 3);
        switch_to(s, "west");
        while (!control_counts(s->control).changes)
            world_run(s->world, MS(1));
        world_run(s->world, MS(i / 3));
        if (i % 3 == 0)
            switch_to(s, "main");
        else if (i % 3 == 1)
            lead_metadata(s);
        else
            kill_node(s, 1, true);
        expect_arrival(s, i % 3 ? "west" : "main", 3);
        story_free(s);
    }
}

/* control_verify fails if a partition falls asleep with its heir. */
STORY(sites, an_interrupted_switch_forgets_its_heir, two_sites(1, 1)) {
    control_round_trip(s->control, 3 * USEC_S);
    s->copy_lasts[1] = true;
    switch_to(s, "west");
    world_run(s->world, USEC_S);
    cr_assert_eq(record(s, 1)->learners.count, 1);
    kill_node(s, 2, true);
    world_run(s->world, 15 * USEC_S);
    cr_expect(has_leader(s, 1));
}

STORY(sites, a_switch_is_cancelled_before_the_leaders_have_moved, two_sites(1, 1)) {
    control_round_trip(s->control, MS(200));
    switch_to(s, "west");
    for (int i = 0; i < 3000 && record(s, 1)->standby != shard_of(1, 0); i++)
        world_run(s->world, MS(1));
    cr_assert_eq(record(s, 1)->leader, record(s, 1)->standby);
    switch_to(s, "main");
    expect_arrival(s, "main", 1);
}

STORY(sites, a_switch_needs_the_nodes_of_its_target, two_sites(3, 3)) {
    kill_node(s, 5, true);
    cr_expect_eq(switch_to(s, "west"), ERR_UNSAFE);
    start_node(s, 5);
    struct disk_usage disk = {.free = 1 << 20, .reserve = 1 << 30, .used = 1 << 30};
    usage_add_shard(control_usage(s->control), shard_of(5, 0), 0, USEC_S, disk);
    cr_expect_eq(switch_to(s, "west"), ERR_UNSAFE);
    disk.free <<= 20;
    usage_add_shard(control_usage(s->control), shard_of(5, 0), 0, USEC_S, disk);
    set_state(s, 4, NODE_DRAINING);
    cr_expect_eq(switch_to(s, "west"), ERR_UNSAFE, "the partitions would get fewer replicas");
    set_state(s, 4, NODE_ALIVE);
    uint64_t here = 0, elsewhere = 0; /* partitions, by the node of their standby copy */
    for (uint64_t p = 1; p <= metadata_partitions_count(s->m); p++) {
        uint64_t *kind = metadata_node_of(s->m, record(s, p)->standby, NULL)->id == 5 ? &here : &elsewhere;
        if (record(s, p)->current.count == 3)
            *kind = p;
    }
    cr_assert(here && elsewhere);
    usage_add(control_usage(s->control), here, 0, USEC_S, disk.free); /* needs no further room */
    usage_add(control_usage(s->control), elsewhere, 0, USEC_S, disk.free);
    cr_expect_eq(switch_to(s, "west"), ERR_UNSAFE, "there is room for the copy, but not for more replicas");
    usage_add(control_usage(s->control), elsewhere, 0, USEC_S, disk.free / 2);
    cr_expect_eq(switch_to(s, "west"), ERR_OK);
    kill_node(s, 5, true);
    world_run(s->world, MS(3 * GRACE_MS));
    propose_end(s);
    struct operation o;
    cr_assert_eq(operation_running(&(struct operation_view){.m = s->m, .d = s->d}, &o, 1), 1);
    cr_expect(strstr(o.text, "0 of 12 partitions are there; node n5 is down"), "%s", o.text);
    start_node(s, 5);
    expect_arrival(s, "west", 3);
}

Test(sites, five_votes_move_to_five_other_nodes) {
    struct election_candidate all[10];
    struct replica_set voters = {5, {1, 2, 3, 4, 5}}, next;
    for (member_t i = 0; i < 10; i++)
        all[i] = (struct election_candidate){.member = i + 1, .alive = true, .left = i < 5};
    while (election_next_voters(&voters, all, 10, &next))
        voters = next;
    cr_expect(replica_set_equal(&voters, &(struct replica_set){5, {6, 7, 8, 9, 10}}));
}
