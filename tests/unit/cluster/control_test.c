// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "control_story.h"
#include "fixture.h"

STORY(control, creating_a_mailbox_needs_no_seal, story_new(3, 1)) {
    create(s, "orders", 4, 3);
    expect_all_led(s, "after creation");
    cr_expect_eq(s->seals, 0);
    cr_expect_eq(record(s, 1)->epoch, 1);
}

STORY(control, partitions_of_a_dead_node_have_new_leaders_within_milliseconds, story_new(3, 2)) {
    create_many(s, 60);
    publish_all(s);
    world_run(s->world, MS(50));
    unsigned proposals = s->record_proposals;
    cr_expect_eq(leaders_on(s, 1), 20);
    kill_node(s, 1, true);
    world_run(s->world, MS(10));
    expect_all_led(s, "10 ms after the failure");
    cr_expect_leq(s->record_proposals - proposals, 3, "batched: %u", s->record_proposals - proposals);
    cr_expect_eq(leaders_on(s, 2), 30, "the other nodes share its leaders");
    cr_expect_not(record(s, 1)->wait_lease, "a dead leader cannot deliver, so its lease does not matter");
}

/* The controller is elected after the leader's death, so it has no report of that leader. */
static void take_over_without_leader(struct story *s) {
    control_stop(s->control);
    kill_node(s, metadata_node_of(s->m, record(s, 1)->leader, NULL)->id, true);
    lead_metadata(s);
}

STORY(control, a_new_controller_skips_the_lease_of_a_leader_that_still_refuses, story_new(3, 2)) {
    create(s, "orders", 1, 3);
    take_over_without_leader(s);
    world_run(s->world, MS(10));
    expect_all_led(s, "10 ms after the election");
    cr_expect_not(record(s, 1)->wait_lease);
}

STORY(control, an_old_refusal_does_not_end_the_lease_of_a_leader_that_may_have_restarted, story_new(3, 2)) {
    create(s, "orders", 1, 3);
    s->out_of_reach = record(s, 1)->leader;
    take_over_without_leader(s);
    world_run(s->world, MS(40));
    expect_all_led(s, "40 ms after the election");
    cr_expect(record(s, 1)->wait_lease);
}

STORY(control, a_silent_leader_is_replaced_after_the_timeout_and_its_lease, story_new(3, 3)) {
    create(s, "orders", 1, 3);
    unsigned n = metadata_node_of(s->m, record(s, 1)->leader, &(int){0})->id;
    kill_node(s, n, false);
    world_run(s->world, MS(800));
    cr_expect_eq(record(s, 1)->epoch, 1, "a suspect node still leads");
    world_run(s->world, MS(300));
    expect_all_led(s, "after one and a half timeouts");
    cr_expect(record(s, 1)->wait_lease);
}

STORY(control, leaders_are_balanced_when_a_node_returns, story_new(3, 4)) {
    create_many(s, 30);
    kill_node(s, 2, true);
    world_run(s->world, USEC_S);
    cr_expect_eq(leaders_on(s, 2), 0);
    start_node(s, 2);
    publish_all(s);
    world_run(s->world, 20 * USEC_S);
    expect_all_led(s, "in the end");
    for (unsigned n = 1; n <= 3; n++) {
        cr_expect_geq(leaders_on(s, n), 9);
        cr_expect_leq(leaders_on(s, n), 11);
        cr_expect_eq(replicas_on(s, n), 30, "no replica is rebuilt within the grace period");
    }
    unsigned seals = s->seals;
    world_run(s->world, 20 * USEC_S);
    cr_expect_eq(s->seals, seals, "a balanced cluster does not change");
}

STORY(control, a_restarted_single_replica_leads_a_new_epoch, story_new(1, 5)) {
    create(s, "orders", 1, 3);
    publish_all(s);
    world_run(s->world, MS(20));
    kill_node(s, 1, true);
    world_run(s->world, USEC_S);
    start_node(s, 1);
    world_run(s->world, MS(50));
    expect_all_led(s, "after its restart");
    cr_expect_eq(record(s, 1)->epoch, 2, "an epoch must not be led twice");
}

STORY(control, a_planned_move_chooses_another_leader, story_new(3, 6)) {
    create(s, "orders", 1, 3);
    member_t was = record(s, 1)->leader;
    struct control_effects fx = {0};
    for (int i = 0; i < 3; i++)
        publish_all(s);
    cr_expect_eq(control_vacate(s->control, was, world_now(s->world), &fx), 1);
    control_call_end(s, &fx);
    world_run(s->world, MS(30));
    cr_expect_neq(record(s, 1)->leader, was);
    cr_expect_eq(record(s, 1)->epoch, 2);
    cr_expect_not(record(s, 1)->wait_lease, "the old leader has promised");
    expect_all_led(s, "after the move");
}

