// SPDX-License-Identifier: Apache-2.0
/* Snapshots, damaged replicas, and reads from the journal. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "harness.h"

enum { STATE_CHUNKS = 3, PADDING_BYTES = (STATE_CHUNKS - 1) * REPLICA_CHUNK_BYTES_MAX };

static const struct replica_options small = {.synced = true, .cache_bytes = 1};

/* Replica 3 is cut off while the others commit. The leader writes a checkpoint and drops its older
 * entries, so that 3 needs a snapshot. */
static struct harness *lagging(void) {
    struct harness *h = harness_new(3, &small);
    h->padding_bytes = PADDING_BYTES;
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 3);
    run_for(h, USEC_S);
    isolate(h, 3, true);
    propose_some(h, 1, 12);
    checkpoint(h, 1);
    run_until_idle(h);
    cr_assert_eq(replica_base(node_of(h, 1)->r), 16);
    return h;
}

STORY(transfer, a_replica_behind_the_first_index_gets_a_snapshot, lagging()) {
    isolate(h, 3, false);
    run_for(h, 3 * USEC_S);
    expect_agreement(h);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_INSTALLED], 1);
    cr_assert_eq(node_of(h, 3)->disk.live_count, LIVE_ENTRIES);
    cr_assert_eq(replica_base(node_of(h, 3)->r), 16);
    propose_some(h, 1, 2);
    run_for(h, USEC_S);
    expect_agreement(h);
    crash(h, 3, 0);
    restart(h, 3);
    cr_assert_eq(node_of(h, 3)->machine.applied, 16);
    run_for(h, 3 * USEC_S);
    propose_some(h, 1, 1);
    run_for(h, USEC_S);
    expect_agreement(h);
}

STORY(transfer, a_partition_refuses_a_snapshot_without_a_list_and_gets_a_listed_one, lagging()) {
    struct node *leader = node_of(h, 1), *n = node_of(h, 3);
    leader->omits_list = true;
    isolate(h, 3, false);
    run_for(h, 5 * USEC_S);
    cr_assert_eq(n->disk.live_count, LIVE_ENTRIES);
    cr_assert_eq(n->effects_seen[REPLICA_INSTALL], 1);
    cr_assert_eq(leader->effects_seen[REPLICA_SNAPSHOT], 2);
    expect_agreement(h);
}

/* An open snapshot would keep the replica from voting and from writing checkpoints. */
STORY(transfer, a_snapshot_is_abandoned_when_the_log_has_caught_up, harness_new(3, &small)) {
    struct node *n = node_of(h, 3);
    struct replica_effect chunk = {.type = REPLICA_SEND_CHUNK};
    first_epoch(h, SET(1, 2, 3));
    chunk.chunk = (struct replica_chunk){
        .from = 1, .to = 3, .epoch = 1, .base_index = 3, .base_epoch = 1, .offer = 1, .list_bytes = 2};
    chunk.chunk.state = body_new(1);
    chunk.chunk.state->data[0] = 0;
    xgrow(&h->messages, &h->messages_capacity, h->messages_count + 1, sizeof chunk);
    h->messages[h->messages_count++] = chunk;
    run_until_idle(h);
    propose_some(h, 1, 1);
    cr_assert_not(replica_counts(n->r));
    propose_some(h, 1, 1);
    cr_assert(replica_counts(n->r));
    cr_assert_eq(n->effects_seen[REPLICA_UNSTAGE], 1);
}

/* The controller abandons a learner that receives nothing. */
STORY(transfer, progress_of_a_learner_is_reported, harness_new(2, &small)) {
    struct replica_record record = first_epoch(h, SET(1));
    struct node *leader = node_of(h, 1);
    h->padding_bytes = PADDING_BYTES;
    propose_some(h, 1, 12);
    checkpoint(h, 1);
    run_until_idle(h);
    isolate(h, 2, true);
    record.version++;
    record.learners = SET(2);
    send_record(h, 1, &record);
    run_for(h, 2 * (usec_t)REPLICA_COPYING_US);
    cr_assert_eq(leader->effects_seen[REPLICA_REPORT_COPYING], 0);
    isolate(h, 2, false);
    run_for(h, 3 * USEC_S);
    cr_assert_eq(leader->effects_seen[REPLICA_REPORT_COPYING], 1, "not for each part");
    cr_assert_geq(leader->effects_seen[REPLICA_REPORT_CAUGHT_UP], 1);
    run_for(h, 2 * (usec_t)REPLICA_COPYING_US);
    cr_assert_eq(leader->effects_seen[REPLICA_REPORT_COPYING], 1, "it has caught up");
}

