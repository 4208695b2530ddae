// SPDX-License-Identifier: Apache-2.0
/* The most important test: a real text is published and consumed while nodes die. */
#include <criterion/criterion.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster_story.h"
#include "shell.h"

enum { LINES = 20000, KILL_AFTER = 5000, SECOND_LOT = 3000 };

struct text {
    char **lines;
    size_t count;
};

/* Writes the first `count` lines of the project's own sources to the file "text". */
static struct text real_text(size_t count) {
    struct text t = {.lines = calloc(count, sizeof *t.lines)};
    char command[1024], path[256], *line = NULL;
    size_t size = 0;
    ssize_t got;
    snprintf(path, sizeof path, "%s/text", c->folder);
    snprintf(command, sizeof command,
             "cd '%s' && find broker client proto tests -name '*.[ch]' | sort | xargs cat 2>/dev/null",
             getenv("MAILROOM_SOURCE"));
    FILE *in = popen(command, "r"), *out = fopen(path, "w");
    cr_assert(in && out);
    while (t.count < count && (got = getline(&line, &size, in)) > 0) {
        if (got == 1 && t.count == count - 1) /* publish --lines leaves out empty lines at the end */
            continue;
        fwrite(line, 1, (size_t)got, out);
        line[got - 1] = 0;
        t.lines[t.count++] = strdup(line);
    }
    cr_assert_eq(t.count, count, "the sources have only %zu lines", t.count);
    free(line);
    fclose(out);
    pclose(in);
    return t;
}

static pid_t publish_text_through(int node, const char *mailbox) {
    return shell_start(c, "exec mailroom --server %s --timeout 30s publish %s --lines < text",
                       cluster_servers(c, node), mailbox);
}

/* Receives and acks message i, which must be line i of the text. */
static void expect_line(mr_consumer *consumer, const struct text *t, size_t i) {
    mr_message *m;
    mr_error error;
    size_t size;
    int code = mr_consumer_next(consumer, CLUSTER_WAIT_MS, &m, &error);
    cr_assert_eq(code, MR_OK, "line %zu of %zu: %s", i, t->count, error.text);
    const char *payload = mr_message_payload(m, &size);
    cr_assert(size == strlen(t->lines[i]) && memcmp(payload, t->lines[i], size) == 0,
              "line %zu: offset %llu, attempt %u: '%.*s', expected '%s'", i,
              (unsigned long long)mr_message_offset(m), mr_message_attempt(m), (int)size, payload,
              t->lines[i]);
    cr_assert_eq(mr_ack(m), MR_OK);
}

static void expect_no_message(mr_consumer *consumer) {
    mr_message *m;
    mr_error error;
    flush_consumer(consumer);
    cr_assert_eq(mr_consumer_next(consumer, 500, &m, &error), MR_ETIMEOUT,
                 "more messages arrived than were published");
}

STORY_WITH_CLIENT(story, no_message_is_lost_or_repeated_when_the_leading_node_dies) {
    struct text t = real_text(LINES);
    create_mailbox(client, "story");
    int leader = leader_of(c, client, "story");
    mr_client *reader = cluster_client(c, (leader + 2) % 3);
    mr_consumer *consumer = open_consumer(reader, "story", 1000);
    pid_t publisher = publish_text_through((leader + 1) % 3, "story");
    for (size_t i = 0; i < KILL_AFTER; i++)
        expect_line(consumer, &t, i);
    int64_t killed = clock_ms();
    node_kill(c, leader, SIGKILL);
    expect_line(consumer, &t, KILL_AFTER);
    fprintf(stderr, "kill -9 of the leading node to the next delivery: %lld ms\n",
            (long long)(clock_ms() - killed));
    for (size_t i = KILL_AFTER + 1; i < LINES; i++)
        expect_line(consumer, &t, i);
    cr_assert_eq(shell_wait(publisher), 0);
    expect_no_message(consumer);
    expect_acked(reader, "story", LINES);
    close_consumer(consumer);
    mr_client_close(reader, CLUSTER_WAIT_MS, NULL);
    node_start(c, leader);
    cluster_wait_alive(c);
}

STORY(story, no_message_is_lost_when_all_nodes_die_at_once) {
    struct text t = real_text(SECOND_LOT);
    client = cluster_client(c, 0);
    create_mailbox(client, "night");
    cr_assert_eq(shell_wait(publish_text_through(1, "night")), 0);
    mr_consumer *consumer = open_consumer(client, "night", 100);
    for (size_t i = 0; i < SECOND_LOT / 2; i++)
        expect_line(consumer, &t, i);
    close_consumer(consumer);
    mr_client_close(client, CLUSTER_WAIT_MS, NULL);
    for (int i = 0; i < 3; i++)
        kill(c->nodes[i].pid, SIGKILL);
    nodes_kill(c, SIGKILL);
    nodes_start(c);
    client = cluster_client(c, 2);
    int64_t start = clock_ms();
    UNTIL(c, all_have_leaders(client, 3));
    fprintf(stderr, "all three nodes killed, started, led again after %lld ms\n",
            (long long)(clock_ms() - start));
    struct totals sum = totals_of(client, "night", "default");
    cr_assert_eq(sum.published, SECOND_LOT, "published %llu", (unsigned long long)sum.published);
    cr_assert_eq(sum.acked, SECOND_LOT / 2, "settled messages must stay settled");
    consumer = open_consumer(client, "night", 1000);
    for (size_t i = SECOND_LOT / 2; i < SECOND_LOT; i++)
        expect_line(consumer, &t, i);
    expect_no_message(consumer);
    expect_acked(client, "night", SECOND_LOT);
    close_consumer(consumer);
    mr_client_close(client, CLUSTER_WAIT_MS, NULL);
}
