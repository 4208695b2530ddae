// SPDX-License-Identifier: Apache-2.0
/* Shared by the commands that change users and those that show them. */
#ifndef MAILROOM_CLI_USER_H
#define MAILROOM_CLI_USER_H

#include "client/cli/cli.h"
#include "model/password.h"

enum { RIGHTS = 3, MANAGE = 2 };

static const char *const right_names[RIGHTS] = {"publish", "consume",
                                                "manage"}; /* MR_RIGHT_*, from bit 0 on */

static inline const char *label_of(const mr_user_key *k) {
    return password_label_parse(k->label, NULL) ? PASSWORD_LABEL : k->label;
}

/* For a command with the argument NAME. */
int user_parse(struct cli *cli, const struct arg *args, char **argv, struct positionals *p);

#endif
