// SPDX-License-Identifier: Apache-2.0
/* A collector that gets only changes must know the same as one that surveys all mailboxes each time.
 * TEST_SEED draws other steps. */
#include "admin/collector/collector.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "admin/collector/state.h"
#include "cluster_story.h"
#include "shell.h"

enum { MAILBOXES = 6, STEPS = 80 };

static struct view {
    struct collector *collector;
    struct text text;
} of_changes, of_all;

static void view_open(struct view *v) {
    v->collector = collector_new(cluster_client(c, 0));
}

static void views_open(void) {
    view_open(&of_changes);
    view_open(&of_all);
}

static void views_close(void) {
    mr_client_close(of_changes.collector->client, 0, NULL);
    mr_client_close(of_all.collector->client, 0, NULL);
}

/* The exported counts of deliveries depend on the moments of the collections, so the leaders' own count is
 * described instead. */
static void describe(struct view *v, const struct status_list *stats, int64_t now_us) {
    struct text metrics = {0};
    text_free(&v->text);
    mailbox_metrics_write(&v->collector->mailboxes, now_us, &metrics);
    for (char *rest = metrics.data, *line; (line = strsep(&rest, "\n"));)
        if (line[0] != '#' && !strstr(line, "delivered_messages") && !strstr(line, "timed_out_messages"))
            text_add(&v->text, "%s\n", line);
    struct tally_marks *marks = watched_marks(&v->collector->watched, stats, false);
    for (const struct tally_mark *m = marks->items; m < marks->items + marks->count; m++) {
        struct rate r = rates_get(collector_rates(v->collector), m->name);
        text_add(&v->text, "%s: delivered %zu, rates %g %g %g %g %g\n", m->name, (size_t)m->sums.delivered,
                 r.published, r.delivered, r.acked, r.ready, r.unacked);
    }
    text_add(&v->text, "ready %zu\n", (size_t)v->collector->watched.ready);
    free(marks);
    text_free(&metrics);
}

static bool views_agree(void) {
    const struct status_list *stats;
    of_all.collector->watched.in_step = false;
    collector_run(of_all.collector);
    collector_run(of_changes.collector);
    if (internal_status(of_all.collector->client, CLUSTER_WAIT_MS, &stats, NULL) != MR_OK)
        return false;
    int64_t now_us = (int64_t)time(NULL) * 1000000;
    describe(&of_changes, stats, now_us);
    describe(&of_all, stats, now_us);
    mr_info_free(stats);
    return strcmp(of_changes.text.data, of_all.text.data) == 0;
}

static bool both_show(const char *text) {
    return views_agree() && strstr(of_all.text.data, text);
}

/* The number of mailboxes in the next reply; -1: it has all. */
static int count_changes(void) {
    struct proxy_stats news;
    cr_assert_eq(proxy_stats_watch(client, &(struct proxy_stats_query){true}, CLUSTER_WAIT_MS, &news), MR_OK);
    int count = news.only_changes ? (int)news.stats->count : -1;
    mr_info_free(news.stats);
    return count;
}

static int count_changes_of_publish(void) {
    publish_text(client, "busy", "x");
    return count_changes();
}

STORY_WITH_CLIENT(collector, mailboxes_at_rest_are_left_out, .nodes = 3) {
    SHELL(c, 0, "for m in busy empty filled awaited; do mailroom mailbox create $m || exit; done");
    publish_text(client, "filled", "x");
    mr_consumer *consumer = open_consumer(client, "awaited", 1);
    cr_assert_eq(count_changes(), -1);
    UNTIL(c, count_changes() == 0);
    UNTIL(c, count_changes_of_publish() == 1);
    close_consumer(consumer);
}

STORY_WITH_CLIENT(collector, a_reader_is_a_change_only_while_it_gets_on, .nodes = 1) {
    mr_consumer_options options = {
        .struct_size = sizeof options, .flags = MR_CONSUMER_READER, .from = MR_FROM_FIRST, .credit = 1};
    mr_consumer *reader;
    views_open();
    SHELL(c, 0, "mailroom mailbox create log --stream && seq 3 | mailroom publish log --lines");
    cr_assert_eq(mr_consumer_open(client, "log", &options, CLUSTER_WAIT_MS, &reader, NULL), MR_OK);
    UNTIL(c, both_show("reader_lag_messages{mailbox=\"log\"} 3"));
    UNTIL(c, count_changes() == 0);
    settle(next_message(reader), MR_ACK, 0);
    UNTIL(c, both_show("reader_lag_messages{mailbox=\"log\"} 2"));
    close_consumer(reader);
    UNTIL(c, views_agree() && !strstr(of_all.text.data, "reader_lag"));
    views_close();
}

