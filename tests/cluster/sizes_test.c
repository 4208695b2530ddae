// SPDX-License-Identifier: Apache-2.0
/* Large messages, many mailboxes, many consumers, and limited memory. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cluster_story.h"
#include "shell.h"

enum { MEMORY_MIB = 128, MESSAGE_MIB = 8, MAILBOXES = 1000, CONSUMERS = 200 };

/* The memory of a process in MiB, without mapped files. */
static long resident_mib(pid_t pid) {
    char path[64], line[256];
    long kib = 0, one;
    snprintf(path, sizeof path, "/proc/%d/status", pid);
    FILE *f = fopen(path, "r");
    cr_assert(f, "process %d has ended", pid);
    while (fgets(line, sizeof line, f))
        if (sscanf(line, "RssAnon: %ld", &one) == 1 || sscanf(line, "RssShmem: %ld", &one) == 1)
            kib += one;
    fclose(f);
    return kib / 1024;
}

static long report_memory(const char *when) {
    static const char *const roles[] = {"controller", "gateway", "shard/0", "admin"};
    long most = 0;
    fprintf(stderr, "%s:", when);
    for (int n = 0; n < c->nodes_count; n++) {
        long all = 0;
        if (!c->nodes[n].pid)
            continue;
        fprintf(stderr, "  %s", c->nodes[n].name);
        for (int i = 0; i < 4; i++) {
            long mib = resident_mib(node_process(c, n, roles[i]));
            fprintf(stderr, " %s %ld", roles[i], mib);
            all += mib;
        }
        most = all > most ? all : most;
    }
    fprintf(stderr, " MiB\n");
    return most;
}

static int publish_size(size_t size, mr_error *error) {
    uint8_t *payload = malloc(size);
    for (size_t i = 0; i < size; i++)
        payload[i] = (uint8_t)(i * 2654435761u >> 13);
    mr_publication m = {.struct_size = sizeof m, .payload = payload, .payload_size = size};
    int code = mr_publish(client, "a", &m, CLUSTER_WAIT_MS, NULL, error);
    free(payload);
    return code;
}

static void expect_size(mr_consumer *consumer, size_t size) {
    mr_message *m = next_message(consumer);
    size_t got;
    const uint8_t *payload = mr_message_payload(m, &got);
    cr_assert_eq(got, size);
    for (size_t i = 0; i < size; i++)
        if (payload[i] != (uint8_t)(i * 2654435761u >> 13))
            cr_assert(false, "byte %zu of %zu differs", i, size);
    settle(m, MR_ACK, 0);
}

STORY_WITH_CLIENT(sizes, messages_up_to_the_limit_are_accepted_and_larger_ones_refused,
                  .extra = "limits: { message: 8MiB }\n") {
    const size_t limit = (size_t)MESSAGE_MIB << 20, sizes[] = {0, 1, 65535, 1 << 20, limit - 1, limit};
    mr_error error;
    create_mailbox(client, "a");
    mr_consumer *consumer = open_consumer(client, "a", 0);
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        cr_assert_eq(publish_size(sizes[i], &error), MR_OK, "%zu bytes: %s", sizes[i], error.text);
        expect_size(consumer, sizes[i]);
    }
    cr_assert_eq(publish_size(limit + 1, &error), MR_ETOOLARGE, "one byte more: %s", error.text);
    cr_assert(error.text[0]);
    fprintf(stderr, "one byte more: %s\n", error.text);
    cr_assert_eq(publish_size(4 * limit, &error), MR_ETOOLARGE, "four times: %s", error.text);
    for (int i = 0; i < 12; i++)
        cr_assert_eq(publish_size(limit, &error), MR_OK, "%s", error.text);
    for (int i = 0; i < 12; i++)
        expect_size(consumer, limit);
    close_consumer(consumer);
}

STORY_WITH_CLIENT(sizes, a_thousand_mailboxes_work) {
    char name[32];
    int64_t start = clock_ms();
    for (int i = 0; i < MAILBOXES; i++) {
        snprintf(name, sizeof name, "m%d", i);
        create_mailbox(client, name);
    }
    fprintf(stderr, "%d mailboxes created in %lld ms\n", MAILBOXES, (long long)(clock_ms() - start));
    start = clock_ms();
    for (int i = 0; i < MAILBOXES; i += 50) {
        snprintf(name, sizeof name, "m%d", i);
        publish_text(client, name, "x");
    }
    fprintf(stderr, "20 of them published to in %lld ms\n", (long long)(clock_ms() - start));
    UNTIL(c, is_balanced(client, 3));
    node_kill(c, 2, SIGKILL);
    start = clock_ms();
    UNTIL(c, all_have_leaders(client, 2));
    fprintf(stderr, "all led again %lld ms after a death\n", (long long)(clock_ms() - start));
    report_memory("a thousand mailboxes");
}

