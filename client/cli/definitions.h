// SPDX-License-Identifier: Apache-2.0
/* client/definitions/ for commands: files, printing and exit codes. */
#ifndef MAILROOM_CLI_DEFINITIONS_H
#define MAILROOM_CLI_DEFINITIONS_H

#include "client/cli/price.h"
#include "client/definitions/definitions.h"

#define DEFINITIONS_BYTES_MAX (64 * MIB)
#define DEFINITIONS_NOT_UTF8  "a name or key is not UTF-8, which only YAML can hold"

/* False: the user may not read and change all definitions. */
bool definitions_all_reachable(const struct cli *cli, mr_error *error);
/* After an error, the result is partial or NULL. Unless `exported` is NULL, it gets the list of mailboxes
 * from which the result was made; the caller frees that list. */
json_t *definitions_collect(const struct cli *cli, const mr_mailbox_list **exported, mr_error *error);
/* False: a write error, or DEFINITIONS_NOT_UTF8. */
bool definitions_write(FILE *to, json_t *root, bool json);

struct apply_mode {
    bool dry_run, yes;
    enum price_limit keeps; /* these five as in definitions_options */
    bool keeps_declared;
    const char *keeps_password;
    const struct restoring *restoring;
    const struct applied *applied;
    /* Not NULL: gets the result, which the caller frees. Then only problems and the text of a dry run are
     * printed. */
    struct definitions_result *result;
};

/* These two print their errors, and return an exit code. The second also prints those in the document. */
int definitions_read(const struct cli *cli, const char *path, struct document *d);
int definitions_apply_and_print(struct cli *cli, struct document *d, const struct apply_mode *mode);

#endif
