// SPDX-License-Identifier: Apache-2.0
/* The example programs, run as their first comment describes. */
#include <signal.h>
#include <stdlib.h>

#include "cluster_story.h"
#include "shell.h"

enum { MESSAGES = 500 };

STORY(examples, publish_and_consume) {
    SHELL(c, 0, "mailroom mailbox create work");
    SHELL(c, 0, "%s/example-publish work %d", getenv("EXAMPLES"), MESSAGES);
    cr_assert_eq(subscription_number(c, "work", "published"), MESSAGES);
    pid_t consumer = shell_start(c, "exec %s/example-consume work", getenv("EXAMPLES"));
    UNTIL(c, subscription_number(c, "work", "acked") == MESSAGES);
    cr_assert_eq(shell_stop(consumer, SIGINT), 0, "%s", shell_errors());
}

STORY(examples, a_worker_retries_and_gives_up, .nodes = 1) {
    pid_t worker = shell_start(c, "exec %s/example-worker jobs", getenv("EXAMPLES"));
    UNTIL(c, shell(c, "mailroom mailbox show jobs") == 0);
    SHELL(c, 0, "mailroom publish jobs /dev/null /no/such/file");
    SHELL(c, 0, "mailroom consume failed --count 1 --format json");
    cr_assert_str_eq(output_text("body"), "/no/such/file");
    cr_assert_str_eq(output_text("deaths.0.reason"), "max-deliveries");
    cr_assert_eq(subscription_number(c, "jobs", "acked"), 1);
    shell_stop(worker, SIGTERM);
}

STORY(examples, request_and_reply, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create sizes");
    pid_t server = shell_start(c, "exec %s/example-reply sizes", getenv("EXAMPLES"));
    SHELL(c, 0, "%s/example-request sizes abc hello", getenv("EXAMPLES"));
    EXPECT_OUTPUT("3 bytes\n5 bytes\n");
    SHELL(c, 1, "mailroom mailbox list | grep amq.gen");
    shell_stop(server, SIGTERM);
}