/* A stopping shard repeats LEAVING until it leads no partition. Meanwhile, it must not get any leader
 * back. */
STORY(control, a_stopping_shard_hands_over_all_partitions_that_it_leads, story_new(3, 8)) {
    struct control_effects fx = {0};
    create_many(s, 90);
    publish_all(s);
    world_run(s->world, MS(50));
    member_t leaver = record(s, 1)->leader;
    unsigned node = metadata_node_of(s->m, leaver, &(int){0})->id;
    cr_expect_geq(leaders_on(s, node), 29);
    for (int i = 0; i < 5; i++) {
        control_on_report(s->control, &(struct control_report){.kind = CONTROL_LEAVING, .from = leaver},
                          world_now(s->world), &fx);
        control_call_end(s, &fx);
        world_run(s->world, MS(100));
    }
    cr_expect_eq(leaders_on(s, node), 0);
    expect_all_led(s, "after the shard left");
    kill_node(s, node, true);
    world_run(s->world, MS(10));
    start_node(s, node);
    world_run(s->world, 20 * USEC_S);
    cr_expect_geq(leaders_on(s, node), 27, "it must lead again after its restart");
}

STORY(control, the_replicas_of_a_dead_node_are_rebuilt_after_the_grace_period, story_new(4, 7)) {
    create_many(s, 20);
    for (int i = 0; i < 5; i++)
        publish_all(s);
    world_run(s->world, MS(50));
    kill_node(s, 3, true);
    world_run(s->world, MS(GRACE_MS - 500));
    cr_expect_neq(replicas_on(s, 3), 0, "a reboot does not rebuild replicas");
    world_run(s->world, 30 * USEC_S);
    expect_all_led(s, "after rebuilding");
    cr_expect_eq(replicas_on(s, 3), 0);
    for (unsigned n = 1; n <= 4; n++) {
        if (n != 3)
            cr_expect_eq(replicas_on(s, n), 20);
    }
    start_node(s, 3);
    world_run(s->world, 60 * USEC_S);
    cr_expect_eq(metadata_drops_count(s->m), 0, "its old replicas are deleted when it returns");
    expect_all_led(s, "with four nodes again");
    for (unsigned n = 1; n <= 4; n++) {
        cr_expect_geq(replicas_on(s, n), 14);
        cr_expect_leq(replicas_on(s, n), 16);
    }
}

STORY(control, a_mailbox_with_one_replica_gets_more_when_nodes_join, story_new(1, 8)) {
    create(s, "orders", 2, 3);
    for (int i = 0; i < 10; i++)
        publish_all(s);
    world_run(s->world, MS(50));
    for (unsigned n = 2; n <= 3; n++) {
        fixture_node_set(s->m, n, s->shards);
        node_joins(s);
    }
    send_heartbeats(s);
    struct metadata_changes changes = {.nodes = (uint32_t[]){3}, .nodes_count = 1};
    struct control_effects fx = {0};
    control_applied(s->control, &changes, world_now(s->world), &fx);
    control_call_end(s, &fx);
    world_run(s->world, 20 * USEC_S);
    expect_all_led(s, "with three nodes");
    cr_expect_eq(record(s, 1)->current.count, 3);
    cr_expect_eq(record(s, 2)->current.count, 3);
    cr_expect_not(record(s, 1)->activating);
}

static void drain_node(struct story *s, unsigned n) {
    struct command drain = {.type = COMMAND_NODE_STATE, .node_state = {.state = NODE_DRAINING}};
    snprintf(drain.node_state.name, sizeof drain.node_state.name, "n%u", n);
    propose_command(s, &drain);
}

STORY(control, a_damaged_copy_outside_the_replica_set_does_not_block_changes, story_new(3, 16)) {
    create(s, "orders", 1, 1);
    member_t leader = record(s, 1)->leader, other = shard_of(leader == shard_of(1, 0) ? 2 : 1, 0);
    report(s, (struct control_report){.partition = 1, .kind = CONTROL_DAMAGED, .from = other, .epoch = 1});
    unsigned n = metadata_node_of(s->m, leader, &(int){0})->id;
    drain_node(s, n);
    world_run(s->world, 20 * USEC_S);
    cr_expect_eq(replicas_on(s, n), 0);
    expect_all_led(s, "on the other node");
}

