// SPDX-License-Identifier: Apache-2.0
/* Monitoring of a running cluster. */
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "cluster_story.h"
#include "shell.h"

static const mr_stats *stats_of(const char *node) {
    const mr_stats *stats;
    mr_error error;
    cr_assert(mr_stats_get(client, node, 10000, &stats, &error) == MR_OK, "%s", error.text);
    return stats;
}

/* The counters of "wide" must be the sum over all nodes, and agree with `mailbox show`. */
static void check_wide(const struct totals *want) {
    const mr_stats *all = stats_of(NULL);
    const mr_subscription_stats *s = all->mailboxes[1]->subscriptions[0];
    uint64_t by_node = 0;
    cr_assert(all->complete && all->count == 2);
    cr_assert_str_eq(all->mailboxes[0]->name, "other");
    cr_assert_eq(all->mailboxes[1]->partitions, 1000);
    cr_assert_eq(all->mailboxes[1]->without_leader, 0);
    cr_assert(s->published == want->published && s->ready == want->ready && s->acked == want->acked);
    for (int i = 1; i <= 3; i++) {
        char node[8];
        snprintf(node, sizeof node, "n%d", i);
        const mr_stats *one = stats_of(node);
        for (size_t k = 0; k < one->count; k++)
            if (strcmp(one->mailboxes[k]->name, "wide") == 0)
                by_node += one->mailboxes[k]->subscriptions[0]->ready;
        mr_info_free(one);
    }
    cr_assert_eq(by_node, s->ready);
    mr_info_free(all);
}

STORY_WITH_CLIENT(monitoring, statistics_agree_with_show) {
    SHELL(c, 0, "mailroom mailbox create other && mailroom mailbox create wide --partitions 1000");
    SHELL(c, 0, "mailroom publish wide x --count 5000 && mailroom consume wide --count 1234 >/dev/null");
    /* the consumer's prefetched messages are released with a delay */
    UNTIL(c, totals_of(client, "wide", "default").leased == 0);
    struct totals want = totals_of(client, "wide", "default");
    cr_assert(want.published == 5000 && want.acked == 1234);
    check_wide(&want);
}

/* ---- explain: all reasons but `quarantined`, `damaged` and `disk-full`, which other tests cause ---- */

/* Receives a message, settles it, and waits for the reply. */
static void settle_one(const char *mailbox, int kind, int64_t delay_ms) {
    mr_consumer *consumer = open_consumer(client, mailbox, 1);
    settle(next_message(consumer), kind, delay_ms);
    close_consumer(consumer);
}

STORY_WITH_CLIENT(monitoring, explain_names_the_consumers_with_unsettled_messages,
                  .extra = "failure: { watchdog: 600s }\n") {
    SHELL(c, 0, "mailroom mailbox create a && mailroom mailbox create k --dispatch key");
    expect_reason(c, "a", "empty");
    SHELL(c, 0, "mailroom publish a 1");
    expect_reason(c, "a", "no-consumer");
    EXPECT_WORDS("\"moving\":false");
    pid_t first = start_holder(c, "a", 1);
    expect_reason(c, "a", "in-progress");
    SHELL(c, 0, "mailroom publish a 2");
    expect_reason(c, "a", "no-credit");
    EXPECT_WORDS("at 127.0.0.1");
    EXPECT_WORDS("holds 1 message, the oldest for");
    shell_stop(first, SIGKILL);
    SHELL(c, 0, "mailroom publish k --key x 1 2");
    first = start_holder(c, "k", 1);
    expect_reason(c, "k", "no-credit");
    pid_t second = start_holder(c, "k", 5);
    expect_reason(c, "k", "key-blocked");
    shell_stop(first, SIGKILL);
    shell_stop(second, SIGKILL);
    SHELL(c, 1, "mailroom explain nowhere");
    SHELL(c, 2, "mailroom explain");
}

