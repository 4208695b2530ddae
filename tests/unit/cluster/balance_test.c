// SPDX-License-Identifier: Apache-2.0
/* Moves for load, disks, zones and stalled leaders, and when nothing may move. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/counters.h"
#include "cluster/liveness/election.h"
#include "control_story.h"
#include "fixture.h"

#define GIGABYTES(n) ((uint64_t)(n) << 30)

static uint64_t loads[PARTITIONS_MAX]; /* by partition; each test has its own process */

static uint64_t epochs(const struct story *s) {
    uint64_t sum = 0;
    for (uint64_t p = 1; p <= metadata_partitions_count(s->m); p++)
        sum += record(s, p)->epoch;
    return sum;
}

/* With 20 % of noise. */
static void work(struct story *s, int seconds) {
    for (int i = 0; i < seconds; i++) {
        for (uint64_t p = 1; p < PARTITIONS_MAX; p++)
            if (loads[p])
                usage_add(control_usage(s->control), p,
                          loads[p] * (80 + rng_below(world_rng(s->world), 41)) / 100, USEC_S, 0);
        world_run(s->world, USEC_S);
    }
}

/* Gives the load to so many idle partitions that the node leads. */
static void heat(const struct story *s, unsigned node, unsigned count, uint64_t load) {
    for (uint64_t p = 1; count; p++) {
        if (leader_node(s, p) == node && !loads[p]) {
            loads[p] = load;
            count--;
        }
    }
}

static uint64_t load_on(const struct story *s, unsigned node) {
    uint64_t sum = 0;
    for (uint64_t p = 1; p <= metadata_partitions_count(s->m); p++)
        sum += leader_node(s, p) == node ? loads[p] : 0;
    return sum;
}

static void expect_calm(struct story *s, int seconds) {
    uint64_t before = epochs(s);
    work(s, seconds);
    cr_expect_eq(epochs(s), before, "%s", s->events);
}

static void set_node(struct story *s, unsigned n, const char *zone) {
    struct command c = {.type = COMMAND_NODE_SET, .node = fixture_node(n, s->shards)};
    snprintf(c.node.zone, sizeof c.node.zone, "%s", zone);
    propose_command(s, &c);
}

/* ---- load ---- */

STORY(balance, busy_leaders_spread_and_then_stay, story_new(3, 1)) {
    create_many(s, 12);
    heat(s, 1, 4, 5000);
    work(s, 30);
    for (unsigned n = 1; n <= 3; n++) {
        cr_expect_geq(load_on(s, n), 5000);
        cr_expect_eq(leaders_on(s, n), 4);
    }
    cr_expect(strstr(s->events, "from n1 (load "), "%s", s->events);
    expect_calm(s, 120);
}

STORY(balance, a_burst_moves_nothing, story_new(3, 2)) {
    create_many(s, 9);
    work(s, 3);
    heat(s, 1, 3, 10000000);
    expect_calm(s, 8);
    memset(loads, 0, sizeof loads);
    expect_calm(s, 40);
}

STORY(balance, a_dominant_partition_moves_nothing, story_new(3, 3)) {
    create_many(s, 10);
    heat(s, 2, 1, 100000);
    heat(s, 2, 2, 1000);
    expect_calm(s, 60);
}

STORY(balance, a_pause_stops_all_but_repairs, story_new(4, 4)) {
    create_many(s, 12);
    propose_command(s, &(struct command){.type = COMMAND_BALANCING, .paused = true});
    heat(s, 1, 3, 5000);
    expect_calm(s, 30);
    kill_node(s, 4, true);
    work(s, 10);
    cr_expect_eq(replicas_on(s, 4), 0);
    propose_command(s, &(struct command){.type = COMMAND_BALANCING, .paused = false});
    work(s, 10);
    cr_expect_eq(load_on(s, 1), 5000);
}

STORY(balance, a_new_node_gets_its_share_of_the_load, story_new(3, 5)) {
    create_many(s, 4);
    loads[1] = loads[2] = loads[3] = loads[4] = 5000;
    expect_calm(s, 30);
    node_joins(s);
    set_node(s, 4, "");
    work(s, 30);
    for (unsigned n = 1; n <= 4; n++)
        cr_expect_eq(load_on(s, n), 5000);
    expect_calm(s, 40);
}

