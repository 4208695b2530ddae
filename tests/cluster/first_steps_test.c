// SPDX-License-Identifier: Apache-2.0
/* The first steps of a new user: a node without a configuration, which later gets one and grows into a
 * cluster. */
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster_story.h"
#include "shell.h"

/* Other programs may use the default ports, so run in a separate network. */
static void begin(void) {
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    setenv("XDG_STATE_HOME", c->folder, 1);
    if (unshare(CLONE_NEWNET) != 0) {
        cluster_end(c);
        cr_skip_test("needs the default ports, and a network namespace is not permitted here");
    }
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    cr_assert(ioctl(fd, SIOCSIFFLAGS, &loopback) == 0);
    close(fd);
}

static void stop(pid_t node) {
    cr_assert_eq(shell_stop(node, SIGINT), 0);
}

STORY(first_steps, a_node_without_a_configuration_can_grow_into_a_cluster, .no_nodes = true) {
    begin();
    char expected[1024];
    pid_t n1 = shell_start(c, "exec $MAILROOMD > n1.output 2> n1.errors");
    UNTIL(c, shell(c, "test $(wc -l < n1.output) = 5") == 0);
    snprintf(expected, sizeof expected,
             "mailroom is ready: clients connect to 127.0.0.1:7400\n"
             "AMQP clients connect to 127.0.0.1:5672\n"
             "The dashboard is at http://127.0.0.1:7480/\n"
             "Data is kept in %s/mailroom\n"
             "Try in another terminal: mailroom mailbox create hello; mailroom publish hello hi; mailroom "
             "consume hello\n",
             c->folder);
    SHELL(c, 0, "cat n1.output");
    EXPECT_OUTPUT(expected);
    SHELL(c, 0, "eval \"$(sed -n 's/^Try in another terminal: //p' n1.output) --count 1\"");
    EXPECT_OUTPUT("hi\n");
    SHELL(c, 0, "mailroom publish hello kept");
    SHELL(c, 1, "$MAILROOMD");
    EXPECT_ERROR("is in use by another mailroomd");
    stop(n1);
    SHELL(c, 0, "cat n1.output n1.errors");
    EXPECT_OUTPUT(expected); /* a successful start and stop prints nothing else */

    /* The later configuration contains only the changed settings. */
    SHELL(c, 0, "echo 'listen: { cluster: 127.0.0.2:7410 }' > n1.yaml && $MAILROOMD --check-config n1.yaml");
    n1 = shell_start(c, "exec $MAILROOMD --config n1.yaml 2> n1.log");
    SHELL(c, 0, "mailroom consume hello --count 1");
    EXPECT_OUTPUT("kept\n");

    SHELL(c, 0,
          "printf '%%s\\n' 'node: n2' 'data: n2' 'cluster: { join: [127.0.0.2:7410] }' "
          "'listen: { client: 127.0.0.1:7500, cluster: 127.0.0.1:7510, admin: 127.0.0.1:7580 }' > n2.yaml");
    pid_t n2 = shell_start(c, "exec $MAILROOMD --config n2.yaml 2> n2.log");
    SHELL(c, 0, "mailroom --server 127.0.0.1:7500 publish hello 'through n2'");
    SHELL(c, 0, "mailroom --server localhost consume hello --count 1");
    EXPECT_OUTPUT("through n2\n");
    SHELL(c, 0, "mailroom --json cluster status");
    cr_assert_str_eq(output_text("cluster"), "mailroom");
    cr_assert_str_eq(output_text("nodes.1.name"), "n2");
    cr_assert_str_eq(output_text("nodes.1.state"), "alive");
    stop(n2);
    stop(n1);
}

static pid_t start(const char *name, int port, const char *cluster) {
    SHELL(c, 0,
          "printf '%%s\\n' 'node: %s' 'data: %s' 'shards: 1' 'cluster: { %s }' "
          "'listen: { client: 127.0.0.1:%d, cluster: 127.0.0.1:%d, admin: 127.0.0.1:%d }' > %s.yaml",
          name, name, cluster, port, port + 10, port + 80, name);
    return shell_start(c, "exec $MAILROOMD --config %s.yaml 2> %s.log", name, name);
}

STORY(first_steps, a_forming_cluster_shows_which_nodes_are_missing, .no_nodes = true) {
    static const char initial[] = "initial: { n1: 127.0.0.1:7410, n2: 127.0.0.1:7510 }";
    begin();
    pid_t n1 = start("n1", 7400, initial);
    SHELL(c, 0, "mailroom cluster status");
    EXPECT_OUTPUT("cluster mailroom is not ready yet: waiting for n2\n");
    SHELL(c, 0, "mailroom --json cluster status");
    cr_assert_str_eq(output_text("waiting_for.0.name"), "n2");
    SHELL(c, 3, "mailroom --timeout 2s cluster status --wait");
    EXPECT_ERROR("was not ready in time: waiting for n2");
    SHELL(c, 3, "mailroom --timeout 2s mailbox create q");
    EXPECT_ERROR("waiting for n2");
    SHELL(c, 3, "mailroom --timeout 2s mailbox list");
    EXPECT_ERROR("waiting for n2");
    SHELL(c, 3, "mailroom --timeout 2s publish q hi");
    EXPECT_ERROR("see 'mailroom cluster status'");
    pid_t waiting = shell_start(c, "mailroom --timeout 30s --json cluster status --wait > formed");
    pid_t n2 = start("n2", 7500, initial);
    cr_assert_eq(shell_wait(waiting), 0);
    SHELL(c, 0, "cat formed");
    cr_assert_str_eq(output_text("nodes.0.state"), "alive");
    cr_assert_str_eq(output_text("nodes.1.state"), "alive");
    cr_assert(!output_has("waiting_for.0"));

    /* A typical mistake: a further node with `initial` instead of `join`. */
    pid_t n3 = start("n3", 7600, "initial: { n1: 127.0.0.1:7410, n3: 127.0.0.1:7610 }");
    UNTIL(c, shell(c, "mailroom --server 127.0.0.1:7600 cluster status | "
                      "grep \"n1 (it already belongs to a cluster.*'join'\"") == 0);
    stop(n3);
    stop(n2);
    stop(n1);
}
