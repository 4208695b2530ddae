// SPDX-License-Identifier: Apache-2.0
/* Receipts with each durability and with a single replica, and recovery after most of the disks were lost. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster_story.h"
#include "shell.h"

STORY_WITH_CLIENT(durability, with_durability_written_messages_survive_a_kill_of_all_processes) {
    SHELL(c, 0, "mailroom mailbox create a --durability written && mailroom publish a --count 1000 x");
    nodes_kill(c, SIGKILL);
    nodes_start(c);
    cluster_wait_alive(c);
    SHELL(c, 0, "mailroom --timeout 30s consume a --count 1000 --wait 20s | wc -l");
    EXPECT_OUTPUT("1000\n");
    cr_assert_eq(totals_of(client, "a", "default").published, 1000);
}

STORY_WITH_CLIENT(durability, with_durability_none_messages_are_delivered_at_most_once) {
    SHELL(c, 0, "mailroom mailbox create a --durability none && mailroom publish a --count 1000 x");
    SHELL(c, 0, "mailroom consume a --count 400 | wc -l");
    struct totals t = totals_of(client, "a", "default");
    cr_assert_eq(t.acked, 400);
    cr_assert_eq(t.ready, 600);
    cr_assert_eq(t.messages, 600);
    SHELL(c, 0, "mailroom --json consume a --no-ack --count 600 --credit 600 --wait 5s | wc -l");
    EXPECT_OUTPUT("600\n");
    node_kill(c, leader_of(c, client, "a"), SIGKILL);
    SHELL(c, 0,
          "mailroom --timeout 20s publish a after && mailroom --timeout 20s consume a --count 1 --wait 10s");
    EXPECT_OUTPUT("after\n");
    t = totals_of(client, "a", "default");
    cr_assert_eq(t.ready, 0, "%llu messages came back from the dead leader", (unsigned long long)t.ready);
}

STORY_WITH_CLIENT(durability, with_durability_none_a_mailbox_survives_the_death_of_a_node) {
    SHELL(c, 0, "mailroom mailbox create a --durability none");
    pid_t bench = shell_start(c, "exec mailroom --json --timeout 10s bench both a --count 20000 --rate 5000 "
                                 "--size 100 --window 500 > load");
    UNTIL(c, totals_of(client, "a", "default").acked >= 2000);
    node_kill(c, leader_of(c, client, "a"), SIGKILL);
    shell_wait(bench);
    SHELL(c, 0, "cat load");
    int64_t receipted = output_number("receipted"), delivered = output_number("delivered"),
            failed = output_number("failed");
    cr_assert_eq(receipted + failed, 20000);
    cr_assert_eq(output_number("duplicates"), 0, "durability none must not deliver a message twice");
    cr_assert_gt(delivered, 15000, "delivered %lld", (long long)delivered);
    fprintf(stderr, "none: %lld receipted, %lld delivered, %lld failed over a leader's death\n",
            (long long)receipted, (long long)delivered, (long long)failed);
}

STORY_WITH_CLIENT(durability, a_single_node_loses_nothing, .nodes = 1) {
    SHELL(
        c, 0,
        "mailroom mailbox create a && mailroom publish a --count 1000 x && mailroom consume a --count 300 | "
        "wc -l");
    cr_assert_eq(mailbox_number(c, "a", "replicas"), 3, "the setting must not change");
    cr_assert(!output_has("partitions.0.replicas.1"));
    node_restart(c, 0, SIGKILL);
    SHELL(c, 0, "mailroom --timeout 30s consume a --count 700 --wait 10s | wc -l");
    EXPECT_OUTPUT("700\n");
    node_restart(c, 0, SIGTERM);
    cr_assert_eq(totals_of(client, "a", "default").acked, 1000);
}

STORY_WITH_CLIENT(durability, a_single_replica_waits_for_its_node) {
    SHELL(c, 0, "mailroom mailbox create a --replicas 1 && mailroom publish a --count 100 x");
    int leader = leader_of(c, client, "a");
    SHELL(c, 0, "mailroom --json mailbox show a");
    cr_assert(!output_has("partitions.0.replicas.1"));
    node_kill(c, leader, SIGKILL);
    SHELL(c, 3, "mailroom --timeout 2s publish a x");
    node_start(c, leader);
    SHELL(c, 0,
          "mailroom --timeout 30s publish a y && mailroom --timeout 30s consume a --count 101 --wait 10s "
          "| wc -l");
    cr_assert_geq(atoi(shell_output()), 101);
}

/* Damages one of 20 batches of the only replica. All others must survive. Publishing stops only if the
 * start needs that batch. */
