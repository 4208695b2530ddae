// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "base/xalloc.h"
#include "cluster/placement/placement.h"
#include "fixture.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct metadata, m, metadata_free, suite, name, open)

enum { SHARDS = 2 };

static struct placement_view view_of(const struct metadata *m, uint32_t dead, bool lost) {
    struct placement_view v = {.seed = 7, .count = metadata_nodes_count(m)};
    v.nodes = xcalloc(v.count, sizeof *v.nodes);
    for (size_t i = 0; i < v.count; i++) {
        const struct metadata_node *n = metadata_node_at(m, i);
        v.nodes[i].id = n->id;
        v.nodes[i].usable = n->id != dead && n->state == NODE_ALIVE;
        v.nodes[i].lost = (n->id == dead && lost) || n->state != NODE_ALIVE;
        v.nodes[i].dead = n->id == dead;
        v.nodes[i].stays = n->state == NODE_ALIVE;
        v.nodes[i].shards_count = n->info.shards_count;
        strcpy(v.nodes[i].zone, n->info.zone);
        for (uint32_t s = 0; s < n->info.shards_count; s++) {
            v.nodes[i].shards[s] = n->info.shards[s];
            v.nodes[i].shard_up[s] = n->id != dead;
        }
    }
    placement_view_fill(&v, m);
    return v;
}

static struct metadata *cluster_of(unsigned nodes, unsigned mailboxes, uint32_t replicas) {
    struct metadata *m = metadata_new();
    fixture_form(m, nodes, SHARDS);
    struct placement_view v = view_of(m, 0, false);
    for (unsigned i = 0; i < mailboxes; i++) {
        struct placing p;
        char name[16];
        snprintf(name, sizeof name, "m%u", i);
        cr_assert_eq(placement_new(&v, 1, replicas, &p), ERR_OK);
        cr_assert_eq(fixture_create(m, name, NULL, &p, 1).code, ERR_OK);
    }
    free(v.nodes);
    return m;
}

struct counts {
    uint32_t leaders_min, leaders_max, replicas_min, replicas_max;
};

static struct counts counts_of(const struct metadata *m, uint32_t without) {
    struct placement_view v = view_of(m, without, false);
    struct counts c = {UINT32_MAX, 0, UINT32_MAX, 0};
    for (size_t i = 0; i < v.count; i++) {
        const struct placement_node *n = &v.nodes[i];
        if (!n->usable)
            continue;
        c.leaders_min = n->leaders < c.leaders_min ? n->leaders : c.leaders_min;
        c.leaders_max = n->leaders > c.leaders_max ? n->leaders : c.leaders_max;
        c.replicas_min = n->replicas < c.replicas_min ? n->replicas : c.replicas_min;
        c.replicas_max = n->replicas > c.replicas_max ? n->replicas : c.replicas_max;
    }
    free(v.nodes);
    return c;
}

static bool may_all(void *ctx, const struct metadata_partition *p) {
    return true;
}

/* Applies a step as if it had succeeded. */
static void apply_step(struct metadata *m, const struct placement_step *s) {
    const struct metadata_partition *p = metadata_partition(m, s->partition);
    struct record_change c = {
        .partition = p->id, .base_version = p->record.version, .record = p->record, .lossy = true};
    c.record.epoch++;
    if (s->type == PLACEMENT_LEAD) {
        cr_assert(replica_set_has(&p->record.current, s->to));
        c.record.leader = s->to;
    } else {
        c.record.current = s->set;
        if (!replica_set_has(&s->set, c.record.leader))
            c.record.leader = s->set.members[0];
    }
    struct command command = {.type = COMMAND_RECORDS, .records = {.count = 1, .changes = &c}};
    cr_assert_eq(fixture_apply(m, &command, NULL).code, ERR_OK);
}

/* Applies plans until there are no more steps. Returns the number of steps. */
static unsigned apply_plans(struct metadata *m, uint32_t dead, bool lost) {
    unsigned applied = 0;
    for (int round = 0; round < 1000; round++) {
        struct placement_view v = view_of(m, dead, lost);
        struct placement_step steps[8];
        size_t n = placement_plan(&v, m, may_all, NULL, steps, 8);
        free(v.nodes);
        if (n == 0)
            return applied;
        for (size_t i = 0; i < n; i++)
            apply_step(m, &steps[i]);
        applied += (unsigned)n;
    }
    cr_assert_fail("the plan never ends");
    return applied;
}