STORY(transfer, a_snapshot_that_starts_again_is_no_progress, harness_new(2, &small)) {
    struct replica_record record = first_epoch(h, SET(1));
    struct node *leader = node_of(h, 1), *learner = node_of(h, 2);
    h->padding_bytes = PADDING_BYTES;
    propose_some(h, 1, 12);
    checkpoint(h, 1);
    run_until_idle(h);
    learner->manual_sync = true; /* so that it never installs the snapshot */
    record.version++;
    record.learners = SET(2);
    send_record(h, 1, &record);
    for (int i = 0; i < 4; i++) {
        run_for(h, 2 * (usec_t)REPLICA_COPYING_US);
        crash(h, 2, 0);
        restart(h, 2);
    }
    cr_assert_geq(learner->effects_total[REPLICA_INSTALL], 2, "it was copied twice");
    cr_assert_eq(leader->effects_seen[REPLICA_REPORT_COPYING], 1);
}

/* The receiver crashes after each of its journal records. It must restart with either the old or the new
 * state, and catch up. */
Test(transfer, a_crash_during_a_snapshot_leaves_the_old_or_the_new_state) {
    bool old = false, new = false;
    for (size_t keep = 0; keep < 8; keep++) {
        struct harness *h = lagging();
        struct node *n = node_of(h, 3);
        n->manual_sync = true;
        isolate(h, 3, false);
        run_for(h, 1500 * USEC_MS);
        size_t unsynced = n->count - n->synced;
        crash(h, 3, keep < unsynced ? keep : unsynced);
        n->manual_sync = false;
        restart(h, 3);
        uint64_t base = replica_base(n->r);
        cr_assert(base == 0 || base == 16);
        old = old || base == 0;
        new = new || base == 16;
        run_for(h, 5 * USEC_S);
        propose_some(h, 1, 1);
        run_for(h, USEC_S);
        expect_agreement(h);
        harness_free(h);
    }
    cr_assert(old && new);
}

STORY(transfer, a_replica_that_installs_a_snapshot_does_not_count_and_delays_seals, lagging()) {
    struct node *n = node_of(h, 3);
    isolate(h, 3, false);
    n->manual_sync = true;
    run_for(h, 1500 * USEC_MS);
    cr_assert_eq(n->effects_seen[REPLICA_INSTALL], 1);
    cr_assert_not(replica_counts(n->r));
    h->seal_reply_count = 0;
    seal(h, 3, 9, 0);
    cr_assert_eq(h->seal_reply_count, 0);
    sync_node(h, 3);
    cr_assert_eq(h->seal_reply_count, 1);
    cr_assert_eq(h->seal_reply[0].last_index, n->effects_seen[REPLICA_INSTALLED] ? 16u : 4u);
}

STORY(transfer, lost_chunks_are_sent_again, lagging()) {
    isolate(h, 3, false);
    struct replica_effects fx = {0};
    replica_peer_up(node_of(h, 1)->r, 3, h->now, &fx);
    replica_effects_free(&fx);
    uint64_t lose_from = 0;
    unsigned lost = 0;
    for (int round = 0; round < 24; round++) {
        for (int steps = 0; steps < 200; steps++) {
            size_t i = find_message(h, REPLICA_SEND_CHUNK, 1, 3);
            if (i != SIZE_MAX && h->messages[i].chunk.state && h->messages[i].chunk.number >= lose_from) {
                lose_from = h->messages[i].chunk.number + 1;
                lost++;
                lose(h, i);
                break;
            }
            if (h->messages_count)
                deliver(h, 0, steps % 3 == 0);
            sync_node(h, 3);
            read_node(h, 1);
            pump(h, 1);
        }
        h->now += 2 * REPLICA_RETRY_US;
        tick(h, 1);
    }
    cr_assert_geq(lost, STATE_CHUNKS + 2, "of the list, the state and the batches");
    while (h->messages_count)
        lose(h, 0);
    run_for(h, 5 * USEC_S);
    expect_agreement(h);
}

