// SPDX-License-Identifier: Apache-2.0
/*
 * Configurations and data folders may be copied by mistake. A node must only use its own data, and two nodes
 * must not have the same name.
 */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "cluster_story.h"
#include "shell.h"

static void expect_kept(void) {
    SHELL(c, 0, "mailroom consume a --count 1");
    EXPECT_OUTPUT("kept\n");
}

/* Starts a node with n1's configuration, but with another name of the node or the cluster. */
static void expect_refused(int code, const char *node, const char *cluster) {
    SHELL(c, 0, "sed 's/^node: n1/node: %s/; s/{ n1: /{ %s: /; s/name: test/name: %s/' n1.yaml > other.yaml",
          node, node, cluster);
    SHELL(c, code, "timeout 20 $MAILROOMD --config other.yaml");
    EXPECT_ERROR("belongs to node n1 of cluster test");
    EXPECT_ERROR(node);
    EXPECT_ERROR(cluster);
}

#define LIST "find n1 -type f -printf '%%p %%s %%T@\\n' | sort"

STORY(identity, a_node_does_not_change_the_folder_of_another_node, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a kept");
    node_kill(c, 0, SIGTERM);
    SHELL(c, 0, LIST " > before");
    expect_refused(2, "other", "test");
    SHELL(c, 2, "$MAILROOMD --check-config other.yaml");
    EXPECT_ERROR("belongs to node n1 of cluster test");
    expect_refused(2, "n1", "shop");
    SHELL(c, 0, LIST " > after && cmp before after");
    node_start(c, 0);
    cluster_wait_alive(c);
    expect_kept();
}

/* Data folders of earlier releases have no `owner` file. There, the metadata names the node. */
STORY(identity, the_data_folder_of_an_earlier_release_is_recognised, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a kept");
    node_kill(c, 0, SIGTERM);
    SHELL(c, 0, "rm n1/owner");
    expect_refused(78, "other", "test");
    expect_refused(78, "n1", "shop");
    node_start(c, 0);
    cluster_wait_alive(c);
    expect_kept();
}

/* ---- names ---- */

/* According to n1. */
static bool n2_is_at(int port) {
    char address[32];
    SHELL(c, 0, "mailroom --server 127.0.0.1:%d --json cluster status", c->nodes[0].client_port);
    snprintf(address, sizeof address, "127.0.0.1:%d", port);
    return strcmp(output_text("nodes.1.name"), "n2") == 0 &&
           strcmp(output_text("nodes.1.address"), address) == 0 &&
           strcmp(output_text("nodes.1.state"), "alive") == 0;
}

static bool both_addresses(const char *text) {
    char one[32], other[32];
    snprintf(one, sizeof one, "127.0.0.1:%d", c->nodes[1].cluster_port);
    snprintf(other, sizeof other, "127.0.0.1:%d", c->nodes[3].cluster_port);
    return strstr(text, one) && strstr(text, other);
}

/* Starts a fourth node with a copy of n2's configuration, in which everything but the name was changed. */
static void expect_copy_refused(const char *cluster) {
    const struct cluster_node *n = &c->nodes[1], *copy = &c->nodes[3];
    SHELL(c, 0,
          "sed 's/:%d/:%d/; s/cluster: 127.0.0.1:%d/cluster: 127.0.0.1:%d/; s/:%d }/:%d }/; s,/n2$,/n4,; "
          "s/^  initial.*/%s/' n2.yaml > copy.yaml",
          n->client_port, copy->client_port, n->cluster_port, copy->cluster_port, n->admin_port,
          copy->admin_port, cluster);
    SHELL(c, 78, "timeout 30 $MAILROOMD --config copy.yaml");
    EXPECT_ERROR("node name n2 is in use");
    cr_assert(both_addresses(shell_errors()), "the error must contain both addresses: %s", shell_errors());
    cr_assert(n2_is_at(n->client_port), "%s", shell_output());
    SHELL(c, 0, "rm -r n4");
}

STORY(identity, a_copied_configuration_does_not_replace_the_running_node) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a kept");
    char join[64];
    snprintf(join, sizeof join, "  join: [ 127.0.0.1:%d ]", c->nodes[1].cluster_port);
    expect_copy_refused(join); /* through the node that has the name */
    expect_copy_refused("&");  /* `initial` is unchanged, so the copy connects to the other nodes */
    expect_kept();
}

STORY(identity, a_copied_folder_does_not_replace_the_running_node) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a kept");
    SHELL(c, 0, "cp -r n2 n4");
    expect_copy_refused("&");
    expect_kept();
}

static void signal_all(const pid_t *pids, int signal_number) {
    for (int i = 0; pids[i]; i++)
        kill(pids[i], signal_number);
}

/* A node is suspended, and another node with its name replaces it. Then the old node continues, and its
 * connections are still open. */
STORY(identity, a_replaced_node_reports_that_and_ends) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a kept");
    const char *roles[] = {"controller", "gateway", "shard/0", "admin"};
    pid_t pids[6] = {c->nodes[1].pid};
    for (int i = 0; i < 4; i++)
        pids[i + 1] = node_process(c, 1, roles[i]);
    signal_all(pids, SIGSTOP);
    strcpy(c->nodes[3].name, "n2");
    node_join(c);
    UNTIL(c, n2_is_at(c->nodes[3].client_port)); /* the new n2 replaces the old one */
    cluster_allow(c, "n2 controller exit 78");
    signal_all(pids, SIGCONT);
    cr_assert_eq(node_exit(c, 1), 78);
    SHELL(c, 0, "cat n2.log >&2");
    EXPECT_ERROR("this node, at 127.0.0.1:");
    EXPECT_ERROR("was replaced");
    cr_assert(both_addresses(shell_errors()));
    cr_assert(n2_is_at(c->nodes[3].client_port), "%s", shell_output());
    expect_kept();
}
