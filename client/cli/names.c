// SPDX-License-Identifier: Apache-2.0
#include "client/cli/names.h"

#include <string.h>

#include "base/check.h"
#include "client/cli/cli.h"

enum { SUGGEST_MS = 1000 };

int names_take(struct cli *cli, const char *what, unsigned kind, const char **name) {
    if (declared_is_stored(cli->vhost, *name)) {
        if (kind == NAME_MAILBOX)
            cli->plain_mailbox = *name;
        return EXIT_DONE;
    }
    if (!**name || strlen(*name) >= ROUTE_NAME_BYTES)
        return args_wrong(cli, what, "'%.200s' is not a valid name, expected 1 to %d bytes", *name,
                          ROUTE_NAME_BYTES - 1);
    if ((kind & NAME_NEW) == NAME_NEW && !cli->vhost)
        return args_wrong(cli, what,
                          "'%.200s' is not a valid name, expected 1 to %d characters from A-Z a-z 0-9 . _ -; "
                          "for a name as AMQP clients declare it, add --vhost / or another virtual host",
                          *name, NAME_BYTES_MAX);
    CHECK(cli->named_count < NAMED_MAX);
    struct named *n = &cli->named[cli->named_count++];
    *n = (struct named){.typed = *name, .kind = kind};
    *name = n->found.name;
    return EXIT_DONE;
}

int names_find(struct cli *cli) {
    mr_error error;
    for (struct named *n = cli->named; n < cli->named + cli->named_count; n++)
        if (n->kind & NAME_EXCHANGE)
            declared_find_exchange(cli->vhost, n->typed, n->found.name);
        else if (declared_find_mailbox(cli->client, cli->vhost, n->typed, n->kind & NAME_ABSENT,
                                       MR_TIMEOUT_DEFAULT, &n->found, &error) != MR_OK)
            return cli_failed(cli, error.code, "%s%s", error.text,
                              error.code == MR_ENOTFOUND && !cli->vhost ? " (see --vhost)" : "");
    return EXIT_DONE;
}

void names_suggest_vhost(const struct cli *cli) {
    const mr_mailbox_list *list;
    char vhost[ROUTE_NAME_BYTES] = "";
    if (!cli->plain_mailbox || !cli->client || mr_mailboxes(cli->client, SUGGEST_MS, &list, NULL) != MR_OK)
        return;
    bool exists = false;
    for (size_t i = 0; i < list->count; i++) {
        const mr_mailbox_info *m = list->mailboxes[i];
        exists |= strcmp(m->name, cli->plain_mailbox) == 0;
        if (!vhost[0] && strcmp(m->settings->declared_name, cli->plain_mailbox) == 0)
            route_vhost(m->name, vhost);
    }
    if (vhost[0] && !exists)
        print_line(stderr, "The virtual host '%s' has a queue '%s': see --vhost.", vhost, cli->plain_mailbox);
    mr_info_free(list);
}

const char *names_typed(const struct cli *cli, const char *stored) {
    for (const struct named *n = cli->named; n < cli->named + cli->named_count; n++)
        if (n->found.name == stored)
            return n->typed;
    return NULL;
}

void names_declare(const struct cli *cli, const char *mailbox, struct mailbox_settings *settings) {
    for (const struct named *n = cli->named; n < cli->named + cli->named_count; n++)
        if (n->found.name == mailbox)
            strcpy(settings->declared_name, n->found.declared);
}