STORY(transfer, a_new_leader_restarts_the_snapshot, lagging()) {
    struct replica_record record = node_of(h, 1)->record;
    node_of(h, 3)->manual_sync = true;
    isolate(h, 3, false);
    run_for(h, 1010 * USEC_MS);
    checkpoint(h, 2);
    run_until_idle(h);
    crash(h, 1, 99);
    node_of(h, 3)->manual_sync = false;
    cr_assert(reseal(h, &record, SET(2, 3)));
    cr_assert_eq(record.leader, 2);
    run_for(h, 5 * USEC_S);
    expect_agreement(h);
}

STORY(transfer, a_leader_with_an_unreadable_entry_leads_on_and_reads_again, harness_new(3, &small)) {
    struct node *leader = node_of(h, 1);
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 15);
    isolate(h, 3, true);
    propose_some(h, 1, 3);
    leader->unreadable = 18;
    leader->manual_reads = true;
    isolate(h, 3, false);
    for (int i = 0; i < 10; i++) {
        run_for(h, USEC_S);
        read_node(h, 1);
    }
    propose_some(h, 1, 1);
    cr_assert_not(replica_damaged(leader->r));
    cr_assert_eq(commit_of(h, 1), 20);
    cr_assert_eq(last_of(h, 3), 17);
    leader->unreadable = 0;
    leader->manual_reads = false;
    run_for(h, 5 * USEC_S);
    expect_agreement(h);
}

/* The old leader has restarted, so it knows no commit index, and its tail differs. The search for the last
 * common entry then goes back to before the unreadable one. */
STORY(transfer, a_follower_that_has_the_leaders_unreadable_entry_catches_up,
      harness_new(3, &(struct replica_options){.synced = true, .cache_bytes = 1})) {
    struct replica_record record = first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 8);
    isolate(h, 1, true);
    propose_some(h, 1, 5);
    crash(h, 1, 99);
    cr_assert(reseal(h, &record, SET(2, 3)));
    propose_some(h, record.leader, 2);
    cr_assert(reseal(h, &record, SET(2, 3))); /* so that the first probe fails */
    run_until_idle(h);
    struct node *leader = node_of(h, record.leader);
    leader->unreadable = 4;
    leader->manual_reads = true;
    restart(h, 1);
    isolate(h, 1, false);
    send_record(h, 1, &record);
    for (int i = 0; i < 20; i++) {
        run_for(h, USEC_S);
        read_node(h, record.leader);
    }
    cr_assert_eq(replica_match(leader->r, 1), last_of(h, record.leader));
    expect_agreement(h);
}

/* Writing a checkpoint deletes the entries that it covers, but the replica is informed only after the
 * sync. A read in between finds no entry. That is no damage. */
STORY(transfer, a_read_of_entries_replaced_by_an_unsynced_checkpoint_is_no_damage, harness_new(3, &small)) {
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 3);
    run_for(h, USEC_S);
    isolate(h, 3, true);
    propose_some(h, 1, 12);
    node_of(h, 1)->manual_sync = true;
    checkpoint(h, 1);
    isolate(h, 3, false);
    run_for(h, 3 * USEC_S);
    cr_assert_gt(node_of(h, 1)->effects_seen[REPLICA_FETCH], 0);
    cr_assert_not(replica_damaged(node_of(h, 1)->r));
    cr_assert(replica_leading(node_of(h, 1)->r));
    node_of(h, 1)->manual_sync = false;
    run_for(h, 3 * USEC_S);
    expect_agreement(h);
}

