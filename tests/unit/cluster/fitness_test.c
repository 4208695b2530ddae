// SPDX-License-Identifier: Apache-2.0
/* The table of cluster/liveness/fitness.h: each cell, the source of each condition, and the choices that
 * follow. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "base/xalloc.h"
#include "cluster/liveness/faults.h"
#include "control_story.h"
#include "fixture.h"

#define IS(name) CONDITION_##name

/* ---- cells ---- */

enum {
    ABSENT = IS(DOWN) | IS(SUSPECT),
    NO_WRITES = IS(STALLED) | IS(FOLDER_GONE),
    TROUBLED = IS(FAILED) | IS(ANY_WAITS) | IS(ANY_STOPPED) | IS(NODE_SICK) | NO_WRITES,
    IDLE_COPY = IS(COPY_IN_REPAIR) | IS(COPY_NO_DISK) | IS(COPY_NO_MEMORY) | IS(COPY_STOPPED)
};

static const struct {
    conditions_t barred, avoided, last;
} expected[DUTIES] = {
    [FIT_TO_LEAD] = {.barred = ABSENT | IS(LEAVING),
                     .avoided = TROUBLED | IS(FULL) | IDLE_COPY | IS(COPY_FLAWED) | IS(COPY_READS),
                     .last = IS(COPY_CRASHED)},
    [FIT_TO_STAY] = {.barred = IS(LEAVING) | IS(COPY_CRASHED)},
    [FIT_TO_RECEIVE] = {.barred = IS(NODE_DOWN) | IS(NODE_SUSPECT) | IS(NODE_DRAINED),
                        .avoided = TROUBLED,
                        .last = IS(FULL)},
    [FIT_TO_COMMIT] = {.barred = ABSENT | NO_WRITES | IDLE_COPY},
    [FIT_TO_COVER] = {.barred = ABSENT | NO_WRITES | IS(NODE_WAITS) | IS(NODE_BEHIND) | IS(COPY_FLAWED) |
                                IS(COPY_STOPPED) | IS(COPY_READS)},
    [FIT_TO_RELIEVE] = {.barred = IS(DOWN) | NO_WRITES | IS(NODE_DOWN) | IS(NODE_DRAINED)},
    [FIT_TO_REMAIN] = {.barred = IS(DOWN) | IS(COPY_NO_MEMORY) | IS(COPY_STOPPED)}};

static const char *const names[] = {
#define X(name, ...) #name,
    MEMBER_CONDITIONS(X)
#undef X
};
enum { ROWS = sizeof names / sizeof *names };

static bool answers_as_expected(enum duty duty, conditions_t conditions) {
    struct fitness fitness = fitness_for(duty, conditions);
    enum fitness_choice choice = CHOICE_FIRST;
    if (conditions & expected[duty].avoided)
        choice = CHOICE_AVOIDED;
    if (conditions & expected[duty].last)
        choice = CHOICE_LAST;
    return fitness.choice == choice && fitness.allowed == !(conditions & expected[duty].barred);
}

Test(fitness, each_cell_counts_alone_and_beside_any_other) {
    for (enum duty duty = 0; duty < DUTIES; duty++) {
        cr_expect(answers_as_expected(duty, 0));
        for (unsigned a = 0; a < ROWS; a++)
            for (unsigned b = a; b < ROWS; b++)
                cr_assert(answers_as_expected(duty, 1U << a | 1U << b), "duty %d: %s, %s", duty, names[a],
                          names[b]);
    }
}

/* The compiler would fill a short row with YES. */
Test(fitness, each_row_has_a_cell_for_each_duty) {
    enum { YES, AVOID, LAST, NO };
#define X(name, ...) cr_expect_eq(sizeof((char[]){__VA_ARGS__}), DUTIES, #name);
    MEMBER_CONDITIONS(X)
#undef X
}

/* ---- sources ---- */

/* Partition 1 is on n1, n2 and n3, and n1 leads. The tests afflict n2, which would be the next leader. */
static struct story *three_replicas(void) {
    struct story *s = story_new(4, 1);
    create_on_first_nodes(s, 3);
    return s;
}

/* Both sets are exact. Partition 2 does not exist, so it has none of the copy's conditions. */
static void expect_conditions(struct story *s, conditions_t of_shard, conditions_t of_copy) {
    usec_t now = world_now(s->world);
    cr_expect_eq(control_conditions(s->control, shard_of(2, 0), 1, now), of_shard | of_copy);
    cr_expect_eq(control_conditions(s->control, shard_of(2, 0), 2, now), of_shard);
    cr_expect_eq(control_node_conditions(s->control, metadata_node(s->m, 2), now) & ~IS(NODE_WAITS),
                 of_shard);
    cr_expect_eq(control_conditions(s->control, shard_of(3, 0), 1, now), 0);
}

static void reports(struct story *s, enum control_report_kind kind, uint64_t partition) {
    report(s, (struct control_report){
                  .kind = kind, .partition = partition, .from = shard_of(2, 0), .epoch = 1, .crashes = 1});
    world_run(s->world, MS(2));
}

static struct shard_usage *usage_of_n2(struct story *s) {
    return usage_shard(control_usage(s->control), shard_of(2, 0));
}

