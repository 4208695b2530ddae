// SPDX-License-Identifier: Apache-2.0
/* mailroom user list and show. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/certificate.h"
#include "base/minmax.h"
#include "base/units.h"
#include "client/cli/user.h"
#include "model/monitoring_tag.h"

enum { NAME_COLUMNS = 24 };

static void print_limits(const mr_user_rule *r) {
    char size[32];
    if (r->mailboxes_max)
        printf(" (at most %u mailboxes)", r->mailboxes_max);
    if (r->bytes_max)
        printf(" (at most %s)", size_format(r->bytes_max, size));
}

/* "publish orders.*, consume jobs" */
static void print_rights(const mr_user *u) {
    static const char *const tags[] = {"imported", "management", "impersonate",
                                       "local"}; /* MR_USER_*, by bit */
    const mr_access *a = mr_user_access(u);
    const char *between = "";
    if (u->admin || u->observe) {
        const char *observes = monitoring_tag_find(mr_user_tag_names(u)) ? MONITORING_TAG : "observe";
        printf("%s", u->admin ? "admin" : observes);
        between = ", ";
    }
    for (int k = 0; k < RIGHTS; k++)
        for (size_t i = 0; i < u->rules_count; i++)
            if (u->rules[i].rights & 1u << k) {
                printf("%s%s %s", between, right_names[k], u->rules[i].pattern);
                if (k == MANAGE)
                    print_limits(&u->rules[i]);
                between = ", ";
            }
    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++)
        if (a->tags >> i & 1) {
            printf("%s%s", between, tags[i]);
            between = ", ";
        }
    for (size_t i = 0; i < a->permissions_count; i++) {
        printf("%s%s", i ? ", " : between, i ? "" : "permissions in ");
        print_escaped(stdout, a->permissions[i].vhost, strlen(a->permissions[i].vhost), "");
    }
    printf("%s\n", *between || a->permissions_count ? "" : "none");
}

/* Each creation, change and deletion raises the version of the table by one. An empty list has no version. */
static int list_json(const struct cli *cli, const mr_user_list *all) {
    struct users table = {0};
    mr_error error;
    bool edited;
    if (all->count)
        edited = all->users[0]->version != all->count;
    else if (internal_users(cli->client, "", MR_TIMEOUT_DEFAULT, &table, &error) == MR_OK)
        edited = table.version != table.count;
    else
        return cli_fail(cli, &error);
    users_free(&table);
    json_t *json = json_users(all);
    json_object_set_new(json, "edited", json_boolean(edited));
    return json_print(json);
}

static int list(struct cli *cli, char **argv) {
    struct positionals p;
    const mr_user_list *all;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (mr_users(cli->client, MR_TIMEOUT_DEFAULT, &all, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (cli->json) {
        code = list_json(cli, all);
    } else if (all->count) {
        printf("%-*s %4s  %s\n", NAME_COLUMNS, "NAME", "KEYS", "RIGHTS");
        for (size_t i = 0; i < all->count; i++) {
            const char *name = all->users[i]->name;
            int padding = NAME_COLUMNS - printable_width(name);
            print_escaped(stdout, name, strlen(name), "");
            printf("%*s %4zu  ", MAX(padding, 0), "", all->users[i]->keys_count);
            print_rights(all->users[i]);
        }
    }
    mr_info_free(all);
    return code;
}

static void show_text(const mr_user *u) {
    const mr_access *a = mr_user_access(u);
    print_line(stdout, "%s", u->name);
    printf("  rights: ");
    print_rights(u);
    for (const mr_user_permission *p = a->permissions; p < a->permissions + a->permissions_count; p++)
        print_line(stdout, "  in %s: configure '%s', write '%s', read '%s'", p->vhost, p->configure, p->write,
                   p->read);
    for (size_t i = 0; i < u->keys_count; i++) {
        const mr_user_key *k = &u->keys[i];
        char until[CERTIFICATE_DATE_BYTES];
        printf("  key %s: %s", label_of(k),
               password_label_method(k->label) ? "RabbitMQ's hash, until the first login by AMQP or HTTP"
                                               : k->key);
        if (k->expires)
            printf(", %s %s", k->expires > time(NULL) ? "until" : "expired on",
                   certificate_date(k->expires, until));
        printf("\n");
    }
}

static int show(struct cli *cli, char **argv) {
    struct positionals p;
    const mr_user *user;
    mr_error error;
    int code = user_parse(cli, NULL, argv, &p);
    if (code != EXIT_DONE || (code = cli_client(cli, 0)) != EXIT_DONE)
        return code;
    if (mr_user_show(cli->client, p.items[0], MR_TIMEOUT_DEFAULT, &user, &error) != MR_OK)
        return cli_fail(cli, &error);
    json_t *json = json_user(user);
    const mr_connection_count_list *counts = NULL;
    mr_connection_counts(cli->client, user->name, NULL, MR_TIMEOUT_DEFAULT, &counts, NULL);
    if (!cli->json)
        show_text(user);
    for (size_t i = 0; counts && i < counts->count; i++) {
        const mr_connection_count *n = counts->counts[i];
        const char *what = n->kind == MR_COUNT_USER_CHANNELS ? "channels" : "connections";
        if (cli->json)
            json_object_set_new(json, what, json_integer((json_int_t)n->open));
        else if (n->limit >= 0)
            printf("  %s: %" PRIu64 " of at most %" PRId64 "\n", what, n->open, n->limit);
        else if (n->open)
            printf("  %s: %" PRIu64 "\n", what, n->open);
    }
    if (cli->json)
        code = json_print(json_incref(json));
    json_decref(json);
    mr_info_free(counts);
    mr_info_free(user);
    return code;
}

const struct command command_user_list = {
    "user list", "",
    "list the users and their rights\n"
    "Administrators named in the nodes' own files 'administrators' are not listed.\n"
    "With --json, 'edited' tells whether a user of the cluster has ever been changed or deleted.\n",
    list};
const struct command command_user_show = {"user show", "NAME",
                                          "show the rights, keys and connections of a user\n", show};
