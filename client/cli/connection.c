// SPDX-License-Identifier: Apache-2.0
/* The connections of clients, native and AMQP. */
#include <inttypes.h>

#include "client/cli/cli.h"

#define COLUMNS "%-20s %-10s %-21s %-12s %6s %9s  %s"

static void print_connection(const mr_connection *c) {
    char id[MR_NAME_BYTES_MAX + 32], age[32], consumers[16];
    snprintf(id, sizeof id, "%s/%" PRIu64, c->node, c->id);
    snprintf(consumers, sizeof consumers, "%u", c->consumers);
    print_line(stdout, COLUMNS "%s%s%s", id, c->protocol, c->address, c->user[0] ? c->user : "-",
               age_text(c->since_us, age), c->internal ? "-" : consumers, c->name,
               c->internal ? " (the node's own)" : "", c->blocked[0] ? ", blocked: " : "", c->blocked);
}

static int list(struct cli *cli, char **argv) {
    const char *node = NULL;
    bool with_own = false;
    const struct arg args[] = {
        {"--node", ARG_NAME, &node}, {"--all", ARG_FLAG, &with_own}, {.kind = ARG_END}};
    const mr_connection_list *all;
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, args, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (mr_connections(cli->client, node, MR_TIMEOUT_DEFAULT, &all, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json)
        code = json_print(json_connections(all));
    else
        print_line(stdout, COLUMNS, "ID", "PROTOCOL", "ADDRESS", "USER", "AGE", "CONSUMERS", "NAME");
    for (size_t i = 0; !cli->json && i < all->count; i++)
        if (with_own || !all->connections[i]->internal)
            print_connection(all->connections[i]);
    if (!all->complete)
        cli_warn(cli, "a node did not reply: its connections are missing");
    mr_info_free(all);
    return code;
}

static int close_connection(struct cli *cli, char **argv) {
    char node[MR_NAME_BYTES_MAX + 1];
    uint64_t id = 0;
    struct positionals p;
    mr_error error;
    int code = args_exactly(cli, NULL, argv, &p, 1, "ID");
    if (code == EXIT_DONE && !connection_id_parse(p.items[0], node, &id))
        code = args_wrong(cli, p.items[0], "expected an ID of 'mailroom connection list', like n1/42");
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    if (code != EXIT_DONE)
        return code;
    if (mr_connection_close(cli->client, node, id, MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, "closed", p.items[0]);
}

const struct command command_connection_list = {
    "connection list", "[--node NAME] [--all]",
    "list the connections of clients\n"
    "  --node NAME  only those of this node\n"
    "  --all        also the nodes' own; JSON always has them, with \"internal\":true\n",
    list};
const struct command command_connection_close = {
    "connection close", "ID",
    "close the connection of a client\n"
    "'mailroom connection list' shows the ID. Most clients connect again; to keep one out, delete\n"
    "its user or key.\n",
    close_connection};
