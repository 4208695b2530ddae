// SPDX-License-Identifier: Apache-2.0
#include <inttypes.h>
#include <stdio.h>

#include "client/cli/cli.h"

static const char *const from_names[] = {"new", "first", "offset", "time"};

static int create(struct cli *cli, char **argv) {
    struct from_arg from = {MR_FROM_NEW, 0};
    const struct arg args[] = {
        {"--from", ARG_CUSTOM, &from, .parse_custom = from_parse, .expected = FROM_EXPECTED},
        {.kind = ARG_END}};
    struct positionals p;
    int code = cli_begin(cli, args, argv, &p, "MAILBOX NAME");
    if (code != EXIT_DONE)
        return code;
    mr_error error;
    if (mr_subscription_create(cli->client, p.items[0], p.items[1], from.from, from.value, MR_TIMEOUT_DEFAULT,
                               &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, "created", p.items[1]);
}

static void print_rewound(const mr_rewound *r, bool dry_run) {
    char time[TIME_TEXT_BYTES];
    printf("%s %" PRIu64 " message%s%s%s\n", dry_run ? "would replay" : "replaying", r->messages,
           r->messages == 1 ? "" : "s", r->starts_us ? "; the first was published at " : "",
           r->starts_us ? time_text(r->starts_us, 3, time) : "");
    if (r->ended)
        printf("this %s the previous replay, and leaves out %" PRIu64 " of its messages\n",
               dry_run ? "would end" : "ends", r->ended);
}

static int run_rewind(struct cli *cli, char **argv) {
    struct from_arg from = {0};
    bool has_from = false, dry_run = false;
    const struct arg args[] = {{"--from", ARG_CUSTOM, &from, &has_from, FROM_EXPECTED, .parse_custom = from_parse},
                               {"--dry-run", ARG_FLAG, &dry_run},
                               {.kind = ARG_END}};
    struct positionals p;
    const mr_rewound *rewound;
    mr_error error;
    int code = args_names(cli, args, argv, &p, "MAILBOX NAME");
    if (code == EXIT_DONE)
        code = has_from ? cli_client(cli, 0) : args_wrong(cli, "--from", "required, expected " FROM_EXPECTED);
    if (code != EXIT_DONE)
        return code;
    if (mr_subscription_rewind(cli->client, p.items[0], p.items[1], from.from, from.value, dry_run ? MR_DRY_RUN : 0,
                               MR_TIMEOUT_DEFAULT, &rewound, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json)
        code = json_print(json_rewound(rewound));
    else
        print_rewound(rewound, dry_run);
    cli_notes(cli, rewound->notes);
    mr_info_free(rewound);
    return code;
}

static int delete (struct cli *cli, char **argv) {
    struct positionals p;
    int code = cli_begin(cli, NULL, argv, &p, "MAILBOX NAME");
    if (code != EXIT_DONE)
        return code;
    mr_error error;
    if (mr_subscription_delete(cli->client, p.items[0], p.items[1], MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, "deleted", p.items[1]);
}

static int pause_or_resume(struct cli *cli, char **argv) {
    bool paused = cli->command == &command_subscription_pause;
    struct positionals p;
    int code = cli_begin(cli, NULL, argv, &p, "MAILBOX NAME");
    if (code != EXIT_DONE)
        return code;
    mr_error error;
    if (mr_subscription_pause(cli->client, p.items[0], p.items[1], paused, MR_TIMEOUT_DEFAULT, &error) !=
        MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, paused ? "paused" : "resumed", p.items[1]);
}

static int list(struct cli *cli, char **argv) {
    struct positionals p;
    const mr_subscription_list *all;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "MAILBOX");
    if (code != EXIT_DONE)
        return code;
    if (mr_subscriptions(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &all, &error) != MR_OK)
        return cli_fail(cli, &error);
    json_t *array = cli->json ? json_array() : NULL;
    for (size_t i = 0; i < all->count; i++) {
        const mr_subscription_info *s = all->subscriptions[i];
        const char *from = s->from >= 0 && s->from <= MR_FROM_TIME ? from_names[s->from] : "unknown";
        const char *paused = s->paused ? ", paused" : "";
        char at[TIME_TEXT_BYTES];
        if (cli->json)
            json_array_append_new(array, json_pack("{s:s, s:s, s:I, s:b}", "name", s->name, "from", from,
                                                   "value", (json_int_t)s->value, "paused", s->paused));
        else if (s->from == MR_FROM_TIME)
            printf("%-24s from time %s%s\n", s->name, time_text((int64_t)s->value, 6, at), paused);
        else if (s->from == MR_FROM_OFFSET)
            printf("%-24s from offset %" PRIu64 "%s\n", s->name, s->value, paused);
        else
            printf("%-24s from %s%s\n", s->name, from, paused);
    }
    mr_info_free(all);
    return cli->json ? json_print(json_pack("{s:o}", "subscriptions", array)) : EXIT_DONE;
}

const struct command command_subscription_create = {
    "subscription create", "MAILBOX NAME [--from new|first|OFFSET|TIME]",
    "create a subscription, which receives every message of a mailbox\n"
    "  --from WHERE  first message: new (default): those published from now on; first: the oldest\n"
    "                that is kept; an offset in each partition; a time, for example\n"
    "                2026-01-31T12:00:00Z; a duration: that long ago. An offset or time in the\n"
    "                future means new\n",
    create};
const struct command command_subscription_rewind = {
    "subscription rewind", "MAILBOX NAME --from new|first|OFFSET|TIME [--dry-run]",
    "deliver the retained messages of a subscription again\n"
    "Needs --retain. Consumers and publishers go on. Jobs that were given up or had expired are replayed\n"
    "too. A rewind replaces the previous one. 'mailroom mailbox show' has the progress.\n"
    "  --from WHERE  as for 'subscription create'; a time is that of the publish. new ends a replay\n"
    "  --dry-run     only count the messages\n",
    run_rewind};
const struct command command_subscription_list = {"subscription list", "MAILBOX",
                                                  "list the subscriptions of a mailbox\n", list};
const struct command command_subscription_delete = {
    "subscription delete", "MAILBOX NAME",
    "delete a subscription and its unsettled messages\n"
    "Other subscriptions keep theirs. A mailbox without subscriptions and retention stores nothing.\n",
    delete};
const struct command command_subscription_pause = {
    "subscription pause", "MAILBOX NAME",
    "stop the deliveries of a subscription\n"
    "Publishing, settling and expiry go on. A mailbox's first subscription is named 'default'.\n",
    pause_or_resume};
const struct command command_subscription_resume = {"subscription resume", "MAILBOX NAME",
                                                    "deliver the messages of a paused subscription again\n",
                                                    pause_or_resume};
