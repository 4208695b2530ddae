// SPDX-License-Identifier: Apache-2.0
/* client/definitions/ for commands: files, printing and exit codes. */
#ifndef MAILROOM_CLI_DEFINITIONS_H
#define MAILROOM_CLI_DEFINITIONS_H

#include "client/cli/cli.h"
#include "client/definitions/definitions.h"

#define DEFINITIONS_BYTES_MAX (64 * MIB)
#define DEFINITIONS_NOT_UTF8  "a name or key is not UTF-8, which only YAML can hold"

/* False: the user may not read and change all definitions, or the cluster is not upgraded. */
bool definitions_all_reachable(const struct cli *cli, mr_error *error);
/* After an error, the result is partial or NULL. */
json_t *definitions_collect(const struct cli *cli, mr_error *error);
/* False: a write error, or DEFINITIONS_NOT_UTF8. */
bool definitions_write(FILE *to, json_t *root, bool json);
/* These two print their errors, and return an exit code. The second also prints those in the document.
 * changes: NULL prints them; otherwise it gets their number. */
int definitions_read(const struct cli *cli, const char *path, struct document *d);
int definitions_apply_and_print(struct cli *cli, struct document *d, bool dry_run, size_t *changes);

#endif
