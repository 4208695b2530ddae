// SPDX-License-Identifier: Apache-2.0
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"
#include "client/json/events.h"

enum { EVENTS_DEFAULT = 100, EVENTS_WAIT_MS = 1000 };

static int print(const struct cli *cli, const struct events *e) {
    int code = EXIT_DONE;
    for (size_t i = 0; i < e->count && code == EXIT_DONE; i++) {
        const mr_event *event = e->items[i].event;
        char at[TIME_TEXT_BYTES];
        if (cli->json)
            code = json_print(json_event(&e->items[i]));
        else
            print_line(stdout, "%s %s %s %s %s", time_text(event->at_us, 3, at), e->items[i].node,
                       event->process, event->level, event->text);
    }
    return cli_flush(code);
}

/* Continues while the cluster or the node cannot be reached. */
static int follow(struct cli *cli, const char *node, struct events_reader *reader) {
    int code = EXIT_DONE;
    while (code == EXIT_DONE) {
        struct events e;
        mr_error error;
        int64_t until = now_ms() + EVENTS_WAIT_MS;
        if (events_next(reader, cli->client, node, EVENTS_COUNT_MAX, EVENTS_WAIT_MS, &e, &error) == MR_OK)
            code = print(cli, &e);
        else if (error.advice != MR_RETRYABLE)
            code = cli_fail(cli, &error);
        int64_t left = until - now_ms();
        if (e.count == 0 && left > 0 && code == EXIT_DONE)
            poll(NULL, 0, (int)left); /* because nodes that cannot wait for events reply at once */
        events_free(&e);
    }
    return code;
}

static int run(struct cli *cli, char **argv) {
    bool follows = false;
    uint64_t count = EVENTS_DEFAULT;
    const char *node = NULL;
    const struct arg args[] = {
        {"--follow", ARG_FLAG, &follows},
        {"--node", ARG_TEXT, &node},
        {"--count", ARG_NUMBER, &count, .expected = "1 to 1000", .min = 1, .max = EVENTS_COUNT_MAX},
        {.kind = ARG_END}};
    struct positionals p;
    int code = args_names(cli, args, argv, &p, "");
    if (code == EXIT_DONE && node)
        code = args_name(cli, "--node", node);
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    if (code != EXIT_DONE)
        return code;
    struct events_reader reader = {0};
    struct events e;
    mr_error error;
    if (events_next(&reader, cli->client, node, (uint32_t)count, 0, &e, &error) == MR_OK)
        code = print(cli, &e);
    else
        code = cli_fail(cli, &error);
    if (code == EXIT_DONE && e.missing[0])
        fprintf(stderr, "mailroom events: no reply from %s: their own events are missing\n", e.missing);
    events_free(&e);
    if (code == EXIT_DONE && follows)
        code = follow(cli, node, &reader);
    events_reader_free(&reader);
    return code;
}

const struct command command_events = {
    "events", "[--follow] [--node NAME] [--count N]",
    "show what happened in the cluster: lost nodes, failovers, crashes, full disks\n"
    "Oldest first, from all nodes that are running. Each node keeps its last 10,000 events.\n"
    "docs/monitoring.md lists the kinds. With --json one object per line:\n"
    "{\"time\",\"node\",\"process\",\"level\",\"kind\",\"subject\",\"text\"}.\n"
    "  --follow  wait for more events and print them\n"
    "  --node    only the events that this node keeps\n"
    "  --count   how many of the newest events to start with, 1 to 1000 (default 100)\n",
    run};
