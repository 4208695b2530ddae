// SPDX-License-Identifier: Apache-2.0
/* How messages are distributed to consumers: round-robin, least-loaded, by key, exclusive. */
#include <criterion/criterion.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_story.h"
#include "shell.h"

enum { MESSAGES = 3000, KEYS = 50, SHARE = MESSAGES / 3, SLACK = SHARE / 20, FEW = 4 };

static void count_publication(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    (void)receipt;
    if (!error)
        __atomic_add_fetch((int *)ctx, 1, __ATOMIC_RELAXED);
}

static void publish_all(const char *mailbox, bool keys) {
    char text[32], key[32];
    int receipted = 0;
    mr_error error;
    for (int i = 0; i < MESSAGES; i++) {
        mr_publication m = {.struct_size = sizeof m, .payload = text, .key = keys ? key : NULL};
        m.payload_size = (size_t)snprintf(text, sizeof text, "%d", i);
        m.key_size = keys ? (size_t)snprintf(key, sizeof key, "key-%d", i % KEYS) : 0;
        cr_assert_eq(
            mr_publish_async(client, mailbox, &m, CLUSTER_WAIT_MS, 0, count_publication, &receipted, &error),
            MR_OK, "%s", error.text);
    }
    cr_assert_eq(mr_client_flush(client, CLUSTER_WAIT_MS, &error), MR_OK, "%s", error.text);
    cr_assert_eq(receipted, MESSAGES);
}

/* The next waiting message of a consumer; NULL: none. */
static mr_message *poll_one(mr_consumer *consumer) {
    mr_message *m;
    mr_error error;
    int code = mr_consumer_next(consumer, 0, &m, &error);
    cr_assert(code == MR_OK || code == MR_ETIMEOUT, "%s", error.text);
    return code == MR_OK ? m : NULL;
}

/* Acks the messages of all consumers until `total` have arrived. */
static void drain(mr_consumer **consumers, int n, int *counts, int total) {
    int64_t stop = clock_ms() + CLUSTER_WAIT_MS;
    int got = 0;
    while (got < total) {
        bool any = false;
        for (int i = 0; i < n; i++) {
            mr_message *m = poll_one(consumers[i]);
            if (!m)
                continue;
            any = true;
            counts[i]++;
            stop = clock_ms() + CLUSTER_WAIT_MS;
            got++;
            cr_assert_eq(mr_ack(m), MR_OK);
        }
        cr_assert_lt(clock_ms(), stop, "%d of %d messages arrived", got, total);
        struct pollfd fds[8];
        for (int i = 0; i < n; i++)
            fds[i] = (struct pollfd){.fd = mr_consumer_fd(consumers[i]), .events = POLLIN};
        if (!any)
            poll(fds, (nfds_t)n, 100);
    }
}

static void close_all(mr_consumer **consumers, int n) {
    for (int i = 0; i < n; i++)
        close_consumer(consumers[i]);
}

STORY_WITH_CLIENT(dispatch, round_robin_is_even) {
    SHELL(c, 0, "mailroom mailbox create rr --dispatch round-robin");
    mr_consumer *consumers[3];
    int counts[3] = {0};
    for (int i = 0; i < 3; i++)
        consumers[i] = open_consumer(client, "rr", 100);
    publish_all("rr", false);
    drain(consumers, 3, counts, MESSAGES);
    fprintf(stderr, "round-robin: %d %d %d\n", counts[0], counts[1], counts[2]);
    for (int i = 0; i < 3; i++)
        cr_assert(abs(counts[i] - SHARE) <= SLACK, "consumer %d got %d of %d", i, counts[i], MESSAGES);
    close_all(consumers, 3);
    expect_acked(client, "rr", MESSAGES);
}