static void set_fault(struct story *s, struct copy_fault fault) {
    struct copy_fault *faults = xmalloc(sizeof *faults);
    *faults = fault;
    faults->partition = 1;
    faults_set(control_usage(s->control), shard_of(2, 0), faults, 1);
}

static void set_wait(struct story *s, unsigned node, struct copy_wait wait) {
    struct copy_wait *waits = xmalloc(sizeof *waits);
    *waits = wait;
    waits->partition = 1;
    usage_set_waits(control_usage(s->control), shard_of(node, 0), waits, 1);
}

static void drain(struct story *s, unsigned node) {
    struct command command = {.type = COMMAND_NODE_STATE, .node_state = {.state = NODE_DRAINING}};
    snprintf(command.node_state.name, sizeof command.node_state.name, "n%u", node);
    propose_command(s, &command);
    world_run(s->world, MS(2));
}

STORY(fitness, silence_makes_a_member_suspect_and_then_down, three_replicas()) {
    expect_conditions(s, 0, 0);
    kill_node(s, 2, false);
    world_run(s->world, MS(700));
    expect_conditions(s, IS(SUSPECT) | IS(NODE_SUSPECT), 0);
    world_run(s->world, MS(300));
    expect_conditions(s, IS(DOWN) | IS(NODE_DOWN), 0);
}

STORY(fitness, a_replaced_disk_is_down, three_replicas()) {
    wipe_node(s, 2);
    world_run(s->world, MS(2));
    cr_expect_eq(control_conditions(s->control, shard_of(2, 0), 1, world_now(s->world)), IS(DOWN));
}

STORY(fitness, reports_of_a_shard_expire, three_replicas()) {
    reports(s, CONTROL_LEAVING, 0);
    expect_conditions(s, IS(LEAVING), 0);
    world_run(s->world, CONTROL_LEAVING_US);
    reports(s, CONTROL_DISK_STALLED, 0);
    expect_conditions(s, IS(STALLED) | IS(FAILED), 0);
    world_run(s->world, CONTROL_STALL_US);
    expect_conditions(s, IS(FAILED), 0);
    world_run(s->world, 60 * USEC_S);
    expect_conditions(s, 0, 0);
}

STORY(fitness, a_disk_is_full_or_has_lost_its_folder, three_replicas()) {
    usage_of_n2(s)->disk_full = true;
    expect_conditions(s, IS(FULL), 0);
    usage_of_n2(s)->folder_gone = true;
    expect_conditions(s, IS(FULL) | IS(FOLDER_GONE), 0);
}

STORY(fitness, a_node_is_sick_or_drained, three_replicas()) {
    control_set_sick(s->control, 2);
    expect_conditions(s, IS(NODE_SICK), 0);
    control_set_sick(s->control, 0);
    drain(s, 2);
    expect_conditions(s, IS(NODE_DRAINED), 0);
}

STORY(fitness, a_copy_waits_for_room, three_replicas()) {
    set_wait(s, 2, (struct copy_wait){.lacks_bytes = 1});
    expect_conditions(s, IS(ANY_WAITS), IS(COPY_NO_DISK));
    set_wait(s, 2, (struct copy_wait){.is_optional = true});
    expect_conditions(s, 0, IS(COPY_NO_MEMORY));
    set_wait(s, 4, (struct copy_wait){.is_optional = true});
    usec_t now = world_now(s->world);
    cr_expect_eq(control_node_conditions(s->control, metadata_node(s->m, 2), now), IS(NODE_WAITS));
    cr_expect_eq(control_node_conditions(s->control, metadata_node(s->m, 4), now), 0, "n4 has no vote");
}

STORY(fitness, a_copy_has_faults, three_replicas()) {
    set_fault(s, (struct copy_fault){.damaged = true});
    expect_conditions(s, 0, IS(COPY_FLAWED));
    set_fault(s, (struct copy_fault){.has_holes = true});
    expect_conditions(s, 0, 0);
    set_fault(s, (struct copy_fault){.has_holes = true, .holes_last = true});
    expect_conditions(s, 0, IS(COPY_FLAWED));
    set_fault(s, (struct copy_fault){.stopped = true});
    expect_conditions(s, IS(ANY_STOPPED), IS(COPY_STOPPED));
    set_fault(s, (struct copy_fault){.reads = true});
    expect_conditions(s, 0, IS(COPY_READS));
}

STORY(fitness, a_copy_reports_damage_and_crashes, three_replicas()) {
    reports(s, CONTROL_DAMAGED, 1);
    expect_conditions(s, 0, IS(COPY_IN_REPAIR));
    reports(s, CONTROL_MENDED, 1);
    reports(s, CONTROL_CRASHED, 1);
    expect_conditions(s, 0, IS(COPY_CRASHED));
}

/* ---- choices ---- */

static member_t successor(struct story *s) {
    struct control_effects fx = {0};
    control_vacate(s->control, shard_of(1, 0), world_now(s->world), &fx);
    control_call_end(s, &fx);
    world_run(s->world, MS(20));
    return record(s, 1)->leader;
}