static void expect_sets_sound(const struct metadata *m, uint32_t size) {
    for (const struct metadata_partition *p = metadata_partition_next(m, 0); p;
         p = metadata_partition_next(m, p->id)) {
        uint32_t nodes[REPLICA_SET_MAX];
        cr_assert_eq(p->record.current.count, size);
        for (uint32_t i = 0; i < size; i++) {
            nodes[i] = metadata_node_of(m, p->record.current.members[i], &(int){0})->id;
            for (uint32_t j = 0; j < i; j++)
                cr_assert_neq(nodes[i], nodes[j], "two replicas on one node");
        }
    }
}

STORY(placement, sixty_mailboxes_are_spread_evenly_over_three_nodes, cluster_of(3, 60, 3)) {
    struct counts c = counts_of(m, 0);
    cr_expect_eq(c.leaders_min, 20);
    cr_expect_eq(c.leaders_max, 20);
    cr_expect_eq(c.replicas_min, 60);
    expect_sets_sound(m, 3);
    cr_expect_eq(apply_plans(m, 0, false), 0, "the cluster is balanced already");
}

STORY(placement, replicas_are_spread_evenly_over_nodes_and_shards, cluster_of(5, 50, 3)) {
    struct counts c = counts_of(m, 0);
    cr_expect_leq(c.leaders_max - c.leaders_min, placement_slack(50, 5));
    cr_expect_leq(c.replicas_max - c.replicas_min, placement_slack(150, 5));
    struct placement_view v = view_of(m, 0, false);
    for (size_t i = 0; i < v.count; i++)
        cr_expect_leq(abs((int)v.nodes[i].shard_replicas[0] - (int)v.nodes[i].shard_replicas[1]), 1);
    free(v.nodes);
}

/* Each partition of the dead node gets a new leader, on the node that leads the fewest partitions. */
static void fail_over(struct metadata *m, uint32_t dead) {
    struct placement_view v = view_of(m, dead, false);
    for (const struct metadata_partition *p = metadata_partition_next(m, 0); p;
         p = metadata_partition_next(m, p->id)) {
        if (metadata_node_of(m, p->record.leader, &(int){0})->id != dead)
            continue;
        struct placement_step s = {.type = PLACEMENT_LEAD, .partition = p->id};
        uint32_t least = UINT32_MAX;
        for (uint32_t i = 0; i < p->record.current.count; i++) {
            uint32_t id = metadata_node_of(m, p->record.current.members[i], &(int){0})->id;
            if (id != dead && v.nodes[id - 1].leaders < least) {
                least = v.nodes[id - 1].leaders;
                s.to = p->record.current.members[i];
            }
        }
        placement_count_leader(&v, m, s.to, 1);
        apply_step(m, &s);
    }
    free(v.nodes);
}

STORY(placement, a_node_that_returns_gets_its_share_of_leaders_back, cluster_of(3, 60, 3)) {
    fail_over(m, 1);
    cr_expect_eq(apply_plans(m, 1, false), 0,
                 "both nodes lead thirty, and no replica is rebuilt in the grace period");
    unsigned moves = apply_plans(m, 0, false);
    struct counts c = counts_of(m, 0);
    cr_expect_leq(c.leaders_max - c.leaders_min, placement_slack(60, 3));
    cr_expect_leq(moves, 20, "more than its share: %u", moves);
    cr_expect_geq(moves, 18);
    expect_sets_sound(m, 3);
}

STORY(placement, with_three_nodes_a_dead_one_cannot_be_replaced_and_no_set_shrinks, cluster_of(3, 10, 3)) {
    fail_over(m, 2);
    cr_expect_eq(apply_plans(m, 2, true), 0);
    expect_sets_sound(m, 3);
}

STORY(placement, a_smaller_set_keeps_a_draining_replica_rather_than_a_dead_one, cluster_of(3, 0, 3)) {
    struct placing p = fixture_placing(3, (unsigned[]){1, 2, 3});
    struct mailbox_settings settings;
    settings_default(&settings);
    settings.replicas = 2;
    cr_assert_eq(fixture_create(m, "jobs", &settings, &p, 1).code, ERR_OK);
    struct placement_view v = view_of(m, 3, false);
    v.nodes[1].usable = v.nodes[1].stays = false;
    v.nodes[1].lost = true;
    struct placement_step step;
    cr_assert_eq(placement_plan(&v, m, may_all, NULL, &step, 1), 1);
    cr_expect_eq(step.set.count, 2);
    cr_expect_not(replica_set_has(&step.set, shard_of(3, 0)));
    free(v.nodes);
}