/* The shard had no connection when it reported the repair. It only repeats reports of damage. */
STORY(control, a_repair_whose_report_was_lost_does_not_block_changes, story_new(3, 17)) {
    create(s, "orders", 1, 2);
    const struct replica_record *r = record(s, 1);
    member_t leader = r->leader, other = r->current.members[r->current.members[0] == leader];
    report(s, (struct control_report){
                  .partition = 1, .kind = CONTROL_DAMAGED, .from = other, .epoch = r->epoch});
    world_run(s->world, MS(5)); /* the report arrives */
    struct control_effects fx = {0};
    control_member(s->control, other, DETECTOR_UP, world_now(s->world), &fx);
    control_call_end(s, &fx);
    unsigned n = metadata_node_of(s->m, leader, &(int){0})->id;
    drain_node(s, n);
    world_run(s->world, 20 * USEC_S);
    cr_expect_eq(replicas_on(s, n), 0);
    expect_all_led(s, "on the other nodes");
}

/* Returns the node of a follower that has reported damage, and reports no repair. */
static unsigned damage_a_follower(struct story *s) {
    create(s, "orders", 1, 3);
    const struct replica_record *r = record(s, 1);
    member_t follower = r->current.members[r->current.members[0] == r->leader];
    report(s, (struct control_report){
                  .partition = 1, .kind = CONTROL_DAMAGED, .from = follower, .epoch = r->epoch});
    world_run(s->world, MS(5)); /* the report arrives */
    return metadata_node_of(s->m, follower, NULL)->id;
}

STORY(control, a_damaged_replica_whose_node_stays_dead_is_rebuilt, story_new(4, 41)) {
    unsigned n = damage_a_follower(s);
    kill_node(s, n, true);
    world_run(s->world, 20 * USEC_S);
    cr_expect_eq(replicas_on(s, n), 0);
    cr_expect_eq(record(s, 1)->current.count, 3);
    expect_all_led(s, "on the other nodes");
}

STORY(control, a_damaged_replica_whose_disk_is_replaced_is_rebuilt, story_new(3, 42)) {
    unsigned n = damage_a_follower(s);
    wipe_node(s, n);
    world_run(s->world, 20 * USEC_S);
    cr_expect(replica_set_has(&record(s, 1)->current, member_on(s, n, 0)));
    expect_all_led(s, "with the new disk");
}

STORY(control, a_repair_on_a_running_node_postpones_changes, story_new(4, 43)) {
    unsigned n = damage_a_follower(s);
    drain_node(s, n);
    world_run(s->world, 20 * USEC_S);
    cr_expect_eq(replicas_on(s, n), 1);
}

/* From {A} to {B}: in between, the leader is not a member of its own set. */
STORY(control, a_single_replica_moves_to_another_node, story_new(3, 9)) {
    create(s, "orders", 1, 1);
    for (int i = 0; i < 10; i++)
        publish_all(s);
    world_run(s->world, MS(20));
    unsigned n = metadata_node_of(s->m, record(s, 1)->leader, &(int){0})->id;
    drain_node(s, n);
    world_run(s->world, 20 * USEC_S);
    cr_expect_eq(replicas_on(s, n), 0);
    cr_expect_eq(record(s, 1)->current.count, 1);
    expect_all_led(s, "on the other node");
    cr_expect_eq(metadata_drops_count(s->m), 0);
    cr_expect_geq(s->oracle[1].furthest, 11);
}

Test(control, a_new_controller_continues_from_the_records) {
    for (usec_t after = 0; after < MS(6); after += 300) {
        struct story *s = story_new(3, 10);
        create_many(s, 12);
        kill_node(s, 1, true);
        world_run(s->world, after);
        lead_metadata(s); /* the new controller does not know the operations in progress */
        world_run(s->world, MS(5000));
        expect_all_led(s, "by the new controller");
        story_free(s);
    }
}

STORY(control, a_partition_is_sealed_above_the_promises_to_a_dead_controller, story_new(3, 11)) {
    create(s, "orders", 1, 3);
    member_t follower = record(s, 1)->current.members[1];
    if (follower == record(s, 1)->leader)
        follower = record(s, 1)->current.members[0];
    struct control_effect e = {.partition = 1, .seal = {.token = 999999, .to = follower, .epoch = 7}};
    deliver_seal(s, world_host(s->world, follower), &e);
    world_run(s->world, MS(20));
    for (int i = 0; i < 5; i++) {
        publish_all(s);
        world_run(s->world, MS(100));
    }
    cr_expect_gt(record(s, 1)->epoch, 7);
    expect_all_led(s, "above the promise");
}

