// SPDX-License-Identifier: Apache-2.0
/* mailroom user permit and revoke: a user's rights in one virtual host, as in RabbitMQ. */
#include "base/expression.h"
#include "client/cli/cli.h"
#include "model/users.h"

/* Without expressions in `wanted`, the permission is removed. */
static int change(struct cli *cli, const char *name, mr_user_permission wanted) {
    mr_error error;
    int code = args_user(cli, name);
    if (code != EXIT_DONE || (code = cli_client(cli, 0)) != EXIT_DONE)
        return code;
    wanted.vhost = cli->vhost ? cli->vhost : "/";
    mr_user_permit(cli->client, name, &wanted, MR_TIMEOUT_DEFAULT, &error);
    return error.code == MR_OK ? cli_done(cli, "updated", name) : cli_fail(cli, &error);
}

static int permit(struct cli *cli, char **argv) {
    static const char *const names[PERMITS] = {"CONFIGURE", "WRITE", "READ"};
    struct positionals p;
    char why[ERR_DETAIL_BYTES];
    int code = args_exactly(cli, NULL, argv, &p, 1 + PERMITS, "NAME CONFIGURE WRITE READ");
    for (int i = 0; i < PERMITS && code == EXIT_DONE; i++)
        if (!expression_check(p.items[1 + i], why, sizeof why))
            code = args_wrong(cli, names[i], "expected a regular expression: %s", why);
    return code == EXIT_DONE
               ? change(cli, p.items[0], (mr_user_permission){NULL, p.items[1], p.items[2], p.items[3]})
               : code;
}

static int revoke_permission(struct cli *cli, char **argv) {
    struct positionals p;
    int code = args_exactly(cli, NULL, argv, &p, 1, "NAME");
    return code == EXIT_DONE ? change(cli, p.items[0], (mr_user_permission){0}) : code;
}

const struct command command_user_permit = {
    "user permit", "NAME CONFIGURE WRITE READ [--vhost VHOST]",
    "set a user's permission in a virtual host, as in RabbitMQ\n"
    "Each of the three is a regular expression for the declared names of queues and exchanges:\n"
    "'.*' for all, '^$' for none. The default exchange is amq.default.\n",
    permit};
const struct command command_user_revoke = {"user revoke", "NAME [--vhost VHOST]",
                                            "remove a user's permission in a virtual host\n",
                                            revoke_permission};
