// SPDX-License-Identifier: Apache-2.0
/* Stories about appending, committing, sealing and leading. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "harness.h"

static const struct replica_options synced = {.synced = true};

static struct harness *three(void) {
    struct harness *h = harness_new(3, &synced);
    first_epoch(h, SET(1, 2, 3));
    return h;
}

STORY(replica, a_single_replica_commits_after_its_own_sync, harness_new(1, &synced)) {
    first_epoch(h, SET(1));
    cr_assert_eq(commit_of(h, 1), 1);
    node_of(h, 1)->manual_sync = true;
    cr_assert_eq(propose(h, 1, "a"), ERR_OK);
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 1, "nothing is committed before the sync");
    sync_node(h, 1);
    cr_assert_eq(commit_of(h, 1), 2);
    cr_assert_eq(replica_lease_until(node_of(h, 1)->r, h->now), USEC_NEVER);
}

/* Followers drop it if they have not heard of the partition yet. */
STORY(replica, the_first_append_of_a_new_log_is_repeated_early, harness_new(3, &synced)) {
    isolate(h, 1, true);
    first_epoch(h, SET(1, 2, 3));
    run_for(h, 5 * REPLICA_FIRST_RETRY_US);
    cr_assert_eq(commit_of(h, 1), 0);
    isolate(h, 1, false);
    run_for(h, 4 * REPLICA_FIRST_RETRY_US);
    cr_assert_eq(commit_of(h, 1), 1);
}

STORY(replica, two_of_three_replicas_are_enough_to_commit, three()) {
    isolate(h, 3, true);
    propose(h, 1, "a");
    propose(h, 1, "b");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 3);
    cr_assert_eq(last_of(h, 3), 1);
    isolate(h, 3, false);
    run_for(h, 3 * USEC_S);
    expect_agreement(h);
    cr_assert_eq(h->committed, 3);
}

STORY(replica, a_later_append_does_not_delay_the_reply_to_an_earlier_one, three()) {
    isolate(h, 3, true);
    node_of(h, 2)->manual_sync = true;
    propose(h, 1, "a");
    run_until_idle(h);
    uint64_t mark_of_a = replica_mark(node_of(h, 2)->r);
    propose(h, 1, "b");
    run_until_idle(h);
    sync_node_until(h, 2, mark_of_a);
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 2);
    sync_node(h, 2);
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 3);
}

STORY(replica, nothing_of_an_epoch_is_sent_before_its_record_is_synced, harness_new(3, &synced)) {
    struct replica_record record = {.version = 1, .epoch = 1, .leader = 1, .current = SET(1, 2, 3)};
    node_of(h, 1)->manual_sync = true;
    send_record(h, 1, &record);
    propose(h, 1, "a");
    run_until_idle(h);
    cr_assert_eq(h->messages_count, 0);
    cr_assert_eq(last_of(h, 2), 0);
    sync_node(h, 1);
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 2);
}

STORY(replica, data_is_sent_in_parallel_with_the_leaders_sync, three()) {
    node_of(h, 1)->manual_sync = true;
    propose(h, 1, "a");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 2, "two followers are a majority without the leader's disk");
}

STORY(replica, a_follower_answers_only_after_its_sync, three()) {
    isolate(h, 3, true);
    node_of(h, 2)->manual_sync = true;
    propose(h, 1, "a");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 1);
    sync_node(h, 2);
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 2);
}

STORY(replica, idle_partitions_send_nothing, three()) {
    propose(h, 1, "a");
    run_for(h, USEC_S);
    expect_agreement(h);
    for (size_t i = 0; i < 3; i++)
        h->nodes[i].effects_seen[REPLICA_SEND_APPEND] = 0;
    run_for(h, 60 * USEC_S);
    cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_SEND_APPEND], 0);
    cr_assert_eq(replica_deadline(node_of(h, 1)->r), USEC_NEVER);
}

STORY(replica, proposals_in_flight_are_pipelined, three()) {
    isolate(h, 3, true);
    for (int i = 0; i < 5; i++) {
        propose(h, 1, "x");
        pump(h, 1);
    }
    cr_assert_eq(h->messages_count, 5, "five appends are in flight before the first reply");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 6);
}

