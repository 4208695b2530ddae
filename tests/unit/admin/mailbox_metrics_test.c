// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/mailbox_metrics.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>


enum { MANY = MAILBOX_METRICS_MAX + 100 };

static struct mailbox_metrics metrics;
static struct subscription_status subscriptions[MANY];
static const struct subscription_status *lists[MANY];
static struct mailbox_status mailboxes[MANY];
static const struct mailbox_status *all[MANY];
static char names[MANY][24];

static const mr_verdict fine = {"moving", MR_LEVEL_OK, .subscription = "default"},
                        stuck = {"no-consumer", MR_LEVEL_ATTENTION, .subscription = "default"},
                        dead = {"dead-letters", MR_LEVEL_NOTE, .subscription = "default"};

static void forget_all(void) {
    for (size_t i = 0; i < MANY; i++)
        mailbox_metrics_forget(&metrics, names[i]);
    cr_assert_null(metrics.mailboxes);
}

static struct status_list stats_of(size_t count) {
    for (size_t i = 0; i < count; i++) {
        snprintf(names[i], sizeof names[i], "m%04zu", i);
        subscriptions[i].name = "default";
        subscriptions[i].reason = "";
        subscriptions[i].verdict = &fine;
        lists[i] = &subscriptions[i];
        mailboxes[i] = (struct mailbox_status){.name = names[i],
                                          .partitions = 2,
                                          .verdict = &fine,
                                          .state = "ok",
                                          .reason = "",
                                          .subscriptions_count = 1,
                                          .subscriptions = &lists[i]};
        all[i] = &mailboxes[i];
    }
    return (struct status_list){count, all, 1};
}

/* The value of the metric in the next report; -1: none. */
static double read_value(const struct status_list *stats, const char *metric, const char *mailbox) {
    struct text t = {0};
    char line[256];
    double value = -1;
    mailbox_metrics_update(&metrics, stats);
    mailbox_metrics_write(&metrics, 100 * 1000000, &t);
    int size = snprintf(line, sizeof line, "\nmailroom_mailbox_%s{mailbox=\"%s\"", metric, mailbox);
    const char *at = strstr(t.data, line);
    if (at)
        cr_assert_eq(sscanf(strchr(at + size, ' '), "%lf", &value), 1);
    text_free(&t);
    return value;
}

Test(mailbox_metrics, counters_do_not_decrease_when_a_leader_is_missing_or_changes) {
    struct status_list s = stats_of(1);
    subscriptions[0].published = subscriptions[0].delivered = 1000;
    cr_assert_eq(read_value(&s, "published_messages_total", "m0000"), 1000);
    subscriptions[0].published = subscriptions[0].delivered = 500; /* one of two partitions has no leader */
    mailboxes[0].without_leader = 1;
    cr_assert_eq(read_value(&s, "published_messages_total", "m0000"), 1000);
    cr_assert_eq(read_value(&s, "delivered_messages_total", "m0000"), 1000);
    mailboxes[0].without_leader = 0;
    subscriptions[0].published = 1100;
    subscriptions[0].delivered = 520; /* the new leader of this partition counts from 0 */
    cr_assert_eq(read_value(&s, "published_messages_total", "m0000"), 1100);
    cr_assert_eq(read_value(&s, "delivered_messages_total", "m0000"), 1000);
    subscriptions[0].delivered = 530;
    cr_assert_eq(read_value(&s, "delivered_messages_total", "m0000"), 1010);
    forget_all();
}

Test(mailbox_metrics, in_a_large_cluster_only_the_most_important_mailboxes_are_listed) {
    struct status_list s = stats_of(MANY);
    for (size_t i = 0; i < MANY; i++)
        subscriptions[i].ready = i + 1;
    subscriptions[0].reason = "no-consumer";
    subscriptions[0].verdict = &stuck;
    subscriptions[2].verdict = &dead; /* its age does not count */
    subscriptions[2].oldest_us = 1;
    subscriptions[1].oldest_us = 40 * 1000000;
    cr_assert_eq(read_value(&s, "waiting_messages", "m0599"), 600);
    cr_assert_eq(read_value(&s, "blocked", "m0000"), 1);
    cr_assert_eq(read_value(&s, "waiting_messages", "m0001"), -1);
    cr_assert_eq(read_value(&s, "waiting_messages", "(others)"), 101 * 102 / 2 - 1);
    cr_assert_eq(read_value(&s, "oldest_message_age_seconds", "(others)"), 60);
    cr_assert_eq(read_value(&s, "published_messages_total", "(others)"), -1);
    forget_all();
}

Test(mailbox_metrics, a_lasting_mailbox_is_listed_before_reply_queues) {
    struct status_list s = stats_of(MANY);
    for (size_t i = 0; i < MANY - 1; i++) {
        mailboxes[i].has_lifetime = true;
        subscriptions[i].ready = 1;
        subscriptions[i].verdict = &stuck;
    }
    cr_assert_eq(read_value(&s, "waiting_messages", "m0599"), 0);
    cr_assert_eq(read_value(&s, "waiting_messages", "m0498"), 1);
    cr_assert_eq(read_value(&s, "waiting_messages", "m0499"), -1);
    cr_assert_eq(read_value(&s, "waiting_messages", "(others)"), 100);
    forget_all();
}

Test(mailbox_metrics, idle_reply_queues_take_no_row_from_a_lasting_mailbox) {
    struct status_list s = stats_of(MANY);
    for (size_t i = 0; i < 100; i++)
        mailboxes[i].has_lifetime = true;
    cr_assert_eq(read_value(&s, "waiting_messages", "m0599"), 0);
    cr_assert_eq(read_value(&s, "waiting_messages", "m0000"), -1);
    forget_all();
}

Test(mailbox_metrics, a_temporary_mailbox_in_trouble_is_listed_before_lasting_ones) {
    struct status_list s = stats_of(MANY);
    mailboxes[MANY - 1].has_lifetime = mailboxes[MANY - 2].has_lifetime = true;
    subscriptions[MANY - 1].verdict = &stuck;
    subscriptions[MANY - 2].ready = 2;
    cr_assert_eq(read_value(&s, "waiting_messages", "m0599"), 0);
    cr_assert_eq(read_value(&s, "waiting_messages", "m0598"), 2);
    forget_all();
}
