// SPDX-License-Identifier: Apache-2.0
/* Shell completion. The scripts only call `mailroom completion words`, which reads the table of commands. */
#include <stdio.h>
#include <string.h>

#include "client/cli/cli.h"

enum { COMPLETION_WAIT_MS = 500, COMPLETION_WORDS_MAX = 8 };

#define GLOBAL_USAGE                                                                                         \
    "[--server HOST] [--credentials FILE] [--vhost V] [--timeout DUR] [--heartbeat-timeout DUR] [--json] "   \
    "[--help]"
#define WORD_LETTERS "abcdefghijklmnopqrstuvwxyz0123456789-_"

/* COMP_WORDS would split HOST:PORT. Exit code 1 of `words` asks for the names of files. */
static const char bash_script[] =
    "_mailroom() {\n"
    "    local line=${COMP_LINE:0:COMP_POINT} typed found\n"
    "    read -ra typed <<< \"$line\"\n"
    "    [[ $line == *' ' ]] && typed+=('')\n"
    "    [[ $line ]] || typed=(\"${COMP_WORDS[@]:0:COMP_CWORD+1}\")\n"
    "    COMPREPLY=()\n"
    "    found=$(\"${typed[0]/#\\~/$HOME}\" completion words -- \"${typed[@]:1}\" 2>/dev/null) ||\n"
    "        compopt -o default 2>/dev/null\n"
    "    [[ -z $found ]] || mapfile -t COMPREPLY <<< \"$found\"\n"
    "}\n"
    "complete -F _mailroom mailroom\n";

static const char zsh_script[] =
    "#compdef mailroom\n"
    "_mailroom() {\n"
    "    local found\n"
    "    compset -P '--*='\n"
    "    if found=$(${~words[1]} completion words -- \"${(@)words[2,CURRENT]}\" 2>/dev/null); then\n"
    "        compadd -- ${(f)found}\n"
    "    else\n"
    "        _files\n"
    "    fi\n"
    "}\n"
    "if [[ $funcstack[1] == _mailroom ]]; then _mailroom \"$@\"; else compdef _mailroom mailroom; fi\n";

struct completion {
    struct cli *cli;
    const char *begun;                     /* the word to complete */
    char *words[COMPLETION_WORDS_MAX + 1]; /* before it, without options */
    size_t count;
    const struct command *command; /* that they name; NULL: none yet */
    size_t command_words;
    json_t *offered; /* a set */
};

/* The command's usage, with the mailbox settings in place of OPTION. Valid until the next call. */
static const char *command_usage(const struct command *command) {
    static char usage[4096];
    FILE *to = strstr(command->args, "OPTION") ? fmemopen(usage, sizeof usage, "w") : NULL;
    if (!to)
        return command->args;
    fputs(command->args, to);
    SETTINGS_FOREACH(row) {
        bool changes = command == &command_mailbox_update || command == &command_policy_set;
        if (!*row->help || (changes && !row->update))
            continue;
        const char *value = row->update == SETTINGS_DEAD_LETTER            ? " MAILBOX"
                            : row->update == SETTINGS_DEAD_LETTER_EXCHANGE ? " EXCHANGE"
                                                                           : " VALUE";
        fprintf(to, " [%s%s", row->option, row->type == SETTING_FLAG || row->words ? "" : value);
        for (size_t i = 0; row->words && row->words[i]; i++)
            if (!changes || row->update != SETTINGS_DISPATCH || dispatch_is_switchable((enum dispatch)i))
                fprintf(to, "%c%s", i ? '|' : ' ', row->words[i]);
        fputc(']', to);
    }
    fclose(to);
    return usage;
}

static void offer(struct completion *c, const char *word, size_t size) {
    if (size >= strlen(c->begun) && strncmp(word, c->begun, strlen(c->begun)) == 0) {
        char text[MR_NAME_BYTES_MAX + 1];
        snprintf(text, sizeof text, "%.*s", (int)size, word);
        json_object_set_new(c->offered, text, json_null());
    }
}

