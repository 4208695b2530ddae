// SPDX-License-Identifier: Apache-2.0
/* vhost create, update, list, show and delete. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "client/cli/price.h"
#include "client/json/vhost.h"

enum { OPTION_BYTES = 32, USAGE_BYTES = 80, USAGE_WIDTH = 14, NAME_WIDTH_MAX = 40 };

static int begin(struct cli *cli, const struct arg *args, char **argv, const char **name) {
    struct positionals p;
    int code = args_exactly(cli, args, argv, &p, 1, "VHOST");
    if (code != EXIT_DONE)
        return code;
    *name = p.items[0];
    if (!**name || strlen(*name) >= ROUTE_NAME_BYTES)
        return args_wrong(cli, "VHOST", "expected 1 to %d bytes", ROUTE_NAME_BYTES - 1);
    if (cli->vhost && strcmp(cli->vhost, *name) != 0)
        return args_wrong(cli, "--vhost", "names another virtual host than VHOST: leave the option out");
    return cli_client(cli, 0);
}

/* ---- changes ---- */

struct limit_arg {
    mr_vhost *vhost;
    enum vhost_limit limit;
    char option[OPTION_BYTES];
};

static bool limit_parse(void *out, const char *text) {
    const struct limit_arg *arg = out;
    arg->vhost->fields |= (unsigned)MR_VHOST_SET_LIMIT << arg->limit;
    return vhost_limit_parse(arg->limit, text, &arg->vhost->limits[arg->limit]);
}

static bool tags_parse(void *out, const char *text) {
    json_t *json = json_string(text);
    bool valid = vhost_tags_read(json, out);
    json_decref(json);
    return valid;
}

