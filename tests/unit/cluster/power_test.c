// SPDX-License-Identifier: Apache-2.0
/* Seals for durability `written`, after machines have lost power (replica.h). */
#include <criterion/criterion.h>
#include <string.h>

#include "control_story.h"
#include "fixture.h"

static struct story *three_with_messages(uint64_t seed) {
    struct story *s = story_new(3, seed);
    create(s, "orders", 1, 3);
    for (int i = 0; i < 5; i++)
        publish_all(s);
    world_run(s->world, MS(100));
    return s;
}

STORY(power, a_replica_that_lost_power_does_not_count_toward_a_majority_of_logs, three_with_messages(21)) {
    unsigned leader = leader_node(s, 1), other = leader % 3 + 1;
    kill_node(s, leader, true);
    power_off(s, other, 3);
    start_node(s, other);
    world_run(s->world, 5 * USEC_S);
    cr_expect_not(has_leader(s, 1), "entries that only these two had stored may be lost");
    start_node(s, leader); /* only its process had died */
    world_run(s->world, MS(500));
    expect_all_led(s, "with two complete replicas");
    cr_expect_geq(replica_commit(world_copy(world_host(s->world, record(s, 1)->leader), 1)->r),
                  s->oracle[1].furthest);
}

STORY(power, a_replica_whose_tail_is_cleared_during_a_seal_counts, three_with_messages(25)) {
    unsigned leader = leader_node(s, 1), other = leader % 3 + 1;
    kill_node(s, leader, true);
    power_off(s, other, 0);
    start_node(s, other);
    world_run(s->world, USEC_S);
    cr_assert_not(has_leader(s, 1));
    struct copy *copy = world_copy(world_host(s->world, shard_of(other, 0)), 1);
    struct replica_effects fx = {0};
    replica_accept_tail(copy->r, &fx);
    world_handle(copy, &fx);
    world_run(s->world, USEC_S);
    expect_all_led(s, "with two complete replicas");
}

STORY(power, a_replica_whose_damage_ends_during_a_seal_counts, three_with_messages(26)) {
    unsigned leader = leader_node(s, 1);
    member_t other = shard_of(leader % 3 + 1, 0);
    struct copy *copy = world_copy(world_host(s->world, other), 1);
    struct replica_effects fx = {0};
    publish_all(s); /* without a reopening, a replica can give up only entries above its commit index */
    for (int i = 0; i < 100 && replica_last_index(copy->r) == replica_commit(copy->r); i++)
        world_run(s->world, MS(1));
    kill_node(s, leader, true);
    replica_unreadable(copy->r, replica_last_index(copy->r), world_now(s->world), &fx);
    world_handle(copy, &fx);
    world_run(s->world, USEC_S);
    cr_assert_not(has_leader(s, 1));
    /* ends the damage without a report to the controller */
    replica_on_seal(copy->r, &(struct replica_seal){.to = other, .accept_loss = true}, world_now(s->world),
                    &fx);
    world_handle(copy, &fx);
    world_run(s->world, USEC_S);
    expect_all_led(s, "with two replicas that count");
}

/* Two complete replicas of four are part of every majority. */
STORY(power, half_of_an_even_set_is_enough_to_find_committed_entries, story_new(4, 22)) {
    create(s, "orders", 1, 4);
    publish_all(s);
    world_run(s->world, MS(100));
    unsigned leader = leader_node(s, 1), other = leader % 4 + 1;
    kill_node(s, leader, true);
    power_off(s, other, 1);
    start_node(s, other);
    world_run(s->world, MS(500));
    expect_all_led(s, "with two complete replicas and one more promise");
}

STORY(power, without_a_majority_of_complete_replicas_the_longest_log_leads, three_with_messages(23)) {
    unsigned leader = leader_node(s, 1);
    power_off(s, 1, 1);
    power_off(s, 2, 1);
    power_off(s, 3, 1);
    memset(s->oracle, 0, sizeof s->oracle); /* the last message is lost everywhere */
    start_node(s, leader);
    start_node(s, leader % 3 + 1);
    world_run(s->world, USEC_S);
    cr_expect_not(has_leader(s, 1), "the third replica may have a longer log");
    world_run(s->world, 3 * USEC_S);
    expect_all_led(s, "after a short wait for the third replica");
    start_node(s, (leader + 1) % 3 + 1);
    world_run(s->world, 2 * USEC_S);
    for (unsigned n = 1; n <= 3; n++)
        cr_expect_not(replica_damaged(world_copy(world_host(s->world, shard_of(n, 0)), 1)->r));
}

STORY(power, after_a_power_failure_a_leader_is_chosen_as_soon_as_all_replicas_return,
      three_with_messages(24)) {
    for (unsigned n = 1; n <= 3; n++)
        power_off(s, n, 0);
    for (unsigned n = 1; n <= 3; n++)
        start_node(s, n);
    world_run(s->world, MS(500));
    expect_all_led(s, "after all replicas have answered");
}

STORY(power, nobody_waits_for_a_replaced_disk_after_a_power_failure, three_with_messages(27)) {
    unsigned leader = leader_node(s, 1), other = leader % 3 + 1;
    power_off(s, other, 1);
    wipe_node(s, leader);
    start_node(s, other);
    world_run(s->world, USEC_S);
    expect_all_led(s, "with the longest of the logs that still exist");
    expect_commit(s);
}

STORY(power, a_replaced_disk_does_not_end_the_wait_for_a_node_that_is_down, story_new(5, 28)) {
    create_on_first_nodes(s, 5);
    expect_commit(s);
    kill_node(s, 1, true);
    power_off(s, 2, 1);
    wipe_node(s, 3);
    start_node(s, 2);
    world_run(s->world, 10 * USEC_S);
    cr_expect_not(has_leader(s, 1), "n1 may have the only copy of an entry");
    start_node(s, 1);
    world_run(s->world, USEC_S);
    expect_commit(s);
}

static void remount(struct story *s, unsigned node) {
    power_off(s, node, 0);
    world_host(s->world, shard_of(node, 0))->same_boot = true;
}

STORY(power, a_missing_cache_mark_does_not_end_the_wait_for_a_node_that_is_down, three_with_messages(29)) {
    kill_node(s, 1, true);
    power_off(s, 2, 1);
    remount(s, 3);
    start_node(s, 2);
    start_node(s, 3);
    world_run(s->world, 10 * USEC_S);
    cr_expect_not(has_leader(s, 1), "n1 may have the only copy of an entry");
    start_node(s, 1);
    world_run(s->world, USEC_S);
    expect_commit(s);
}

STORY(power, replicas_that_all_miss_their_cache_marks_need_no_operator, three_with_messages(30)) {
    for (unsigned n = 1; n <= 3; n++)
        remount(s, n);
    for (unsigned n = 1; n <= 3; n++)
        start_node(s, n);
    world_run(s->world, MS(500));
    expect_commit(s);
}
