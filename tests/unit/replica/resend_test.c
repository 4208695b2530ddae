// SPDX-License-Identifier: Apache-2.0
/* A follower asks its leader for an entry that it cannot read. */
#include <criterion/criterion.h>

#include "harness.h"

enum { HOLE = 4 };

/* Replica 2 is cut off, so that the majority needs 3. That one has restarted, and its reads do not end. */
static struct harness *unable_to_apply(void) {
    struct harness *h = harness_new(3, &(struct replica_options){.synced = true, .cache_bytes = 1});
    first_epoch(h, SET(1, 2, 3));
    isolate(h, 2, true);
    propose_some(h, 1, 9);
    crash(h, 3, 0);
    node_of(h, 3)->manual_reads = true;
    restart(h, 3);
    propose_some(h, 1, 1);
    run_for(h, 2 * USEC_S);
    cr_assert_eq(commit_of(h, 3), 11);
    cr_assert_lt(node_of(h, 3)->machine.applied, HOLE);
    return h;
}

static void expect_a_commit(struct harness *h) {
    propose_some(h, 1, 1);
    cr_assert_eq(commit_of(h, 1), last_of(h, 1));
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_TRUNCATE], 0);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_MARK_DAMAGED], 0);
}

STORY(resend, an_idle_leader_sends_the_entry_again, unable_to_apply()) {
    resend(h, 3, HOLE);
    run_until_idle(h);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_RESENT], READ_ENTRIES);
    expect_a_commit(h);
}

STORY(resend, a_snapshot_keeps_the_entries_after_its_base, unable_to_apply()) {
    checkpoint(h, 1);
    run_until_idle(h);
    node_of(h, 1)->manual_sync = true; /* so that 3 confirms entries which the snapshot lacks */
    propose_some(h, 1, 2);
    resend(h, 3, HOLE);
    run_until_idle(h);
    cr_assert_eq(node_of(h, 3)->machine.applied, 11);
    cr_assert_eq(last_of(h, 3), 13);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_WRITE], 3, "no entry was stored twice");
    node_of(h, 1)->manual_sync = node_of(h, 3)->manual_reads = false;
    expect_a_commit(h);
    crash(h, 3, 0);
    restart(h, 3);
    cr_assert_eq(last_of(h, 3), 14);
}

/* The follower confirms the snapshot's last entry before the leader has sent its probe. */
STORY(resend, the_follower_of_an_idle_leader_is_current_after_a_snapshot, unable_to_apply()) {
    checkpoint(h, 1);
    run_until_idle(h);
    node_of(h, 3)->manual_sync = true;
    resend(h, 3, HOLE);
    run_until_idle(h);
    cr_assert_not(replica_current(node_of(h, 3)->r));
    node_of(h, 3)->manual_sync = node_of(h, 3)->manual_reads = false;
    sync_node(h, 3);
    cr_assert_eq(node_of(h, 3)->effects_seen[REPLICA_INSTALLED], 1);
    struct replica_effect stored = {.type = REPLICA_SEND_APPEND_REPLY};
    stored.append_reply = (struct replica_append_reply){
        .from = 3, .to = 1, .epoch = 1, .status = REPLICA_APPEND_STORED, .verified = last_of(h, 3)};
    stored.append_reply.damage = replica_damage(node_of(h, 3)->r);
    xgrow(&h->messages, &h->messages_capacity, h->messages_count + 1, sizeof stored);
    h->messages[h->messages_count++] = stored;
    while (h->messages_count)
        deliver(h, 0, false);
    run_for(h, 3 * USEC_S);
    cr_assert(replica_current(node_of(h, 3)->r));
}

STORY(resend, the_follower_goes_on_if_the_leader_cannot_read_either, unable_to_apply()) {
    node_of(h, 1)->manual_reads = true;
    node_of(h, 1)->unreadable = HOLE;
    resend(h, 3, HOLE);
    run_for(h, 4 * USEC_S);
    read_node(h, 1);
    resend(h, 3, HOLE); /* too soon */
    expect_a_commit(h);
}

STORY(resend, the_follower_grants_seals_meanwhile, unable_to_apply()) {
    isolate(h, 1, true);
    resend(h, 3, HOLE);
    cr_assert_eq(replica_resending(node_of(h, 3)->r), HOLE);
    seal(h, 3, 2, 0);
    run_until_idle(h);
    cr_assert(h->seal_reply[0].granted);
    cr_assert_eq(h->seal_reply[0].last_index, 11);
}
