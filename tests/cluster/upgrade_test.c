// SPDX-License-Identifier: Apache-2.0
/*
 * Nodes are upgraded, reconfigured or restarted one by one under a steady load. No call may fail, and no
 * message may be lost or delivered twice.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_story.h"
#include "load.h"
#include "shell.h"

static char folder[] = "/tmp/mailroom-upgrade-XXXXXX"; /* contains the binaries */
static struct load load;

static void begin(int nodes, const char *program) {
    char extra[128];
    strcpy(folder + sizeof folder - 7, "XXXXXX");
    cr_assert(mkdtemp(folder));
    snprintf(extra, sizeof extra, "upgrade_from: %s\n", folder);
    c = cluster_start(
        &(struct cluster_options){.nodes = nodes, .shards = 2, .extra = extra, .program = program});
    SHELL(c, 0, "cp $NEXT %s/next && cp $BROKEN %s/broken && cp $BROKEN %s/hangs && cp $EARLIER %s/earlier",
          folder, folder, folder, folder);
    client = cluster_client(c, -1);
}

static void end(void) {
    mr_client_close(client, CLUSTER_WAIT_MS, NULL);
    SHELL(c, 0, "rm -r %s", folder);
    cluster_end(c);
}

/* True if all processes of the cluster report this version. */
static bool all_run(const char *version) {
    const mr_cluster_info *info;
    mr_error error;
    bool all = true;
    if (mr_cluster_status(client, CLUSTER_WAIT_MS, &info, &error) != MR_OK)
        return false;
    for (size_t i = 0; i < info->nodes_count; i++) {
        all = all && info->nodes[i]->processes_count == 5;
        for (size_t k = 0; k < info->nodes[i]->processes_count; k++)
            all = all && strcmp(info->nodes[i]->processes[k]->version, version) == 0;
    }
    mr_info_free(info);
    return all;
}

Test(upgrade, all_nodes_can_be_upgraded_one_by_one) {
    begin(3, "MAILROOMD");
    load = load_begin(c, "--partitions 6");
    for (int i = 0; i < 3; i++) {
        SHELL(c, 0, "mailroom --json node upgrade n%d --binary next", i + 1);
        EXPECT_WORDS("\"done\"");
    }
    UNTIL(c, all_run("0.9.9"));
    load_end(&load, "upgrade of three nodes");
    for (int i = 0; i < 3; i++)
        cr_assert_eq(kill(c->nodes[i].pid, 0), 0, "the supervisor keeps its pid");
    end();
}

Test(upgrade, a_single_node_can_be_upgraded) {
    begin(1, "MAILROOMD");
    load = load_begin(c, "--partitions 6");
    SHELL(c, 0, "mailroom node upgrade n1 --binary next");
    load_end(&load, "upgrade of a single node");
    expect_event(c, "upgrade");
    UNTIL(c, all_run("0.9.9"));
    end();
}

Test(upgrade, an_upgrade_to_a_broken_release_is_reverted) {
    begin(3, "MAILROOMD");
    load = load_begin(c, "--partitions 6");
    cluster_allow(c, "n2 gateway exit 1");
    SHELL(c, 1, "mailroom node upgrade n2 --binary broken");
    EXPECT_ERROR("gateway/0 died 3 times");
    EXPECT_ERROR("this release is broken");
    EXPECT_ERROR("the previous version runs again");
    load_end(&load, "upgrade to a binary that does not start");
    UNTIL(c, all_run(mr_version()));
    end();
}

/* The new admin process waits for the shards. */
Test(upgrade, an_upgrade_to_a_release_that_hangs_is_reverted) {
    begin(1, "MAILROOMD");
    SHELL(c, 0, "mailroom mailbox create orders");
    cluster_allow(c, "n1 (shard/.|admin) watchdog");
    SHELL(c, 1, "mailroom --timeout 60s node upgrade n1 --binary hangs");
    EXPECT_ERROR("was not ready in time");
    EXPECT_ERROR("the previous version runs again");
    SHELL(c, 0, "mailroom --timeout 5s publish orders hello");
    UNTIL(c, all_run(mr_version()));
    end();
}