STORY_WITH_CLIENT(monitoring, explain_names_the_reason_why_messages_wait,
                  .extra = "failure: { watchdog: 600s }\n") {
    SHELL(c, 0,
          "mailroom mailbox create dead --max-messages 1 && mailroom mailbox create a --dead-letter dead");
    SHELL(c, 0, "mailroom publish a 1 2 3");
    settle_one("a", MR_REJECT, 0);
    expect_reason(c, "dead", "mailbox-full");
    settle_one("a", MR_REJECT, 0);
    expect_reason(c, "a", "dead-letter");
    settle_one("a", MR_NACK, 3600000);
    expect_reason(c, "a", "delayed");
    SHELL(c, 0, "mailroom mailbox create none --no-default");
    expect_reason(c, "none", "no-subscription");
    /* a slow consumer: 20 messages of 100 kB in a second */
    SHELL(c, 0, "mailroom mailbox create slow && head -c 100000 /dev/zero > big");
    SHELL(c, 0, "mailroom publish slow --file big --count 300");
    pid_t reader = shell_start(c, "mailroom consume slow --credit 1 | "
                                  "while [ $(head -c 100001 | wc -c) -gt 0 ]; do sleep 0.05; done");
    expect_reason(c, "slow", "moving");
    SHELL(c, 0, "mailroom mailbox purge slow && mailroom mailbox delete slow");
    shell_wait(reader);
}

/* Suspends the leader's shard, and also all controllers, which would choose another leader. */
static void freeze(int leader, int signal) {
    static pid_t frozen[4];
    for (int i = 0; signal == SIGSTOP && i < 3; i++)
        frozen[i] = node_process(c, i, "controller");
    if (signal == SIGSTOP)
        frozen[3] = node_process(c, leader, "shard/0");
    for (int i = 0; i < 4; i++)
        kill(frozen[i], signal);
}

STORY_WITH_CLIENT(monitoring, explain_names_the_missing_nodes, .extra = "failure: { watchdog: 600s }\n") {
    SHELL(c, 0, "mailroom mailbox create a && mailroom publish a 1 && mailroom --json mailbox show a");
    int leader = node_index(c, output_text("partitions.0.leader"));
    freeze(leader, SIGSTOP);
    expect_reason(c, "a", "no-leader");
    EXPECT_WORDS(c->nodes[leader].name);
    SHELL(c, 0, "mailroom mailbox show a");
    EXPECT_WORDS("no reply from the leader");
    freeze(leader, SIGCONT);
    node_kill(c, 1, SIGKILL);
    node_kill(c, 2, SIGKILL);
    expect_reason(c, "a", "no-majority");
    EXPECT_WORDS("n2");
    EXPECT_WORDS("n3");
    expect_event(c, "no-majority"); /* before the nodes return, because a short outage is not reported */
    nodes_start(c);
    cluster_wait_alive(c);
    expect_reason(c, "a", "no-consumer");
    expect_event(c, "election");
}

/* ---- peek ---- */

STORY_WITH_CLIENT(monitoring, peek_shows_messages_without_consuming_them,
                  .extra = "failure: { watchdog: 600s }\n") {
    SHELL(c, 0, "mailroom mailbox create a --partitions 3 && mailroom mailbox create m --durability none");
    SHELL(c, 0, "for i in 1 2 3 4 5 6; do mailroom publish a --key k$i --header h=v body-$i; done");
    SHELL(c, 0, "mailroom consume a --peek | sort");
    EXPECT_OUTPUT("body-1\nbody-2\nbody-3\nbody-4\nbody-5\nbody-6\n");
    pid_t first = start_holder(c, "a", 1);
    UNTIL(c, shell(c, "mailroom --json consume a --peek | grep '\"state\":\"leased\"'") == 0);
    SHELL(c, 0, "mailroom --json consume a --peek --count 1");
    output_members(
        "", "mailbox partition offset key headers body body_size attempt state time priority id due deaths");
    cr_assert_str_eq(output_text("headers.h"), "v");
    shell_stop(first, SIGKILL);
    for (int i = 0; i < 3; i++) /* after the restarts, the messages are read from the disk */
        node_restart(c, i, SIGTERM);
    SHELL(c, 0, "mailroom --timeout 30s consume a --peek | sort | tail -n 1");
    EXPECT_OUTPUT("body-6\n");
    SHELL(c, 0, "mailroom publish m 1 2 && mailroom consume m --peek");
    EXPECT_OUTPUT("1\n2\n");
    SHELL(c, 0, "mailroom --timeout 30s consume a --count 6 --wait 10s | wc -l");
    EXPECT_OUTPUT("6\n");
    SHELL(c, 0, "mailroom consume a --peek");
    EXPECT_OUTPUT("");
    SHELL(c, 1, "mailroom consume a --peek --subscription nobody");
    EXPECT_ERROR("nobody");
    SHELL(c, 2, "mailroom consume a --peek --no-ack");
}

/* ---- top ---- */

static bool screen_has(const char *words) {
    return shell(c, "tmux -S tmux capture-pane -p -t top") == 0 && strstr(shell_output(), words);
}

