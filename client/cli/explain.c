// SPDX-License-Identifier: Apache-2.0
#include "client/cli/explain.h"

#include <string.h>

#include "client/cli/cli.h"
#include "model/status/status.h"

static bool has_finding(const mr_explanation *e, const char *code) {
    for (size_t i = 0; i < e->count; i++)
        if (strcmp(e->findings[i]->code, code) == 0)
            return true;
    return false;
}

static const char *summary(const mr_explanation *e) {
    if (strcmp(e->findings[0]->code, "cut-off") == 0)
        return "this node cannot tell";
    if (!e->moving)
        return "messages are stuck";
    if (e->verdict->level == MR_LEVEL_ATTENTION)
        return "publishes are refused";
    if (has_finding(e, "memory-short"))
        return "its virtual host is short of memory";
    if (has_finding(e, FINDING_FAILING_CONSUMER))
        return "a consumer keeps failing, and is out of turn";
    if (has_finding(e, FINDING_HUNG_CONSUMER))
        return "a consumer is hung";
    if (has_finding(e, FINDING_LONG_JOB))
        return "a job runs beyond the ack timeout";
    if (has_finding(e, FINDING_EXHAUSTED) || has_finding(e, FINDING_EMPTIED))
        return "nothing is stuck, but messages were dropped";
    if (has_finding(e, FINDING_ASIDE))
        return "nothing is stuck, but failed messages wait for a redrive";
    if (has_finding(e, FINDING_KEY_STALLED))
        return "a key waits for its retries, and holds up no other";
    return "nothing is stuck";
}

void explanation_print(FILE *to, const mr_explanation *e, struct declared_names *names) {
    char note[DECLARED_NOTE_BYTES];
    print_line(to, "%s%s: %s (%s)", e->mailbox,
               declared_note("queue", e->mailbox, declared_queue(names, e->mailbox), note), summary(e),
               e->verdict->state);
    for (size_t i = 0; i < e->count; i++) {
        const mr_finding *f = e->findings[i];
        print_line(to, "  %s%s%s", f->subscription, f->subscription[0] ? ": " : "", f->text);
        if (f->advice[0])
            print_line(to, "    %s.", f->advice);
    }
}

static int run(struct cli *cli, char **argv) {
    const mr_explanation *e;
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "MAILBOX");
    if (code != EXIT_DONE)
        return code;
    if (mr_mailbox_explain(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &e, &error) != MR_OK)
        return cli_fail(cli, &error);
    struct declared_names names = {cli->client, MR_TIMEOUT_DEFAULT};
    if (cli->json) {
        code = json_print(json_explanation(e, &names));
    } else {
        explanation_print(stdout, e, &names);
    }
    declared_names_free(&names);
    mr_info_free(e);
    return code;
}

const struct command command_explain = {
    "explain", "MAILBOX",
    "explain why messages of a mailbox are not delivered, and what to do\n"
    "The first line has the mailbox's state, as in 'mailroom top' and the dashboard. Also explains why\n"
    "publishes are refused or a backlog waits, and names recent drops that nobody has asked for.\n",
    run};