/* ---- damage found at startup ---- */

static struct harness *damaged(size_t entries) {
    struct harness *h = harness_new(3, &small);
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 9);
    run_for(h, USEC_S);
    crash(h, 3, 0);
    damage(h, 3, entries, false);
    isolate(h, 3, true);
    restart(h, 3);
    return h;
}

STORY(damage, a_damaged_replica_reports_it_and_does_not_promise, damaged(4)) {
    h->seal_reply_count = 0;
    seal(h, 3, 5, 0);
    cr_assert_eq(h->seal_reply_count, 1);
    cr_assert(h->seal_reply[0].damaged && !h->seal_reply[0].granted);
}

STORY(damage, damage_is_marked_on_the_disk_before_it_is_reported, damaged(4)) {
    node_of(h, 3)->manual_sync = true;
    isolate(h, 3, false);
    run_for(h, 3 * USEC_S);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_SEND_APPEND_REPLY], 0);
    crash(h, 3, 99);
    cr_assert(node_of(h, 3)->disk.damaged);
}

/* The damaged replica receives entries, but does not count: with 2 cut off, nothing is committed. It
 * counts when it has all entries up to the index that the leader named after the report. */
STORY(damage, a_damaged_replica_is_repaired_and_counts_again, damaged(4)) {
    isolate(h, 2, true);
    uint64_t before = commit_of(h, 1);
    propose_some(h, 1, 1);
    node_of(h, 3)->manual_sync = true;
    isolate(h, 3, false);
    struct node *n = node_of(h, 3);
    for (int i = 0; i < 8; i++) {
        cr_assert_eq(commit_of(h, 1), before, "a damaged replica must not count");
        cr_assert(replica_damaged(n->r));
        run_for(h, USEC_S);
        if (n->effects_seen[REPLICA_MARK_WHOLE])
            break;
        sync_node(h, 3);
    }
    cr_assert_eq(n->effects_seen[REPLICA_MARK_WHOLE], 1);
    n->manual_sync = false;
    run_for(h, 2 * USEC_S);
    cr_assert_not(replica_damaged(n->r));
    cr_assert_eq(n->effects_seen[REPLICA_REPORT_MENDED], 1);
    cr_assert_eq(commit_of(h, 1), before + 1);
    cr_assert_geq(n->effects_seen[REPLICA_REPORT_DAMAGED], 1);
}

/* Replica 2 is cut off, and 3 may have lost a promise. */
static struct harness *promise_lost(void) {
    struct harness *h = harness_new(3, &small);
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 9);
    run_for(h, USEC_S);
    isolate(h, 2, true);
    crash(h, 3, 0);
    lose_promise(h, 3, 4, 1);
    restart(h, 3);
    return h;
}

/* If 3 had promised epoch 2 and lost that promise, the leader of epoch 1 would have no majority. */
STORY(damage, a_replica_that_lost_a_promise_does_not_count_until_it_is_restored, promise_lost()) {
    struct node *n = node_of(h, 3);
    uint64_t before = commit_of(h, 1), last = last_of(h, 3);
    propose_some(h, 1, 1);
    run_for(h, 5 * USEC_S);
    cr_assert_eq(commit_of(h, 1), before);
    cr_assert_eq(last_of(h, 3), last, "it must not accept entries");
    restore_promise(h, 3, 1, replica_damage(n->r) - 1);
    cr_assert(replica_promise_lost(n->r), "this answers an earlier loss");
    restore_promise(h, 3, 1, replica_damage(n->r));
    run_for(h, 5 * USEC_S);
    cr_assert_not(replica_damaged(n->r));
    cr_assert_eq(commit_of(h, 1), before + 1);
}

STORY(damage, a_restored_promise_of_a_newer_epoch_refuses_the_older_one, promise_lost()) {
    restore_promise(h, 3, 2, replica_damage(node_of(h, 3)->r));
    uint64_t before = commit_of(h, 1);
    propose_some(h, 1, 1);
    run_for(h, 5 * USEC_S);
    cr_assert_eq(commit_of(h, 1), before);
    cr_assert_eq(node_of(h, 1)->superseded, 2);
    crash(h, 3, 0);
    cr_assert_eq(node_of(h, 3)->disk.promise, 2, "it must be on the disk");
}

