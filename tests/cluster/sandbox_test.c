// SPDX-License-Identifier: Apache-2.0
/* The sandbox of a node's processes. It is also active in all other tests with real nodes. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_story.h"
#include "load.h"
#include "shell.h"

/* The node's processes try forbidden operations (intruder.c) and then work as usual. */
#define INTRUDER .nodes = 1, .tls = "require", .program = "INTRUDER"

static void expect_to_work(void) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a hello && mailroom consume a --count 1");
    EXPECT_OUTPUT("hello\n");
}

static void expect(const char *role, const char *files, const char *udp) {
    char results[512], metric[64];
    SHELL(c, 0, "sed -n 's|.* %s info intruder, ||p' n1.log", role);
    snprintf(results, sizeof results,
             "%s, board EBADF, memory ENOSYS, ptrace ENOSYS, kill ENOSYS, tgkill EPERM, signals EPERM, "
             "exec ENOSYS, fork EPERM, raw EPERM, udp %s, netlink EPERM, uring ENOSYS, limit EPERM\n",
             files, udp);
    EXPECT_OUTPUT(results);
    snprintf(metric, sizeof metric, "mailroom_sandboxed{role=\"%.*s\",index=\"0\"} 1",
             (int)strcspn(role, "/"), role);
    UNTIL(c, page_has(c, 0, "/metrics", metric));
}

STORY(sandbox, each_process_has_only_the_privileges_it_needs, INTRUDER) {
    expect_to_work();
    expect("gateway", "passwd ENOSYS, key ENOSYS, file EPERM", "EPERM");
    expect("admin", "passwd EACCES, key EACCES, file EPERM", "EPERM");
    expect("shard/0", "passwd EACCES, key EACCES, file done", "EPERM");
    expect("controller", "passwd done, key EACCES, file done", "done"); /* it resolves host names */
}

/* Without the sandbox, the same operations succeed if the user may do them. */
STORY(sandbox, the_sandbox_can_be_turned_off, INTRUDER, .extra = "sandbox: false\n") {
    expect_to_work();
    SHELL(c, 0,
          "grep 'gateway info intruder, passwd done, key done, file done, .* kill done, .* exec ENOENT, "
          "fork done, .* udp done, netlink done' n1.log");
    UNTIL(c, page_has(c, 0, "/metrics", "mailroom_sandboxed{role=\"gateway\",index=\"0\"} 0"));
}

/* With this variable, GnuTLS would write the keys of all connections to a file. */
Test(sandbox, no_process_writes_the_keys_of_connections) {
    setenv("SSLKEYLOGFILE", "/dev/null", 1);
    /* the sandbox alone would prevent it too */
    c = cluster_start(&(struct cluster_options){INTRUDER, .extra = "sandbox: false\n"});
    expect_to_work();
    SHELL(c, 0, "grep -q SSLKEYLOGFILE /proc/%d/environ", c->nodes[0].pid);
    SHELL(c, 1, "grep -q SSLKEYLOGFILE /proc/%d/environ", node_process(c, 0, "gateway"));
    cluster_end(c);
}

/* Only the controller may resolve host names. It sends the addresses to the other processes. */
STORY(sandbox, nodes_can_be_configured_with_host_names) {
    nodes_kill(c, SIGTERM);
    SHELL(c, 0, "sed -i s/127.0.0.1/localhost/g n?.yaml");
    nodes_start(c);
    cluster_wait_alive(c);
    struct load load = load_begin(c, "--partitions 6");
    node_restart(c, 2, SIGKILL);
    load_end(&load, "a node that is named by its host is killed");
}