STORY_WITH_CLIENT(collector, states_change_without_an_event_of_their_mailbox, .nodes = 1) {
    views_open();
    SHELL(c, 0, "for m in held target; do mailroom mailbox create $m && mailroom publish $m x || exit; done");
    mr_consumer *consumer = open_consumer(client, "held", 1);
    mr_message *held = next_message(consumer);
    UNTIL(c, both_show("state=\"in-progress\""));
    settle(held, MR_ACK, 0); /* once more, when the timers of the new leader are over */
    publish_text(client, "held", "x");
    held = next_message(consumer);
    UNTIL(c, both_show("state=\"in-progress\""));

    SHELL(c, 0, "mailroom mailbox create source --max-deliveries 1 --dead-letter target");
    UNTIL(c, both_show("state=\"dead-letters\""));
    SHELL(c, 0, "mailroom mailbox delete source");
    UNTIL(c, both_show("state=\"no-consumer\""));

    SHELL(c, 0, "mailroom vhost create shop --max-messages 1");
    SHELL(c, 0, "for m in idle filled; do mailroom --vhost shop mailbox create $m || exit; done");
    UNTIL(c, views_agree() && count_changes() == 0);
    SHELL(c, 0, "mailroom --vhost shop publish filled x");
    UNTIL(c, both_show("queue=\"idle\",reason=\"vhost-full\""));
    SHELL(c, 0, "mailroom --vhost shop mailbox purge filled");
    UNTIL(c, views_agree() && !strstr(of_all.text.data, "vhost-full"));
    settle(held, MR_ACK, 0);
    close_consumer(consumer);
    views_close();
}

/* $m and $other are mailboxes. A command may be refused, but must be understood. */
static const char *const commands[] = {
    "publish $m a b c",
    "publish $m a",
    "publish $m a --ttl 100ms",
    "publish $m a --delay 100ms",
    "mailbox purge $m",
    "mailbox delete $m",
    "mailbox delete $m; mailroom mailbox create $m --partitions 3",
    "mailbox create $m --partitions 1 --max-messages 3",
    "mailbox create $m --ttl 1h --dead-letter $other --dead-letter-on expired",
    "mailbox update $m --max-deliveries 1 --dead-letter $other --yes",
    "policy set p $m --max-messages 6 --yes",
    "subscription create $m second",
    "subscription delete $m second",
    "subscription pause $m default",
    "subscription resume $m default",
};

static void open_or_close(mr_consumer **consumer, const char *mailbox) {
    if (!*consumer) {
        mr_consumer_open(client, mailbox, NULL, CLUSTER_WAIT_MS, consumer, NULL);
        return;
    }
    mr_message *m;
    if (mr_consumer_next(*consumer, 0, &m, NULL) == MR_OK) {
        mr_settle(m, MR_ACK, 0, CLUSTER_WAIT_MS, NULL);
        mr_message_free(m);
    }
    mr_consumer_close(*consumer, CLUSTER_WAIT_MS, NULL);
    *consumer = NULL;
}

static void disturb(int step) {
    if (step == STEPS / 4) {
        pid_t shard = node_process(c, 1, "shard/0");
        cluster_allow(c, "n2 shard/0 watchdog");
        kill(shard, SIGSTOP);
        UNTIL(c, views_agree());
        kill(shard, SIGKILL);
    } else if (step == STEPS / 2) {
        kill(node_process(c, 0, "gateway"), SIGKILL);
    } else if (step == STEPS * 3 / 4) {
        node_kill(c, 2, SIGTERM);
        UNTIL(c, views_agree());
        node_start(c, 2);
        cluster_wait_alive(c);
    }
}

STORY_WITH_CLIENT(collector, random_steps_look_as_in_a_full_survey, .nodes = 3) {
    const char *chosen = getenv("TEST_SEED");
    unsigned seed = chosen ? (unsigned)strtoul(chosen, NULL, 10) : 1;
    mr_consumer *consumers[MAILBOXES] = {0};
    views_open();
    for (int m = 0; m < MAILBOXES; m++)
        SHELL(c, 0, "mailroom mailbox create m%d", m);
    for (int step = 0; step < STEPS; step++) {
        int m = rand_r(&seed) % MAILBOXES;
        int other = (m + 1 + rand_r(&seed) % (MAILBOXES - 1)) % MAILBOXES;
        const char *command = commands[rand_r(&seed) % (sizeof commands / sizeof *commands)];
        if (rand_r(&seed) % 5 == 0) {
            open_or_close(&consumers[m], (char[]){'m', (char)('0' + m), 0});
        } else {
            int code = shell(c, "m=m%d other=m%d; mailroom --timeout 500ms %s", m, other, command);
            cr_assert_neq(code, 2, "%s: %s", command, shell_errors());
        }
        disturb(step);
        UNTIL(c, views_agree());
    }
    for (int m = 0; m < MAILBOXES; m++)
        if (consumers[m])
            open_or_close(&consumers[m], NULL);
    views_close();
}