STORY_WITH_CLIENT(dispatch, least_loaded_skips_suspended_consumers) {
    enum { CREDIT = 50 };
    SHELL(c, 0, "mailroom mailbox create ll --dispatch least-loaded");
    mr_consumer *still = open_consumer(client, "ll", CREDIT), *busy = open_consumer(client, "ll", CREDIT);
    publish_all("ll", false);
    mr_message *held[MESSAGES];
    int held_count = 0, count = 0;
    int64_t stop = clock_ms() + CLUSTER_WAIT_MS;
    while (count + held_count < MESSAGES && clock_ms() < stop) {
        mr_message *m = poll_one(busy);
        if (m) {
            cr_assert_eq(mr_ack(m), MR_OK);
            count++;
            stop = clock_ms() + CLUSTER_WAIT_MS;
        }
        if ((m = poll_one(still)))
            held[held_count++] = m;
    }
    fprintf(stderr, "least-loaded: %d messages to the active consumer, %d to the suspended one\n", count,
            held_count);
    cr_assert_leq(held_count, CREDIT);
    cr_assert_eq(count + held_count, MESSAGES);
    flush_consumer(busy);
    struct totals t = totals_of(client, "ll", "default");
    cr_assert_eq(t.leased, (uint64_t)held_count);
    for (int i = 0; i < held_count; i++)
        cr_assert_eq(mr_ack(held[i]), MR_OK);
    close_all((mr_consumer *[]){still, busy}, 2);
    expect_acked(client, "ll", MESSAGES);
}

/* True if `mailbox show` reports little credit for the first consumer and much for the second, or the
 * reverse. The reported credit changes with a delay. */
static bool only_one_has_credit(bool first) {
    const mr_mailbox_info *info = show_mailbox(client, "speeds");
    const mr_subscription_state *s = info->partitions[0]->subscriptions[0];
    cr_assert_eq(s->consumers_count, 2);
    uint32_t much = s->consumers[first ? 0 : 1]->credit;
    uint32_t little = s->consumers[first ? 1 : 0]->credit;
    mr_info_free(info);
    return much > 100 && little > 0 && little <= FEW;
}

STORY_WITH_CLIENT(dispatch, credit_depends_on_the_speed_of_a_consumer) {
    SHELL(c, 0, "mailroom mailbox create speeds --dispatch round-robin");
    mr_consumer *slow = open_consumer(client, "speeds", 0), *fast = open_consumer(client, "speeds", 0);
    publish_all("speeds", false);
    mr_message *held = next_message(slow); /* the slow consumer works on this message for a long time */
    int count = 0;
    drain(&fast, 1, &count, MESSAGES - FEW);
    flush_consumer(fast);
    struct totals t = totals_of(client, "speeds", "default");
    cr_assert_leq(t.ready + t.leased, FEW,
                  "a slow consumer must not block messages that it does not work on");
    UNTIL(c, only_one_has_credit(false));
    /* the fast consumer becomes slow: its waiting messages must go to the other one before the leases
     * expire */
    publish_all("speeds", false);
    mr_message *second = next_message(fast);
    int64_t before = clock_ms();
    cr_assert_eq(mr_ack(held), MR_OK);
    count = 0;
    drain(&slow, 1, &count, MESSAGES - FEW);
    cr_assert_lt(clock_ms() - before, 10000);
    UNTIL(c, only_one_has_credit(true));
    mr_message_free(second);
    close_all((mr_consumer *[]){slow, fast}, 2);
}

/* The consumer with unsettled messages of a key, and the number of the last message. */
struct key_state {
    int holder, held, last;
};

static int key_of(const mr_message *m) {
    size_t size;
    const char *key = mr_message_key(m, &size);
    char text[32];
    snprintf(text, sizeof text, "%.*s", (int)size, key);
    return atoi(text + strlen("key-"));
}

static void check_key_order(struct key_state *k, int consumer, mr_message *m) {
    int number = number_of(m);
    cr_assert(k->held == 0 || k->holder == consumer, "consumers %d and %d have messages with the same key",
              k->holder, consumer);
    cr_assert_gt(number, k->last, "message %d of a key arrived after %d", number, k->last);
    *k = (struct key_state){consumer, k->held + 1, number};
}