STORY(balance, a_busy_shard_shares_with_the_idle_one_beside_it, story_with_shards(3, 2, 6)) {
    for (unsigned i = 0; i < 6; i++) {
        struct placing on_first_shards =
            fixture_placing(3, (unsigned[]){1 + i % 3, 1 + (i + 1) % 3, 1 + (i + 2) % 3});
        struct command c = {
            .type = COMMAND_MAILBOX_CREATE,
            .mailbox_create = {.name = {(char)('a' + i)}, .count = 1, .placing = &on_first_shards}};
        settings_default(&c.mailbox_create.settings);
        propose_command(s, &c);
        loads[i + 1] = 5000;
    }
    work(s, 40);
    for (uint64_t a = 1; a <= 6; a++)
        for (uint64_t b = 1; b < a; b++)
            cr_expect_neq(record(s, a)->leader, record(s, b)->leader);
    expect_calm(s, 40);
}

STORY(balance, busy_partitions_of_a_dead_node_go_to_different_nodes, story_new(3, 7)) {
    create_many(s, 12);
    heat(s, 1, 1, 5000);
    heat(s, 1, 1, 1); /* by count alone, the first and the third would end on one node */
    heat(s, 1, 1, 5000);
    work(s, 9);
    kill_node(s, 1, true);
    world_run(s->world, MS(20));
    cr_expect(load_on(s, 2) >= 5000 && load_on(s, 3) >= 5000);
}

STORY(balance, only_copies_stay, story_new(3, 8)) {
    create(s, "single", 9, 1);
    heat(s, 1, 3, 5000);
    expect_calm(s, 40);
}

STORY(balance, with_durability_none_only_empty_or_saved_partitions_move, story_new(3, 9)) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create.name = "fast"};
    settings_default(&c.mailbox_create.settings);
    c.mailbox_create.settings.durability = DURABILITY_NONE;
    c.mailbox_create.settings.partitions = 8;
    cr_assert_eq(control_prepare(s->control, &c, NULL), ERR_OK);
    propose_command(s, &c);
    command_free(&c);
    for (uint64_t p = 1; p <= 5; p++)
        s->in_memory[p] = 1;
    node_joins(s);
    set_node(s, 4, "");
    work(s, 90);
    for (uint64_t p = 1; p <= 5; p++)
        cr_expect_eq(record(s, p)->epoch, 1);
    cr_expect_gt(leaders_on(s, 4), 0);
    cr_expect_null(strstr(s->events, "lost"), "%s", s->events);
    propose_command(s, &(struct command){.type = COMMAND_NODE_STATE, .node_state = {"n1", NODE_DRAINING}});
    work(s, 7);
    cr_expect_gt(replicas_on(s, 1), 0, "a drain waits too");
    s->can_save = true;
    work(s, 60);
    cr_expect_eq(replicas_on(s, 1), 0);
}

/* ---- disks and zones ---- */

/* Each replica takes 10 GiB. Node 1 has a small disk. */
static void report_disks(struct story *s, int seconds) {
    for (int i = 0; i < seconds * 4; i++) {
        for (uint64_t p = 1; p <= metadata_partitions_count(s->m); p++)
            usage_add(control_usage(s->control), p, 0, USEC_S, GIGABYTES(10));
        for (unsigned n = 1; n <= s->nodes; n++) {
            uint64_t used = GIGABYTES(10) * replicas_on(s, n);
            usage_add_shard(control_usage(s->control), member_on(s, n, 0), 0, USEC_S,
                            (struct disk_usage){GIGABYTES(n == 1 ? 62 : 1000) - used, GIGABYTES(1), used});
        }
        control_node_changed(s->control);
        world_run(s->world, MS(250));
    }
}

STORY(balance, replicas_leave_a_filling_disk_and_do_not_return, story_new(4, 10)) {
    create_many(s, 8);
    report_disks(s, 1);
    create(s, "later", 4, 3);
    cr_expect_eq(replicas_on(s, 1), 6, "new replicas avoid it");
    report_disks(s, 15);
    cr_expect_eq(replicas_on(s, 1), 4, "%s", s->events);
    uint64_t before = epochs(s);
    report_disks(s, 30);
    cr_expect_eq(epochs(s), before);
}