STORY(replica, duplicated_and_reordered_appends_are_harmless, three()) {
    isolate(h, 3, true);
    for (int i = 0; i < 4; i++) {
        propose(h, 1, "x");
        pump(h, 1);
    }
    deliver(h, 2, true);
    deliver(h, 3, false);
    deliver(h, 0, true);
    run_for(h, 3 * USEC_S);
    cr_assert_eq(commit_of(h, 1), 5);
    cr_assert_eq(commit_of(h, 2), 5);
}

/* An append that ends before the end of the follower's log does not contradict the rest of the log. */
STORY(replica, a_stale_append_does_not_truncate, three()) {
    isolate(h, 3, true);
    propose(h, 1, "a");
    pump(h, 1);
    size_t i = find_message(h, REPLICA_SEND_APPEND, 1, 2);
    deliver(h, i, true); /* a copy stays in flight */
    propose(h, 1, "b");
    pump(h, 1);
    deliver(h, h->messages_count - 1, false);
    cr_assert_eq(last_of(h, 2), 3);
    deliver(h, find_message(h, REPLICA_SEND_APPEND, 1, 2), false);
    cr_assert_eq(last_of(h, 2), 3);
}

/* Replica 2 has entries after the last index that the new leader's append covers. */
STORY(replica, a_follower_confirms_only_entries_that_the_append_covers, three()) {
    isolate(h, 3, true);
    h->cut[1][0] = true; /* the messages of 2 to 1 are lost */
    propose(h, 1, "a");
    propose(h, 1, "b");
    run_until_idle(h);
    cr_assert_eq(last_of(h, 2), 3);
    struct node *n = node_of(h, 2);
    struct replica_effects fx = {0};
    struct replica_append m = {.from = 3, .to = 2, .epoch = 2, .prev_index = 1, .prev_epoch = 1, .commit = 3};
    replica_on_append(n->r, &m, h->now, &fx);
    cr_assert_eq(fx.count, 1);
    cr_assert_eq(fx.items[0].type, REPLICA_PROMISE);
    replica_effects_clear(&fx);
    replica_stored(n->r, replica_mark(n->r), true, h->now, &fx);
    cr_assert_eq(fx.count, 1);
    cr_assert_eq(fx.items[0].append_reply.verified, 1);
    cr_assert_eq(commit_of(h, 2), 1);
    cr_assert_eq(last_of(h, 2), 3);
    replica_effects_free(&fx);
}

STORY(replica, a_conflicting_tail_is_truncated, three()) {
    struct replica_record record = node_of(h, 1)->record;
    isolate(h, 1, true);
    for (int i = 0; i < 6; i++)
        propose(h, 1, "lost");
    run_until_idle(h);
    cr_assert_eq(last_of(h, 1), 7);
    crash(h, 1, 99);
    cr_assert(reseal(h, &record, SET(2, 3)));
    propose(h, record.leader, "kept");
    run_until_idle(h);
    restart(h, 1);
    isolate(h, 1, false);
    send_record(h, 1, &record);
    run_for(h, 3 * USEC_S);
    expect_agreement(h);
    cr_assert_eq(h->committed, 3);
    cr_assert_eq(last_of(h, 1), 3);
    cr_assert_gt(node_of(h, 1)->effects_seen[REPLICA_TRUNCATE], 0);
}

/* Figure 8 of the Raft paper: an entry of an older epoch on a majority is not committed by counting, but
 * only with an entry of the leader's own epoch. */