STORY(placement, replicas_of_a_dead_node_are_rebuilt_evenly_on_the_others, cluster_of(5, 50, 3)) {
    struct counts before = counts_of(m, 0);
    fail_over(m, 3);
    unsigned steps = apply_plans(m, 3, true);
    struct counts c = counts_of(m, 3);
    cr_expect_leq(c.replicas_max - c.replicas_min, placement_slack(150, 4));
    cr_expect_leq(c.leaders_max - c.leaders_min, placement_slack(50, 4));
    cr_expect_leq(steps, before.replicas_max + 15, "one step for each lost replica, and some for leaders: %u",
                  steps);
    expect_sets_sound(m, 3);
}

STORY(placement, a_fourth_node_gets_its_share_with_few_moves, cluster_of(3, 60, 3)) {
    fixture_node_set(m, 4, SHARDS);
    unsigned steps = apply_plans(m, 0, false);
    struct counts c = counts_of(m, 0);
    cr_expect_leq(c.replicas_max - c.replicas_min, placement_slack(180, 4));
    cr_expect_leq(c.leaders_max - c.leaders_min, placement_slack(60, 4));
    cr_expect_leq(steps, 45 + 20, "45 replicas and 15 leaders are its share: %u", steps);
    expect_sets_sound(m, 3);
}

/* The number of replicas that one plan moves to the node for balance, while node 4 is lost. */
static unsigned balancing_moves(const struct metadata *m, uint32_t node) {
    struct placement_view v = view_of(m, 4, true);
    struct placement_step steps[PLACEMENT_STEPS_MAX];
    size_t count = placement_plan(&v, m, may_all, NULL, steps, PLACEMENT_STEPS_MAX);
    unsigned moves = 0;
    for (size_t i = 0; i < count; i++)
        if (steps[i].type == PLACEMENT_SET && steps[i].reason == PLACEMENT_COUNT)
            moves += metadata_node_of(m, steps[i].to, NULL)->id == node;
    free(v.nodes);
    return moves;
}

/* Nodes 1 to 3 have many partitions. Returns a further one, which has a replica on node 4. */
static uint64_t create_one_to_rebuild(struct metadata *m) {
    struct placing lost = fixture_placing(3, (unsigned[]){1, 2, 4}), whole[20];
    for (int i = 0; i < 20; i++)
        whole[i] = fixture_placing(3, (unsigned[]){1, 2, 3});
    cr_assert_eq(fixture_create(m, "whole", NULL, whole, 20).code, ERR_OK);
    return metadata_mailbox(m, fixture_create(m, "lost", NULL, &lost, 1).id)->partitions[0];
}

STORY(placement, balancing_leaves_a_new_node_to_the_rebuild_until_that_is_done, cluster_of(4, 0, 3)) {
    struct placement_step done = {.type = PLACEMENT_SET, .partition = create_one_to_rebuild(m)};
    fixture_node_set(m, 5, SHARDS);
    cr_expect_eq(balancing_moves(m, 5), 0, "in the plan that begins the rebuild");

    done.set = fixture_placing(3, (unsigned[]){1, 2, 5}).set;
    apply_step(m, &done);
    cr_expect_gt(balancing_moves(m, 5), 0);
}

STORY(placement, a_copy_under_way_keeps_balancing_off_its_own_node_alone, cluster_of(4, 0, 3)) {
    const struct metadata_partition *p = metadata_partition(m, create_one_to_rebuild(m));
    struct record_change c = {.partition = p->id, .base_version = p->record.version, .record = p->record};
    struct command command = {.type = COMMAND_RECORDS, .records = {.count = 1, .changes = &c}};
    fixture_node_set(m, 5, SHARDS);
    fixture_node_set(m, 6, SHARDS);
    c.record.epoch++;
    c.record.learners = fixture_placing(1, (unsigned[]){5}).set;
    cr_assert_eq(fixture_apply(m, &command, NULL).code, ERR_OK);
    cr_expect_eq(balancing_moves(m, 5), 0);
    cr_expect_gt(balancing_moves(m, 6), 0);
}

static unsigned node_of(const struct metadata *m, member_t member) {
    return metadata_node_of(m, member, &(int){0})->id;
}

