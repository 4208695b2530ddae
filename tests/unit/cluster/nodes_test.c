// SPDX-License-Identifier: Apache-2.0
/* Administration: nodes are drained and removed, and mailboxes get another number of replicas. Each also
 * with a change of the leading controller in the middle. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "cluster/control/operation.h"
#include "control_story.h"
#include "fixture.h"

static struct operation operation(const struct story *s, uint64_t id) {
    struct replica_set voters = {.count = 1, .members = {controller_of(1)}};
    struct operation_view view = {.m = s->m, .d = s->d, .voters = &voters, .leader = controller_of(1)};
    struct operation o;
    cr_assert(operation_find(&view, id, &o));
    return o;
}

static enum err set_state(struct story *s, unsigned node, enum node_state state, struct err_detail *detail) {
    struct command c = {.type = COMMAND_NODE_STATE, .node_state = {.state = state}};
    snprintf(c.node_state.name, sizeof c.node_state.name, "n%u", node);
    enum err err = control_prepare(s->control, &c, detail);
    if (err == ERR_OK)
        propose_command(s, &c);
    return err;
}

static const struct metadata_node *node(const struct story *s, unsigned n) {
    return metadata_node(s->m, n);
}

static void remove_node(unsigned nodes, bool dead, usec_t new_controller_after) {
    struct story *s = story_new(nodes, 21);
    create_many(s, 12);
    for (int i = 0; i < 5; i++)
        publish_all(s);
    world_run(s->world, MS(20));
    if (dead)
        kill_node(s, 2, true);
    cr_assert_eq(set_state(s, 2, NODE_LEAVING, NULL), ERR_OK);
    world_run(s->world, new_controller_after);
    uint64_t id = node(s, 2)->operation;
    cr_expect_eq(operation(s, id).state, OPERATION_RUNNING, "%s", operation(s, id).text);
    lead_metadata(s);
    world_run(s->world, 40 * USEC_S);
    cr_expect_eq(node(s, 2)->state, NODE_LEFT);
    cr_expect_eq(node(s, 2)->operation, id);
    cr_expect_eq(operation(s, id).state, OPERATION_DONE, "%s", operation(s, id).text);
    cr_expect_eq(replicas_on(s, 2), 0);
    cr_expect_eq(metadata_drops_count(s->m), 0);
    expect_all_led(s, "without the node");
    story_free(s);
}

Test(nodes, a_node_is_removed_after_its_replicas_have_moved) {
    for (usec_t after = MS(1); after < MS(3000); after = after * 3)
        remove_node(4, false, after);
    remove_node(3, false, MS(500));
}

Test(nodes, a_dead_node_is_removed) {
    remove_node(4, true, MS(700));
    remove_node(3, true, MS(700));
}

STORY(nodes, a_drained_node_has_no_replicas_until_it_is_resumed, story_new(3, 22)) {
    create_many(s, 12);
    create(s, "single", 4, 1);
    cr_assert_eq(set_state(s, 3, NODE_DRAINING, NULL), ERR_OK);
    world_run(s->world, 30 * USEC_S);
    uint64_t id = node(s, 3)->operation;
    cr_expect_eq(replicas_on(s, 3) + leaders_on(s, 3), 0);
    cr_expect_eq(operation(s, id).state, OPERATION_DONE, "%s", operation(s, id).text);
    cr_expect_eq(set_state(s, 3, NODE_DRAINING, NULL), ERR_OK);
    world_run(s->world, MS(10));
    cr_expect_eq(node(s, 3)->operation, id, "a repeated request must return the same operation");
    cr_expect_eq(set_state(s, 3, NODE_ALIVE, NULL), ERR_OK);
    world_run(s->world, 60 * USEC_S);
    cr_expect_eq(operation(s, id).state, OPERATION_FAILED);
    cr_expect_geq(replicas_on(s, 3), 12);
    expect_all_led(s, "with all nodes");
}

/* The old leader is no longer a member, and must stop leading before the partition is idle. */
STORY(nodes, a_single_replica_leaves_a_drained_node_at_once, story_new(3, 26)) {
    create(s, "single", 1, 1);
    publish_all(s);
    world_run(s->world, CONTROL_SETTLE_US); /* a new controller does not balance before */
    unsigned n = metadata_node_of(s->m, record(s, 1)->leader, &(int){0})->id;
    cr_assert_eq(set_state(s, n, NODE_DRAINING, NULL), ERR_OK);
    world_run(s->world, 2 * CONTROL_PLAN_US);
    cr_expect_eq(replicas_on(s, n) + leaders_on(s, n), 0);
    expect_all_led(s, "on the other node");
}