STORY(replica, entries_of_older_epochs_are_not_committed_by_counting, harness_new(5, &synced)) {
    struct replica_record record = first_epoch(h, SET(1, 2, 3, 4, 5));
    char *big = xcalloc(1, REPLICA_APPEND_BYTES_MAX + 1); /* fills an append on its own */
    memset(big, 'a', REPLICA_APPEND_BYTES_MAX);
    isolate(h, 3, true), isolate(h, 4, true), isolate(h, 5, true);
    h->cut[1][0] = true;
    propose(h, 1, big); /* stored by 1 and 2 */
    run_until_idle(h);
    crash(h, 1, 99), crash(h, 2, 99);
    for (member_t m = 3; m <= 5; m++)
        isolate(h, m, false);
    isolate(h, 3, true), isolate(h, 4, true);
    cr_assert(reseal(h, &record, SET(5))); /* 5 leads, and its messages are lost */
    propose(h, 5, "b");
    run_until_idle(h);
    crash(h, 5, 99);
    restart(h, 1), restart(h, 2);
    isolate(h, 3, false), isolate(h, 2, false);
    isolate(h, 4, true), isolate(h, 5, true);
    h->cut[0][2] = true;
    cr_assert(reseal(h, &record, SET(1, 2, 3)));
    cr_assert_eq(record.leader, 1);
    h->cut[0][2] = false;
    run_for(h, 1);
    struct replica_effects fx = {0};
    replica_peer_up(node_of(h, 1)->r, 3, h->now, &fx);
    while (replica_match(node_of(h, 1)->r, 3) <
           2) { /* 3 has the old entry, but not the new epoch's first one */
        if (replica_dirty(node_of(h, 1)->r))
            pump(h, 1);
        read_node(h, 1); /* after the restart, the entry is only on the disk */
        size_t i = find_message(h, REPLICA_SEND_APPEND_REPLY, 3, 1);
        deliver(h, i != SIZE_MAX ? i : find_message(h, REPLICA_SEND_APPEND, 1, 3), false);
        sync_node(h, 3);
    }
    cr_assert_eq(replica_match(node_of(h, 1)->r, 2), 3);
    cr_assert_eq(replica_match(node_of(h, 1)->r, 3), 2);
    cr_assert_eq(commit_of(h, 1), 0, "three of five replicas have it, but it is not committed");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 3);
    free(big);
}

STORY(replica, a_seal_stops_the_leader_and_the_longest_log_leads, three()) {
    struct replica_record record = node_of(h, 1)->record;
    isolate(h, 3, true);
    propose(h, 1, "a");
    run_until_idle(h);
    isolate(h, 3, false);
    cr_assert(reseal(h, &record, SET(2, 3)));
    cr_assert_eq(record.leader, 2);
    cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_STOPPED], 1);
    run_for(h, 3 * USEC_S);
    expect_agreement(h);
    cr_assert_eq(h->committed, 3);
}

STORY(replica, a_seal_is_answered_after_all_earlier_data_is_synced, three()) {
    node_of(h, 1)->manual_sync = true;
    propose(h, 1, "a");
    h->seal_reply_count = 0;
    seal(h, 1, 5, 0);
    cr_assert_eq(h->seal_reply_count, 0);
    cr_assert_not(replica_leading(node_of(h, 1)->r), "it must stop leading before the sync");
    sync_node(h, 1);
    cr_assert_eq(h->seal_reply_count, 1);
    cr_assert(h->seal_reply[0].granted);
    cr_assert_eq(h->seal_reply[0].last_index, 2);
    seal(h, 1, 5, 0); /* a retry */
    cr_assert_eq(h->seal_reply_count, 2);
    cr_assert(h->seal_reply[1].granted);
}

STORY(replica, a_lower_seal_is_refused_and_reports_the_promise, three()) {
    seal(h, 2, 7, 0);
    run_until_idle(h);
    h->seal_reply_count = 0;
    seal(h, 2, 6, 0);
    cr_assert_eq(h->seal_reply_count, 1);
    cr_assert_not(h->seal_reply[0].granted);
    cr_assert_eq(h->seal_reply[0].promise, 7);
}

STORY(replica, a_promise_survives_a_crash, three()) {
    seal(h, 2, 7, 0);
    run_until_idle(h);
    crash(h, 2, 0);
    restart(h, 2);
    cr_assert_eq(replica_promise(node_of(h, 2)->r), 7);
}

/* One follower has a higher promise. The leader reports that and continues with the other follower. */
STORY(replica, a_leader_reports_a_higher_promise_and_continues_with_a_majority, three()) {
    seal(h, 2, 7, 0);
    propose(h, 1, "a");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), 2);
    cr_assert_eq(node_of(h, 1)->superseded, 7);
}

