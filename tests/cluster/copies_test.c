// SPDX-License-Identifier: Apache-2.0
/* A mailbox has all its replicas from the first message on, even while a node is down. Balancing never
 * moves a single replica. */
#include <poll.h>
#include <signal.h>
#include <stdio.h>

#include "cluster_story.h"
#include "shell.h"

enum { MAILBOXES = 6, BALANCE_MS = 4500 };

static size_t copies_of(const char *mailbox) {
    const mr_mailbox_info *info = show_mailbox(client, mailbox);
    size_t copies = info->partitions[0]->replicas_count;
    mr_info_free(info);
    return copies;
}

static void lose_disk(int node) {
    node_kill(c, node, SIGKILL);
    node_wipe(c, node);
}

/* The test does not wait until all nodes are alive: even the first receipt must be reliable. */
Test(copies, the_first_receipt_of_a_new_cluster_survives_the_loss_of_a_disk) {
    for (int again = 0; again < 2; again++) {
        c = cluster_start(&(struct cluster_options){.nodes = 3, .at_once = true});
        SHELL(c, 0,
              "mailroom --timeout 30s mailbox create first && mailroom --timeout 30s publish first kept");
        client = cluster_client(c, -1);
        cr_assert_eq(copies_of("first"), 3);
        lose_disk(leader_of(c, client, "first"));
        SHELL(c, 0, "mailroom consume first --count 1 --wait 30s");
        EXPECT_OUTPUT("kept\n");
        mr_client_close(client, CLUSTER_WAIT_MS, NULL);
        cluster_end(c);
    }
}

STORY_WITH_CLIENT(copies, a_mailbox_created_while_a_node_is_down_gets_a_replica_there) {
    node_kill(c, 2, SIGKILL);
    SHELL(c, 0, "mailroom mailbox create early && mailroom publish early kept");
    cr_assert_eq(copies_of("early"), 3);
    node_start(c, 2);
    UNTIL(c, all_have_replicas(client, 3));
    SHELL(c, 0, "mailroom publish early more");
    lose_disk(leader_of(c, client, "early") == 0 ? 0 : 1);
    SHELL(c, 0, "mailroom consume early --count 2 --wait 30s");
    EXPECT_OUTPUT("kept\nmore\n");
}

/* `for_ms` must be longer than a new controller waits before it balances. */
static void expect_to_stay(const char *node, int64_t for_ms) {
    char name[16];
    for (int64_t end = clock_ms() + for_ms; clock_ms() < end; poll(NULL, 0, 100))
        for (int i = 0; i < MAILBOXES; i++) {
            snprintf(name, sizeof name, "box-%d", i);
            const mr_mailbox_info *info = show_mailbox(client, name);
            const mr_partition_info *p = info->partitions[0];
            cr_assert_eq(p->replicas_count, 1);
            cr_assert_str_eq(p->replicas[0], node, "%s must not move to another node", name);
            mr_info_free(info);
        }
}

static bool all_have_three(void) {
    char name[16];
    bool three = all_have_replicas(client, 3);
    for (int i = 0; three && i < MAILBOXES; i++) {
        snprintf(name, sizeof name, "box-%d", i);
        three = copies_of(name) == 3;
    }
    return three;
}

STORY_WITH_CLIENT(copies, a_single_replica_stays_until_its_mailbox_asks_for_more, .nodes = 1) {
    for (int i = 0; i < MAILBOXES; i++)
        SHELL(c, 0, "mailroom mailbox create box-%d --replicas 1 && mailroom publish box-%d kept", i, i);
    node_join(c);
    cluster_wait_alive(c);
    expect_to_stay("n1", BALANCE_MS);
    SHELL(c, 0, "mailroom mailbox create new");
    cr_assert_eq(leader_of(c, client, "new"), 1, "a new mailbox must use the empty node");
    node_join(c);
    for (int i = 0; i < MAILBOXES; i++)
        SHELL(c, 0, "mailroom mailbox update box-%d --replicas 3", i);
    UNTIL(c, all_have_three());
    lose_disk(0);
    for (int i = 0; i < MAILBOXES; i++) {
        SHELL(c, 0, "mailroom consume box-%d --count 1 --wait 30s", i);
        EXPECT_OUTPUT("kept\n");
    }
}