STORY(control, a_lost_promise_is_restored_after_the_record_has_a_new_version, story_new(3, 14)) {
    create(s, "orders", 1, 3);
    const struct replica_record *r = record(s, 1);
    member_t follower = r->current.members[r->current.members[0] == r->leader];
    uint64_t version = r->version;
    report(s, (struct control_report){
                  .partition = 1, .kind = CONTROL_PROMISE_LOST, .from = follower, .epoch = 77});
    cr_expect_eq(s->restored_promise.member, 0, "the current record may depend on its promises");
    world_run(s->world, MS(10));
    cr_expect_gt(record(s, 1)->version, version);
    cr_expect_eq(s->restored_promise.member, follower);
    cr_expect_eq(s->restored_promise.restore_promise.damage, 77);
    cr_expect_eq(s->restored_promise.restore_promise.epoch, record(s, 1)->epoch);
    cr_expect(has_leader(s, 1));
}

/* The leader dies. One of the two other replicas promises the new epoch and then loses that promise. */
STORY(control, a_lost_promise_does_not_count_toward_a_majority, story_new(3, 15)) {
    create(s, "orders", 1, 3);
    unsigned leader = metadata_node_of(s->m, record(s, 1)->leader, &(int){0})->id;
    member_t loser = shard_of(leader % 3 + 1, 0);
    s->lacks_partitions = shard_of((leader + 1) % 3 + 1, 0);
    kill_node(s, leader, true);
    world_run(s->world, MS(20)); /* one of three replicas has promised */
    report(s,
           (struct control_report){.partition = 1, .kind = CONTROL_PROMISE_LOST, .from = loser, .epoch = 77});
    kill_node(s, (unsigned)(loser / 1000), false);
    s->lacks_partitions = 0;
    world_run(s->world, 2 * USEC_S);
    cr_expect_eq(record(s, 1)->epoch, 1, "only one replica has a valid promise");
    start_node(s, leader);
    world_run(s->world, USEC_S);
    expect_all_led(s, "with two valid promises");
}

STORY(control, partitions_without_a_majority_recover_when_a_node_returns, story_new(3, 12)) {
    create_many(s, 9);
    kill_node(s, 1, true);
    kill_node(s, 2, true);
    world_run(s->world, 5 * USEC_S);
    for (uint64_t p = 1; p <= 9; p++)
        cr_expect_eq(partition_state(metadata_partition(s->m, p), s->d), PARTITION_NO_MAJORITY);
    cr_expect_eq(control_counts(s->control).seals, 0, "no operation waits without a majority");
    start_node(s, 2);
    world_run(s->world, MS(300));
    expect_all_led(s, "with two of three");
}

STORY(control, seals_to_a_shard_without_the_partition_are_limited, story_new(3, 21)) {
    create(s, "orders", 1, 3);
    unsigned leader = metadata_node_of(s->m, record(s, 1)->leader, &(int){0})->id;
    s->lacks_partitions = shard_of(leader % 3 + 1, 0);
    kill_node(s, leader, true);
    world_run(s->world, USEC_S);
    cr_expect_eq(record(s, 1)->epoch, 1, "only one of three replicas has promised");
    cr_expect_leq(s->seals, 40, "%u seals in a second", s->seals);
    s->lacks_partitions = 0;
    world_run(s->world, MS(300));
    expect_all_led(s, "once it knows the partition");
}

STORY(control, an_operator_can_recover_a_partition_from_one_replica, story_new(3, 13)) {
    create(s, "orders", 1, 3);
    for (int i = 0; i < 5; i++)
        publish_all(s);
    world_run(s->world, MS(20));
    const struct metadata_partition *p = metadata_partition(s->m, 1);
    struct control_effects fx = {0};
    cr_expect_not(control_cannot_elect(s->control, p, world_now(s->world)));
    kill_node(s, 1, true);
    kill_node(s, 2, true);
    world_run(s->world, MS(100));
    cr_expect(control_cannot_elect(s->control, p, world_now(s->world)));
    control_recover(s->control, p, metadata_node_named(s->m, "n3")->info.shards[0], world_now(s->world), &fx);
    control_call_end(s, &fx);
    world_run(s->world, MS(50));
    expect_all_led(s, "with one replica");
    cr_expect_eq(record(s, 1)->current.count, 1);
}

STORY(control, a_recovery_outlasts_the_report_of_a_lost_promise, story_new(3, 13)) {
    struct control_effects fx = {0};
    create(s, "orders", 1, 3);
    world_run(s->world, MS(20));
    kill_node(s, 1, true);
    kill_node(s, 2, true);
    world_run(s->world, MS(100));
    member_t last = metadata_node_named(s->m, "n3")->info.shards[0];
    control_recover(s->control, metadata_partition(s->m, 1), last, world_now(s->world), &fx);
    control_call_end(s, &fx);
    report(s, (struct control_report){.partition = 1, .kind = CONTROL_PROMISE_LOST, .from = last, .epoch = 77});
    world_run(s->world, USEC_S);
    cr_expect_eq(record(s, 1)->current.count, 1);
}