STORY(fitness, the_first_of_equal_replicas_takes_over, three_replicas()) {
    cr_expect_eq(successor(s), shard_of(2, 0));
}

STORY(fitness, a_move_avoids_a_node_that_the_partition_has_crashed, three_replicas()) {
    reports(s, CONTROL_CRASHED, 1);
    cr_expect_eq(successor(s), shard_of(3, 0));
}

STORY(fitness, a_move_avoids_a_lost_folder, three_replicas()) {
    usage_of_n2(s)->folder_gone = true;
    cr_expect_eq(successor(s), shard_of(3, 0));
}

STORY(fitness, a_move_avoids_a_damaged_copy, three_replicas()) {
    reports(s, CONTROL_DAMAGED, 1);
    cr_expect_eq(successor(s), shard_of(3, 0));
}

STORY(fitness, a_poor_choice_leads_if_there_is_no_other, three_replicas()) {
    reports(s, CONTROL_CRASHED, 1);
    set_fault(s, (struct copy_fault){.holes_last = true});
    kill_node(s, 3, true);
    cr_expect_eq(successor(s), shard_of(2, 0));
}

STORY(fitness, a_drain_moves_no_leader_to_a_shard_that_is_about_to_stop, three_replicas()) {
    drain(s, 1);
    for (int i = 0; i < 2000; i++)
        reports(s, CONTROL_LEAVING, 0);
    cr_expect_eq(s->oracle[1].leader_of[2], shard_of(3, 0));
}

STORY(fitness, a_move_avoids_a_copy_that_reads, three_replicas()) {
    set_fault(s, (struct copy_fault){.reads = true});
    cr_expect_eq(successor(s), shard_of(3, 0));
}

STORY(fitness, a_failover_avoids_a_copy_that_reads_but_needs_its_vote, three_replicas()) {
    set_fault(s, (struct copy_fault){.reads = true});
    kill_node(s, 1, true);
    world_run(s->world, MS(100));
    cr_expect_eq(record(s, 1)->leader, shard_of(3, 0));
}

STORY(fitness, a_copy_that_reads_leads_if_there_is_no_other, three_replicas()) {
    set_fault(s, (struct copy_fault){.reads = true});
    kill_node(s, 3, true);
    cr_expect_eq(successor(s), shard_of(2, 0));
}

STORY(fitness, a_drain_moves_no_leader_to_a_copy_until_it_has_read, three_replicas()) {
    set_fault(s, (struct copy_fault){.reads = true});
    drain(s, 1);
    world_run(s->world, 5 * USEC_S);
    cr_expect_neq(record(s, 1)->leader, shard_of(2, 0));
    set_fault(s, (struct copy_fault){0});
    world_run(s->world, 10 * USEC_S);
    cr_expect_not(metadata_node_holds(s->m, metadata_node(s->m, 1)));
}

STORY(fitness, leaders_return_to_a_node_as_its_copies_have_read, story_new(3, 4)) {
    enum { PARTITIONS = 12 };
    create_many(s, PARTITIONS);
    kill_node(s, 2, true);
    world_run(s->world, USEC_S);
    start_node(s, 2);
    for (size_t reading = PARTITIONS, done = 0; done <= 4; done += 2, reading -= 2) {
        struct copy_fault *faults = xcalloc(reading, sizeof *faults);
        for (size_t i = 0; i < reading; i++)
            faults[i] = (struct copy_fault){.partition = i + 1, .reads = true};
        faults_set(control_usage(s->control), shard_of(2, 0), faults, reading);
        world_run(s->world, 20 * USEC_S);
        cr_expect(leaders_on(s, 2) <= done && (leaders_on(s, 2) || !done), "%u of %zu", leaders_on(s, 2),
                  done);
    }
}

/* ---- a leader that never becomes active ---- */

static void leader_reports_for(struct story *s, enum control_report_kind kind, usec_t span) {
    for (usec_t waited = 0; waited < span && record(s, 1)->leader == shard_of(1, 0); waited += MS(200)) {
        report(s, (struct control_report){
                      .kind = kind, .partition = 1, .from = shard_of(1, 0), .epoch = record(s, 1)->epoch});
        world_run(s->world, MS(200));
    }
}

STORY(fitness, a_waiting_copy_bars_a_hand_over_only_until_the_leader_is_overdue, three_replicas()) {
    set_wait(s, 2, (struct copy_wait){.lacks_bytes = 1});
    leader_reports_for(s, CONTROL_NO_COMMIT, MS(30000));
    cr_assert_eq(record(s, 1)->epoch, 1, "an active leader stays");
    for (unsigned node = 2; node <= 3; node++)
        world_cut(s->world, shard_of(1, 0), shard_of(node, 0), true);
    leader_reports_for(s, CONTROL_CANNOT, MS(200));
    leader_reports_for(s, CONTROL_NO_COMMIT, MS(400));
    cr_assert_eq(record(s, 1)->leader, shard_of(1, 0), "a new leader gets its time");
    leader_reports_for(s, CONTROL_NO_COMMIT, MS(30000));
    cr_assert_neq(record(s, 1)->leader, shard_of(1, 0));
    expect_commit(s);
}
