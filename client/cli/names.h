// SPDX-License-Identifier: Apache-2.0
/*
 * Arguments that name a mailbox or an exchange, by its stored name or as it was declared
 * (client/json/declared.h). Only the cluster knows the mailbox of a queue, so an argument is replaced by a
 * buffer of the struct cli, which cli_client fills.
 */
#ifndef MAILROOM_CLI_NAMES_H
#define MAILROOM_CLI_NAMES_H

#include "client/json/declared.h"
#include "model/settings/settings.h"

struct cli;

enum name_kind {
    NAME_MAILBOX = 0,
    NAME_EXCHANGE = 1,
    NAME_ABSENT = 2,           /* added: it need not exist */
    NAME_NEW = NAME_ABSENT | 4 /* and only --vhost makes it a declared name, so that a typo creates nothing */
};

struct named {
    const char *typed;
    unsigned kind;
    struct found_mailbox found;
};
enum { NAMED_MAX = 4 }; /* of one command */

/* Check *name and replace it. what: "NAME", "--to". Returns an exit code. */
int names_take(struct cli *cli, const char *what, unsigned kind, const char **name);
/* For cli_client. */
int names_find(struct cli *cli);
/* After "not found": names a virtual host that has a queue of the typed name. */
void names_suggest_vhost(const struct cli *cli);
/* The declared name behind a result of names_take; NULL: a stored name was typed. */
const char *names_typed(const struct cli *cli, const char *stored);
/* The setting declared_name for a mailbox of names_take that is to be created. */
void names_declare(const struct cli *cli, const char *mailbox, struct mailbox_settings *settings);

#endif
