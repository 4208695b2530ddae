// SPDX-License-Identifier: Apache-2.0
/* Half of an even set continues without its replaced disks. The story fails if a leader lacks a commit. */
#include <criterion/criterion.h>

#include "control_story.h"
#include "fixture.h"

/* The first half of the nodes runs on. Of the second half, the last ones are replaced and the others down. */
struct loss {
    unsigned replicas, replaced;
};
static const struct loss losses[] = {{2, 1}, {4, 1}, {4, 2}, {6, 1}, {6, 2}, {6, 3}};
#define EACH_LOSS(loss)                                                                                      \
    for (const struct loss *loss = losses; loss < losses + sizeof losses / sizeof *losses; loss++)

/* n1 leads. No rebuild ends, so the survivors stay alone. */
static struct story *even_set(unsigned replicas) {
    struct story *s = story_new(replicas, 1);
    create_on_first_nodes(s, replicas);
    s->copy_lasts[1] = true;
    return s;
}

/* Cuts the paths from n1 to the rest of the first half. */
static void cut_followers(struct story *s, const struct loss *loss, bool cut) {
    for (unsigned n = 2; n <= loss->replicas / 2; n++)
        world_cut(s->world, shard_of(1, 0), shard_of(n, 0), cut);
}

static void lose_second_half(struct story *s, const struct loss *loss) {
    for (unsigned n = loss->replicas / 2 + 1; n <= loss->replicas; n++) {
        if (n > loss->replicas - loss->replaced)
            wipe_node(s, n);
        else
            kill_node(s, n, true);
    }
    world_run(s->world, MS(100));
}

/* Of the running replicas, only n1 has the last commit. */
static struct story *with_lagging_survivors(const struct loss *loss) {
    struct story *s = even_set(loss->replicas);
    cut_followers(s, loss, true);
    expect_commit(s);
    lose_second_half(s, loss);
    return s;
}

static void expect_survivors_alone(struct story *s, const struct loss *loss) {
    cr_expect_not(record(s, 1)->activating);
    cr_expect_eq(record(s, 1)->current.count, loss->replicas - loss->replaced);
}

static void answer_late(const struct loss *loss, bool controller_changes) {
    struct story *s = with_lagging_survivors(loss);
    if (controller_changes)
        lead_metadata(s);
    s->slow = shard_of(1, 0);
    kill_node(s, 1, true);
    start_node(s, 1);
    world_run(s->world, MS(200));
    cr_expect_eq(record(s, 1)->leader, shard_of(1, 0), "%u of %u replaced", loss->replaced, loss->replicas);
    if (record(s, 1)->leader == shard_of(1, 0)) {
        cut_followers(s, loss, false);
        world_run(s->world, 3 * USEC_S);
        expect_commit(s);
    }
    story_free(s);
}

Test(survivors, a_seal_waits_for_the_only_one_with_all_commits) {
    EACH_LOSS(loss) {
        answer_late(loss, false);
        answer_late(loss, true);
    }
}

Test(survivors, those_that_lag_do_not_continue_without_an_operator) {
    EACH_LOSS(loss) {
        struct story *s = with_lagging_survivors(loss);
        wipe_node(s, 1);
        world_run(s->world, 6 * USEC_S);
        cr_expect(control_cannot_elect(s->control, metadata_partition(s->m, 1), world_now(s->world)));
        story_free(s);
    }
}

Test(survivors, they_count_alone_once_they_have_caught_up) {
    EACH_LOSS(loss) {
        struct story *s = with_lagging_survivors(loss);
        lead_metadata(s);
        cut_followers(s, loss, false);
        world_run(s->world, 2 * USEC_S);
        expect_survivors_alone(s, loss);
        expect_commit(s);
        story_free(s);
    }
}

Test(survivors, with_equal_logs_they_count_alone_at_once) {
    EACH_LOSS(loss) {
        struct story *s = even_set(loss->replicas);
        expect_commit(s);
        cut_followers(s, loss, true); /* so no activation could end */
        lose_second_half(s, loss);
        expect_survivors_alone(s, loss);
        story_free(s);
    }
}

Test(survivors, either_of_two_that_have_caught_up_outlasts_the_other) {
    const struct loss loss = {4, 2};
    for (unsigned lost = 1; lost <= 2; lost++) {
        struct story *s = with_lagging_survivors(&loss);
        cut_followers(s, &loss, false);
        world_run(s->world, 2 * USEC_S);
        wipe_node(s, lost);
        world_run(s->world, MS(100));
        expect_commit(s);
        s->copy_lasts[1] = false;
        world_run(s->world, 20 * USEC_S);
        cr_expect_eq(metadata_survivors(s->m, &record(s, 1)->current), 4);
        story_free(s);
    }
}

STORY(survivors, a_recovery_during_their_activation_keeps_all_commits,
      with_lagging_survivors(&(struct loss){4, 2})) {
    struct control_effects fx = {0};
    wipe_node(s, 2);
    world_run(s->world, MS(100));
    control_recover(s->control, metadata_partition(s->m, 1), shard_of(1, 0), world_now(s->world), &fx);
    control_call_end(s, &fx);
    world_run(s->world, MS(100));
    expect_commit(s);
}