static void recover_damaged(bool stops) {
    cluster_allow(c, "n1 a/0 unreadable");
    node_kill(c, 0, SIGTERM);
    SHELL(c, 0, "grep -rl message-12 '%s' | xargs perl -pi -e 's/message-12/massage-12/'", c->nodes[0].data);
    node_start(c, 0);
    cluster_wait_alive(c);
    /* finds the damage if the start did not */
    shell(c, "mailroom --timeout 2s consume a --wait 2s > before");
    UNTIL(c, mailbox_is(c, "a", "damaged"));
    expect_reason(c, "a", "damaged");
    SHELL(c, stops ? 3 : 0, "mailroom --timeout %s publish a x", stops ? "2s" : "30s");
    UNTIL(c, shell(c, "mailroom --timeout 3s mailbox recover a --from n1 --accept-loss") == 0);
    UNTIL(c, shell(c, "mailroom --timeout 3s publish a again") == 0);
    expect_event(c, "damage");
    expect_event(c, "data-loss");
    SHELL(c, 0, "mailroom --timeout 20s consume a --wait 3s > after; sort -u before after | grep -c message");
    EXPECT_OUTPUT("19\n");
    cr_assert_eq(totals_of(client, "a", "default").dropped, 1);
}

static void publish_20(void) {
    SHELL(c, 0, "mailroom mailbox create a");
    for (int i = 0; i < 20; i++)
        SHELL(c, 0, "mailroom publish a message-%02d", i);
}

STORY_WITH_CLIENT(durability, recover_loses_only_the_damaged_batch, .nodes = 1) {
    publish_20();
    SHELL(c, 0, "mailroom publish a --count 50 more");
    recover_damaged(true);
}

/* The other mailbox fills many segments, so that the first one is copied and deleted. */
STORY_WITH_CLIENT(durability, recover_loses_only_the_damaged_batch_before_a_checkpoint, .nodes = 1,
                  .extra = "limits: { segment: 256KiB }\n") {
    publish_20();
    SHELL(c, 0, "mailroom mailbox create b && mailroom bench both b --count 20000 --size 200");
    UNTIL(c, shell(c, "test ! -e '%s/shard-0/00000001.seg'", c->nodes[0].data) == 0);
    recover_damaged(false);
}

/* The mailbox has replicas on three of five nodes and loses two of them. The metadata keeps its majority. */
STORY_WITH_CLIENT(durability, recover_uses_the_only_remaining_replica, .nodes = 5,
                  .extra = "failure: { replace_after: 600s }\n") {
    SHELL(c, 0,
          "mailroom mailbox create a && mailroom publish a --count 500 x && mailroom --json mailbox show a");
    int replicas[3];
    for (int i = 0; i < 3; i++)
        replicas[i] = node_index(c, output_text("partitions.0.replicas.%d", i));
    for (int i = 1; i < 3; i++) {
        node_kill(c, replicas[i], SIGKILL);
        node_wipe(c, replicas[i]);
    }
    SHELL(c, 3, "mailroom --timeout 2s publish a lost");
    nodes_start(c); /* with empty disks */
    UNTIL(c, mailbox_is(c, "a", "no-majority"));
    SHELL(c, 1, "mailroom --timeout 2s mailbox recover a --from nobody --accept-loss");
    SHELL(c, 2, "mailroom mailbox recover a --from %s", c->nodes[replicas[0]].name);
    SHELL(c, 0, "mailroom --timeout 20s mailbox recover a --from %s --accept-loss",
          c->nodes[replicas[0]].name);
    UNTIL(c, shell(c, "mailroom --timeout 3s publish a again") == 0);
    SHELL(c, 0, "mailroom --timeout 20s consume a --count 501 --wait 10s | grep -c x");
    EXPECT_OUTPUT("500\n"); /* the remaining replica had all confirmed messages */
}