STORY(placement, a_new_set_includes_a_dead_node_only_if_there_is_no_other, cluster_of(3, 0, 3)) {
    for (int lost = 0; lost < 2; lost++) {
        struct placement_view v = view_of(m, 2, lost);
        struct placing p[8];
        cr_assert_eq(placement_new(&v, 8, 3, p), ERR_OK);
        for (int i = 0; i < 8; i++) {
            cr_expect_eq(p[i].set.count, 3);
            cr_expect_neq(node_of(m, p[i].leader), 2, "the leader must be alive");
        }
        free(v.nodes);
    }
    fixture_node_set(m, 4, SHARDS);
    struct placement_view v = view_of(m, 2, false);
    struct placing p;
    cr_assert_eq(placement_new(&v, 1, 3, &p), ERR_OK);
    for (uint32_t i = 0; i < 3; i++)
        cr_expect_neq(node_of(m, p.set.members[i]), 2, "three other nodes are alive");
    free(v.nodes);
}

STORY(placement, a_single_replica_moves_only_when_its_node_is_drained, metadata_new()) {
    fixture_form(m, 1, SHARDS);
    struct placement_view v = view_of(m, 0, false);
    struct placing p[20];
    struct mailbox_settings single;
    settings_default(&single);
    single.replicas = 1;
    single.partitions = 20;
    cr_assert_eq(placement_new(&v, 20, 1, p), ERR_OK);
    cr_assert_eq(fixture_create(m, "orders", &single, p, 20).code, ERR_OK);
    free(v.nodes);
    fixture_node_set(m, 2, SHARDS);
    cr_expect_eq(apply_plans(m, 0, false), 0);
    struct command drain = {.type = COMMAND_NODE_STATE, .node_state = {.name = "n1", .state = NODE_DRAINING}};
    cr_assert_eq(fixture_apply(m, &drain, NULL).code, ERR_OK);
    apply_plans(m, 0, false);
    cr_expect_eq(counts_of(m, 1).replicas_min, 20, "an operator's drain moves all");
}

STORY(placement, replica_sets_grow_with_the_cluster, metadata_new()) {
    fixture_form(m, 1, SHARDS);
    const unsigned one[] = {1};
    struct placing p = fixture_placing(1, one);
    fixture_create(m, "orders", NULL, &p, 1);
    fixture_node_set(m, 2, SHARDS);
    apply_plans(m, 0, false);
    expect_sets_sound(m, 2);
    fixture_node_set(m, 3, SHARDS);
    apply_plans(m, 0, false);
    expect_sets_sound(m, 3);
}

STORY(placement, replicas_are_spread_over_zones, metadata_new()) {
    fixture_form(m, 6, 1);
    for (unsigned i = 1; i <= 6; i++) {
        struct command c = {.type = COMMAND_NODE_SET, .node = fixture_node(i, 1)};
        strcpy(c.node.zone, i <= 2 ? "a" : i <= 4 ? "b" : "c");
        fixture_apply(m, &c, NULL);
    }
    struct placement_view v = view_of(m, 0, false);
    for (int i = 0; i < 30; i++) {
        struct placing p;
        char zones[4] = "";
        placement_new(&v, 1, 3, &p);
        for (uint32_t k = 0; k < p.set.count; k++)
            zones[k] = metadata_node_of(m, p.set.members[k], &(int){0})->info.zone[0];
        cr_expect(strchr(zones, 'a') && strchr(zones, 'b') && strchr(zones, 'c'), "%s", zones);
    }
    free(v.nodes);
}

/* The plan ends after a limited number of steps, with an even distribution. */
Test(placement, random_clusters_become_balanced) {
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct rng r = {seed};
        unsigned nodes = 3 + (unsigned)rng_below(&r, 6), mailboxes = 1 + (unsigned)rng_below(&r, 80);
        struct metadata *m = cluster_of(nodes, mailboxes, 3);
        for (const struct metadata_partition *p = metadata_partition_next(m, 0); p;
             p = metadata_partition_next(m, p->id)) {
            struct placement_step s = {.type = PLACEMENT_LEAD, .partition = p->id};
            s.to = p->record.current.members[rng_below(&r, p->record.current.count)];
            apply_step(m, &s);
        }
        unsigned more = (unsigned)rng_below(&r, 3);
        for (unsigned i = 0; i < more; i++)
            fixture_node_set(m, nodes + i + 1, SHARDS);
        unsigned steps = apply_plans(m, 0, false);
        struct counts c = counts_of(m, 0);
        size_t all = nodes + more;
        cr_assert_leq(c.replicas_max - c.replicas_min, placement_slack(mailboxes * 3, all), "seed %llu",
                      (unsigned long long)seed);
        cr_assert_leq(c.leaders_max - c.leaders_min, placement_slack(mailboxes, all), "seed %llu",
                      (unsigned long long)seed);
        cr_assert_leq(steps, 4 * mailboxes + 8, "seed %llu", (unsigned long long)seed);
        metadata_free(m);
    }
}