STORY_WITH_CLIENT(dispatch, a_key_stays_with_one_consumer_in_order) {
    enum { HOLD = 20 };
    struct key_state keys[KEYS];
    mr_consumer *consumers[3];
    mr_message *held[3][HOLD];
    int held_count[3] = {0}, got = 0;
    for (int i = 0; i < KEYS; i++)
        keys[i] = (struct key_state){-1, 0, -1};
    SHELL(c, 0, "mailroom mailbox create key --dispatch key");
    for (int i = 0; i < 3; i++)
        consumers[i] = open_consumer(client, "key", HOLD);
    publish_all("key", true);
    int64_t stop = clock_ms() + CLUSTER_WAIT_MS;
    /* each consumer collects some messages before it acks them, so that their keys are blocked */
    while (got < MESSAGES) {
        cr_assert_lt(clock_ms(), stop, "%d of %d messages arrived", got, MESSAGES);
        for (int i = 0; i < 3; i++) {
            mr_message *m = poll_one(consumers[i]);
            if (m) {
                check_key_order(&keys[key_of(m)], i, m);
                held[i][held_count[i]++] = m;
                stop = clock_ms() + CLUSTER_WAIT_MS;
                got++;
            }
            if (held_count[i] < HOLD && m)
                continue;
            for (int k = 0; k < held_count[i]; k++) {
                keys[key_of(held[i][k])].held--;
                settle(held[i][k], MR_ACK, 0);
            }
            held_count[i] = 0;
        }
    }
    for (int i = 0; i < 3; i++)
        for (int k = 0; k < held_count[i]; k++)
            cr_assert_eq(mr_ack(held[i][k]), MR_OK);
    close_all(consumers, 3);
    expect_acked(client, "key", MESSAGES);
}

STORY_WITH_CLIENT(dispatch, an_exclusive_mailbox_has_one_consumer_until_it_closes) {
    SHELL(c, 0, "mailroom mailbox create only --dispatch exclusive");
    mr_consumer *first = open_consumer(client, "only", 100), *second = open_consumer(client, "only", 100);
    publish_all("only", false);
    int next = 0;
    while (next < MESSAGES / 2) {
        mr_message *m = next_message(first);
        cr_assert_eq(number_of(m), next++, "the messages must arrive in order");
        cr_assert_eq(mr_ack(m), MR_OK);
        cr_assert_null(poll_one(second), "a second consumer got a message");
    }
    close_consumer(first);
    while (next < MESSAGES) {
        mr_message *m = next_message(second);
        cr_assert_eq(number_of(m), next++, "the messages must arrive in order");
        cr_assert_eq(mr_ack(m), MR_OK);
    }
    close_all(&second, 1);
    expect_acked(client, "only", MESSAGES);
}

/* Publishes MESSAGES messages, which must all go to one consumer. Returns its index. */
static int consumer_of_all(mr_consumer **consumers, int n) {
    int counts[2] = {0};
    publish_all("parts", false);
    drain(consumers, n, counts, MESSAGES);
    cr_assert(counts[0] == MESSAGES || counts[1] == MESSAGES, "two consumers got messages: %d and %d",
              counts[0], counts[1]);
    for (int i = 0; i < n; i++)
        flush_consumer(consumers[i]);
    return counts[1] > 0;
}

STORY_WITH_CLIENT(dispatch, an_exclusive_mailbox_has_one_consumer_for_all_partitions) {
    SHELL(c, 0, "mailroom mailbox create parts --dispatch exclusive --partitions 4");
    int leader = leader_of(c, client, "parts");
    mr_client_close(client, CLUSTER_WAIT_MS, NULL);
    mr_client *other = cluster_client(c, (leader + 1) % 3);
    client = cluster_client(c, (leader + 2) % 3);
    mr_consumer *consumers[] = {open_consumer(client, "parts", 100), open_consumer(other, "parts", 100)};
    int active = consumer_of_all(consumers, 2);
    node_kill(c, leader, SIGKILL); /* it leads partition 0, which chose the consumer */
    cr_assert_eq(consumer_of_all(consumers, 2), active, "a new leader must not choose another consumer");
    node_start(c, leader);
    mr_consumer_close(consumers[active], CLUSTER_WAIT_MS, NULL);
    consumer_of_all(&consumers[!active], 1);
    close_all(&consumers[!active], 1);
    mr_client_close(other, CLUSTER_WAIT_MS, NULL);
}
