// SPDX-License-Identifier: Apache-2.0
/* Cold starts: a node whose metadata may be outdated must answer "still catching up", and never "mailbox
 * not found". */
#include <signal.h>

#include "cluster_story.h"
#include "shell.h"

/* The mailbox "late" was created while this node was down. */
STORY(cold, a_node_on_its_own_does_not_report_unknown_mailboxes_as_missing) {
    SHELL(c, 0, "mailroom mailbox create early && mailroom subscription create early audit");
    node_kill(c, 2, SIGTERM);
    SHELL(c, 0, "mailroom mailbox create late && mailroom mailbox create dead");
    SHELL(c, 0, "mailroom subscription create early new");
    pid_t consumer = shell_start(c, "exec mailroom consume late --count 2 --wait 60s");
    SHELL(c, 0, "mailroom publish late one");
    nodes_kill(c, SIGKILL);
    node_start(c, 2);
    SHELL(c, 3, "mailroom --timeout 3s publish late two");
    EXPECT_ERROR("still catching up");
    SHELL(c, 3, "mailroom --timeout 800ms mailbox show late");
    SHELL(c, 3, "mailroom --timeout 800ms mailbox list");
    SHELL(c, 3, "mailroom --timeout 800ms subscription list late");
    SHELL(c, 3, "mailroom --timeout 800ms consume early --subscription new --count 1 --wait 800ms");
    nodes_start(c);
    SHELL(c, 0, "mailroom --timeout 30s publish late two");
    cr_assert_eq(shell_wait(consumer), 0, "the consumer must survive the restart");
    SHELL(c, 1, "mailroom publish nowhere x");
    EXPECT_ERROR("not found");
}

/* The configurations of the joined nodes only contain the first node's address. */
STORY(cold, joined_nodes_can_restart_without_the_first_node, .nodes = 1, .extra = "log: debug") {
    node_join(c);
    node_join(c);
    UNTIL(c, shell(c, "grep ' 3 voters' n1.log") == 0);
    SHELL(c, 0, "mailroom mailbox create early && mailroom publish early one");
    nodes_kill(c, SIGKILL);
    node_start(c, 1);
    node_start(c, 2);
    SHELL(c, 0, "mailroom --timeout 30s publish early two && mailroom consume early --count 2");
    node_start(c, 0);
    cluster_wait_alive(c);
}

/* node_kill expects exit code 0. */
STORY(cold, a_node_that_is_stopped_as_it_starts_ends_cleanly) {
    node_kill(c, 0, SIGKILL);
    node_start(c, 0);
    node_kill(c, 0, SIGTERM);
    nodes_kill(c, SIGTERM);
    node_start(c, 0);
    node_kill(c, 0, SIGTERM);
}