/* The only replica cannot be repaired from another one. */
STORY(damage, an_operator_can_accept_the_readable_part, harness_new(1, &small)) {
    struct replica_record record = first_epoch(h, SET(1));
    propose_some(h, 1, 9);
    run_for(h, USEC_S);
    uint64_t last = last_of(h, 1);
    crash(h, 1, 0);
    damage(h, 1, 99, false);
    restart(h, 1);
    h->seal_reply_count = 0;
    seal(h, 1, 2, 0);
    cr_assert(h->seal_reply[0].damaged && !h->seal_reply[0].granted);
    accept_loss(h, 1, 3);
    run_for(h, USEC_S);
    cr_assert_eq(h->seal_reply_count, 2);
    cr_assert(h->seal_reply[1].granted && !h->seal_reply[1].damaged);
    cr_assert_eq(h->seal_reply[1].last_index, last);
    record.version++;
    record.epoch = 3;
    record.last_epoch = h->seal_reply[1].last_epoch;
    record.last_index = last;
    send_record(h, 1, &record);
    run_for(h, USEC_S);
    cr_assert_eq(commit_of(h, 1), last + 1);
    crash(h, 1, 0);
    cr_assert_not(node_of(h, 1)->disk.damaged);
}

/* The leader must be informed even if no messages are exchanged. */
STORY(damage, damage_found_while_the_leader_is_idle_is_repaired, harness_new(3, &small)) {
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 9);
    run_for(h, 5 * USEC_S);
    struct node *n = node_of(h, 3);
    fail_read(h, 3, 5);
    cr_assert(replica_damaged(n->r));
    run_for(h, 5 * USEC_S);
    cr_assert_not(replica_damaged(n->r));
    cr_assert_eq(n->effects_seen[REPLICA_REPORT_MENDED], 1);
    expect_agreement(h);
}

/* During the repair, the log is short and looks complete. Only the mark shows the damage. */
STORY(damage, a_crash_during_the_repair_leaves_the_replica_damaged, damaged(4)) {
    struct node *n = node_of(h, 3);
    isolate(h, 3, false);
    for (int steps = 0; last_of(h, 3) < 6 && steps < 400; steps++) {
        h->now += steps < 3 ? USEC_S : USEC_MS;
        tick(h, 1);
        size_t i = find_message(h, REPLICA_SEND_APPEND, 1, 3);
        if (i != SIZE_MAX)
            deliver(h, i, false);
        sync_node(h, 3);
        i = find_message(h, REPLICA_SEND_APPEND_REPLY, 3, 1);
        if (i != SIZE_MAX)
            deliver(h, i, false);
        read_node(h, 1);
    }
    cr_assert_geq(last_of(h, 3), 6);
    cr_assert_lt(last_of(h, 3), 10);
    crash(h, 3, 99);
    cr_assert(n->disk.damaged);
    restart(h, 3);
    cr_assert(replica_damaged(n->r));
    run_for(h, 5 * USEC_S);
    cr_assert_not(replica_damaged(n->r));
    expect_agreement(h);
}

STORY(damage, an_answer_to_an_earlier_damage_report_is_ignored, damaged(4)) {
    struct node *n = node_of(h, 3);
    struct replica_effects fx = {0};
    sync_node(h, 3);
    run_for(h, USEC_MS);
    struct replica_append m = {.from = 1,
                               .to = 3,
                               .epoch = 1,
                               .prev_index = 4,
                               .prev_epoch = 1,
                               .damage = (n->starts - 1) << 20 | 1,
                               .mend_to = 4};
    replica_on_append(n->r, &m, h->now, &fx);
    for (size_t i = 0; i < fx.count; i++)
        cr_assert_neq(fx.items[i].type, REPLICA_MARK_WHOLE);
    replica_effects_free(&fx);
}

