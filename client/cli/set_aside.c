// SPDX-License-Identifier: Apache-2.0
/* Takes one message out of the consumers' way. */
#include <inttypes.h>

#include "client/cli/cli.h"

static int run(struct cli *cli, char **argv) {
    const char *subscription = NULL;
    uint64_t partition = 0, offset = UINT64_MAX;
    const struct arg args[] = {{"--offset", ARG_NUMBER, &offset, .max = INT64_MAX},
                               {"--partition", ARG_NUMBER, &partition, .max = UINT32_MAX},
                               {"--subscription", ARG_NAME, &subscription},
                               {.kind = ARG_END}};
    char target[MR_NAME_BYTES_MAX + 1];
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, args, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    if (offset == UINT64_MAX)
        return args_wrong(cli, "--offset", "is missing; 'mailroom explain NAME' names a message that fails");
    if (mr_mailbox_set_aside(cli->client, p.items[0], subscription, (uint32_t)partition, offset,
                             MR_TIMEOUT_DEFAULT, target, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json)
        json_print(json_pack("{s:s}", "target", target));
    else
        printf("message %" PRIu64 "/%" PRIu64 " goes to %s; 'mailroom mailbox redrive %s%s' brings it back\n",
               partition, offset, target, target[0] == '-' ? "-- " : "", target);
    return EXIT_DONE;
}

const struct command command_mailbox_set_aside = {
    "mailbox set-aside", "NAME --offset N [--partition P] [--subscription S]",
    "move a poison message to the mailbox NAME.aside\n"
    "Creates that mailbox if it is missing. Also works while a consumer holds the message.\n"
    "  --offset N        as 'explain' or 'mailbox peek --format json' show it\n"
    "  --partition P     default 0\n"
    "  --subscription S  the other subscriptions keep the message (default: default)\n",
    run};
