// SPDX-License-Identifier: Apache-2.0
/*
 * A mailbox crashes every shard that leads it. It must be quarantined before it has crashed all nodes, and
 * all other mailboxes must continue to work.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster_story.h"
#include "load.h"
#include "shell.h"

/* A partition is quarantined after three crashes. Until then, the next leaders may have crashed too. */
enum { CRASHES_MAX = 5, NODES = 3 };
/* If not only the leader but all replicas crash, each of them may crash again until its controller knows of
 * the quarantine: on a busy machine, twice. */
enum { REPLICAS_CRASHES_MAX = 3 + 2 * NODES };

/* `line` is a command that makes the leaders of `poison` crash. */
static void expect_quarantine(const char *fault, const char *line, int crashes_max) {
    setenv("MAILROOM_FAULT", fault, 1);
    c = cluster_start(&(struct cluster_options){.nodes = NODES, .extra = "limits: { segment: 256KiB }\n"});
    cluster_allow(c, "n. shard/0 SIGABRT");
    cluster_allow(c, "n. poison/0 quarantined");
    SHELL(c, 0, "mailroom mailbox create poison && mailroom mailbox create healthy");
    struct load load = {.cluster = c};
    load.pid =
        shell_start(c, "exec mailroom --json --timeout 30s bench both healthy --count 6000 --rate 1500 "
                       "--size 100 --verify > load.json 2> load.errors");
    pid_t poison = shell_start(c, "%s", line);
    int64_t start = clock_ms();
    UNTIL(c, mailbox_is(c, "poison", "quarantined"));
    int64_t took = clock_ms() - start;
    shell_wait(poison);
    int64_t died = count_restarts(c);
    printf("%s: quarantined after %lld ms and %lld crashes\n", fault, (long long)took, (long long)died);
    cr_expect_geq(died, 1);
    cr_expect_leq(died, crashes_max, "%lld crashes", (long long)died);
    cr_assert_eq(output_number("partitions.quarantined"), 1);
    load_wait(&load, fault);
    SHELL(c, 1, "mailroom --timeout 2s publish poison more");
    EXPECT_ERROR("quarantined");
}

static void release(void) {
    expect_event(c, "quarantine");
    expect_reason(c, "poison", "quarantined");
    EXPECT_WORDS("mailroom mailbox release poison");
    SHELL(c, 0, "mailroom mailbox release poison");
    UNTIL(c, mailbox_is(c, "poison", "ok"));
    cluster_end(c);
}

Test(quarantine, a_mailbox_that_crashes_its_shard_at_each_publish_is_quarantined) {
    expect_quarantine("publish:poison", "mailroom --timeout 20s publish poison x", CRASHES_MAX);
    release();
}

Test(quarantine, a_mailbox_that_crashes_its_shard_at_each_settlement_is_quarantined) {
    expect_quarantine("settle:poison",
                      "mailroom publish poison x; "
                      "mailroom --timeout 10s consume poison --count 1 --wait 10s",
                      CRASHES_MAX);
    release();
}

/* Also on the node whose shard has crashed too often, and after that shard has restarted. */
Test(quarantine, a_released_mailbox_continues) {
    setenv("MAILROOM_FAULT", "settle:poison", 1);
    c = cluster_start(&(struct cluster_options){.nodes = 1});
    cluster_allow(c, "n. shard/0 SIGABRT");
    cluster_allow(c, "n. poison/0 quarantined");
    SHELL(c, 0, "mailroom mailbox create poison && mailroom publish poison x");
    pid_t consumer = shell_start(c, "mailroom consume poison --count 1 --wait 10s");
    UNTIL(c, mailbox_is(c, "poison", "quarantined"));
    shell_wait(consumer);
    SHELL(c, 0, "mailroom mailbox release poison");
    SHELL(c, 0, "mailroom publish poison y");
    kill(node_process(c, 0, "shard/0"), SIGKILL);
    SHELL(c, 0, "mailroom publish poison z");
    cluster_end(c);
}

/* The crash is not triggered by a message, but when the journal frees the space of consumed messages. */
Test(quarantine, a_mailbox_that_crashes_its_shard_at_each_checkpoint_is_quarantined) {
    expect_quarantine("checkpoint:poison", "mailroom bench both poison --size 10000 --count 100",
                      REPLICAS_CRASHES_MAX);
    cluster_end(c);
}