/* The disk of node 1 is full. Each other disk has 100 GiB. */
static void fill_first_disk(struct story *s, unsigned used_gigabytes) {
    for (unsigned n = 1; n <= 4; n++) {
        const struct node_info *info = &metadata_node(s->m, n)->info;
        for (uint32_t i = 0; i < info->shards_count; i++) {
            struct shard_usage *shard = usage_shard(control_usage(s->control), info->shards[i]);
            shard->disk_full = n == 1;
            shard->disk = (struct disk_usage){.free = n == 1 ? 0 : GIGABYTES(100 - used_gigabytes),
                                              .used = GIGABYTES(used_gigabytes) / info->shards_count,
                                              .reserve = GIGABYTES(1)};
        }
    }
    control_node_changed(s->control);
}

STORY(balance, a_full_disk_is_avoided_and_left_even_if_all_others_are_filling, story_new(4, 10)) {
    create_many(s, 8);
    fill_first_disk(s, 80);
    create(s, "single", 8, 1);
    for (uint64_t p = 9; p <= 16; p++)
        cr_expect_neq(leader_node(s, p), 1);
    work(s, 30);
    cr_expect_eq(replicas_on(s, 1), 0, "%s", s->events);
    expect_calm(s, 20);
}

STORY(balance, a_full_disk_does_not_take_the_working_room_of_the_others, story_new(4, 10)) {
    create_many(s, 8);
    fill_first_disk(s, 90);
    work(s, 30);
    cr_expect_eq(replicas_on(s, 1), 6, "%s", s->events);
}

static void use_memory(struct story *s, unsigned node, uint64_t percent) {
    usage_shard(control_usage(s->control), member_on(s, node, 0))->memory =
        (struct memory_usage){.used = GIGABYTES(percent) / 100, .limit = GIGABYTES(1)};
    control_node_changed(s->control);
}

STORY(balance, no_replica_goes_to_a_node_without_working_memory, story_new(4, 10)) {
    use_memory(s, 4, 90);
    create_many(s, 1);
    for (unsigned i = 0; i < 7; i++) {
        char name[8];
        snprintf(name, sizeof name, "q%u", i);
        create(s, name, 1, 3);
    }
    unsigned led = replicas_on(s, 4);
    cr_expect_leq(led, 2, "only as a new partition's leader");
    work(s, 30);
    cr_expect_eq(replicas_on(s, 4), led, "%s", s->events);
    use_memory(s, 4, 70);
    work(s, 60);
    cr_expect_geq(replicas_on(s, 4), 5, "%s", s->events);
}

Test(balance, working_room_grows_with_what_the_node_stores) {
    struct disk_usage large = {.free = GIGABYTES(200), .used = GIGABYTES(800), .reserve = 256 << 20};
    cr_expect(disk_holds(&large, GIGABYTES(20), ROOM_OPTIONAL));
    cr_expect_not(disk_holds(&large, GIGABYTES(50), ROOM_OPTIONAL));
    cr_expect(disk_holds(&large, GIGABYTES(170), ROOM_OWED));
    struct disk_usage shared = {.free = GIGABYTES(10), .used = GIGABYTES(1), .reserve = 256 << 20};
    cr_expect(disk_holds(&shared, GIGABYTES(5), ROOM_OPTIONAL));
}

STORY(balance, replicas_spread_when_zones_are_added, story_new(6, 11)) {
    create_many(s, 20);
    for (unsigned n = 1; n <= 6; n++)
        set_node(s, n, n == 1 ? "a" : n <= 3 ? "b" : "c");
    work(s, 40);
    for (uint64_t p = 1; p <= 20; p++)
        cr_expect_null(placement_vital_zone(s->m, &record(s, p)->current));
    cr_expect(replicas_on(s, 1) == 20 && replicas_on(s, 2) == 10 && replicas_on(s, 4) >= 6);
    expect_calm(s, 20);
}