static int change(struct cli *cli, char **argv) {
    char tags[VHOST_TEXT_BYTES_MAX + 1];
    mr_vhost v = {.struct_size = sizeof v, .tags = tags};
    struct limit_arg limits[VHOST_LIMITS];
    bool has_tags = false, has_type = false, creates = cli->command == &command_vhost_create;
    int type = 0;
    mr_error error;
    enum { OWN_ARGS = 3 };
    struct arg args[OWN_ARGS + VHOST_LIMITS + 1] = {
        {"--description", ARG_TEXT, &v.description, .expected = "a text"},
        {"--tags", ARG_CUSTOM, tags, &has_tags, VHOST_TAGS_EXPECTED, .parse_custom = tags_parse},
        {"--default-queue-type", ARG_CHOICE, &type, &has_type, VHOST_TYPES_EXPECTED,
         .words = vhost_type_words}};
    for (int i = 0; i < VHOST_LIMITS; i++) {
        limits[i] = (struct limit_arg){&v, i};
        snprintf(limits[i].option, OPTION_BYTES, "--%s", vhost_limits[i].name);
        args[OWN_ARGS + i] = (struct arg){limits[i].option, ARG_CUSTOM, &limits[i],
                                          .expected = vhost_limit_expected(i), .parse_custom = limit_parse};
    }
    int code = begin(cli, args, argv, &v.name);
    if (code != EXIT_DONE)
        return code;
    v.default_queue_type = vhost_queue_types[type];
    v.fields |= (v.description ? MR_VHOST_SET_DESCRIPTION : 0) | (has_tags ? MR_VHOST_SET_TAGS : 0) |
                (has_type ? MR_VHOST_SET_QUEUE_TYPE : 0);
    if (!creates && !v.fields)
        return args_wrong(cli, "VHOST", "nothing to change, expected an option such as --max-queues");
    if ((creates ? mr_vhost_create : mr_vhost_update)(cli->client, &v, MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, creates ? "created" : "updated", v.name);
}

static int delete_vhost(struct cli *cli, char **argv) {
    struct change c = {CHANGE_VHOST_DELETE};
    struct consent consent = {0};
    const struct arg args[] = {CONSENT_ARGS(consent), {.kind = ARG_END}};
    int code = begin(cli, args, argv, &c.name);
    return code == EXIT_DONE ? change_run(cli, &c, consent, "deleted", c.name) : code;
}

/* ---- reading ---- */

/* "3", or "3 of 20". */
static const char *usage_text(const mr_vhost *v, int limit, char out[USAGE_BYTES]) {
    char most[32] = "";
    if (v->limits[limit] >= 0 && limit == VHOST_BYTES)
        size_format((uint64_t)v->limits[limit], most);
    else if (v->limits[limit] >= 0)
        snprintf(most, sizeof most, "%" PRId64, v->limits[limit]);
    snprintf(out, USAGE_BYTES, "%" PRIu64 "%s%s", v->usage[limit], most[0] ? " of " : "", most);
    return out;
}

static void print_field(const char *name, const char *value) {
    if (value[0])
        print_line(stdout, "  %-20s%s", name, value);
}

static int fetch(struct cli *cli, const char *name, const mr_vhost_list **list, mr_error *error) {
    const mr_connection_count_list *counts = NULL;
    int code = mr_vhosts(cli->client, name, MR_TIMEOUT_DEFAULT, list, error);
    if (code == MR_OK &&
        mr_connection_counts(cli->client, NULL, name, MR_TIMEOUT_DEFAULT, &counts, NULL) == MR_OK)
        mr_vhosts_add_counts(*list, counts);
    mr_info_free(counts);
    return code;
}

static int show(struct cli *cli, char **argv) {
    const char *name;
    const mr_vhost_list *found;
    char usage[USAGE_BYTES];
    mr_error error;
    int code = begin(cli, NULL, argv, &name);
    if (code != EXIT_DONE)
        return code;
    if (fetch(cli, name, &found, &error) != MR_OK)
        return cli_fail(cli, &error);
    const mr_vhost *v = found->vhosts[0];
    if (cli->json) {
        code = json_print(json_vhost_record(v));
    } else {
        print_line(stdout, "%s%s", v->name, v->deleting ? " (being deleted)" : "");
        print_field("description", v->description);
        print_field("tags", v->tags);
        print_field("default-queue-type", v->default_queue_type);
        print_field("prefix", v->prefix);
        for (int i = 0; i < VHOST_LIMITS; i++)
            print_field(vhost_limits[i].counts, usage_text(v, i, usage));
    }
    mr_info_free(found);
    return code;
}

/* v NULL: the heading. */
static void print_row(const mr_vhost *v, int width) {
    char usage[USAGE_BYTES];
    const char *name = v ? v->name : "name";
    int padding = width - printable_width(name);
    print_escaped(stdout, name, strlen(name), "");
    printf("%*s", MAX(padding, 0), "");
    for (int i = 0; i < VHOST_LIMITS; i++)
        printf("  %*s", USAGE_WIDTH, v ? usage_text(v, i, usage) : vhost_limits[i].counts);
    puts(v && v->deleting ? "  being deleted" : "");
}

static void print_table(const mr_vhost_list *all) {
    int width = (int)strlen("name");
    for (size_t i = 0; i < all->count; i++) {
        int own = printable_width(all->vhosts[i]->name);
        if (own > width && own <= NAME_WIDTH_MAX)
            width = own;
    }
    print_row(NULL, width);
    for (size_t i = 0; i < all->count; i++)
        print_row(all->vhosts[i], width);
}

static int list(struct cli *cli, char **argv) {
    struct positionals p;
    const mr_vhost_list *all;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (fetch(cli, cli->vhost, &all, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json) {
        json_t *items = json_array();
        for (size_t i = 0; i < all->count; i++)
            json_array_append_new(items, json_vhost_record(all->vhosts[i]));
        code = json_print(json_pack("{s:o}", "vhosts", items));
    } else {
        print_table(all);
    }
    mr_info_free(all);
    return code;
}

#define CHANGE_USAGE                                                                                         \
    "VHOST [--description TEXT] [--tags A,B] [--default-queue-type classic|quorum|none]\n"                   \
    "    [--max-connections N] [--max-queues N] [--max-bindings N] [--max-messages N] [--max-bytes SIZE]"

const struct command command_vhost_create = {
    "vhost create", CHANGE_USAGE,
    "create a virtual host\n"
    "Limits hold for the whole cluster. 0 allows nothing, and 'none' (the default) sets no limit.\n"
    "  --description TEXT, --tags A,B  notes for people and tools\n"
    "  --default-queue-type TYPE  for queues that are declared without x-queue-type\n"
    "  --max-connections N  further AMQP connections are refused\n"
    "  --max-queues N       further mailboxes are refused\n"
    "  --max-bindings N     further bindings are refused\n"
    "  --max-messages N     with so many stored messages, its publishers wait (backpressure)\n"
    "  --max-bytes SIZE     the same for stored bytes\n",
    change};
const struct command command_vhost_update = {
    "vhost update", CHANGE_USAGE,
    "change a virtual host\nThe options are those of 'vhost create'. A lower limit removes nothing.\n",
    change};
const struct command command_vhost_list = {"vhost list", "",
                                           "list the virtual hosts, with usage and limits\n", list};
const struct command command_vhost_show = {"vhost show", "VHOST",
                                           "show a virtual host, with usage and limits\n", show};
const struct command command_vhost_delete = {
    "vhost delete", "VHOST" CONSENT_USAGE,
    "delete a virtual host with all its messages\n"
    "Its mailboxes, exchanges and policies go too, and the rights that name only this vhost.\n"
    "Its AMQP connections are closed.\n" CONSENT_HELP,
    delete_vhost};
