// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/definitions/definitions.h"
#include "client/cli/input.h"

bool definitions_write(FILE *to, json_t *root, bool json) {
#ifdef HAVE_YAML
    if (!json)
        return yaml_write(to, root);
#endif
    return json_write(to, json_incref(root));
}

bool definitions_all_reachable(const struct cli *cli, mr_error *error) {
    const mr_policy_list *policies = NULL;
    const mr_user_list *users = NULL;
    if (mr_policies(cli->client, MR_TIMEOUT_DEFAULT, &policies, error) == MR_OK && cli_credentials(cli))
        mr_users(cli->client, MR_TIMEOUT_DEFAULT, &users, error);
    if (error->code == MR_EDENIED || error->code == MR_EVERSION)
        snprintf(error->text, sizeof error->text, "this needs %s",
                 error->code == MR_EDENIED ? "an administrator"
                                           : "release 0.3 on all nodes: upgrade them first");
    mr_info_free(policies);
    mr_info_free(users);
    return !error->code;
}

/* A cluster that is not upgraded has none. */
static void add_policies(const struct cli *cli, json_t *root, mr_error *error) {
    const mr_policy_list *list;
    if (mr_policies(cli->client, MR_TIMEOUT_DEFAULT, &list, error) == MR_OK && list->count)
        json_object_set_new(root, "policies", policies_export(list));
    if (error->code == MR_EDENIED)
        cli_warn(cli, "policies are left out: %s", error->text);
    if (error->code == MR_EDENIED || error->code == MR_EVERSION)
        error->code = MR_OK;
    mr_info_free(list);
}

json_t *definitions_collect(const struct cli *cli, mr_error *error) {
    const mr_mailbox_list *list;
    if (mr_mailboxes(cli->client, MR_TIMEOUT_DEFAULT, &list, error) != MR_OK)
        return NULL;
    json_t *mailboxes = mailboxes_export(cli->client, list, error);
    json_t *root = json_pack("{s:o}", "mailboxes", mailboxes);
    if (!error->code)
        add_policies(cli, root, error);
    if (!error->code)
        json_object_set_new(root, "exchanges", exchanges_export(cli->client, mailboxes, error));
    if (!error->code) {
        json_object_set_new(root, "users", users_export(cli->client, error));
        if (error->code == MR_EDENIED) {
            if (cli_credentials(cli)) /* without TLS there are none */
                cli_warn(cli, "users, and what this user may not see, are left out: %s", error->text);
            error->code = MR_OK;
        }
    }
    mr_info_free(list);
    return root;
}

static int run_export(struct cli *cli, char **argv) {
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    json_t *root = definitions_collect(cli, &error);
    if (error.code)
        code = cli_fail(cli, &error);
    else if (!definitions_write(stdout, root, cli->json))
        code = ferror(stdout) ? EXIT_FAILED : cli_failed(cli, MR_EINVALID, DEFINITIONS_NOT_UTF8);
    json_decref(root);
    return code;
}

void apply_note(struct apply *a, const char *verb, const char *format, ...) {
    char details[DOCUMENT_TEXT_BYTES], text[3 * DOCUMENT_TEXT_BYTES];
    if (a->error.code)
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(details, sizeof details, format, args);
    va_end(args);
    snprintf(text, sizeof text, "%s %s%s", verb, a->document->place, details);
    json_array_append_new(a->changes, json_name(text));
    if (a->writes && !a->cli->json && !a->quiet)
        print_line(stdout, "%s", text);
}

void apply_skip(struct apply *a, const char *format, ...) {
    char text[3 * DOCUMENT_TEXT_BYTES];
    size_t size = (size_t)snprintf(text, sizeof text, "%s: ", a->document->place);
    va_list args;
    va_start(args, format);
    vsnprintf(text + size, sizeof text - size, format, args);
    va_end(args);
    json_array_append_new(a->skipped, json_name(text));
}

static bool is_good(const struct apply *a) {
    return !a->error.code && !a->document->errors_count;
}

static void run_pass(struct apply *a) {
    struct document *d = a->document;
    d->place[0] = 0;
    json_array_clear(a->changes);
    document_keys(d, d->root, (const char *const[]){"mailboxes", "policies", "exchanges", "users", NULL});
    json_t *exchanges = document_named(d, d->root, "exchanges"), *users = document_named(d, d->root, "users");
    a->defined = document_named(d, d->root, "mailboxes");
    a->exchanges = (struct exchanges){0};
    exchanges_apply(a, exchanges);
    policies_apply(a);
    mailboxes_apply(a);
    bindings_apply(a, exchanges);
    users_apply(a, users);
    exchanges_free(&a->exchanges);
}

static void print_all(FILE *to, const char *before, const json_t *texts) {
    for (size_t i = 0; i < json_array_size(texts); i++)
        print_line(to, "%s%s", before, json_string_value(json_array_get(texts, i)));
}

