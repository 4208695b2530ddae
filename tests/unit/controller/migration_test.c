// SPDX-License-Identifier: Apache-2.0
/* Metadata below the oldest level rise after a full stop, and only then. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/body.h"
#include "world.h"

enum { OLD = LEVEL_OLDEST - 1 };

static struct world *old_cluster(void) {
    struct world *w = world_new(3);
    for (int i = 0; i < 3; i++)
        w->hosts[i].level = OLD;
    world_form(w);
    cr_assert_eq(metadata_level(world_leader(w)->core.metadata), OLD);
    return w;
}

static void stop_all(struct world *w) {
    for (int i = 0; i < 3; i++)
        world_kill(w, i);
}

static void start_at(struct world *w, int host, uint32_t level) {
    w->hosts[host].level = level;
    world_start(w, host);
    for (int i = 0; i < 3; i++)
        if (w->hosts[i].up)
            world_shard(w, i, 1001 + (member_t)i);
}

Test(controller_migration, older_data_get_the_oldest_level_while_a_node_is_down) {
    struct world *w = old_cluster();
    stop_all(w);
    start_at(w, 0, RELEASE_LEVEL);
    start_at(w, 1, RELEASE_LEVEL);
    world_run(w, 5 * USEC_S);
    cr_expect_eq(metadata_level(world_leader(w)->core.metadata), LEVEL_OLDEST);
    start_at(w, 2, LEVEL_OLDEST);
    world_run(w, USEC_S);
    for (int i = 0; i < 3; i++)
        cr_expect_str_empty(w->hosts[i].failure, "n%d", i + 1);
    world_free(w);
}

Test(controller_migration, no_other_command_comes_before_the_migration) {
    const struct command pause = {.type = COMMAND_BALANCING, .paused = true};
    struct world *w = old_cluster();
    struct host *leader = world_leader(w);
    uint64_t last = replica_last_index(leader->core.replica);
    struct encoder e = {0};
    world_request(leader, 1, &pause, 0);
    world_run(w, USEC_S);
    cr_expect_eq(leader->answers_count, 0, "the request waits");
    command_encode(&pause, &e);
    struct body *body = encoder_body(&e);
    cr_expect_eq(group_propose(&leader->core, body, &(uint64_t){0}), ERR_VERSION);
    body_drop(body);
    cr_expect_eq(replica_last_index(leader->core.replica), last);
    world_free(w);
}

Test(controller_migration, a_new_follower_of_an_unfinished_upgrade_ends) {
    struct world *w = old_cluster();
    int follower = (world_leader(w)->index + 1) % 3;
    world_kill(w, follower);
    start_at(w, follower, RELEASE_LEVEL);
    world_run(w, 2 * USEC_S);
    cr_expect_not_null(strstr(w->hosts[follower].failure, TEXT_OLDEST_ADVICE));
    cr_expect_eq(metadata_level(world_leader(w)->core.metadata), OLD);
    world_free(w);
}

Test(controller_migration, a_new_majority_does_not_finish_the_upgrade_of_a_running_node) {
    struct world *w = old_cluster();
    stop_all(w);
    start_at(w, 0, RELEASE_LEVEL);
    start_at(w, 1, RELEASE_LEVEL);
    start_at(w, 2, LEVEL_OLDEST);
    world_run(w, 5 * USEC_S);
    cr_expect_not_null(strstr(w->hosts[0].failure, "node n3 runs " TEXT_OLDEST_RELEASE));
    for (int i = 0; i < 2; i++)
        cr_expect_eq(metadata_level(w->hosts[i].core.metadata), OLD, "n%d", i + 1);
    world_free(w);
}

Test(controller_migration, a_node_that_missed_the_end_of_the_last_upgrade_catches_up) {
    struct world *w = old_cluster();
    stop_all(w);
    start_at(w, 0, LEVEL_OLDEST);
    start_at(w, 1, LEVEL_OLDEST);
    world_run(w, 5 * USEC_S);
    start_at(w, 2, RELEASE_LEVEL);
    world_run(w, 2 * USEC_S);
    cr_expect_str_empty(w->hosts[2].failure);
    cr_expect_eq(metadata_level(w->hosts[2].core.metadata), LEVEL_OLDEST);
    world_free(w);
}

Test(controller_migration, a_node_below_the_oldest_level_keeps_the_data_from_rising) {
    struct world *w = old_cluster();
    stop_all(w);
    for (int i = 0; i < 2; i++) {
        start_at(w, i, RELEASE_LEVEL);
        forming_met_oldest(&w->hosts[i].core, "n3");
    }
    world_run(w, 5 * USEC_S);
    for (int i = 0; i < 2; i++) {
        cr_expect_not_null(strstr(w->hosts[i].failure, "node n3 runs a release before"), "n%d", i + 1);
        cr_expect_eq(metadata_level(w->hosts[i].core.metadata), OLD, "n%d", i + 1);
    }
    world_free(w);
}

Test(controller_migration, such_a_node_does_not_end_one_that_has_only_missed_the_migration) {
    struct world *w = old_cluster();
    stop_all(w);
    start_at(w, 0, RELEASE_LEVEL);
    start_at(w, 1, RELEASE_LEVEL);
    world_run(w, 5 * USEC_S);
    world_kill(w, 0);
    world_kill(w, 1);
    start_at(w, 2, RELEASE_LEVEL);
    cr_assert_eq(metadata_level(w->hosts[2].core.metadata), OLD);
    forming_met_oldest(&w->hosts[2].core, "n4");
    start_at(w, 0, RELEASE_LEVEL);
    world_run(w, 5 * USEC_S);
    cr_expect_str_empty(w->hosts[2].failure);
    cr_expect_eq(metadata_level(w->hosts[2].core.metadata), LEVEL_OLDEST);
    world_free(w);
}