STORY(control, a_damaged_only_replica_can_be_recovered_at_once, story_new(3, 31)) {
    create(s, "orders", 1, 1);
    for (int i = 0; i < 5; i++)
        publish_all(s);
    world_run(s->world, MS(20));
    member_t leader = record(s, 1)->leader;
    struct copy *copy = world_copy(world_host(s->world, leader), 1);
    uint64_t last = replica_last_index(copy->r);
    struct replica_effects found = {0};
    replica_unreadable(copy->r, 2, world_now(s->world), &found);
    world_handle(copy, &found);
    report(s, (struct control_report){.partition = 1, .kind = CONTROL_DAMAGED, .from = leader, .epoch = 1});
    world_run(s->world, MS(50));
    cr_expect_not(has_leader(s, 1));
    struct control_effects fx = {0};
    cr_expect(control_cannot_elect(s->control, metadata_partition(s->m, 1), world_now(s->world)));
    control_recover(s->control, metadata_partition(s->m, 1), leader, world_now(s->world), &fx);
    control_call_end(s, &fx);
    world_run(s->world, MS(50));
    expect_all_led(s, "with all that can be read");
    cr_expect_gt(replica_last_index(copy->r), last);
}

/* With two replicas, each has all committed entries. */
static void one_of_two(bool leader, uint64_t seed) {
    struct story *s = story_new(4, seed);
    create(s, "orders", 1, 2);
    for (int i = 0; i < 5; i++)
        publish_all(s);
    world_run(s->world, MS(100));
    const struct replica_set *set = &record(s, 1)->current;
    member_t replaced = set->members[(set->members[0] == record(s, 1)->leader) != leader];
    wipe_node(s, metadata_node_of(s->m, replaced, &(int){0})->id);
    world_run(s->world, 10 * USEC_S);
    expect_all_led(s, "on the remaining replica");
    cr_expect_not(replica_set_has(&record(s, 1)->current, replaced));
    cr_expect_eq(record(s, 1)->current.count, 2, "the lost replica is rebuilt");
    story_free(s);
}

Test(control, one_of_two_replicas_continues_when_the_other_disk_is_replaced) {
    one_of_two(false, 16);
    one_of_two(true, 17);
}

/* ---- replaced disks ---- */

static unsigned node_of(const struct story *s, member_t m) {
    const struct metadata_node *n = metadata_node_of(s->m, m, NULL);
    return n ? n->id : 0;
}

/* Three replicas on four nodes: out[0] has the leader, out[1] and out[2] the followers, and out[3] gets a
 * learner because out[1] was down for too long. The learner never catches up, because it is cut off from
 * the leader. */
static struct story *with_slow_learner(uint64_t seed, unsigned out[4]) {
    struct story *s = story_new(4, seed);
    create(s, "orders", 1, 3);
    unsigned count = 1;
    bool holds[5] = {false};
    out[0] = node_of(s, record(s, 1)->leader);
    for (unsigned i = 0; i < 3; i++) {
        unsigned n = node_of(s, record(s, 1)->current.members[i]);
        holds[n] = true;
        if (n != out[0])
            out[count++] = n;
    }
    for (unsigned n = 1; n <= 4; n++)
        if (!holds[n])
            out[3] = n;
    for (int i = 0; i < 5; i++)
        publish_all(s);
    world_run(s->world, MS(50));
    world_cut(s->world, member_on(s, out[0], 0), member_on(s, out[3], 0), true);
    kill_node(s, out[1], true);
    world_run(s->world, 10 * USEC_S);
    cr_assert_eq(record(s, 1)->learners.count, 1, "there must be a learner");
    start_node(s, out[1]);
    world_run(s->world, MS(100));
    cr_assert_eq(record(s, 1)->learners.count, 1);
    return s;
}

/* The disk is replaced within the failure timeout, so the death of its member is not reported. */
Test(control, a_leader_whose_disk_is_replaced_is_replaced_at_once) {
    unsigned n[4];
    struct story *s = with_slow_learner(21, n);
    uint64_t epoch = record(s, 1)->epoch;
    wipe_node(s, n[0]);
    world_run(s->world, MS(200));
    cr_expect_gt(record(s, 1)->epoch, epoch);
    expect_all_led(s, "on a remaining replica");
    cr_expect(record(s, 1)->wait_lease, "the old leader may still deliver");
    world_run(s->world, 20 * USEC_S);
    expect_all_led(s, "in the end");
    cr_expect_eq(record(s, 1)->current.count, 3);
    for (uint32_t i = 0; i < record(s, 1)->current.count; i++)
        cr_expect_neq(node_of(s, record(s, 1)->current.members[i]), 0,
                      "a replaced disk must not be in the set");
    story_free(s);
}