Test(balance, voters_spread_over_zones) {
    static const char *const zones[] = {"a", "b", "c"};
    struct election_candidate all[9];
    struct replica_set voters = {.count = 5, .members = {1, 2, 3, 4, 5}}, next;
    unsigned changes = 0, in_zone[3] = {0};
    for (unsigned i = 0; i < 9; i++)
        all[i] = (struct election_candidate){.member = i + 1, .alive = true, .zone = zones[i / 3]};
    for (; election_next_voters(&voters, all, 9, &next); voters = next)
        cr_assert_leq(++changes, 2);
    for (uint32_t i = 0; i < voters.count; i++)
        in_zone[(voters.members[i] - 1) / 3]++;
    cr_expect(in_zone[0] == 2 && in_zone[1] == 2 && in_zone[2] == 1);
    cr_expect(replica_set_has(&voters, 1), "the leader keeps its vote");
}

/* ---- leaders without progress ---- */

static void report_leader(struct story *s, enum control_report_kind kind) {
    const struct replica_record *r = record(s, 1);
    report(s, (struct control_report){.partition = 1, .kind = kind, .from = r->leader, .epoch = r->epoch});
    world_run(s->world, MS(250));
}

STORY(balance, a_stalled_disk_loses_its_leaders_for_a_while, story_new(3, 12)) {
    create_many(s, 9);
    unsigned node = leader_node(s, 1);
    report_leader(s, CONTROL_DISK_STALLED);
    cr_expect_eq(leaders_on(s, node), 0);
    expect_all_led(s, "after the hand-over");
    expect_calm(s, 50);
    work(s, 20);
    cr_expect_eq(leaders_on(s, node), 3);
}

static void relieve(struct story *s, unsigned node) {
    struct control_effects fx = {0};
    control_set_sick(s->control, node);
    control_relieve_sick(s->control, world_now(s->world), &fx);
    control_call_end(s, &fx);
    world_run(s->world, MS(250));
}

STORY(balance, a_sick_node_leads_nothing_until_it_is_well, story_new(3, 12)) {
    create_many(s, 9);
    relieve(s, 2);
    cr_expect_eq(leaders_on(s, 2), 0);
    cr_expect_eq(replicas_on(s, 2), 9);
    expect_all_led(s, "after the hand-over");
    expect_calm(s, 100);
    control_set_sick(s->control, 0);
    work(s, 20);
    cr_expect_eq(leaders_on(s, 2), 3);
}

static void create_volatile(struct story *s, uint32_t partitions) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create.name = "fast"};
    settings_default(&c.mailbox_create.settings);
    c.mailbox_create.settings.durability = DURABILITY_NONE;
    c.mailbox_create.settings.partitions = partitions;
    cr_assert_eq(control_prepare(s->control, &c, NULL), ERR_OK);
    propose_command(s, &c);
    command_free(&c);
    world_run(s->world, USEC_S);
}

STORY(balance, a_sick_node_keeps_its_messages_with_durability_none, story_new(3, 9)) {
    create_volatile(s, 6);
    unsigned node = leader_node(s, 1);
    s->in_memory[1] = 1;
    relieve(s, node);
    cr_expect_eq(leaders_on(s, node), 1, "the empty partition moves: %s", s->events);
    lead_metadata(s); /* a new controller has no reports of the leaders yet */
    relieve(s, node);
    cr_expect_eq(record(s, 1)->epoch, 1);
    cr_expect_null(strstr(s->events, "lost"), "%s", s->events);
}

STORY(balance, a_drain_takes_the_messages_in_memory_from_a_sick_node, story_new(3, 9)) {
    struct command drain = {.type = COMMAND_NODE_STATE, .node_state.state = NODE_DRAINING};
    create_volatile(s, 1);
    unsigned node = leader_node(s, 1);
    s->in_memory[1] = 1;
    s->can_save = true;
    snprintf(drain.node_state.name, sizeof drain.node_state.name, "n%u", node);
    propose_command(s, &drain);
    for (int i = 0; i < 4 * 15; i++)
        relieve(s, node);
    cr_expect_eq(leaders_on(s, node), 0, "%s", s->events);
}

STORY(balance, hand_overs_that_do_not_help_become_rare, story_new(3, 13)) {
    create(s, "orders", 1, 3);
    for (int i = 0; i < 4 * 60; i++)
        report_leader(s, CONTROL_NO_COMMIT);
    cr_expect(epochs(s) > 2 && epochs(s) <= 7, "%s", s->events);
}