static int report(struct apply *a, bool dry_run) {
    const struct document *d = a->document;
    char program[64];
    snprintf(program, sizeof program, "mailroom %s: ", a->cli->command->name);
    fflush(stdout);
    print_all(stderr, program, d->errors);
    if (d->errors_count > DOCUMENT_ERRORS_MAX)
        print_line(stderr, "%sand %zu more errors", program, d->errors_count - DOCUMENT_ERRORS_MAX);
    if (a->error.code) {
        print_line(stderr, "%s%s%s%s", program, d->place, d->place[0] ? ": " : "", a->error.text);
    } else if (d->errors_count) {
        a->error = (mr_error){.code = MR_EINVALID};
        snprintf(a->error.text, sizeof a->error.text, "%s", json_string_value(json_array_get(d->errors, 0)));
    }
    if (a->error.code)
        print_line(stderr, "%s%s", program,
                   a->writes ? "stopped; earlier changes stay, and the file can be applied again"
                             : "nothing was changed");
    if (a->error.code && !a->writes)
        json_array_clear(a->changes);
    if (a->quiet && !a->error.code)
        return EXIT_DONE;
    if (a->cli->json) {
        json_print(json_pack("{s:O, s:O, s:b, s:o*}", "changes", a->changes, "not_carried_over", a->skipped,
                             "dry_run", dry_run, "error", a->error.code ? json_error(&a->error) : NULL));
    } else if (!a->error.code) {
        print_all(stdout, "would ", dry_run ? a->changes : NULL);
        if (!json_array_size(a->changes))
            puts("nothing to change");
        print_all(stdout, "not carried over: ", a->skipped);
    }
    return exit_code_of(a->error.code);
}

/* Without memory, jansson would leave values out of the document. */
static void *allocate_or_exit(size_t size) {
    void *memory = malloc(size);
    if (memory)
        return memory;
    fflush(stdout);
    fputs("mailroom: not enough memory for this definitions file; divide it\n", stderr);
    _exit(EXIT_FAILED);
}

int definitions_read(const struct cli *cli, const char *path, struct document *d) {
    struct input in = {.text = true, .limit = DEFINITIONS_BYTES_MAX};
    enum input_result result = input_open(&in, path) ? input_next(&in) : INPUT_FAILED;
    int code = EXIT_DONE;
    json_set_alloc_funcs(allocate_or_exit, free);
    if (result == INPUT_READ)
        document_parse(d, in.data, in.size);
    else if (result == INPUT_TOO_LARGE)
        code = cli_failed(cli, MR_ETOOLARGE, "%.150s: larger than %zu MiB", d->file, in.limit / MIB);
    else
        code = cli_failed(cli, MR_EIO, "%.150s: %s", d->file, input_error(&in));
    input_close(&in);
    return code;
}

int definitions_apply(struct cli *cli, struct document *d, bool dry_run, size_t *changes) {
    struct apply a = {
        .cli = cli, .document = d, .quiet = changes, .changes = json_array(), .skipped = json_array()};
    if (is_good(&a))
        mr_mailboxes(cli->client, MR_TIMEOUT_DEFAULT, &a.mailboxes, &a.error);
    if (is_good(&a) && rabbitmq_recognises(d->root))
        rabbitmq_translate(&a);
    if (is_good(&a))
        run_pass(&a);
    a.writes = is_good(&a) && !dry_run && json_array_size(a.changes);
    if (a.writes)
        run_pass(&a);
    int code = report(&a, dry_run);
    if (changes)
        *changes = json_array_size(a.changes);
    mr_info_free(a.mailboxes);
    mr_info_free(a.policies);
    json_decref(a.changes);
    json_decref(a.skipped);
    return code;
}

static int run_apply(struct cli *cli, char **argv) {
    bool dry_run = false;
    const struct arg args[] = {{"--dry-run", ARG_FLAG, &dry_run}, {.kind = ARG_END}};
    struct positionals p;
    int code = args_parse(cli, args, argv, &p);
    if (code == EXIT_DONE)
        code = args_count(cli, &p, 1, 1, "FILE");
    if (code == EXIT_DONE)
        code = cli_client(cli, 0);
    if (code != EXIT_DONE)
        return code;
    struct document d = {.file = strcmp(p.items[0], "-") == 0 ? "standard input" : p.items[0]};
    code = definitions_read(cli, p.items[0], &d);
    if (code == EXIT_DONE)
        code = definitions_apply(cli, &d, dry_run, NULL);
    document_free(&d);
    return code;
}

const struct command command_definitions_export = {
    "definitions export", "",
    "print mailboxes, subscriptions, policies, exchanges, bindings and users as YAML\n"
    "Leaves out messages, temporary mailboxes and settings that have their default. Users come with\n"
    "their public keys, so their credentials and passwords stay valid.\n",
    run_export};
const struct command command_definitions_apply = {
    "definitions apply", "FILE [--dry-run]",
    "create and update what a definitions file describes\n"
    "Checks the whole file first, and can be repeated. Anything that it does not name stays as it is.\n"
    "FILE is YAML or JSON as 'definitions export' prints it, or the definitions.json of RabbitMQ;\n"
    "- is standard input.\n"
    "  --dry-run  only print what would change\n",
    run_apply};
