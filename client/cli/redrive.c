// SPDX-License-Identifier: Apache-2.0
/* Sends dead letters back. */
#include <inttypes.h>

#include "client/cli/cli.h"

static int run(struct cli *cli, char **argv) {
    const char *to = NULL;
    uint64_t most = 0, moved = 0;
    const struct arg args[] = {
        {"--to", ARG_NAME, &to}, {"--count", ARG_NUMBER, &most, .min = 1}, {.kind = ARG_END}};
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, args, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    bool failed =
        mr_mailbox_redrive(cli->client, p.items[0], to, most, MR_TIMEOUT_DEFAULT, &moved, &error) != MR_OK;
    if (failed)
        print_line(stderr, "mailroom mailbox redrive: %s", error.text);
    if (cli->json)
        json_print(json_pack("{s:I, s:o*}", "moved", (json_int_t)moved, "error",
                             failed ? json_error(&error) : NULL));
    else
        printf("moved %" PRIu64 " message%s\n", moved, moved == 1 ? "" : "s");
    return failed ? exit_code_of(error.code) : EXIT_DONE;
}

const struct command command_mailbox_redrive = {
    "mailbox redrive", "NAME [--to MAILBOX] [--count N]",
    "move dead letters back to the mailboxes in which they died\n"
    "Takes the messages that are ready now, and keeps their bodies, keys and headers. Each is\n"
    "removed only after its copy is stored. Stops at a message that it cannot move. If the command\n"
    "is killed, some messages may be in both mailboxes.\n"
    "  --to MAILBOX  move them to this mailbox; also works for messages that never died\n"
    "  --count N     move at most N messages\n",
    run};