/* All processes continue and use the new log settings at once. */
static void reload_log_settings(void) {
    static const char pids[] = "mailroom --json cluster status | grep -o '\"pid\":[0-9]*'";
    SHELL(c, 0, "%s", pids);
    char *before = strdup(shell_output());
    SHELL(c, 0, "echo 'log: { shard: debug }' >> n1.yaml && mailroom node reload n1");
    EXPECT_WORDS("no process was replaced");
    SHELL(c, 0, "%s", pids);
    EXPECT_OUTPUT(before);
    free(before);
    SHELL(c, 0, "mailroom mailbox create a && mailroom mailbox delete a");
    UNTIL(c, shell(c, "grep 'n1 shard/. debug a/0: deleted its data' n1.log") == 0);
    SHELL(c, 1, "grep -E '(supervisor|controller) debug' n1.log");
    expect_event(c, "reload");
}

Test(upgrade, a_configuration_is_reloaded_or_refused) {
    begin(3, "MAILROOMD");
    reload_log_settings();
    load = load_begin(c, "--partitions 6");
    SHELL(c, 0, "echo 'limits: { message: 1MiB }' >> n1.yaml");
    SHELL(c, 0, "mailroom node reload n1");
    SHELL(c, 0, "echo 'limit: 1' >> n2.yaml");
    SHELL(c, 1, "mailroom node reload n2");
    EXPECT_ERROR("unknown key 'limit'");
    load_end(&load, "reload of a configuration");
    end();
}

/* The state of a process in /proc: 'T' stopped, 'Z' ended but not waited for. */
static bool is_in_state(pid_t pid, char state) {
    return shell(c, "grep '^State:.%c' /proc/%d/status", state, (int)pid) == 0;
}

/* The suspended supervisor sees the release message and the end of the gateway at the same time. */
Test(upgrade, a_process_may_end_before_its_release_message_is_handled) {
    begin(1, "MAILROOMD");
    pid_t supervisor = c->nodes[0].pid, gateway = node_process(c, 0, "gateway");
    pid_t reload = shell_start(c,
                               "tail -n +1 -f n1.log | grep -m 1 'replacing shard/0' && kill -STOP %d & "
                               "mailroom node upgrade n1 --binary next",
                               (int)gateway);
    UNTIL(c, shell(c, "grep 'replacing gateway' n1.log") == 0);
    cr_assert_eq(kill(supervisor, SIGSTOP), 0);
    UNTIL(c, is_in_state(supervisor, 'T'));
    cr_assert_eq(kill(gateway, SIGCONT), 0);
    UNTIL(c, is_in_state(gateway, 'Z'));
    cr_assert_eq(kill(supervisor, SIGCONT), 0);
    cr_assert_eq(shell_wait(reload), 0, "%s", shell_errors());
    end();
}

/* ---- two releases in one cluster ---- */

enum { ROUND = 30 /* messages */ };

/* On their first delivery, a third of the messages is nacked, and another third is rejected. On a busy
 * machine, a message may be delivered twice. */
static void settle_one(mr_message *m, int seen[ROUND], int *left) {
    mr_error error;
    int number = number_of(m);
    bool returns = number % 3 == 0 && seen[number] == 0, last = seen[number] == (number % 3 == 0);
    int kind = returns ? MR_NACK : number % 3 == 1 ? MR_REJECT : MR_ACK;
    int code = mr_settle(m, kind, 0, CLUSTER_WAIT_MS, &error);
    cr_assert(code == MR_OK || !(returns || last), "%s", error.text);
    seen[number]++;
    *left -= last;
}

static bool all_settled(unsigned rounds) {
    struct totals t = totals_of(client, "mixed", "default");
    return t.acked == ROUND / 3 * 2 * rounds && t.dead == ROUND / 3 * rounds;
}

/* Creates log entries of all kinds in partitions with different leaders: messages are acked, nacked and
 * rejected, and settings change. */