STORY(control, a_replaced_disk_is_rebuilt_although_a_dead_node_cannot_be, story_new(5, 31)) {
    create(s, "orders", 1, 5);
    publish_all(s);
    kill_node(s, 5, true);
    world_run(s->world, 2 * MS(GRACE_MS));
    wipe_node(s, 1);
    world_run(s->world, 20 * USEC_S);
    cr_expect(replica_set_has(&record(s, 1)->current, member_on(s, 1, 0)));
    cr_expect(replica_set_has(&record(s, 1)->current, member_on(s, 5, 0)), "the dead node may return");
}

Test(control, a_learner_whose_disk_is_replaced_is_removed) {
    unsigned n[4];
    struct story *s = with_slow_learner(22, n);
    member_t was = member_on(s, n[3], 0);
    wipe_node(s, n[3]);
    world_run(s->world, 20 * USEC_S);
    expect_all_led(s, "in the end");
    cr_expect_not(replica_set_has(&record(s, 1)->learners, was));
    cr_expect_eq(record(s, 1)->learners.count, 0, "a replaced disk must not be in the set");
    story_free(s);
}

/* A learner that leaves the record deletes its data, so the record is checked at every step. */
static void expect_learner_becomes_voter(struct story *s, member_t learner) {
    for (int ms = 0; ms < 20000 && !replica_set_has(&record(s, 1)->current, learner); ms++) {
        cr_assert(replica_set_has(&record(s, 1)->learners, learner), "dropped after %d ms", ms);
        world_run(s->world, MS(1));
    }
    cr_expect(replica_set_has(&record(s, 1)->current, learner));
    cr_expect_eq(record(s, 1)->current.count, 3);
}

Test(control, a_learner_outlasts_its_leader_and_the_controller) {
    for (int with_controller = 0; with_controller < 2; with_controller++) {
        unsigned n[4];
        struct story *s = with_slow_learner(26, n);
        if (with_controller)
            take_over_without_leader(s);
        else
            kill_node(s, n[0], true);
        expect_learner_becomes_voter(s, member_on(s, n[3], 0));
        cr_expect_not(replica_set_has(&record(s, 1)->current, member_on(s, n[0], 0)), "the dead one gives way");
        story_free(s);
    }
}

Test(control, a_learner_outlasts_its_own_restart) {
    unsigned n[4];
    struct story *s = with_slow_learner(27, n);
    kill_node(s, n[3], true);
    world_run(s->world, MS(GRACE_MS / 2));
    start_node(s, n[3]);
    world_cut(s->world, member_on(s, n[0], 0), member_on(s, n[3], 0), false);
    expect_learner_becomes_voter(s, member_on(s, n[3], 0));
    story_free(s);
}

Test(control, a_learner_that_stays_down_is_removed) {
    unsigned n[4];
    struct story *s = with_slow_learner(28, n);
    kill_node(s, n[3], true);
    world_run(s->world, MS(2 * GRACE_MS));
    cr_expect_eq(record(s, 1)->learners.count, 0);
    story_free(s);
}

STORY(control, a_new_leader_is_not_sealed_while_its_entries_are_arriving, story_new(3, 29)) {
    for (unsigned n = 1; n <= 3; n++)
        world_cut(s->world, member_on(s, n, 0), member_on(s, n % 3 + 1, 0), true);
    create(s, "orders", 1, 3);
    for (int i = 0; i < 20; i++) {
        report(s, (struct control_report){
                      .kind = CONTROL_COPYING, .partition = 1, .from = record(s, 1)->leader, .epoch = 1});
        world_run(s->world, CONTROL_LED_US);
    }
    cr_expect_eq(record(s, 1)->epoch, 1);
    world_run(s->world, 5 * CONTROL_LED_US);
    cr_expect_gt(record(s, 1)->epoch, 1, "without the reports, it is sealed");
}

