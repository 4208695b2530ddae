// SPDX-License-Identifier: Apache-2.0
/* Clusters with TLS: which connections are accepted, new certificates without a restart, and a move from
 * plain connections to TLS under load. */
#include <signal.h>
#include <string.h>

#include "cluster_story.h"
#include "load.h"
#include "shell.h"

STORY_WITH_CLIENT(tls, only_certificates_of_the_cluster_are_accepted, .tls = "require") {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a one && mailroom consume a --count 1");
    EXPECT_OUTPUT("one\n");
    UNTIL(c, node_page(c, 0, "/healthz")); /* the admin process starts after the gateway */
    const char *page = node_page(c, 0, "/api/v1/mailboxes");
    cr_assert(page && strstr(page, "\"name\":\"a\""), "the dashboard has no access: %s", page);
    SHELL(c, 1, "env -u MAILROOM_CREDENTIALS mailroom publish a x");
    EXPECT_ERROR("this address accepts connections with TLS only");
    SHELL(c, 0, "mailroom certificate create other --cluster test --node n1=127.0.0.1");
    SHELL(c, 1, "mailroom --credentials other/admin.credentials publish a x");
    EXPECT_ERROR("it was signed by another authority");
    SHELL(c, 2, "sed 's,secure/n1,secure/n2,' n1.yaml > other.yaml; $MAILROOMD --check-config other.yaml");
    EXPECT_ERROR("cluster.crt is for node n2 (cluster) of cluster test, expected node n1");
    SHELL(c, 2, "chmod 644 secure/n2/gateway.key; $MAILROOMD --check-config n2.yaml");
    EXPECT_ERROR("run 'chmod 600 ");
    SHELL(c, 0, "chmod 600 secure/n2/gateway.key");

    /* the others refuse a node with certificates of another authority */
    node_kill(c, 2, SIGTERM);
    SHELL(c, 0,
          "mv secure/n3 n3.good && mailroom certificate create foreign --cluster test --node n3=127.0.0.1 &&"
          "cp -r foreign/n3 secure/n3");
    node_start(c, 2);
    UNTIL(c, nodes_alive(client, 2));
    UNTIL(c, shell(c, "mailroom events 2>&1 | grep 'connection.*another authority'") == 0);
    node_kill(c, 2, SIGKILL);
    SHELL(c, 0, "rm -r secure/n3 && mv n3.good secure/n3");
    node_start(c, 2);
    UNTIL(c, nodes_alive(client, 3));
}

/* The node reads its files and uses new certificates. It may have done so by itself already. */
static void expect_renewed(int node) {
    static const char count[] = "grep -c 'new certificates are in use'";
    SHELL(c, 0, "%s n%d.log > renewals || true", count, node + 1);
    kill(c->nodes[node].pid, SIGHUP);
    UNTIL(c, shell(c, "test $(%s n%d.log) -gt $(cat renewals)", count, node + 1) == 0);
}

STORY(tls, certificates_are_renewed_without_a_restart, .nodes = 1, .tls = "require") {
    pid_t gateway = node_process(c, 0, "gateway");
    struct load load = load_begin(c, "");
    SHELL(c, 0, "mailroom certificate renew secure");
    expect_renewed(0);
    load_end(&load, "new certificates");
    SHELL(c, 0, "cp secure/n1/gateway.key secure/n1/cluster.key");
    kill(c->nodes[0].pid, SIGHUP);
    UNTIL(c, shell(c, "grep 'the key does not belong' n1.log") == 0);
    SHELL(c, 0, "mailroom mailbox list");
    cr_assert_eq(node_process(c, 0, "gateway"), gateway);
}

/* Restarts a node with its new files, and waits until it is connected and has its replicas. */
static void restart(int node) {
    node_kill(c, node, SIGTERM);
    node_start(c, node);
    client = cluster_client(c, node);
    UNTIL(c, all_have_replicas(client, 3));
    mr_client_close(client, 1000, NULL);
}

/* The first node restarts with its renewed certificate, while the others still have their old ones. */
static void renew_one_by_one(int times) {
    restart(0);
    expect_renewed(1);
    expect_renewed(2);
}

STORY(tls, the_authority_can_be_replaced_node_by_node, .tls = "require") {
    SHELL(c, 0, "cp secure/admin.credentials old.credentials; cp secure/ca.crt old.crt; rm secure/ca.key");
    SHELL(c, 1, "mailroom certificate renew secure");
    EXPECT_ERROR("ca.key, which is needed to create certificates: No such file or directory");
    SHELL(c, 0,
          "mailroom certificate renew secure --authority && grep -c BEGIN secure/ca.crt secure/n3/ca.crt");
    EXPECT_WORDS("secure/ca.crt:2\nsecure/n3/ca.crt:2\n");
    renew_one_by_one(1);
    SHELL(c, 0, "mailroom certificate renew secure && grep -c BEGIN secure/n3/ca.crt");
    EXPECT_OUTPUT("2\n");
    renew_one_by_one(2);
    SHELL(c, 1, "mailroom --credentials old.credentials --timeout 5s mailbox list");
    EXPECT_ERROR("another authority");
    SHELL(c, 0, "mailroom certificate renew secure && grep -c BEGIN secure/n3/ca.crt");
    EXPECT_OUTPUT("1\n");
    renew_one_by_one(3);
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a x && mailroom consume a --count 1");
}

STORY(tls, the_certificate_of_a_running_node_is_shown, .nodes = 1, .tls = "require") {
    SHELL(c, 0, "env -u MAILROOM_CREDENTIALS mailroom --json certificate show 127.0.0.1:%d",
          c->nodes[0].client_port);
    cr_assert_str_eq(output_text("node"), "n1");
    cr_assert_str_eq(output_text("role"), "gateway");
    SHELL(c, 0, "mailroom --json certificate show 127.0.0.1:%d", c->nodes[0].cluster_port);
    cr_assert_str_eq(output_text("role"), "cluster");
    SHELL(c, 0,
          "mailroom certificate show secure/n1/gateway.crt > a; mailroom certificate show localhost:%d | cmp "
          "a -",
          c->nodes[0].client_port);
    SHELL(c, 0, "mailroom --json cluster status");
    cr_assert(output_number("nodes.0.certificate_s") > 300 * 86400);
    SHELL(c, 1, "mailroom certificate show 127.0.0.1:1");
    EXPECT_ERROR("cannot connect to 127.0.0.1:1: Connection refused");
    SHELL(c, 1, "mailroom certificate show secure/n1/gateway.key");
    EXPECT_ERROR("has no certificate");
    SHELL(c, 1, "mailroom certificate show n1");
    EXPECT_ERROR("cannot read n1");
    SHELL(c, 2, "mailroom certificate show n1:");
}

/* Restarts the nodes one by one with this TLS mode. */
static void move_to(const char *mode) {
    c->tls = mode;
    cluster_configure(c);
    for (int i = 0; i < 3; i++)
        restart(i);
}

/* When three nodes restart on a busy machine, a consumer can lose its connection for more than a second. Then
 * a message may be delivered again. */
STORY(tls, a_cluster_can_move_to_tls_under_load) {
    cluster_certify(c);
    struct load load = load_begin(c, "");
    load.may_repeat = true;
    move_to("allow");
    UNTIL(c, sum_metric(c, "mailroom_sessions_plain", "") > 0);
    load_end(&load, "TLS is allowed");
    cluster_credentials(c, true);
    load = load_begin(c, "");
    load.may_repeat = true;
    move_to("prefer");
    move_to("require");
    load_end(&load, "TLS is required");
}
