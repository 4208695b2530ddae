// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/definitions/definitions.h"
#include "client/cli/input.h"

#define DEFINITIONS_BYTES_MAX (64 * MIB)

static int print_definitions(const struct cli *cli, json_t *root) {
#ifdef HAVE_YAML
    if (!cli->json)
        return yaml_write(stdout, root) ? EXIT_DONE : EXIT_FAILED;
#endif
    if (json_write(stdout, json_incref(root)) || ferror(stdout))
        return EXIT_DONE;
    return cli_failed(cli, MR_EINVALID, "a name or key is not UTF-8, which only YAML can hold");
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

static int run_export(struct cli *cli, char **argv) {
    struct positionals p;
    const mr_mailbox_list *list;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (mr_mailboxes(cli->client, MR_TIMEOUT_DEFAULT, &list, &error) != MR_OK)
        return cli_fail(cli, &error);
    json_t *mailboxes = mailboxes_export(cli->client, list, &error);
    json_t *root = json_pack("{s:o}", "mailboxes", mailboxes);
    if (!error.code)
        add_policies(cli, root, &error);
    if (!error.code)
        json_object_set_new(root, "exchanges", exchanges_export(cli->client, mailboxes, &error));
    if (!error.code) {
        json_object_set_new(root, "users", users_export(cli->client, &error));
        if (error.code == MR_EDENIED) {
            if (cli_credentials(cli)) /* without TLS there are none */
                cli_warn(cli, "users, and what this user may not see, are left out: %s", error.text);
            error.code = MR_OK;
        }
    }
    code = error.code ? cli_fail(cli, &error) : print_definitions(cli, root);
    json_decref(root);
    mr_info_free(list);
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
    if (a->writes && !a->cli->json)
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
    static const char program[] = "mailroom definitions apply: ";
    const struct document *d = a->document;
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
    fputs("mailroom definitions apply: not enough memory for this file; divide it\n", stderr);
    _exit(EXIT_FAILED);
}

static int apply_text(struct cli *cli, const char *file, const struct input *in, bool dry_run) {
    struct document d = {.file = file};
    struct apply a = {.cli = cli, .document = &d, .changes = json_array(), .skipped = json_array()};
    json_set_alloc_funcs(allocate_or_exit, free);
    if (document_parse(&d, in->data, in->size))
        mr_mailboxes(cli->client, MR_TIMEOUT_DEFAULT, &a.mailboxes, &a.error);
    if (is_good(&a) && rabbitmq_recognises(d.root))
        rabbitmq_translate(&a);
    if (is_good(&a))
        run_pass(&a);
    a.writes = is_good(&a) && !dry_run && json_array_size(a.changes);
    if (a.writes)
        run_pass(&a);
    int code = report(&a, dry_run);
    mr_info_free(a.mailboxes);
    mr_info_free(a.policies);
    json_decref(a.changes);
    json_decref(a.skipped);
    document_free(&d);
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
    struct input in = {.text = true, .limit = DEFINITIONS_BYTES_MAX};
    const char *file = strcmp(p.items[0], "-") == 0 ? "standard input" : p.items[0];
    enum input_result result = input_open(&in, p.items[0]) ? input_next(&in) : INPUT_FAILED;
    if (result == INPUT_READ)
        code = apply_text(cli, file, &in, dry_run);
    else if (result == INPUT_TOO_LARGE)
        code = cli_failed(cli, MR_ETOOLARGE, "%.150s: larger than %zu MiB", file, in.limit / MIB);
    else
        code = cli_failed(cli, MR_EIO, "%.150s: %s", file, input_error(&in));
    input_close(&in);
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