/* Copying a large partition takes hours. */
Test(control, a_learner_is_abandoned_only_when_it_receives_nothing) {
    unsigned n[4];
    struct story *s = with_slow_learner(25, n);
    const struct replica_record *r = record(s, 1);
    member_t learner = r->learners.members[0];
    uint64_t version = r->version;
    for (usec_t t = 0; t < 2 * (usec_t)CONTROL_LEARN_US; t += REPLICA_COPYING_US) {
        report(s, (struct control_report){.kind = CONTROL_COPYING,
                                          .partition = 1,
                                          .from = r->leader,
                                          .epoch = r->epoch,
                                          .peer = learner});
        world_run(s->world, REPLICA_COPYING_US);
    }
    cr_expect_eq(record(s, 1)->version, version, "it must continue");
    cr_expect_eq(record(s, 1)->learners.count, 1);
    world_run(s->world, CONTROL_LEARN_US);
    cr_expect_neq(record(s, 1)->version, version, "it must not wait forever");
    story_free(s);
}

Test(control, a_replaced_disk_loses_its_leaders_and_replicas_during_any_operation) {
    for (usec_t after = 0; after < MS(40); after += 700) {
        struct story *s = story_new(4, 23);
        create_many(s, 12);
        publish_all(s);
        kill_node(s, 4, true);
        world_run(s->world, MS(GRACE_MS) + after); /* learners are being added */
        start_node(s, 4);
        wipe_node(s, 2);
        world_run(s->world, MS(500));
        expect_all_led(s, "after the disk of node 2 was replaced");
        world_run(s->world, 30 * USEC_S);
        expect_all_led(s, "in the end");
        for (uint64_t p = 1; p <= 12; p++) {
            cr_expect_eq(record(s, p)->current.count, 3);
            for (uint32_t i = 0; i < record(s, p)->current.count; i++)
                cr_expect_neq(node_of(s, record(s, p)->current.members[i]), 0, "partition %lu, %lld us", p,
                              (long long)after);
        }
        story_free(s);
    }
}

/* The leader restarts and needs its record first. Meanwhile, the other replica has promised, and its disk is
 * replaced. */
Test(control, the_promise_of_a_replaced_disk_does_not_count) {
    for (usec_t after = 0; after < MS(60); after += MS(2)) {
        struct story *s = story_new(4, 26);
        create(s, "orders", 1, 2);
        publish_all(s);
        world_run(s->world, MS(100));
        const struct replica_set *set = &record(s, 1)->current;
        unsigned leader = leader_node(s, 1);
        unsigned other = node_of(s, set->members[set->members[0] == record(s, 1)->leader]);
        s->lacks_partitions = record(s, 1)->leader;
        kill_node(s, leader, true);
        start_node(s, leader);
        world_run(s->world, after);
        wipe_node(s, other);
        world_run(s->world, MS(100));
        s->lacks_partitions = 0;
        world_run(s->world, 10 * USEC_S);
        expect_all_led(s, "on the remaining replica");
        story_free(s);
    }
}

STORY(control, a_partition_that_crashes_its_leaders_is_quarantined_and_released, story_new(3, 14)) {
    create(s, "poison", 1, 3);
    create(s, "other", 1, 3);
    for (int i = 0; i < 3; i++) {
        unsigned n = metadata_node_of(s->m, record(s, 1)->leader, &(int){0})->id;
        uint64_t epoch = record(s, 1)->epoch;
        kill_node(s, n, true);
        report(s, (struct control_report){.partition = 1,
                                          .kind = CONTROL_CRASHED,
                                          .from = shard_of(n, 0),
                                          .epoch = epoch,
                                          .crashes = 1});
        world_run(s->world, MS(50));
        start_node(s, n);
        world_run(s->world, MS(50));
    }
    cr_expect_eq(partition_state(metadata_partition(s->m, 1), s->d), PARTITION_QUARANTINED);
    cr_expect(has_leader(s, 2), "the other mailbox must not be affected");
    uint64_t epoch = record(s, 1)->epoch;
    world_run(s->world, 5 * USEC_S);
    cr_expect_eq(record(s, 1)->epoch, epoch, "a quarantined partition must not change");
    propose_command(s, &(struct command){.type = COMMAND_RELEASE, .mailbox = {.name = "poison"}});
    world_run(s->world, 10 * USEC_S);
    cr_expect(has_leader(s, 1), "released");
}

/* epoch 0: the shard repeats its count. */
static uint32_t crashes_after(struct story *s, member_t from, uint64_t epoch, uint32_t crashes) {
    report(s, (struct control_report){
                  .partition = 1, .kind = CONTROL_CRASHED, .from = from, .epoch = epoch, .crashes = crashes});
    world_run(s->world, MS(50));
    return metadata_partition(s->m, 1)->crashes;
}

