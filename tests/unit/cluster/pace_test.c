// SPDX-License-Identifier: Apache-2.0
/* How many changes of replicas run at once. */
#include <criterion/criterion.h>

#include "base/minmax.h"
#include "control_story.h"
#include "fixture.h"

enum { COUNT = PARTITIONS_MAX - 8, LARGE = 40 };

static struct story *settled(unsigned nodes) {
    struct story *s = story_new(nodes, 31);
    create(s, "many", COUNT, 3);
    world_run(s->world, CONTROL_SETTLE_US + CONTROL_COOL_US);
    return s;
}

static void give_size(struct story *s, uint64_t first, uint64_t last, uint64_t bytes, bool copy_lasts) {
    for (uint64_t p = first; p <= last; p++) {
        usage_add(control_usage(s->control), p, 0, USEC_S, bytes);
        s->copy_lasts[p] = copy_lasts;
    }
}

static unsigned whole(const struct story *s) {
    unsigned count = 0;
    for (uint64_t p = 1; p <= COUNT; p++)
        count += !record(s, p)->activating && metadata_survivors(s->m, &record(s, p)->current) == 3;
    return count;
}

/* Returns the most of these partitions that were copied at once. */
static unsigned run(struct story *s, int ms, uint64_t first, uint64_t last) {
    unsigned most = 0;
    for (int i = 0; i < ms; i++) {
        unsigned copies = 0;
        world_run(s->world, MS(1));
        for (uint64_t p = first; p <= last; p++)
            copies += record(s, p)->learners.count > 0;
        most = MAX(most, copies);
    }
    return most;
}

static void drain(struct story *s) {
    propose_command(s, &(struct command){.type = COMMAND_NODE_STATE,
                                         .node_state = {.name = "n3", .state = NODE_DRAINING}});
}

STORY(pace, empty_partitions_are_rebuilt_at_once, settled(3)) {
    wipe_node(s, 3);
    world_run(s->world, MS(2000));
    cr_expect_eq(whole(s), COUNT);
}

Test(pace, a_drain_is_as_quick_with_and_without_a_node_for_its_replicas) {
    for (unsigned nodes = 3; nodes <= 4; nodes++) {
        struct story *s = settled(nodes);
        drain(s);
        world_run(s->world, MS(2500));
        cr_expect_eq(replicas_on(s, 3) + leaders_on(s, 3), 0, "%u nodes", nodes);
        story_free(s);
    }
}

STORY(pace, empty_partitions_overtake_large_ones, settled(3)) {
    give_size(s, 1, LARGE, 4 * MIB, true);
    wipe_node(s, 3);
    cr_expect_eq(run(s, 3000, 1, LARGE), CONTROL_CHANGES_MAX);
    cr_expect_eq(whole(s), COUNT - LARGE);
    give_size(s, 1, LARGE, 4 * MIB, false);
    world_run(s->world, MS(4000));
    cr_expect_eq(whole(s), COUNT);
}

STORY(pace, quick_empty_partitions_do_not_raise_the_limit_of_large_ones, settled(3)) {
    give_size(s, COUNT - LARGE + 1, COUNT, 4 * MIB, true);
    wipe_node(s, 3);
    cr_expect_eq(run(s, 5000, COUNT - LARGE + 1, COUNT), CONTROL_CHANGES_MAX);
    cr_expect_eq(whole(s), COUNT - LARGE);
}

STORY(pace, quick_copies_do_not_raise_the_limit_of_huge_ones, settled(3)) {
    give_size(s, 1, COUNT - LARGE, 2 * MIB, false);
    give_size(s, COUNT - LARGE + 1, COUNT, 1024 * MIB, true);
    wipe_node(s, 3);
    cr_expect_eq(run(s, 3000, COUNT - LARGE + 1, COUNT), CONTROL_CHANGES_MAX);
    cr_expect_eq(whole(s), COUNT - LARGE);
}

STORY(pace, slow_changes_of_unknown_size_keep_the_first_limit, settled(3)) {
    give_size(s, 1, COUNT, 0, true);
    wipe_node(s, 3);
    cr_expect_eq(run(s, 5000, 1, COUNT), CONTROL_CHANGES_MAX);
}

STORY(pace, the_next_repair_begins_with_the_first_limit, settled(3)) {
    wipe_node(s, 3);
    world_run(s->world, 20 * USEC_S);
    give_size(s, 1, COUNT, 0, true);
    wipe_node(s, 2);
    cr_expect_eq(run(s, 10000, 1, COUNT), CONTROL_CHANGES_MAX);
}