STORY(nodes, removals_that_would_lose_a_majority_are_refused, story_new(3, 23)) {
    struct err_detail detail = {0};
    create_many(s, 3);
    kill_node(s, 1, true);
    world_run(s->world, MS(100));
    cr_expect_eq(set_state(s, 2, NODE_DRAINING, &detail), ERR_UNSAFE);
    cr_expect_not_null(strstr(detail.text, "would leave 3 partitions without a majority"), "%s", detail.text);
    cr_expect_eq(set_state(s, 1, NODE_LEAVING, &detail), ERR_OK, "the dead node can be removed: %s",
                 detail.text);
    kill_node(s, 2, true);
    world_run(s->world, MS(100));
    cr_expect_eq(set_state(s, 2, NODE_LEAVING, &detail), ERR_UNSAFE);
    cr_expect_not_null(strstr(detail.text, "no majority"), "%s", detail.text);
}

STORY(nodes, the_last_node_cannot_be_drained, story_new(2, 24)) {
    create_many(s, 2);
    cr_expect_eq(set_state(s, 1, NODE_DRAINING, NULL), ERR_OK);
    cr_expect_eq(set_state(s, 2, NODE_DRAINING, NULL), ERR_OK, "not yet committed");
    world_run(s->world, 20 * USEC_S);
    cr_expect_eq(node(s, 1)->state, NODE_DRAINING);
    cr_expect_eq(node(s, 2)->state, NODE_ALIVE);
    expect_all_led(s, "on the last node");
}

/* ---- mailboxes ---- */

static void resize(struct story *s, const char *name, uint32_t replicas) {
    struct command c = {.type = COMMAND_MAILBOX_UPDATE, .mailbox_update = {.fields = SETTINGS_REPLICAS}};
    strcpy(c.mailbox_update.name, name);
    c.mailbox_update.settings = metadata_mailbox_named(s->m, name)->settings;
    c.mailbox_update.settings.replicas = replicas;
    propose_command(s, &c);
    world_run(s->world, MS(5));
    uint64_t id = metadata_mailbox_named(s->m, name)->operation;
    cr_expect_eq(operation(s, id).state, OPERATION_RUNNING, "%s", operation(s, id).text);
    world_run(s->world, MS(600));
    lead_metadata(s);
    world_run(s->world, 40 * USEC_S);
    cr_expect_eq(operation(s, id).state, OPERATION_DONE, "%s", operation(s, id).text);
    for (uint64_t p = 1; p <= metadata_partitions_count(s->m); p++)
        cr_expect_eq(record(s, p)->current.count, replicas);
    cr_expect_eq(metadata_drops_count(s->m), 0, "removed replicas must be deleted");
    expect_all_led(s, "with another number of replicas");
}

STORY(nodes, the_number_of_replicas_can_be_changed, story_new(5, 25)) {
    create(s, "orders", 6, 1);
    for (int i = 0; i < 5; i++)
        publish_all(s);
    resize(s, "orders", 3);
    publish_all(s);
    resize(s, "orders", 5);
    publish_all(s);
    resize(s, "orders", 1);
    cr_expect_geq(s->oracle[1].furthest, 7);
}