STORY(control, crashes_of_one_node_count_only_when_a_second_has_them, story_new(3, 14)) {
    create(s, "orders", 1, 3);
    for (uint32_t crashes = 1; crashes <= 5; crashes++)
        cr_assert_eq(crashes_after(s, shard_of(1, 0), 1, crashes), 0);
    lead_metadata(s);
    cr_assert_eq(crashes_after(s, shard_of(1, 0), 0, 5), 0);
    cr_assert_eq(crashes_after(s, shard_of(2, 0), 1, 1), 6);
}

STORY(control, released_and_old_crashes_make_no_second_node, story_new(3, 14)) {
    create(s, "orders", 1, 3);
    cr_assert_eq(crashes_after(s, shard_of(1, 0), 1, 3), 0);
    propose_command(s, &(struct command){.type = COMMAND_RELEASE, .mailbox = {.name = "orders"}});
    world_run(s->world, MS(50));
    cr_assert_eq(crashes_after(s, shard_of(2, 0), 1, 3), 0);
    world_run(s->world, CONTROL_CRASH_FORGET_US);
    cr_assert_eq(crashes_after(s, shard_of(3, 0), 1, 3), 0);
}

STORY(control, each_crash_of_a_sole_replica_counts, story_new(3, 14)) {
    create(s, "orders", 1, 1);
    for (uint32_t crashes = 1; crashes <= 3; crashes++)
        cr_assert_eq(crashes_after(s, record(s, 1)->leader, 1, crashes), crashes);
    cr_assert(metadata_quarantined(metadata_partition(s->m, 1)));
}

STORY(control, a_report_that_arrives_twice_is_one_crash, story_new(3, 14)) {
    create(s, "orders", 1, 1);
    member_t leader = record(s, 1)->leader;
    cr_assert_eq(crashes_after(s, leader, 1, 1), 1);
    cr_assert_eq(crashes_after(s, leader, 1, 1), 1);
    world_run(s->world, 10 * USEC_S);
    cr_assert_eq(crashes_after(s, leader, 1, 1), 2, "the first crash after a restart of the node");
}

STORY(control, a_deleted_mailbox_is_deleted_on_all_nodes, story_new(3, 15)) {
    create(s, "orders", 3, 3);
    publish_all(s);
    world_run(s->world, MS(20));
    kill_node(s, 3, true);
    world_run(s->world, MS(100));
    propose_command(s, &(struct command){.type = COMMAND_MAILBOX_DELETE, .mailbox = {.name = "orders"}});
    /* as shards do: stop leading deleted partitions */
    world_run(s->world, MS(1));
    for (unsigned n = 1; n <= 2; n++) {
        for (struct copy *c = world_host(s->world, shard_of(n, 0))->copies; c; c = c->next)
            world_drop(c);
    }
    world_run(s->world, 5 * USEC_S);
    cr_expect_eq(metadata_drops_count(s->m), 3, "the third node has not deleted it yet");
    start_node(s, 3);
    world_run(s->world, 5 * USEC_S);
    cr_expect_eq(metadata_drops_count(s->m), 0);
}

/* After random faults, no epoch has two leaders, no committed entry is changed or lost, and every
 * partition gets a leader. */
Test(control, after_random_failures_all_partitions_have_a_leader) {
    for (uint64_t seed = 1; seed <= 30; seed++) {
        struct story *s = story_new(4, seed);
        struct rng r = {seed * 31};
        bool down[5] = {false};
        create(s, "a", 4, 3);
        create(s, "b", 4, 3);
        create(s, "c", 2, 1);
        for (int i = 0; i < 60; i++) {
            unsigned n = 1 + (unsigned)rng_below(&r, 4);
            switch (rng_below(&r, 6)) {
            case 0:
            case 1:
                if (down[n])
                    start_node(s, n);
                else
                    kill_node(s, n, rng_below(&r, 2));
                down[n] = !down[n];
                break;
            case 2:
                lead_metadata(s);
                break;
            case 3:
                s->isolated = rng_below(&r, 3) == 0;
                break;
            default:
                publish_all(s);
            }
            world_run(s->world, (usec_t)rng_below(&r, rng_below(&r, 4) ? 4000 : 3000000));
        }
        s->isolated = false;
        for (unsigned n = 1; n <= 4; n++) {
            if (down[n])
                start_node(s, n);
        }
        lead_metadata(s);
        world_run(s->world, 90 * USEC_S);
        for (const struct metadata_partition *p = metadata_partition_next(s->m, 0); p;
             p = metadata_partition_next(s->m, p->id))
            cr_assert(has_leader(s, p->id), "seed %lu: partition %lu has no leader", seed, p->id);
        cr_assert_eq(metadata_drops_count(s->m), 0, "seed %lu", seed);
        story_free(s);
    }
}
