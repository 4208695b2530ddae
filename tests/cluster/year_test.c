// SPDX-License-Identifier: Apache-2.0
/*
 * Events in a year of operation: addresses change, a disk is replaced, an invalid configuration is deployed,
 * all nodes lose power, and the cluster grows and shrinks. (The simulator tests clock jumps: theme clocks.)
 */
#include <poll.h>
#include <signal.h>

#include "cluster_story.h"
#include "load.h"
#include "shell.h"

enum { MESSAGES = 300 };

static void publish_some(void) {
    SHELL(c, 0, "mailroom mailbox create orders --partitions 3");
    SHELL(c, 0, "seq %d > expected && mailroom publish orders --lines < expected", MESSAGES);
}

/* Each message must be delivered exactly once. */
static void consume_all(void) {
    SHELL(c, 0,
          "mailroom consume orders --count $(wc -l < expected) --wait 30s > got && "
          "mailroom mailbox peek orders >> got && sort -n got | cmp - expected");
    EXPECT_OUTPUT("");
}

STORY_WITH_CLIENT(year, a_node_can_return_with_other_addresses) {
    publish_some();
    struct load load = load_begin(c, "");
    node_kill(c, 1, SIGTERM);
    node_change_ports(c, 1); /* the other configurations still have the old addresses */
    node_start(c, 1);
    cluster_wait_alive(c);
    UNTIL(c, all_have_replicas(client, 3));
    load_end(&load, "a node restarts with other addresses");
    consume_all();
}

STORY(year, all_nodes_can_change_their_addresses_at_once) {
    publish_some();
    nodes_kill(c, SIGTERM);
    for (int i = 0; i < 3; i++)
        node_change_ports(c, i);
    cluster_configure(c);
    nodes_start(c);
    cluster_wait_alive(c);
    consume_all();
}

STORY_WITH_CLIENT(year, a_disk_can_be_replaced) {
    publish_some();
    struct load load = load_begin(c, "");
    node_kill(c, 2, SIGKILL);
    node_wipe(c, 2);
    node_start(c, 2);
    cluster_wait_alive(c);
    UNTIL(c, all_have_replicas(client, 3));
    load_end(&load, "a disk is replaced");
    node_kill(c, 0, SIGKILL); /* so that the rebuilt replicas are needed */
    UNTIL(c, all_have_leaders(client, 2));
    consume_all();
}

STORY_WITH_CLIENT(year, an_invalid_configuration_only_stops_its_own_node) {
    publish_some();
    node_kill(c, 1, SIGTERM);
    SHELL(c, 0, "cp n2.yaml n2.good && echo 'shard: 2' >> n2.yaml");
    SHELL(c, 2, "$MAILROOMD --check-config n2.yaml");
    EXPECT_ERROR("n2.yaml:");
    SHELL(c, 2, "$MAILROOMD --config n2.yaml");
    EXPECT_ERROR("shard");
    UNTIL(c, all_have_leaders(client, 2));
    SHELL(c, 0, "mailroom publish orders %d && mv n2.good n2.yaml", MESSAGES + 1);
    node_start(c, 1);
    cluster_wait_alive(c);
    SHELL(c, 0, "seq %d > expected", MESSAGES + 1);
    consume_all();
}

STORY_WITH_CLIENT(year, nodes_may_return_in_any_order_after_all_were_killed) {
    static const int orders[][3] = {{2, 0, 1}, {1, 2, 0}};
    publish_some();
    for (size_t k = 0; k < sizeof orders / sizeof *orders; k++) {
        nodes_kill(c, SIGKILL);
        for (int i = 0; i < 3; i++) {
            node_start(c, orders[k][i]);
            poll(NULL, 0, 300 * i); /* some nodes are ready long before others */
        }
        cluster_wait_alive(c);
        UNTIL(c, all_have_leaders(client, 3));
    }
    consume_all();
}

/* From one node to three and five, and back to one, under load. */
STORY_WITH_CLIENT(year, a_cluster_can_grow_and_shrink, .nodes = 1) {
    struct load load = load_begin(c, "--replicas 3");
    node_join(c);
    node_join(c);
    cluster_wait_alive(c);
    UNTIL(c, all_have_replicas(client, 3));
    node_join(c);
    node_join(c);
    cluster_wait_alive(c);
    UNTIL(c, is_balanced(client, 5));
    for (int i = 4; i > 0; i--)
        SHELL(c, 0, "mailroom node remove n%d", i + 1);
    SHELL(c, 0, "mailroom --json cluster status");
    cr_expect(!output_has("nodes.1"));
    for (int i = 4; i > 0; i--)
        node_kill(c, i, SIGTERM);
    load_end(&load, "from one node to five and back");
}
