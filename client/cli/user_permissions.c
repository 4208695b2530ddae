// SPDX-License-Identifier: Apache-2.0
/* mailroom user permit and revoke: a user's rights in one virtual host, as in RabbitMQ. */
#include <stdlib.h>
#include <string.h>

#include "base/expression.h"
#include "base/xalloc.h"
#include "client/cli/cli.h"
#include "model/users.h"

/* Without expressions in `wanted`, the permission is removed. */
static int update(struct cli *cli, const mr_user *has, const mr_user_permission *wanted, mr_error *error) {
    const mr_access *old = mr_user_access(has);
    mr_user_permission *all = xcalloc(old->permissions_count + 1, sizeof *all);
    mr_access access = {.tags = old->tags, .permissions = all};
    for (size_t i = 0; i < old->permissions_count; i++)
        if (strcmp(old->permissions[i].vhost, wanted->vhost) != 0)
            all[access.permissions_count++] = old->permissions[i];
    if (wanted->configure)
        all[access.permissions_count++] = *wanted;
    if (!wanted->configure && access.permissions_count == old->permissions_count) {
        *error = (mr_error){.code = MR_ENOTFOUND};
        snprintf(error->text, sizeof error->text, "user '%.100s' has no permission in virtual host '%.100s'",
                 has->name, wanted->vhost);
    } else {
        mr_user_update_with(cli->client, has, &access, MR_TIMEOUT_DEFAULT, error);
    }
    free(all);
    return error->code;
}

static int change(struct cli *cli, const char *name, mr_user_permission wanted) {
    const mr_user *has;
    mr_error error;
    int code = args_user(cli, name);
    if (code != EXIT_DONE || (code = cli_client(cli, 0)) != EXIT_DONE)
        return code;
    wanted.vhost = cli->vhost ? cli->vhost : "/";
    for (int64_t end = now_ms() + cli->timeout_ms;
         mr_user_show(cli->client, name, MR_TIMEOUT_DEFAULT, &has, &error) == MR_OK;) {
        code = update(cli, has, &wanted, &error);
        mr_info_free(has);
        if (code != MR_ESTALE || now_ms() >= end)
            break;
    }
    return error.code == MR_OK ? cli_done(cli, "updated", name) : cli_fail(cli, &error);
}

static int permit(struct cli *cli, char **argv) {
    static const char *const names[PERMITS] = {"CONFIGURE", "WRITE", "READ"};
    struct positionals p;
    char why[ERR_DETAIL_BYTES];
    int code = args_parse(cli, (const struct arg[]){{.kind = ARG_END}}, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1 + PERMITS, 1 + PERMITS, "NAME CONFIGURE WRITE READ");
    for (int i = 0; i < PERMITS && code == EXIT_DONE; i++)
        if (!expression_check(p.items[1 + i], why, sizeof why))
            code = args_wrong(cli, names[i], "expected a regular expression: %s", why);
    return code == EXIT_DONE
               ? change(cli, p.items[0], (mr_user_permission){NULL, p.items[1], p.items[2], p.items[3]})
               : code;
}

static int revoke_permission(struct cli *cli, char **argv) {
    struct positionals p;
    int code = args_parse(cli, (const struct arg[]){{.kind = ARG_END}}, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 1, "NAME");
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
