// SPDX-License-Identifier: Apache-2.0
#include "client/cli/price.h"

#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "client/definitions/cautions.h"
#include "client/definitions/policy_limits.h"
#include "client/json/declared.h"

static bool ask(const char *question) {
    char answer[64];
    printf("%s [y/N] ", question);
    fflush(stdout);
    clearerr(stdin); /* a file may have been typed there */
    return fgets(answer, sizeof answer, stdin) &&
           (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
}

/* ---- printing ---- */

static const char *text_of(const json_t *object, const char *key) {
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : "";
}

static bool loses_messages(const json_t *mailbox) {
    return json_is_true(json_object_get(mailbox, "loses_messages"));
}

static const char *note_of(const json_t *mailbox, char out[DECLARED_NOTE_BYTES]) {
    return declared_note("queue", text_of(mailbox, "mailbox"), text_of(mailbox, "queue"), out);
}

static void print_mailbox(const json_t *mailbox) {
    char note[DECLARED_NOTE_BYTES], text[PRICE_TEXT_BYTES];
    const json_t *settings = json_object_get(mailbox, "settings");
    price_text(mailbox, false, text);
    print_line(stdout, "mailbox %s%s: %s", text_of(mailbox, "mailbox"), note_of(mailbox, note),
               text[0] ? text : "would lose no message");
    if (json_is_true(json_object_get(mailbox, "deleted")))
        puts("  would be deleted");
    else if (!json_array_size(settings))
        puts("  between two of the changes, although the settings end as they are");
    for (size_t i = 0; i < json_array_size(settings); i++) {
        const json_t *one = json_array_get(settings, i);
        print_line(stdout, "  %s '%s' to '%s'", text_of(one, "setting"), text_of(one, "from"),
                   text_of(one, "to"));
    }
    if (json_is_true(json_object_get(mailbox, "begins_to_drop")))
        puts("  when full, it would drop the oldest messages instead of rejecting new ones");
}

/* Returns the number of mailboxes that it has printed. */
static size_t print_mailboxes(const struct price *p, bool only_losses) {
    json_t *price = price_json(p), *all = json_object_get(price, "mailboxes");
    size_t printed = 0;
    for (size_t i = 0; i < json_array_size(all); i++) {
        if (only_losses && !loses_messages(json_array_get(all, i)))
            continue;
        print_mailbox(json_array_get(all, i));
        printed++;
    }
    if (printed > 1)
        printf("in all: %zu mailboxes; stored messages to remove: %lld\n", printed,
               json_integer_value(json_object_get(price, "removed")));
    json_decref(price);
    return printed;
}

void price_print(const struct price *p) {
    print_mailboxes(p, false);
}

/* For a script. Returns false if no mailbox loses messages. */
static bool warn_of_losses(const struct cli *cli, const struct price *p) {
    char note[DECLARED_NOTE_BYTES], text[PRICE_TEXT_BYTES];
    json_t *price = price_json(p), *one;
    bool loses = false;
    size_t i;
    json_array_foreach(json_object_get(price, "mailboxes"), i, one) {
        if (!loses_messages(one))
            continue;
        cli_warn(cli, "mailbox %s%s: this %s", text_of(one, "mailbox"), note_of(one, note),
                 price_text(one, false, text));
        loses = true;
    }
    json_decref(price);
    return loses;
}

bool price_agreed(const struct cli *cli, struct price *p) {
    if (cli->json || !isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO))
        return !warn_of_losses(cli, p);
    while (print_mailboxes(p, true)) {
        if (!ask("Go on, and lose these messages?"))
            return false;
        if (!price_has_risen(p))
            break;
        puts("The impact has grown meanwhile.");
    }
    return true;
}

void price_report(const struct cli *cli, const struct price *p) {
    char note[DECLARED_NOTE_BYTES], text[PRICE_TEXT_BYTES];
    json_t *price = price_concerns_messages(p) ? price_json(p) : NULL,
           *all = json_object_get(price, "mailboxes");
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *one = json_array_get(all, i);
        if (price_text(one, true, text)[0])
            cli_warn(cli, "mailbox %s%s: this %s", text_of(one, "mailbox"), note_of(one, note), text);
    }
    json_decref(price);
}

/* ---- commands with one change ---- */

static int print_dry_run(const struct cli *cli, const struct price *p) {
    if (cli->json)
        return json_print(json_pack("{s:b, s:o}", "dry_run", true, "price", price_json(p)));
    if (!print_mailboxes(p, false))
        puts("no mailbox would change");
    return EXIT_DONE;
}

/* The cluster will refuse the change too, in its own words and with its event. */
static bool is_refusal(int code) {
    return code == MR_EDENIED || code == MR_EINVALID || code == MR_ENOTFOUND || code == MR_EVERSION ||
           code == MR_EFULL;
}

void warnings_print(const struct cli *cli, json_t *warnings) {
    for (size_t i = 0; i < json_array_size(warnings); i++)
        cli_warn(cli, "%s", json_string_value(json_array_get(warnings, i)));
    json_decref(warnings);
}

bool change_begin(struct cli *cli, const struct change *c, struct consent consent, struct price **p,
                  int *code) {
    mr_error error;
    *p = price_new(cli->client);
    bool added = price_add(*p, c, PRICE_ANY, &error);
    if (added)
        warnings_print(cli, c->kind == CHANGE_POLICY_SET ? policy_limit_warnings(price_plan(*p), &c->policy)
                                                         : cautions_of_price(*p, false));
    if (!added && (consent.dry_run || !is_refusal(error.code)))
        *code = cli_fail(cli, &error);
    else if (consent.dry_run)
        *code = print_dry_run(cli, *p);
    else if (!consent.yes && !price_agreed(cli, *p))
        *code = cli_failed(cli, MR_EUNSAFE, PRICE_NOT_CONFIRMED "; nothing was changed");
    else
        return true;
    price_free(*p);
    return false;
}

int change_end(struct cli *cli, struct price *p, const mr_error *error) {
    if (!error->code || error->code == MR_EUNKNOWN)
        price_report(cli, p);
    price_free(p);
    return error->code ? cli_fail(cli, error) : EXIT_DONE;
}

int change_run(struct cli *cli, const struct change *c, struct consent consent, const char *done,
               const char *name) {
    struct price *p;
    mr_error error = {0};
    int code;
    if (!change_begin(cli, c, consent, &p, &code))
        return code;
    change_make(cli->client, c, &error);
    code = change_end(cli, p, &error);
    return code == EXIT_DONE ? cli_done(cli, done, name) : code;
}