STORY(balance, no_hand_over_unless_the_others_are_a_majority, story_new(3, 14)) {
    create(s, "orders", 1, 3);
    kill_node(s, leader_node(s, 1) % 3 + 1, true);
    report_leader(s, CONTROL_NO_COMMIT);
    cr_expect_eq(epochs(s), 1);
}

/* n1 leads, and reaches no follower. So its change to a set of one replica cannot end. */
static struct story *shrinking_in_vain(uint64_t seed) {
    struct story *s = story_new(3, seed);
    struct command shrink = {.type = COMMAND_MAILBOX_UPDATE,
                             .mailbox_update = {.name = "orders", .fields = SETTINGS_REPLICAS}};
    shrink.mailbox_update.settings.replicas = 1;
    create_on_first_nodes(s, 3);
    expect_commit(s);
    for (unsigned n = 2; n <= 3; n++)
        world_cut(s->world, member_on(s, 1, 0), member_on(s, n, 0), true);
    propose_command(s, &shrink);
    for (int i = 0; i < 100 && !record(s, 1)->activating; i++)
        world_run(s->world, MS(100));
    cr_assert(record(s, 1)->activating && record(s, 1)->leader == member_on(s, 1, 0));
    cr_assert_eq(record(s, 1)->current.count, 1);
    return s;
}

STORY(balance, a_leader_that_cannot_activate_its_set_hands_over_to_the_old_set, shrinking_in_vain(15)) {
    report_leader(s, CONTROL_NO_COMMIT);
    cr_expect_neq(record(s, 1)->leader, member_on(s, 1, 0));
    expect_commit(s);
}

STORY(balance, no_hand_over_to_an_old_set_without_a_majority, shrinking_in_vain(16)) {
    uint64_t epoch = record(s, 1)->epoch;
    kill_node(s, 3, true);
    report_leader(s, CONTROL_NO_COMMIT);
    cr_expect_eq(record(s, 1)->epoch, epoch);
}

STORY(balance, a_move_from_a_slow_leader_does_not_wait_for_its_lease, story_new(3, 8)) {
    create_many(s, 1);
    world_run(s->world, USEC_S);
    s->slow = record(s, 1)->leader;
    report(s, (struct control_report){.kind = CONTROL_LEAVING, .from = s->slow});
    world_run(s->world, MS(200));
    cr_assert_neq(record(s, 1)->leader, s->slow);
    cr_assert_not(record(s, 1)->wait_lease);
}

/* ---- what counts as a failover ---- */

static uint64_t failovers(void) {
    uint64_t sum = 0;
    for (size_t i = 0; i < COUNTERS_BUCKETS; i++)
        sum += counters->histograms[HISTOGRAM_failover_seconds].buckets[i];
    return sum;
}

/* The first consumer changes the record, so the controller's proposal for the move may be outdated. */
Test(balance, an_interrupted_move_is_no_failover) {
    unsigned interrupted = 0;
    for (usec_t delay = 0; delay < MS(3); delay += WORLD_TRIP_US) {
        struct story *s = story_new(3, 15);
        struct control_effects fx = {0};
        create(s, "orders", 1, 3);
        member_t leader = record(s, 1)->leader;
        cr_assert_eq(control_vacate(s->control, leader, world_now(s->world), &fx), 1);
        control_call_end(s, &fx);
        world_run(s->world, delay);
        propose_command(s, &(struct command){.type = COMMAND_MAILBOX_USED,
                                             .lifetime.mailbox = metadata_partition(s->m, 1)->mailbox});
        world_run(s->world, USEC_S);
        expect_all_led(s, "after the move");
        interrupted += record(s, 1)->leader == leader && record(s, 1)->epoch > 1;
        story_free(s);
    }
    cr_expect_gt(interrupted, 0);
    cr_expect_eq(failovers(), 0);
}

STORY(balance, a_leader_that_stalls_restarts_or_dies_causes_a_failover, story_new(3, 16)) {
    create(s, "orders", 1, 3);
    report_leader(s, CONTROL_NO_COMMIT);
    cr_expect_eq(failovers(), 1);
    unsigned node = leader_node(s, 1);
    kill_node(s, node, false);
    start_node(s, node);
    world_run(s->world, MS(250));
    cr_expect_eq(failovers(), 2);
    kill_node(s, leader_node(s, 1), true);
    world_run(s->world, MS(250));
    cr_expect_eq(failovers(), 3);
}
