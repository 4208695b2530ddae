// SPDX-License-Identifier: Apache-2.0
/* Shows the price of a change, and asks a person before messages go. */
#ifndef MAILROOM_CLI_PRICE_H
#define MAILROOM_CLI_PRICE_H

#include "client/cli/cli.h"
#include "client/definitions/price.h"

struct consent {
    bool dry_run, yes;
};

enum { CONSENT_ARGS_COUNT = 2 };
/* clang-format off */
#define CONSENT_ARGS(c) {"--dry-run", ARG_FLAG, &(c).dry_run}, {"--yes", ARG_FLAG, &(c).yes}
/* clang-format on */
#define CONSENT_USAGE " [--dry-run] [--yes]"
#define CONSENT_HELP                                                                                         \
    "  --dry-run            only print what would change, and how many stored messages would go\n"           \
    "  --yes                do not ask before removing messages (a script is never asked)\n"

/* True: stdin and stdout are terminals, without --json or --yes. */
bool cli_may_ask(const struct cli *cli, bool yes);
bool cli_ask(const char *question); /* true: yes */

void price_print(const struct price *p); /* as for a dry run */
bool price_agreed(const struct cli *cli, struct price *p, bool yes);
void price_report(const struct cli *cli, const struct price *p); /* the losses, to stderr */

/* The steps of a command that makes one change. False from the first: the command ends with *code. */
bool change_begin(struct cli *cli, const struct change *c, struct consent consent, struct price **p,
                  int *code);
/* Reports the error (code 0: none) and the losses, and frees the price. */
int change_end(struct cli *cli, struct price *p, const mr_error *error);
/* Both, with change_make between them. */
int change_run(struct cli *cli, const struct change *c, struct consent consent, const char *done,
               const char *name);
/* Takes ownership of the array of texts. */
void warnings_print(const struct cli *cli, json_t *warnings);

#endif
