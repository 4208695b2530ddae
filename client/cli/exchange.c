// SPDX-License-Identifier: Apache-2.0
/* Exchanges and their bindings. */
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"

static int create(struct cli *cli, char **argv) {
    mr_exchange_options o = {.struct_size = sizeof o};
    bool typed = false, auto_delete = false, internal = false;
    const struct arg args[] = {
        {"--type", ARG_CHOICE, &o.type, &typed, EXCHANGE_TYPES_EXPECTED, .words = exchange_types},
        {"--alternate", ARG_EXCHANGE, &o.alternate, .may_be_missing = true},
        {"--auto-delete", ARG_FLAG, &auto_delete},
        {"--internal", ARG_FLAG, &internal},
        {.kind = ARG_END}};
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, args, argv, &p, "EXCHANGE");
    if (code != EXIT_DONE)
        return code;
    if (!typed)
        return args_wrong(cli, "--type", "required, expected " EXCHANGE_TYPES_EXPECTED);
    o.name = p.items[0];
    o.auto_delete = auto_delete;
    o.internal = internal;
    if (mr_exchange_declare(cli->client, &o, MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, "created", o.name);
}

static int remove_exchange(struct cli *cli, char **argv) {
    return cli_call(cli, argv, mr_exchange_delete, "deleted");
}

/* Such a binding matches other messages than its author expects. */
static void warn_if_ignored(const struct cli *cli, const mr_binding_options *o) {
    const mr_exchange_list *all = NULL;
    mr_binding_find(cli->client, o, MR_TIMEOUT_DEFAULT, &all, NULL);
    for (size_t i = 0; all && i < all->count; i++) {
        const mr_exchange *x = all->exchanges[i];
        if (strcmp(x->name, o->exchange) != 0)
            continue;
        if (o->headers_count && x->type != MR_EXCHANGE_HEADERS)
            cli_warn(cli, "a %s exchange ignores --header", exchange_type_word(x->type));
        if (o->key && o->key[0] && (x->type == MR_EXCHANGE_HEADERS || x->type == MR_EXCHANGE_FANOUT))
            cli_warn(cli, "a %s exchange ignores --key", exchange_type_word(x->type));
    }
    mr_info_free(all);
}

static int change_binding(struct cli *cli, char **argv) {
    bool adds = cli->command == &command_exchange_bind, to_exchange = false;
    struct headers_arg headers = {0};
    mr_binding_options o = {.struct_size = sizeof o, .headers = headers.items};
    const struct arg args[] = {
        {"--to-exchange", ARG_FLAG, &to_exchange},
        {"--key", ARG_TEXT, &o.key},
        {"--header", ARG_HEADER, &headers},
        {"--match", ARG_CHOICE, &o.match_any, .expected = "all or any", .words = binding_matches},
        {.kind = ARG_END}};
    struct positionals p;
    mr_error error;
    int code = args_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 2, 2, "EXCHANGE TARGET");
    if (code != EXIT_DONE)
        return code;
    o.exchange = p.items[0];
    o.target = p.items[1];
    if ((code = names_take(cli, "EXCHANGE", NAME_EXCHANGE, &o.exchange)) != EXIT_DONE ||
        (code = names_take(cli, "TARGET", to_exchange ? NAME_EXCHANGE : NAME_MAILBOX, &o.target)) !=
            EXIT_DONE ||
        (code = cli_client(cli, 0)) != EXIT_DONE)
        return code;
    o.to_exchange = to_exchange;
    o.headers_count = headers.count;
    if ((adds ? mr_binding_add : mr_binding_remove)(cli->client, &o, MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (adds)
        warn_if_ignored(cli, &o);
    return cli_done(cli, adds ? "bound" : "unbound", o.target);
}

static void print_binding(const mr_binding *b, struct declared_names *names) {
    char note[DECLARED_NOTE_BYTES];
    if (b->to_exchange)
        declared_exchange_note(b->mailbox, note);
    else
        declared_note("queue", b->mailbox, declared_queue(names, b->mailbox), note);
    printf("  -> %s%s", b->to_exchange ? "exchange " : "", b->mailbox);
    print_escaped(stdout, note, strlen(note), "");
    fputs(b->key[0] ? ", key " : "", stdout);
    print_escaped(stdout, b->key, strlen(b->key), "");
    if (b->headers_count)
        printf(", %s of", binding_matches[b->match_any != 0]);
    for (size_t i = 0; i < b->headers_count; i++) {
        const mr_header *h = &b->headers[i];
        putchar(' ');
        print_escaped(stdout, h->name, strlen(h->name), "");
        fputs(h->value ? "=" : "", stdout);
        print_escaped(stdout, h->value, h->value_size, "");
    }
    putchar('\n');
}

static int list(struct cli *cli, char **argv) {
    struct positionals p;
    const mr_exchange_list *all;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (mr_exchanges(cli->client, 0, MR_TIMEOUT_DEFAULT, &all, &error) != MR_OK)
        return cli_fail(cli, &error);
    struct declared_names names = {cli->client, MR_TIMEOUT_DEFAULT};
    if (cli->json && !json_write_line(stdout, json_exchanges_line(all, cli->vhost, &names)))
        code = EXIT_FAILED;
    for (size_t i = 0; !cli->json && all && i < all->count; i++) {
        const mr_exchange *x = all->exchanges[i];
        char note[DECLARED_NOTE_BYTES];
        if (!declared_in_vhost(cli->vhost, x->name))
            continue;
        print_line(stdout, "%s%s: %s%s%s%s%s%s", x->name, declared_exchange_note(x->name, note),
                   exchange_type_word(x->type), x->auto_delete ? ", auto-delete" : "",
                   x->internal ? ", internal" : "", x->delayed ? ", delayed" : "",
                   x->alternate[0] ? ", alternate " : "", x->alternate);
        for (size_t k = 0; k < x->bindings_count; k++)
            print_binding(x->bindings[k], &names);
    }
    declared_names_free(&names);
    mr_info_free(all);
    return code;
}

#define BINDING_USAGE "EXCHANGE TARGET [--to-exchange] [--key K] [--header K=V] [--match all|any]"

const struct command command_exchange_create = {
    "exchange create",
    "EXCHANGE --type direct|fanout|topic|headers [--alternate EXCHANGE]\n"
    "         [--auto-delete] [--internal]",
    "create an exchange, which routes messages to mailboxes\n"
    "  --type TYPE           which bindings match. direct: those with the routing key; fanout: all;\n"
    "                        topic: patterns of words and dots, with * for one word and # for any\n"
    "                        number; headers: those whose headers the message has\n"
    "  --alternate EXCHANGE  gets the messages that match no binding\n"
    "  --auto-delete         delete the exchange with its last binding\n"
    "  --internal            only other exchanges may route to it\n",
    create};
const struct command command_exchange_bind = {
    "exchange bind", BINDING_USAGE,
    "route messages from an exchange to a mailbox\n"
    "  --to-exchange  TARGET is another exchange\n"
    "  --key K        routing key or pattern, for a direct or topic exchange\n"
    "  --header K=V   for a headers exchange; may be repeated\n"
    "  --match MODE   a message needs all of the headers (default), or any\n",
    change_binding};
const struct command command_exchange_unbind = {
    "exchange unbind", BINDING_USAGE, "remove a binding\nGive the options with which it was made.\n",
    change_binding};
const struct command command_exchange_list = {
    "exchange list", "",
    "list the exchanges and their bindings\nWith --vhost, only those of that virtual host.\n", list};
const struct command command_exchange_delete = {"exchange delete", "EXCHANGE",
                                                "delete an exchange and its bindings\n", remove_exchange};