STORY_WITH_CLIENT(monitoring, top_updates_its_screen, .extra = "failure: { watchdog: 600s }\n") {
    SHELL(c, 0, "mailroom mailbox create aaa && mailroom mailbox create zzz && mailroom publish zzz 1 2 3");
    SHELL(c, 0, "mailroom top --once --every 500ms --sort name");
    const char *first = strstr(shell_output(), "\naaa "), *last = strstr(shell_output(), "\nzzz ");
    cr_assert(first && last && first < last && strstr(last, "no-consumer"), "%s", shell_output());
    SHELL(c, 0, "mailroom --json top --every 500ms");
    cr_assert_eq(output_number("mailboxes.0.subscriptions.0.ready"), 3,
                 "mailboxes with problems must be listed first");
    SHELL(c, 2, "mailroom top < /dev/null");
    EXPECT_ERROR("--once");
    SHELL(c, 0, "TERM=screen tmux -S tmux new-session -d -s top -x 120 -y 8 'mailroom top --every 500ms'");
    UNTIL(c, screen_has("zzz                               3"));
    SHELL(c, 0, "mailroom publish zzz 4");
    UNTIL(c, screen_has("zzz                               4"));
    SHELL(c, 0, "for i in 1 2 3 4 5 6 7 8; do mailroom mailbox create m$i; done");
    UNTIL(c, screen_has("mailboxes 10"));
    SHELL(c, 0, "tmux -S tmux send-keys -t top n End");
    UNTIL(c, screen_has("\nzzz"));
    cr_assert_not(strstr(shell_output(), "\naaa"), "scrolled: %s", shell_output());
    SHELL(c, 0, "tmux -S tmux resize-window -t top -x 80 -y 24");
    UNTIL(c, screen_has("\naaa"));
    SHELL(c, 0, "mailroom mailbox create %0100d && tmux -S tmux send-keys -t top Enter", 0);
    UNTIL(c, screen_has("zzz: messages are stuck (no-consumer)"));
    SHELL(c, 0, "tmux -S tmux send-keys -t top Enter");
    UNTIL(c, screen_has("000… "));
    cr_assert(strstr(shell_output(), "q quit | Enter explain | by name: t r n o p d | ? keys"));
    SHELL(c, 0, "mailroom mailbox delete %0100d", 0);
    nodes_kill(c, SIGKILL);
    UNTIL(c, screen_has("still trying"));
    nodes_start(c);
    cluster_wait_alive(c);
    SHELL(c, 0, "mailroom --timeout 30s publish zzz 5");
    UNTIL(c, screen_has("zzz                               5"));
    SHELL(c, 0, "tmux -S tmux send-keys -t top q");
    UNTIL(c, shell(c, "tmux -S tmux has-session -t top") != 0);
}

/* ---- events ---- */

static bool is_followed(const char *text) {
    return shell(c, "grep -q '%s' events.txt", text) == 0;
}

STORY_WITH_CLIENT(monitoring, events_report_failures_and_restarts, .extra = "failure: { watchdog: 600s }\n") {
    SHELL(c, 0, "mailroom mailbox create orders --partitions 6");
    pid_t follow = shell_start(c, "exec mailroom events --follow --count 1 > events.txt");
    UNTIL(c, is_followed("info"));
    node_kill(c, 1, SIGKILL);
    UNTIL(c, is_followed("warn node n2 is down"));
    UNTIL(c, is_followed("failover: . partitions* led by n2 continues* on other nodes"));
    SHELL(c, 0, "mailroom --json events --count 1000 | grep -c '\"node-lost\"'");
    EXPECT_OUTPUT("1\n"); /* only one node may report it */
    EXPECT_ERROR("no reply from n2");
    node_start(c, 1);
    UNTIL(c, is_followed("node n2 is back"));
    cluster_allow(c, "n1 admin SIGSEGV");
    kill(node_process(c, 0, "admin"), SIGSEGV);
    SHELL(c, 0, "mailroom mailbox list"); /* the cluster must still work */
    UNTIL(c, is_followed("n1 supervisor .* admin"));
    static const char *const kinds[] = {"node-started", "node-stopped", "node-recovered", "failover",
                                        "process-death"};
    node_kill(c, 2, SIGTERM);
    node_start(c, 2);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        expect_event(c, kinds[i]);
    SHELL(c, 1, "mailroom events --node n9");
    EXPECT_ERROR("'n9' not found");
    shell_stop(follow, SIGTERM); /* a test that runs in the background ignores SIGINT */
}