/* The controller may have failed, so that no other process knows of the seal. */
STORY(replica, a_sealed_leader_reports_it_if_no_successor_is_named, three()) {
    seal(h, 1, 7, 0);
    run_until_idle(h);
    cr_assert_not(replica_leading(node_of(h, 1)->r));
    run_for(h, REPLICA_RETRY_US / 2);
    cr_assert_eq(node_of(h, 1)->superseded, 0, "usually, the record of the next epoch arrives soon");
    run_for(h, REPLICA_RETRY_US);
    cr_assert_eq(node_of(h, 1)->superseded, 7);
}

Test(replica, truncating_entries_does_not_lose_a_promise) {
    struct harness *h = three();
    struct replica_record record = node_of(h, 1)->record;
    isolate(h, 1, true);
    propose(h, 1, "lost");
    run_until_idle(h);
    cr_assert(reseal(h, &record, SET(2, 3)));
    isolate(h, 1, false);
    struct replica_effects none = {0};
    replica_peer_up(node_of(h, record.leader)->r, 1, h->now, &none); /* the next probe has entries */
    node_of(h, 1)->manual_sync = true;
    run_for(h, 3 * USEC_S); /* 1 truncates "lost" and writes the new epoch's first entry, but does not sync */
    struct node *n = node_of(h, 1);
    for (size_t i = n->synced; i < n->count; i++)
        if (n->journal[i].type == R_TRUNCATE) {
            crash(h, 1, i - n->synced + 1);
            restart(h, 1);
            cr_assert_eq(replica_promise(n->r), record.epoch);
            harness_free(h);
            return;
        }
    cr_assert_fail("no entry was truncated");
}

Test(replica, a_restarted_leader_does_not_lead_its_epoch_again) {
    for (size_t r = 1; r <= 3; r += 2) {
        struct harness *h = harness_new(r, &synced);
        struct replica_record record = first_epoch(h, r == 1 ? SET(1) : SET(1, 2, 3));
        crash(h, 1, 0);
        restart(h, 1);
        send_record(h, 1, &record);
        cr_assert_not(replica_leading(node_of(h, 1)->r));
        cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_REPORT_CANNOT], 1);
        cr_assert(reseal(h, &record, record.current));
        cr_assert_gt(commit_of(h, record.leader), 1);
        harness_free(h);
    }
}

STORY(replica, a_replica_leads_only_if_its_log_ends_where_the_record_says, three()) {
    propose(h, 1, "a");
    run_until_idle(h);
    struct replica_record record = node_of(h, 1)->record;
    record.version = 2, record.epoch = 2, record.leader = 2, record.last_epoch = 1, record.last_index = 1;
    send_record(h, 2, &record);
    cr_assert_not(replica_leading(node_of(h, 2)->r));
    cr_assert_eq(node_of(h, 2)->effects_seen[REPLICA_REPORT_CANNOT], 1);
    run_for(h, 5 * USEC_S);
    cr_assert_geq(node_of(h, 2)->effects_seen[REPLICA_REPORT_CANNOT], 4,
                  "repeated until a newer record arrives");
}

STORY(replica, an_older_record_is_ignored, three()) {
    struct replica_record record = node_of(h, 1)->record, old = record;
    cr_assert(reseal(h, &record, SET(2, 3)));
    old.version = 1;
    send_record(h, 2, &old);
    cr_assert(replica_leading(node_of(h, record.leader)->r));
}

