// SPDX-License-Identifier: Apache-2.0
/* No timer looks at an idle partition, so each event that gives it work must wake it. */
#include <criterion/criterion.h>

#include "control_story.h"
#include "fixture.h"

static struct story *idle_partition(unsigned replicas) {
    struct story *s = story_new(replicas, 1);
    create_on_first_nodes(s, replicas);
    world_run(s->world, MS(500));
    cr_assert(control_idle(s->control));
    return s;
}

STORY(wake, a_follower_dies_beside_a_replaced_disk, idle_partition(4)) {
    wipe_node(s, 4);
    world_run(s->world, MS(500));
    kill_node(s, 3, true);
    world_run(s->world, MS(100));
    expect_commit(s);
}

STORY(wake, a_follower_returns_beside_a_replaced_disk, idle_partition(4)) {
    kill_node(s, 2, true);
    kill_node(s, 3, true);
    wipe_node(s, 4);
    world_run(s->world, MS(500));
    start_node(s, 2);
    world_run(s->world, MS(100));
    expect_commit(s);
}

static void expect_seal_after_late_reply(struct story *s) {
    struct control_effects fx = {0};
    struct replica_seal_reply reply = {.from = shard_of(2, 0), .epoch = 1, .promise = 1};
    size_t operations = control_counts(s->control).seals;
    control_on_seal_reply(s->control, 1, &reply, false, world_now(s->world), &fx);
    cr_expect_eq(control_counts(s->control).seals, operations, "a promise of the current epoch is harmless");
    reply.promise = 5;
    control_on_seal_reply(s->control, 1, &reply, false, world_now(s->world), &fx);
    control_call_end(s, &fx);
    world_run(s->world, MS(100));
    cr_expect_eq(record(s, 1)->epoch, 6);
}

STORY(wake, a_late_reply_has_a_newer_promise, idle_partition(3)) {
    expect_seal_after_late_reply(s);
}

STORY(wake, a_late_reply_has_a_newer_promise_during_a_copy, idle_partition(3)) {
    s->copy_lasts[1] = true;
    wipe_node(s, 3);
    world_run(s->world, 4 * USEC_S);
    cr_assert_eq(control_counts(s->control).changes, 1);
    expect_seal_after_late_reply(s);
}

STORY(wake, a_recovery_loses_its_copy_after_a_majority_has_returned, idle_partition(3)) {
    struct control_effects fx = {0};
    kill_node(s, 1, true);
    kill_node(s, 2, true);
    s->lacks_partitions = shard_of(3, 0);
    control_recover(s->control, metadata_partition(s->m, 1), shard_of(3, 0), world_now(s->world), &fx);
    control_call_end(s, &fx);
    start_node(s, 1);
    start_node(s, 2);
    wipe_node(s, 3);
    world_run(s->world, MS(500));
    expect_commit(s);
}