STORY(damage, a_replica_that_lost_its_checkpoint_gets_a_new_snapshot, harness_new(3, &small)) {
    struct replica_record record = first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 9);
    run_for(h, USEC_S);
    for (member_t m = 1; m <= 3; m++)
        checkpoint(h, m);
    run_until_idle(h);
    propose_some(h, 1, 3);
    run_for(h, USEC_S);
    struct replica_effects fx = {0};
    cr_assert(reseal(h, &record, SET(1, 2, 3)));
    run_for(h, USEC_S);
    struct node *n = node_of(h, record.leader == 3 ? 2 : 3);
    n->unreadable = 5;
    replica_unreadable(n->r, 5, h->now, &fx);
    cr_assert_eq(fx.items[0].type, REPLICA_MARK_DAMAGED);
    cr_assert(fx.items[0].damage.everything);
    replica_effects_free(&fx);
    /* The mark was not written because the process crashed. The data on the disk is lost as well. */
    crash(h, n->id, 0);
    damage(h, n->id, 0, true);
    n->unreadable = 0;
    restart(h, n->id);
    run_for(h, 5 * USEC_S);
    cr_assert_not(replica_damaged(n->r));
    expect_agreement(h);
}

STORY(damage, a_replica_that_lost_everything_erases_nothing_without_a_leader, harness_new(3, &small)) {
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 9);
    run_for(h, USEC_S);
    crash(h, 3, 0);
    damage(h, 3, 0, true);
    isolate(h, 3, true);
    restart(h, 3);
    run_for(h, USEC_MS);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_MARK_DAMAGED], 1);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_INSTALL], 0);
    crash(h, 3, 0);
    restart(h, 3);
    cr_assert(replica_damaged(node_of(h, 3)->r));
    cr_assert_eq(replica_promise(node_of(h, 3)->r), 1);
    isolate(h, 3, false);
    run_for(h, 5 * USEC_S);
    expect_agreement(h);
}

/* An old snapshot below the confirmed entries must not remove them. */
STORY(transfer, a_snapshot_does_not_replace_a_log_that_contains_it, harness_new(3, &small)) {
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 9);
    run_for(h, USEC_S);
    struct node *n = node_of(h, 3);
    struct replica_effects fx = {0};
    struct replica_chunk m = {.from = 1, .to = 3, .epoch = 1, .base_index = 5, .base_epoch = 1, .offer = 1};
    m.state = body_copy("x", 1);
    replica_on_chunk(n->r, &m, h->now, &fx);
    cr_assert_eq(fx.count, 1);
    cr_assert(fx.items[0].chunk_reply.done);
    cr_assert_eq(last_of(h, 3), 10);
    body_drop(m.state);
    replica_effects_free(&fx);
}

/* Replies from before the damage say nothing about the current log. */
STORY(damage, a_reply_from_before_the_damage_does_not_count, harness_new(3, &small)) {
    first_epoch(h, SET(1, 2, 3));
    run_for(h, USEC_S);
    isolate(h, 2, true);
    h->cut[2][0] = true;
    propose(h, 1, "a");
    run_until_idle(h);
    cr_assert_eq(last_of(h, 3), 2);
    struct node *leader = node_of(h, 1);
    struct replica_effects fx = {0};
    struct replica_append_reply report = {.from = 3,
                                          .to = 1,
                                          .epoch = 1,
                                          .status = REPLICA_APPEND_MISMATCH,
                                          .verified = 1,
                                          .damaged = true,
                                          .damage = 9 << 20,
                                          .sent_at = h->now};
    struct replica_append_reply late = {.from = 3,
                                        .to = 1,
                                        .epoch = 1,
                                        .status = REPLICA_APPEND_STORED,
                                        .verified = 2,
                                        .damage = 8 << 20,
                                        .sent_at = h->now};
    replica_on_append_reply(leader->r, &report, h->now, &fx);
    replica_on_append_reply(leader->r, &late, h->now, &fx);
    cr_assert_eq(commit_of(h, 1), 1);
    replica_effects_free(&fx);
}