/* From {1} to {2}: first both store each entry; then 1 leads without being a member. */
STORY(replica, a_single_replica_can_be_replaced_by_another, harness_new(2, &synced)) {
    struct replica_record record = first_epoch(h, SET(1));
    propose(h, 1, "a");
    record.version++;
    record.learners = SET(2);
    send_record(h, 1, &record);
    run_until_idle(h);
    cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_REPORT_CAUGHT_UP], 1);
    record.activating = true;
    record.previous = SET(1), record.current = SET(2), record.learners = (struct replica_set){0};
    node_of(h, 2)->manual_sync = true;
    cr_assert(reseal(h, &record, SET(1)));
    uint64_t before = commit_of(h, 1);
    cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_REPORT_ACTIVATED], 0);
    propose(h, 1, "b");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), before, "a majority of one set is not enough");
    node_of(h, 2)->manual_sync = false;
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), last_of(h, 1));
    cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_REPORT_ACTIVATED], 1);
    run_for(h, 3 * USEC_S);
    cr_assert_geq(node_of(h, 1)->effects_seen[REPLICA_REPORT_ACTIVATED], 3,
                  "repeated until the record is no longer activating");
    record.version++;
    record.activating = false;
    record.previous = (struct replica_set){0};
    send_record(h, 1, &record);
    node_of(h, 2)->manual_sync = true;
    before = commit_of(h, 1);
    propose(h, 1, "c");
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), before, "the leader is not a member, so it does not count itself");
    node_of(h, 2)->manual_sync = false;
    run_until_idle(h);
    cr_assert_eq(commit_of(h, 1), before + 1);
}

STORY(replica, learners_never_count_toward_a_majority, harness_new(4, &synced)) {
    struct replica_record record = first_epoch(h, SET(1, 2, 3));
    record.version++;
    record.learners = SET(4);
    send_record(h, 1, &record);
    run_until_idle(h);
    isolate(h, 2, true), isolate(h, 3, true);
    propose(h, 1, "a");
    run_until_idle(h);
    cr_assert_eq(last_of(h, 4), 2);
    cr_assert_eq(commit_of(h, 1), 1);
}

STORY(replica, a_learner_that_is_always_one_entry_behind_has_caught_up, harness_new(2, &synced)) {
    struct replica_record record = first_epoch(h, SET(1));
    record.version++;
    record.learners = SET(2);
    send_record(h, 1, &record);
    node_of(h, 2)->manual_sync = true;
    for (int i = 0; i < 5; i++) {
        run_until_idle(h);
        propose(h, 1, "a");
        sync_node(h, 1);
        sync_node(h, 2);
    }
    cr_assert_lt(replica_match(node_of(h, 1)->r, 2), commit_of(h, 1));
    cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_REPORT_CAUGHT_UP], 1);
}

STORY(replica, the_leader_lease_needs_a_majority_and_starts_when_the_request_was_sent, three()) {
    struct node *n = node_of(h, 1);
    propose(h, 1, "a");
    run_until_idle(h);
    usec_t until = replica_lease_until(n->r, h->now);
    cr_assert_gt(until, h->now);
    cr_assert_leq(until, h->now + REPLICA_LEASE_US);
    h->now += REPLICA_LEASE_US;
    cr_assert_eq(replica_lease_until(n->r, h->now), 0);
    replica_confirm(n->r, 2, h->now - 1000, 0);
    cr_assert_eq(replica_lease_until(n->r, h->now), h->now - 1000 + REPLICA_LEASE_US);
}

STORY(replica, a_new_leader_waits_for_the_lease_of_an_unreachable_leader, three()) {
    struct replica_record record = node_of(h, 1)->record;
    isolate(h, 1, true);
    node_of(h, 1)->skip_records = true;
    record.wait_lease = true;
    cr_assert(reseal(h, &record, SET(2, 3)));
    struct node *n = node_of(h, record.leader);
    cr_assert_eq(replica_lease_until(n->r, h->now), 0);
    run_for(h, REPLICA_LEASE_US);
    propose(h, record.leader, "a");
    run_until_idle(h);
    cr_assert_gt(replica_lease_until(n->r, h->now), h->now);
    cr_assert_gt(replica_lease_until(node_of(h, 1)->r, 0), 0, "the old leader had a lease");
    cr_assert_eq(replica_lease_until(node_of(h, 1)->r, h->now), 0, "the old lease has expired");
}

