// SPDX-License-Identifier: Apache-2.0
/* Commands for one node: drain, resume, remove, deaths, reload, upgrade. */
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"
#include "client/lib/admin/admin.h"
#include "model/status/states.h"

/* ---- drain, resume, remove ---- */

static int leave(struct cli *cli, char **argv, bool for_good) {
    struct node_leave what = {.for_good = for_good};
    const struct arg args[] = {{"--accept-loss", ARG_FLAG, &what.accepts_loss}, {.kind = ARG_END}};
    struct positionals p;
    int code = cli_begin(cli, args, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    uint64_t operation = 0;
    mr_error error;
    what.node = p.items[0];
    if (internal_node_leave(cli->client, &what, MR_TIMEOUT_DEFAULT, &operation, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (operation)
        return cli_operation(cli, NULL, operation);
    char text[MR_NAME_BYTES_MAX + 64]; /* only a removal that an earlier attempt has completed has no operation */
    snprintf(text, sizeof text, "node %s is removed from the cluster", what.node);
    return cli_progress(cli, 0, state_word(STATE_DONE), text);
}

static int drain(struct cli *cli, char **argv) {
    return leave(cli, argv, false);
}

static int remove_node(struct cli *cli, char **argv) {
    return leave(cli, argv, true);
}

static int resume(struct cli *cli, char **argv) {
    struct positionals p;
    int code = cli_begin(cli, NULL, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    uint64_t operation;
    mr_error error;
    if (mr_node_resume(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &operation, &error) != MR_OK)
        return cli_fail(cli, &error);
    return operation ? cli_operation(cli, NULL, operation)
                     : cli_progress(cli, 0, state_word(STATE_DONE), "nothing to do");
}

#define WAITS_HELP                                                                                           \
    "Prints the progress until it is done; with --json one object per line:\n"                               \
    "{\"operation\",\"state\":\"running|done|failed\",\"text\"}. If this command is interrupted, the\n"      \
    "cluster continues, and 'cluster status' shows what is running.\n"

const struct command command_node_drain = {
    "node drain", "NAME [--accept-loss]",
    "move all partitions of a node to other nodes, for maintenance\n"
    "  --accept-loss  if the node is dead: partitions with two replicas go on with the other one\n"
    "\n"
    "The node stays a member of the cluster and serves clients, but gets no partitions until\n"
    "'node resume'. Refused if a partition would be left without a majority.\n" WAITS_HELP,
    drain};
const struct command command_node_resume = {
    "node resume", "NAME", "end a drain or removal: the node gets partitions again\n", resume};
const struct command command_node_remove = {
    "node remove", "NAME [--accept-loss]",
    "drain a node and remove it from the cluster for good, even if it is dead\n"
    "  --accept-loss  if the node is dead: partitions with two replicas go on with the other\n"
    "                 one, and those without another replica start empty\n"
    "\n"
    "Stop its process afterwards. It can join again with an empty data folder.\n" WAITS_HELP,
    remove_node};

/* ---- deaths ---- */

static int deaths_text(const mr_death_list *list) {
    for (size_t i = 0; i < list->count; i++) {
        const mr_death *d = list->deaths[i];
        char at[TIME_TEXT_BYTES];
        printf("%s %s (pid %d, version %s): %s, %s, after %.3f s\n", time_text(d->at_us, 3, at), d->role,
               d->pid, d->version, d->cause, d->how, (double)d->uptime_us / 1e6);
        if (d->partition[0])
            printf("  working on: %s\n", d->partition);
        if (d->crashes > 1)
            printf("  crashes on it in a row: %u\n", d->crashes);
        if (d->last_words[0])
            printf("  last error: %s\n", d->last_words);
        if (d->stack[0])
            printf("  stack: %s\n", d->stack);
    }
    return EXIT_DONE;
}

static int deaths(struct cli *cli, char **argv) {
    struct positionals p;
    int code = cli_begin(cli, NULL, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    const mr_death_list *list;
    mr_error error;
    if (mr_node_deaths(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &list, &error) != MR_OK)
        return cli_fail(cli, &error);
    code = cli->json ? json_print(json_deaths(p.items[0], list)) : deaths_text(list);
    mr_info_free(list);
    return code;
}

const struct command command_node_deaths = {
    "node deaths", "NAME",
    "show which processes of a node crashed, when and why\n"
    "Lists the last 64 that ended unexpectedly, oldest first, with the stack and the partition\n"
    "they were working on.\n",
    deaths};

/* ---- reload, upgrade ---- */

static int reload(struct cli *cli, char **argv) {
    struct positionals p;
    uint64_t id;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    if (mr_node_reload(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &id, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_operation(cli, p.items[0], id);
}

const struct command command_node_reload = {
    "node reload", "NAME",
    "reload the configuration of a node\n"
    "Only the processes that use a changed setting are replaced, one by one. If the\n"
    "configuration is wrong, or a process does not start with it, the command prints the\n"
    "reason and the node keeps its old configuration. A change of tls, sandbox or\n"
    "listen.client closes the AMQP connections. A change of data or run needs a restart.\n"
    "The node's name, the cluster's name and the number of shards are fixed at the first\n"
    "start: with other values, the node refuses its data folder.\n",
    reload};

static int upgrade(struct cli *cli, char **argv) {
    const char *binary = NULL;
    bool closes = false;
    const struct arg args[] = {{"--binary", ARG_TEXT, &binary, .expected = "a path on the node"},
                               {"--close-connections", ARG_FLAG, &closes},
                               {.kind = ARG_END}};
    struct positionals p;
    uint64_t id;
    mr_error error;
    int code = cli_begin(cli, args, argv, &p, "NAME");
    if (code != EXIT_DONE)
        return code;
    if ((closes ? mr_node_upgrade_closing : mr_node_upgrade)(cli->client, p.items[0], binary,
                                                             MR_TIMEOUT_DEFAULT, &id, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_operation(cli, p.items[0], id);
}

const struct command command_node_upgrade = {
    "node upgrade", "NAME [--binary PATH] [--close-connections]",
    "run another release of mailroomd on a node, without downtime\n"
    "  --binary PATH  a path on the node, below the folder of its setting upgrade_from\n"
    "                 (default: the path of the running binary, where packages install\n"
    "                 new releases)\n"
    "  --close-connections  close the AMQP connections, so that no old process stays: for\n"
    "                 a security fix\n"
    "\n"
    "The node keeps its pid; its processes are replaced one by one and hand over their\n"
    "work. If the binary does not start, the command prints the reason and the old binary\n"
    "continues. AMQP connections stay with their old process until they end or the setting\n"
    "upgrade_grace has passed. Upgrade one node at a time.\n",
    upgrade};