STORY_WITH_CLIENT(sizes, two_hundred_consumers_share_a_mailbox) {
    enum { EACH = 20, COUNT = CONSUMERS * EACH };
    static mr_consumer *consumers[CONSUMERS];
    mr_client *clients[10];
    mr_error error;
    create_mailbox(client, "a");
    for (int i = 0; i < 10; i++)
        clients[i] = cluster_client(c, i % 3);
    for (int i = 0; i < CONSUMERS; i++)
        consumers[i] = open_consumer(clients[i % 10], "a", EACH);
    SHELL(c, 0, "mailroom publish a x --count %d", COUNT);
    /* Usually, each gets as many as its credit. On a busy machine, those that ack first get more. */
    int got[CONSUMERS] = {0}, most = 0, least = COUNT, all = 0;
    for (int64_t end = clock_ms() + CLUSTER_WAIT_MS; all < COUNT && clock_ms() < end;) {
        for (int i = 0; i < CONSUMERS; i++) {
            mr_message *m;
            while (mr_consumer_next(consumers[i], i ? 0 : 10, &m, &error) == MR_OK) {
                mr_ack(m);
                mr_message_free(m);
                got[i]++;
                all++;
            }
        }
    }
    cr_assert_eq(all, COUNT);
    for (int i = 0; i < CONSUMERS; i++) {
        most = got[i] > most ? got[i] : most;
        least = got[i] < least ? got[i] : least;
    }
    fprintf(stderr, "%d consumers: %d to %d each\n", CONSUMERS, least, most);
    for (int i = 0; i < CONSUMERS; i++)
        close_consumer(consumers[i]);
    expect_acked(client, "a", COUNT);
    for (int i = 0; i < 10; i++)
        mr_client_close(clients[i], CLUSTER_WAIT_MS, NULL);
}

/* The client's thread does not read during a callback. */
static void read_nothing(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    cr_assert_null(error);
    sleep(2);
}

STORY_WITH_CLIENT(sizes, a_slow_client_may_have_credit_for_many_large_messages, .nodes = 1) {
    enum { COUNT = 40, EACH = 5 }; /* 320 MiB; the send queue to a client holds 64 MiB */
    const mr_publication small = {.struct_size = sizeof small, .payload = "x", .payload_size = 1};
    mr_consumer *consumers[COUNT / EACH];
    mr_error error;
    create_mailbox(client, "a");
    create_mailbox(client, "b");
    for (int i = 0; i < COUNT; i++)
        cr_assert_eq(publish_size((size_t)MESSAGE_MIB << 20, &error), MR_OK, "%s", error.text);
    for (int i = 0; i < COUNT / EACH; i++)
        consumers[i] = open_consumer(client, "a", i ? EACH : COUNT);
    cr_assert_eq(mr_publish_async(client, "b", &small, CLUSTER_WAIT_MS, 0, read_nothing, NULL, &error),
                 MR_OK);
    for (int i = 0, got = 0; got < COUNT; i = (i + 1) % (COUNT / EACH)) {
        mr_message *m;
        if (mr_consumer_next(consumers[i], 10, &m, &error) != MR_OK)
            continue;
        cr_assert_eq(mr_message_attempt(m), 1, "the client was disconnected");
        settle(m, MR_ACK, 0);
        got++;
    }
    for (int i = 0; i < COUNT / EACH; i++)
        close_consumer(consumers[i]);
    SHELL(c, 1, "grep 'the send queue is full' n1.log");
}

STORY_WITH_CLIENT(sizes, a_consumer_that_never_reads_does_not_block_others,
                  .extra = "limits: { message: 1MiB, memory: 128MiB }\n") {
    enum { COUNT = 400, BYTES = 500000 };
    SHELL(c, 0, "mailroom mailbox create a && mailroom mailbox create b");
    SHELL(c, 0, "head -c %d /dev/urandom > body", BYTES);
    SHELL(c, 0, "mailroom --timeout 60s publish a --file body --count %d", COUNT);
    /* The consumer has a credit of 1,000 and is suspended after its first message. */
    pid_t pid = shell_start(c, "exec mailroom consume a --credit 1000 --no-ack > taken");
    UNTIL(c, shell(c, "test -s taken") == 0);
    kill(pid, SIGSTOP);
    SHELL(c, 0, "sleep 1");
    SHELL(c, 0, "mailroom publish b --count 1000 x && mailroom consume b --count 1000 | wc -l");
    EXPECT_OUTPUT("1000\n");
    long mib = report_memory("one never reads 200 MB");
    cr_assert_leq(mib, MEMORY_MIB, "a node uses %ld MiB", mib);
    shell_stop(pid, SIGKILL);
}

STORY_WITH_CLIENT(sizes, many_unconsumed_messages_do_not_exceed_the_memory_limit,
                  .extra = "limits: { message: 1MiB, memory: 128MiB }\n") {
    SHELL(c, 0, "mailroom mailbox create a --partitions 3");
    SHELL(c, 0, "head -c 100000 /dev/urandom > body");
    SHELL(c, 0, "for i in 1 2 3; do mailroom --timeout 60s publish a --file body --count 1500 & done; wait");
    long mib = report_memory("450 MB published, none consumed");
    cr_assert_leq(mib, MEMORY_MIB, "a node uses %ld MiB", mib);
    SHELL(c, 0,
          "mailroom --json --timeout 60s bench publish a --size 100 --count 300000 --window 10000 "
          "--publishers 4");
    cr_assert_eq(output_number("failed"), 0);
    mib = report_memory("and 300,000 small ones");
    cr_assert_leq(mib, MEMORY_MIB, "a node uses %ld MiB", mib);
    SHELL(c, 0, "mailroom --timeout 60s consume a --count 4500 --credit 100 > /dev/null");
    totals_of(client, "a", "default");
}