/* Durability `written`: entries count when written, promises and new epochs when synced. */
STORY(replica, with_durability_written_entries_count_before_the_sync,
      harness_new(1, &(struct replica_options){.synced = false})) {
    struct replica_record record = {.version = 1, .epoch = 1, .leader = 1, .current = SET(1)};
    struct node *n = node_of(h, 1);
    struct replica_effects fx = {0};
    n->manual_sync = true;
    send_record(h, 1, &record);
    replica_stored(n->r, replica_mark(n->r), false, h->now, &fx);
    cr_assert_eq(commit_of(h, 1), 0);
    sync_node(h, 1);
    cr_assert_eq(commit_of(h, 1), 1);
    propose(h, 1, "a");
    replica_stored(n->r, replica_mark(n->r), false, h->now, &fx);
    cr_assert_eq(commit_of(h, 1), 2);
    replica_effects_free(&fx);
}

STORY(replica, after_a_restart_committed_entries_are_read_and_applied_again, three()) {
    for (int i = 0; i < 10; i++)
        propose(h, 1, "x");
    run_for(h, USEC_S);
    crash(h, 2, 0);
    restart(h, 2);
    cr_assert_eq(node_of(h, 2)->machine.applied, 0);
    propose(h, 1, "y");
    run_for(h, 3 * USEC_S);
    expect_agreement(h);
    cr_assert_gt(node_of(h, 2)->effects_seen[REPLICA_FETCH], 0);
}

STORY(replica, a_lagging_replica_gets_old_entries_from_the_journal,
      harness_new(3, &(struct replica_options){.synced = true, .cache_bytes = 1})) {
    first_epoch(h, SET(1, 2, 3));
    isolate(h, 3, true);
    for (int i = 0; i < 20; i++) {
        propose(h, 1, "x");
        run_until_idle(h);
    }
    isolate(h, 3, false);
    run_for(h, 3 * USEC_S);
    expect_agreement(h);
    cr_assert_gt(node_of(h, 1)->effects_seen[REPLICA_FETCH], 4);
}

/* ---- the metadata group ---- */

static const struct replica_options elected = {.synced = true, .config_in_log = true};

/* A group whose log contains its voters, so that the records of elections have no sets. */
static struct harness *group(struct replica_set voters) {
    struct harness *h = harness_new(4, &elected);
    struct replica_record record = {.version = 1, .epoch = 1, .leader = 1};
    send_record(h, 1, &record);
    struct body *config = replica_config_encode(&voters);
    struct replica_effects fx = {0};
    uint64_t index;
    cr_assert_eq(replica_propose(node_of(h, 1)->r, ENTRY_CONFIG, config, h->now, &index, &fx), ERR_OK);
    body_drop(config);
    /* by hand, because the harness only proposes batches */
    for (size_t i = 0; i < fx.count; i++)
        cr_assert_eq(fx.items[i].type, REPLICA_WRITE);
    struct node *n = node_of(h, 1);
    struct record r = {.type = R_WRITE, .entry = fx.items[0].entry, .mark = replica_mark(n->r)};
    body_keep(r.entry.body);
    xgrow(&n->journal, &n->capacity, n->count + 1, sizeof r);
    n->journal[n->count++] = r;
    xgrow(&n->disk.entries, &n->disk.capacity, n->disk.count + 1, sizeof r.entry);
    n->disk.entries[n->disk.count++] = r.entry;
    body_keep(r.entry.body);
    replica_effects_free(&fx);
    run_until_idle(h);
    run_for(h, USEC_S);
    return h;
}

Test(replica, voters_are_read_from_the_log_and_survive_a_restart) {
    struct replica_set voters = SET(1, 2, 3);
    struct harness *h = group(voters);
    cr_assert_eq(commit_of(h, 3), 2);
    cr_assert(replica_set_equal(replica_voters(node_of(h, 2)->r), &voters));
    crash(h, 2, 0);
    restart(h, 2);
    cr_assert(replica_set_equal(replica_voters(node_of(h, 2)->r), &voters));
    cr_assert_eq(replica_config_index(node_of(h, 2)->r), 2);
    checkpoint(h, 3);
    run_until_idle(h);
    crash(h, 3, 0);
    restart(h, 3);
    cr_assert(replica_set_equal(replica_voters(node_of(h, 3)->r), &voters));
    harness_free(h);
}

