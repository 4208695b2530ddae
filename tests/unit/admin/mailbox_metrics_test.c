// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/mailbox_metrics.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "client/lib/show_private.h"

enum { MANY = MAILBOX_METRICS_MAX + 100 };

static struct mailbox_metrics metrics;
static struct shown_subscription subscriptions[MANY];
static const mr_subscription_stats *lists[MANY];
static struct shown_mailbox mailboxes[MANY];
static const mr_mailbox_stats *all[MANY];
static char names[MANY][24];

static const mr_verdict fine = {"moving", MR_LEVEL_OK, .subscription = "default"},
                        stuck = {"no-consumer", MR_LEVEL_ATTENTION, .subscription = "default"},
                        dead = {"dead-letters", MR_LEVEL_NOTE, .subscription = "default"};

static mr_stats stats_of(size_t count) {
    for (size_t i = 0; i < count; i++) {
        snprintf(names[i], sizeof names[i], "m%04zu", i);
        subscriptions[i].stats.name = "default";
        subscriptions[i].stats.reason = "";
        subscriptions[i].stats.verdict = &fine;
        lists[i] = &subscriptions[i].stats;
        mailboxes[i].stats = (mr_mailbox_stats){.name = names[i],
                                          .partitions = 2,
                                          .verdict = &fine,
                                          .state = "ok",
                                          .reason = "",
                                          .subscriptions_count = 1,
                                          .subscriptions = &lists[i]};
        all[i] = &mailboxes[i].stats;
    }
    return (mr_stats){count, all, 1};
}

/* The value of the metric in the next report; -1: none. */
static double read_value(const mr_stats *stats, const char *metric, const char *mailbox) {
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
    mr_stats s = stats_of(1);
    subscriptions[0].stats.published = subscriptions[0].stats.delivered = 1000;
    cr_assert_eq(read_value(&s, "published_messages_total", "m0000"), 1000);
    subscriptions[0].stats.published = subscriptions[0].stats.delivered = 500; /* one of two partitions has no leader */
    mailboxes[0].stats.without_leader = 1;
    cr_assert_eq(read_value(&s, "published_messages_total", "m0000"), 1000);
    cr_assert_eq(read_value(&s, "delivered_messages_total", "m0000"), 1000);
    mailboxes[0].stats.without_leader = 0;
    subscriptions[0].stats.published = 1100;
    subscriptions[0].stats.delivered = 520; /* the new leader of this partition counts from 0 */
    cr_assert_eq(read_value(&s, "published_messages_total", "m0000"), 1100);
    cr_assert_eq(read_value(&s, "delivered_messages_total", "m0000"), 1000);
    subscriptions[0].stats.delivered = 530;
    cr_assert_eq(read_value(&s, "delivered_messages_total", "m0000"), 1010);
    mailbox_metrics_free(&metrics);
}

Test(mailbox_metrics, in_a_large_cluster_only_the_most_important_mailboxes_are_listed) {
    mr_stats s = stats_of(MANY);
    for (size_t i = 0; i < MANY; i++)
        subscriptions[i].stats.ready = i + 1;
    subscriptions[0].stats.reason = "no-consumer";
    subscriptions[0].stats.verdict = &stuck;
    subscriptions[2].stats.verdict = &dead; /* its age does not count */
    subscriptions[2].stats.oldest_us = 1;
    subscriptions[1].stats.oldest_us = 40 * 1000000;
    cr_assert_eq(read_value(&s, "waiting_messages", "m0599"), 600);
    cr_assert_eq(read_value(&s, "blocked", "m0000"), 1);
    cr_assert_eq(read_value(&s, "waiting_messages", "m0001"), -1);
    cr_assert_eq(read_value(&s, "waiting_messages", "(others)"), 101 * 102 / 2 - 1);
    cr_assert_eq(read_value(&s, "oldest_message_age_seconds", "(others)"), 60);
    cr_assert_eq(read_value(&s, "published_messages_total", "(others)"), -1);
    mailbox_metrics_free(&metrics);
}