/* The usage text after the option: "raw|json] ...". NULL: it takes no value, or is not there. */
static const char *value_of(const char *usage, const char *option) {
    size_t size = strlen(option);
    for (const char *at = usage; (at = strstr(at, option)); at += size)
        if (at[size] == ' ' && !strchr("[|-", at[size + 1]))
            return at + size + 1;
    return NULL;
}

static void offer_options(struct completion *c, const char *usage) {
    for (const char *at = usage; (at = strstr(at, "--")); at += 2)
        offer(c, at, strspn(at, WORD_LETTERS));
}

static void offer_commands(struct completion *c) {
    for (const struct command_row *row = commands; row->command; row++) {
        const char *rest = row->command->name;
        for (size_t i = 0; rest && i < c->count; i++) {
            size_t size = strlen(c->words[i]);
            rest = strncmp(rest, c->words[i], size) == 0 && rest[size] == ' ' ? rest + size + 1 : NULL;
        }
        if (rest)
            offer(c, rest, strcspn(rest, " "));
    }
}

/* With --vhost, the declared name. One that a shell would read as more than a word is left to the stored one.
 */
static void offer_name(struct completion *c, const char *stored, const char *declared) {
    const char *name = c->cli->vhost && name_valid(declared) ? declared : stored;
    if (declared_in_vhost(c->cli->vhost, stored) &&
        (name == declared || !c->cli->vhost || route_prefix_size(stored)))
        offer(c, name, strlen(name));
}

static void offer_mailboxes(struct completion *c) {
    const mr_mailbox_list *list;
    if (cli_open(c->cli, 0, &c->cli->client) != EXIT_DONE ||
        mr_mailboxes(c->cli->client, COMPLETION_WAIT_MS, &list, NULL) != MR_OK)
        return;
    for (size_t i = 0; i < list->count; i++) {
        const mr_mailbox_info *m = list->mailboxes[i];
        offer_name(c, m->name, route_queue_declared(m->name, m->settings->declared_name));
    }
    mr_info_free(list);
}

static void offer_exchanges(struct completion *c) {
    const mr_exchange_list *list;
    if (cli_open(c->cli, 0, &c->cli->client) != EXIT_DONE ||
        mr_exchanges(c->cli->client, 0, COMPLETION_WAIT_MS, &list, NULL) != MR_OK)
        return;
    for (size_t i = 0; i < list->count; i++) {
        char declared[ROUTE_NAME_BYTES];
        route_exchange_declared(list->exchanges[i]->name, declared);
        offer_name(c, list->exchanges[i]->name, declared);
    }
    mr_info_free(list);
}

static void offer_vhosts(struct completion *c) {
    const mr_vhost_list *list;
    if (cli_open(c->cli, 0, &c->cli->client) != EXIT_DONE ||
        mr_vhosts(c->cli->client, NULL, COMPLETION_WAIT_MS, &list, NULL) != MR_OK)
        return;
    for (size_t i = 0; i < list->count; i++)
        if (name_valid(list->vhosts[i]->name) || !list->vhosts[i]->prefix[0])
            offer(c, list->vhosts[i]->name, strlen(list->vhosts[i]->name));
    mr_info_free(list);
}

static void offer_sites(struct completion *c) {
    const mr_cluster_info *info;
    c->cli->client_flags = MR_CLIENT_ANY_SITE;
    if (cli_open(c->cli, 0, &c->cli->client) != EXIT_DONE ||
        mr_cluster_status(c->cli->client, COMPLETION_WAIT_MS, &info, NULL) != MR_OK)
        return;
    for (size_t i = 0; i < info->nodes_count; i++)
        if (name_valid(info->nodes[i]->site))
            offer(c, info->nodes[i]->site, strlen(info->nodes[i]->site));
    mr_info_free(info);
}

/* The placeholder at the start of `value` is one of these. */
static bool is_one_of(const char *value, const char *const *placeholders) {
    char word[32];
    snprintf(word, sizeof word, "%.*s", (int)strcspn(value, "|] \n"), value);
    return choice_parse(word, placeholders) >= 0;
}

