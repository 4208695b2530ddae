// SPDX-License-Identifier: Apache-2.0
/* How a publisher chooses partitions: evenly with round-robin; fewer messages to a slow node with
 * least-loaded. */
#include <criterion/criterion.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cluster_story.h"
#include "shell.h"

enum { PARTITIONS = 4, MESSAGES = 4000, SLOW_RUN_MS = 5, SLOW_STOP_MS = 95, PAYLOAD = 256 };
enum { MEASURED_MESSAGES = 50000 }; /* they take seconds, so one stall of a busy machine counts little */

struct shape {
    uint64_t published[PARTITIONS];
    char leader[PARTITIONS][16];
};

static struct shape shape_of(const char *mailbox) {
    const mr_mailbox_info *info = show_mailbox(client, mailbox);
    struct shape s = {0};
    cr_assert_eq(info->partitions_count, PARTITIONS);
    for (int i = 0; i < PARTITIONS; i++) {
        s.published[i] = info->partitions[i]->subscriptions[0]->published;
        snprintf(s.leader[i], sizeof s.leader[i], "%s", info->partitions[i]->leader);
    }
    mr_info_free(info);
    return s;
}

STORY_WITH_CLIENT(route, round_robin_uses_all_partitions_evenly) {
    SHELL(c, 0, "mailroom mailbox create rr --partitions %d --route round-robin", PARTITIONS);
    publish_numbers(client, "rr", MESSAGES / 10);
    struct shape s = shape_of("rr");
    for (int i = 0; i < PARTITIONS; i++)
        cr_assert_eq(s.published[i], MESSAGES / 10 / PARTITIONS, "partition %d has %llu", i,
                     (unsigned long long)s.published[i]);
    totals_of(client, "rr", "default");
}

/* Starts a process that suspends another one for most of the time, until it is killed. */
static pid_t slow_down(pid_t target) {
    kill(target, SIGSTOP); /* the new process may start late */
    pid_t pid = fork();
    if (pid)
        return pid;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    for (;;) {
        kill(target, SIGSTOP);
        poll(NULL, 0, SLOW_STOP_MS);
        kill(target, SIGCONT);
        poll(NULL, 0, SLOW_RUN_MS);
    }
}

static void count_receipt(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    uint64_t *counts = ctx;
    cr_assert(!error, "%s", error ? error->text : "");
    __atomic_add_fetch(&counts[receipt->partition], 1, __ATOMIC_RELAXED);
}

/* Publishes with pauses, so that the messages do not end up in one batch. */
static void publish_stream(int count, uint64_t *counts) {
    char payload[PAYLOAD] = {0};
    mr_publication m = {.struct_size = sizeof m, .payload = payload, .payload_size = sizeof payload};
    mr_error error;
    for (int i = 0; i < count; i++) {
        int code = mr_publish_async(client, "ll", &m, CLUSTER_WAIT_MS, 0, count_receipt, counts, &error);
        cr_assert_eq(code, MR_OK, "%s", error.text);
        if (i % 10 == 9)
            poll(NULL, 0, 1);
    }
}

STORY_WITH_CLIENT(route, least_loaded_sends_less_to_a_slow_node) {
    /* with one replica, the speed of a partition only depends on its leader */
    SHELL(c, 0, "mailroom mailbox create ll --partitions %d --route least-loaded --replicas 1", PARTITIONS);
    struct shape before = shape_of("ll");
    int slow = -1;
    for (int i = 0; i < PARTITIONS && slow < 0; i++)
        if (strcmp(before.leader[i], "n1") != 0)
            slow = i;
    cr_assert_geq(slow, 0, "all partitions are led by one node");
    int node = node_index(c, before.leader[slow]);
    pid_t shard = node_process(c, node, "shard/0");
    pid_t brake = slow_down(shard);
    uint64_t before_known[PARTITIONS] = {0}, counts[PARTITIONS] = {0}, published = MEASURED_MESSAGES;
    mr_error error;
    for (; !__atomic_load_n(&before_known[slow], __ATOMIC_RELAXED); published += 10)
        publish_stream(10, before_known); /* the first receipt shows that the node is slow */
    publish_stream(MEASURED_MESSAGES, counts);
    cr_assert_eq(mr_client_flush(client, CLUSTER_WAIT_MS, &error), MR_OK, "%s", error.text);
    kill(brake, SIGKILL);
    waitpid(brake, NULL, 0);
    kill(shard, SIGCONT);
    uint64_t slow_share = 0, slow_partitions = 0, fast_share = 0, fast_partitions = 0;
    for (int i = 0; i < PARTITIONS; i++) {
        bool is_slow = strcmp(before.leader[i], before.leader[slow]) == 0;
        *(is_slow ? &slow_share : &fast_share) += counts[i];
        ++*(is_slow ? &slow_partitions : &fast_partitions);
    }
    fprintf(stderr, "least-loaded: %llu a partition on the slow node, %llu on the others\n",
            (unsigned long long)(slow_share / slow_partitions),
            (unsigned long long)(fast_share / fast_partitions));
    cr_assert_lt(slow_share / slow_partitions * 2, fast_share / fast_partitions);
    cr_assert_eq(totals_of(client, "ll", "default").published, published);
}
