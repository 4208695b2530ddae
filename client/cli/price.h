// SPDX-License-Identifier: Apache-2.0
/* Shows the price of a change, and lets no message go without consent. */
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
    "  --yes                remove messages without asking; a script needs it (also: --accept-loss)\n"

void price_print(const struct price *p); /* as for a dry run */
/* Without --yes. True: no message goes, or a person at a terminal has agreed. */
bool price_agreed(const struct cli *cli, struct price *p);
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
