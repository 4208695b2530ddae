// SPDX-License-Identifier: Apache-2.0
/* Limits, expiry, retention, subscriptions and dead letters on the command line. */
#include <stdlib.h>

#include "cluster_story.h"
#include "shell.h"

STORY(limits, a_full_mailbox_refuses_messages_until_there_is_space, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --max-messages 5 && mailroom publish a 1 2 3 4 5");
    SHELL(c, 1, "mailroom --json --timeout 2s publish a 6");
    cr_assert_str_eq(output_text("error.code"), "FULL");
    SHELL(c, 0, "mailroom consume a --count 2 && mailroom publish a 6 7");
    SHELL(c, 1, "mailroom --timeout 2s publish a 8");
    SHELL(c, 0, "mailroom mailbox update a --max-messages 6 && mailroom publish a 8");
    cr_assert_eq(subscription_number(c, "a", "published"), 8);
    SHELL(c, 0, "mailroom mailbox create half --max-messages 4");
    SHELL(c, 1, "mailroom --json publish half 1 2 3 4 5 6 7 8");
    cr_assert_eq(output_number("receipted"), 4, "%s", shell_output());
    cr_assert_eq(output_number("failed"), 4);
    SHELL(c, 0, "mailroom consume half --count 4");
    EXPECT_OUTPUT("1\n2\n3\n4\n");
    SHELL(c, 0, "mailroom mailbox create b --max-bytes 10KiB");
    SHELL(c, 1, "head -c 20000 /dev/zero | mailroom --timeout 2s publish b");
    SHELL(c, 0, "head -c 9000 /dev/zero | mailroom publish b");
    SHELL(c, 1, "head -c 9000 /dev/zero | mailroom --timeout 2s publish b");
    SHELL(c, 0, "mailroom mailbox create d --max-messages 8 --partitions 2");
    SHELL(c, 0, "mailroom publish d 1 2 3 4 5 6 7 8");
    SHELL(c, 1, "mailroom --timeout 2s publish d 9");
    expect_event(c, "mailbox-full");
}

/* Consumes these lines from a subscription of mailbox `a`, which must have no others. */
static void expect_messages(const char *subscription, const char *lines) {
    int count = 0;
    for (const char *at = lines; *at; at++)
        count += *at == '\n';
    SHELL(c, 0,
          "mailroom consume a --subscription %s --count %d --wait 30s && "
          "mailroom mailbox peek a --subscription %s",
          subscription, count, subscription);
    EXPECT_OUTPUT(lines);
}

STORY(limits, drop_oldest_deletes_and_counts_the_oldest_messages, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --max-messages 5 --overflow drop-oldest");
    SHELL(c, 0, "for i in 1 2 3 4 5 6 7 8; do mailroom publish a $i || exit 1; done");
    cr_assert_eq(subscription_number(c, "a", "dropped"), 3);
    expect_messages("default", "4\n5\n6\n7\n8\n");
    /* The client splits a batch that is above the limit. The messages stay in order. */
    SHELL(c, 0, "seq 1 500 | mailroom --json publish a --lines");
    cr_assert_eq(output_number("receipted"), 500);
    expect_messages("default", "496\n497\n498\n499\n500\n");
    SHELL(c, 0, "mailroom mailbox create b --max-bytes 20KiB --overflow drop-oldest");
    SHELL(c, 0, "for i in 1 2 3 4; do head -c 9000 /dev/zero | mailroom publish b || exit 1; done");
    cr_assert_eq(subscription_number(c, "b", "ready"), 2);
}

STORY(limits, old_messages_expire_and_are_counted, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --ttl 700ms && mailroom publish a 1 2 3");
    UNTIL(c, subscription_number(c, "a", "expired") == 3);
    SHELL(c, 0, "mailroom consume a --wait 200ms");
    EXPECT_OUTPUT("");
    cr_assert_eq(mailbox_number(c, "a", "partitions.0.messages"), 0);
    SHELL(c, 0, "mailroom mailbox create b && mailroom publish b 1 2 3");
    /* All messages are already too old for the new setting, and no new message triggers their expiry. */
    SHELL(c, 0, "sleep 0.5 && mailroom mailbox update b --yes --ttl 300ms");
    UNTIL(c, subscription_number(c, "b", "expired") == 3);
}