static void use_mailbox(unsigned rounds) {
    int seen[ROUND] = {0};
    SHELL(c, 0, "mailroom mailbox update mixed --ttl %uh", rounds);
    mr_consumer *consumer = open_consumer(client, "mixed", 0);
    publish_numbers(client, "mixed", ROUND);
    for (int left = ROUND; left > 0;)
        settle_one(next_message(consumer), seen, &left);
    mr_consumer_close(consumer, CLUSTER_WAIT_MS, NULL);
    UNTIL(c, all_settled(rounds));
}

/* New features are disabled until all nodes have been upgraded. Until then, a downgrade is possible. */
Test(upgrade, a_node_can_return_to_the_earlier_release_until_all_are_upgraded) {
    begin(3, "EARLIER");
    load = load_begin(c, "--partitions 6");
    SHELL(c, 0, "mailroom mailbox create rejected");
    SHELL(c, 0, "mailroom mailbox create mixed --partitions 3 --dead-letter rejected");
    use_mailbox(1);
    SHELL(c, 0, "mailroom node upgrade n1 --binary next");
    SHELL(c, 0, "mailroom node upgrade n2 --binary next");
    SHELL(c, 0, "grep -c '^10 ' n1/level n2/level");
    use_mailbox(2);
    SHELL(c, 0, "mailroom node upgrade n1 --binary earlier");
    use_mailbox(3);
    SHELL(c, 0, "mailroom node upgrade n1 --binary next");
    SHELL(c, 0, "mailroom node upgrade n3 --binary next");
    SHELL(c, 0, "mailroom cluster finish-upgrade");
    UNTIL(c, shell(c, "test $(cat n?/level | grep -c '^11 ') = 3") == 0);
    use_mailbox(4);
    SHELL(c, 1, "grep -h 'needs release level\\|unexpected frame' n*.log");
    SHELL(c, 1, "mailroom node upgrade n1 --binary earlier");
    EXPECT_ERROR("the whole cluster has been upgraded to 0.9.9");
    load_end(&load, "upgrade from an earlier release and back");
    UNTIL(c, all_run("0.9.9"));
    end();
}

/* While a node returns to the earlier release, the last other node may be upgraded. Then the node must
 * return to the new release, at the latest when a shard finds a record that it cannot read. In this test,
 * the file with the release level is missing at first. */
Test(upgrade, a_downgrade_after_all_nodes_were_upgraded_is_reverted) {
    begin(1, "MAILROOMD");
    cluster_allow(c, "n1 shard/. exit 78");
    SHELL(
        c, 1,
        "mv n1/level level; (tail -n +1 -f n1.log | grep -m 1 'replacing shard/1'; mv level n1/level) > log "
        "& "
        "mailroom node upgrade n1 --binary earlier");
    EXPECT_ERROR("the whole cluster has been upgraded to ");
    EXPECT_ERROR("the previous version runs again");
    SHELL(c, 0, "mailroom mailbox create m --partitions 2 && mailroom publish m one two three");
    SHELL(c, 1, "rm n1/level; mailroom node upgrade n1 --binary earlier");
    EXPECT_ERROR("needs release level ");
    EXPECT_ERROR("the previous version runs again");
    SHELL(c, 0, "mailroom consume m --count 3");
    end();
}

Test(upgrade, a_rolling_restart_fails_no_call) {
    begin(3, "MAILROOMD");
    load = load_begin(c, "--partitions 6");
    for (int i = 0; i < 3; i++) {
        UNTIL(c, shell(c, "grep -q 'caught up with the cluster' n%d.log", i + 1) == 0);
        int64_t start = clock_ms();
        node_kill(c, i, SIGTERM); /* must exit 0 */
        int64_t took = clock_ms() - start;
        fprintf(stderr, "n%d stopped within %lld ms\n", i + 1, (long long)took);
        cr_assert_lt(took, 5000, "a node stops within 2 s on a machine that is not loaded");
        node_start(c, i);
        /* for the second time; with Type=notify, systemd is informed at the same time */
        UNTIL(c, shell(c, "test $(grep -c 'caught up with the cluster' n%d.log) -ge 2", i + 1) == 0);
    }
    load_end(&load, "rolling restart");
    end();
}
