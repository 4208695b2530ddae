// SPDX-License-Identifier: Apache-2.0
/* Operations continue in the cluster even if this command stops waiting. */
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"
#include "model/status/states.h"

enum { OPERATION_POLL_MS = 100 };

int cli_progress(const struct cli *cli, uint64_t operation, const char *state, const char *text) {
    bool written;
    if (cli->json)
        written = json_print(json_pack("{s:I, s:s, s:s}", "operation", (json_int_t)operation, "state", state,
                                       "text", text)) == EXIT_DONE;
    else
        written = puts(text) >= 0;
    written = fflush(stdout) == 0 && written;
    return written && !state_is(state, STATE_FAILED) ? EXIT_DONE : EXIT_FAILED;
}

int cli_operation(struct cli *cli, const char *node, uint64_t operation) {
    char seen[512] = "";
    for (;;) {
        const mr_operation_info *o;
        mr_error error;
        int code = node
                       ? mr_node_operation(cli->client, node, operation, seen, MR_TIMEOUT_DEFAULT, &o, &error)
                       : mr_operation_show(cli->client, operation, MR_TIMEOUT_DEFAULT, &o, &error);
        if (code != MR_OK)
            return cli_fail(cli, &error);
        bool running = state_is(o->state, STATE_RUNNING);
        bool failed = node && state_is(o->state, STATE_FAILED); /* the text is an error message */
        code = EXIT_DONE;
        if (failed)
            fprintf(stderr, "mailroom %s: %s\n", cli->command->name, o->text);
        if (failed && !cli->json)
            code = EXIT_FAILED;
        else if (!running || strcmp(seen, o->text) != 0)
            code = cli_progress(cli, operation, o->state, o->text);
        snprintf(seen, sizeof seen, "%s", o->text);
        mr_info_free(o);
        if (!running || code != EXIT_DONE)
            return code;
        if (!node) /* a node replies when the text has changed */
            poll(NULL, 0, OPERATION_POLL_MS);
    }
}