STORY(limits, retained_messages_can_be_replayed, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --retain 1h && mailroom publish a 0 1 2");
    SHELL(
        c, 0,
        "mailroom consume a --count 3 && sleep 1.1 && date -u +%%Y-%%m-%%dT%%H:%%M:%%SZ > now && sleep 0.1");
    SHELL(c, 0, "mailroom publish a 3 4 && mailroom consume a --count 2");
    SHELL(c, 0, "mailroom subscription create a first --from first");
    expect_messages("first", "0\n1\n2\n3\n4\n");
    SHELL(c, 0, "mailroom subscription create a two --from 2");
    expect_messages("two", "2\n3\n4\n");
    SHELL(c, 0, "mailroom subscription create a time --from $(cat now)");
    expect_messages("time", "3\n4\n");
    SHELL(c, 0, "mailroom subscription create a new && mailroom publish a 5");
    expect_messages("new", "5\n");
    SHELL(c, 0, "mailroom --json subscription list a");
    cr_assert(output_has("subscriptions.4") && !output_has("subscriptions.5"), "%s", shell_output());
    output_members("subscriptions.0", "name from value paused");
    SHELL(c, 2, "mailroom subscription create a bad --from yesterday");
    SHELL(c, 0,
          "mailroom subscription create a far --from 1000 && mailroom publish a 6 && "
          "mailroom --json subscription list a");
    SHELL(c, 0, "mailroom subscription delete a first");
    SHELL(c, 1, "mailroom consume a --subscription first --wait 500ms");
    SHELL(c, 1, "mailroom subscription delete a first");
    SHELL(c, 0, "mailroom subscription create a first --from first");
    expect_messages("first", "0\n1\n2\n3\n4\n5\n6\n");
}

/* Retained messages are counted by a new subscription. */
static int count_retained(void) {
    shell(c, "mailroom subscription create a probe --from first >/dev/null && "
             "mailroom consume a --subscription probe --count 1 --wait 30s --no-ack >/dev/null && "
             "mailroom mailbox peek a --subscription probe | wc -l; "
             "mailroom subscription delete a probe");
    return atoi(shell_output());
}

STORY(limits, retention_by_size_deletes_the_oldest_messages, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --retain 100KiB");
    SHELL(c, 0,
          "for i in $(seq 20); do head -c 10000 /dev/urandom | base64 -w 0 | head -c 10000 | "
          "mailroom publish a || exit 1; done");
    SHELL(c, 0, "mailroom consume a --count 20 | wc -l");
    UNTIL(c, count_retained() <= 12); /* about 10 of them are 100 KiB */
    cr_assert_geq(atoi(shell_output()), 8, "%s", shell_output());
}

STORY(limits, each_subscription_gets_every_message, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a --no-default");
    SHELL(c, 0, "for s in s1 s2 s3; do mailroom subscription create a $s || exit 1; done");
    SHELL(c, 0, "mailroom publish a --count 50 x");
    for (int i = 1; i <= 3; i++) {
        SHELL(c, 0, "mailroom consume a --subscription s%d --count 50 --wait 30s | wc -l", i);
        EXPECT_OUTPUT("50\n");
        SHELL(c, 0, "mailroom --json mailbox show a");
        cr_assert_eq(output_number("partitions.0.subscriptions.%d.acked", i - 1), 50);
    }
    cr_assert_eq(mailbox_number(c, "a", "partitions.0.messages"), 0);
}

STORY(limits, dead_letter_cycles_are_allowed, .nodes = 1) {
    SHELL(c, 0, "mailroom mailbox create a && mailroom mailbox create b --dead-letter a");
    SHELL(c, 0, "mailroom mailbox update a --dead-letter b");
}