STORY(replica, a_voter_installs_a_snapshot_without_a_list, group(SET(1, 2, 3))) {
    h->padding_bytes = (size_t)2 * REPLICA_CHUNK_BYTES_MAX;
    crash(h, 3, 0);
    propose_some(h, 1, 5);
    checkpoint(h, 1);
    run_until_idle(h);
    replica_shrink_cache(node_of(h, 1)->r, 0);
    restart(h, 3);
    run_for(h, 3 * USEC_S);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_INSTALLED], 1);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_LIST], 0);
    cr_assert_eq(node_of(h, 1)->effects_seen[REPLICA_SEND_CHUNK], 3);
    cr_assert_eq(node_of(h, 3)->machine.applied, h->committed);
}

STORY(replica, a_replica_votes_for_only_one_candidate_in_an_epoch, group(SET(1, 2, 3))) {
    seal(h, 2, 5, 2);
    run_until_idle(h);
    h->seal_reply_count = 0;
    seal(h, 2, 5, 3);
    cr_assert_not(h->seal_reply[0].granted);
    seal(h, 2, 5, 2);
    cr_assert(h->seal_reply[1].granted, "the same candidate is granted again");
    crash(h, 2, 0);
    restart(h, 2);
    seal(h, 2, 5, 3);
    cr_assert_not(h->seal_reply[2].granted, "also after a restart");
}

/* Replica 3 may have voted for 2 and lost that vote, so 1 and 3 are no majority in the old epoch. */
STORY(replica, a_voter_that_lost_its_votes_only_follows_a_leader_of_a_much_higher_epoch,
      group(SET(1, 2, 3))) {
    isolate(h, 2, true);
    crash(h, 3, 0);
    lose_promise(h, 3, 1, 1);
    restart(h, 3);
    uint64_t before = commit_of(h, 1);
    propose(h, 1, "x");
    run_for(h, 5 * USEC_S);
    cr_assert_eq(commit_of(h, 1), before);
    cr_assert_eq(node_of(h, 1)->superseded, 1 + REPLICA_OUTBID_EPOCHS,
                 "the leader must be elected with a higher epoch");
    crash(h, 3, 0);
    cr_assert_eq(node_of(h, 3)->disk.promise, 1 + REPLICA_OUTBID_EPOCHS, "it must be on the disk");
}

/* ---- a follower that the majority can spare ---- */

static struct harness *trailing(void) {
    struct harness *h = harness_new(3, &(struct replica_options){.synced = true, .trailing = true});
    first_epoch(h, SET(1, 2, 3));
    run_for(h, USEC_S);
    propose_some(h, 1, 1); /* after a pause, both get it at once */
    cr_assert(last_of(h, 2) == 2 && last_of(h, 3) == 2);
    return h;
}

STORY(replica, a_spare_follower_gets_small_entries_together, trailing()) {
    propose_some(h, 1, 10);
    cr_assert_eq(commit_of(h, 1), 12, "no commit waits for it");
    cr_assert_eq(last_of(h, 2) + last_of(h, 3), 2 + 12);
    run_for(h, REPLICA_TRAIL_US);
    cr_assert(last_of(h, 2) == 12 && last_of(h, 3) == 12);
}

STORY(replica, a_spare_follower_takes_over_from_one_that_stalls, trailing()) {
    propose_some(h, 1, 1);
    node_of(h, last_of(h, 2) == 3 ? 2 : 3)->manual_sync = true;
    propose_some(h, 1, 1);
    cr_assert_eq(commit_of(h, 1), 3);
    run_for(h, REPLICA_TRAIL_US);
    cr_assert_eq(commit_of(h, 1), 4);
    propose_some(h, 1, 5);
    cr_assert_eq(commit_of(h, 1), 9, "only one entry has waited");
}

STORY(replica, no_follower_is_spare_while_the_leaders_disk_stalls, trailing()) {
    node_of(h, 1)->manual_sync = true;
    propose_some(h, 1, 1);
    run_for(h, REPLICA_TRAIL_US);
    propose_some(h, 1, 5);
    cr_assert_eq(commit_of(h, 1), 8);
}