/* False: the value is a file. */
static bool offer_values(struct completion *c, const char *value) {
    if (is_one_of(value, (const char *const[]){"MAILBOX", "TARGET", NULL}))
        offer_mailboxes(c);
    if (is_one_of(value, (const char *const[]){"EXCHANGE", "X", NULL}))
        offer_exchanges(c);
    if (is_one_of(value, (const char *const[]){"VHOST", "V", NULL}))
        offer_vhosts(c);
    if (is_one_of(value, (const char *const[]){"SITE", NULL}))
        offer_sites(c);
    for (const char *at = value;; at++) {
        size_t size = strcspn(at, "|,] \n");
        if (size && strspn(at, WORD_LETTERS) == size)
            offer(c, at, size);
        at += size;
        if (*at != '|' && *at != ',')
            break;
    }
    return !is_one_of(value, (const char *const[]){"F", "FILE", "DIR", "PATH", NULL});
}

/* The usage text of the next argument that is no option; "": there is none. */
static const char *next_argument(const struct completion *c) {
    const char *at = c->command->args;
    for (size_t i = c->command_words;; i++) {
        at += strspn(at, " [");
        if (*at == '-')
            return "";
        if (i == c->count)
            break;
        at += strcspn(at, " ");
    }
    bool of_mailbox = command_names_mailbox(c->command) && c->command != &command_mailbox_create;
    return of_mailbox && is_one_of(at, (const char *const[]){"NAME", NULL}) ? "MAILBOX" : at;
}

static const char *option_value(const char *usage, const char *option) {
    const char *own = value_of(usage, option);
    return own ? own : value_of(GLOBAL_USAGE, option);
}

static int print_words(struct cli *cli, char **typed, size_t count) {
    struct completion c = {.cli = cli, .begun = count ? typed[count - 1] : "", .offered = json_object()};
    const char *value = NULL, *usage = "", *word;
    for (size_t i = 0; i + 1 < count; i++) {
        if (value) {
            cli->server = strcmp(typed[i - 1], "--server") == 0 ? typed[i] : cli->server;
            cli->credentials = strcmp(typed[i - 1], "--credentials") == 0 ? typed[i] : cli->credentials;
            cli->vhost = strcmp(typed[i - 1], "--vhost") == 0 ? typed[i] : cli->vhost;
            value = NULL;
        } else if (typed[i][0] == '-') {
            value = option_value(usage, typed[i]);
        } else if (c.count < COMPLETION_WORDS_MAX && (c.count || strcmp(typed[i], "help") != 0)) {
            c.words[c.count++] = typed[i];
            c.command = command_find(c.words, &c.command_words);
            usage = c.command ? command_usage(c.command) : "";
        }
    }
    char *equals = c.begun[0] == '-' ? strchr(typed[count - 1], '=') : NULL;
    if (equals && !value) { /* both shells replace only what follows it */
        *equals = 0;
        value = option_value(usage, c.begun);
        c.begun = equals + 1;
    }
    bool known = true;
    if (value) {
        known = offer_values(&c, value);
    } else if (c.begun[0] == '-') {
        offer_options(&c, usage);
        offer_options(&c, GLOBAL_USAGE);
    } else if (!c.command) {
        offer_commands(&c);
    } else {
        known = offer_values(&c, next_argument(&c));
    }
    json_t *unused;
    json_object_foreach(c.offered, word, unused) {
        puts(word);
    }
    json_decref(c.offered);
    return known ? EXIT_DONE : EXIT_FAILED;
}

static int run(struct cli *cli, char **argv) {
    struct positionals p;
    int code = args_parse(cli, NULL, argv, &p);
    if (code == EXIT_DONE && p.count && strcmp(p.items[0], "words") == 0)
        return print_words(cli, p.items + 1, p.count - 1);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 1, "bash or zsh");
    if (code != EXIT_DONE)
        return code;
    if (!choice_equal(p.items[0], "bash") && !choice_equal(p.items[0], "zsh"))
        return args_wrong(cli, p.items[0], "unknown shell, expected bash or zsh");
    fputs(choice_equal(p.items[0], "bash") ? bash_script : zsh_script, stdout);
    return EXIT_DONE;
}

const struct command command_completion = {
    "completion", "bash|zsh",
    "print a script that completes commands, options, and names of mailboxes and exchanges\n"
    "An installation includes both scripts. Without one: source <(mailroom completion bash)\n",
    run};
