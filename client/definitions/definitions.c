// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "client/definitions/apply.h"
#include "client/definitions/cautions.h"
#include "client/definitions/vhosts.h"
#include "client/json/declared.h"

/* ---- results ---- */

static struct apply begin(mr_client *client, const struct definitions_options *options,
                          struct definitions_result *result) {
    *result = (struct definitions_result){.changes = json_array(),
                                          .altered = json_array(),
                                          .warnings = json_array(),
                                          .skipped = json_array(),
                                          .errors = json_array(),
                                          .left_out = json_array(),
                                          .price = price_new(client)};
    return (struct apply){.client = client, .options = options, .result = result, .sent.flight = {client}};
}

void definitions_result_free(struct definitions_result *result) {
    json_decref(result->changes);
    json_decref(result->altered);
    json_decref(result->warnings);
    json_decref(result->skipped);
    json_decref(result->errors);
    json_decref(result->left_out);
    price_free(result->price);
    mr_info_free(result->exported);
}

void apply_skip(struct apply *a, const char *format, ...) {
    char text[3 * DOCUMENT_TEXT_BYTES];
    size_t size = (size_t)snprintf(text, sizeof text, "%s: ", a->document->place);
    TEXT_FORMAT(text + size, sizeof text - size, format);
    json_array_append_new(a->result->skipped, json_name(text));
}

void apply_warn(struct apply *a, const char *format, ...) {
    char text[2 * DOCUMENT_TEXT_BYTES];
    if (a->writes)
        return;
    TEXT_FORMAT(text, sizeof text, format);
    json_array_append_new(a->result->warnings, json_name(text));
}

bool apply_guard(struct apply *a, const json_t *entry, struct mistake mistake) {
    bool is_own_form = a->options->policy_settings != NULL;
    if (!mistake.text[0] || a->writes || (a->of_rabbitmq && !is_own_form))
        return true;
    bool refuses = mistake.refuses && !a->is_export;
    if (refuses)
        document_error(a->document, entry, "%s", mistake.text);
    else
        apply_warn(a, "%s: %s%s", a->document->place,
                   mistake.refuses ? "applied because the file is an export, which is otherwise refused: "
                                   : "",
                   mistake.text);
    return !refuses;
}

void apply_leave(struct apply *a, const char *format, ...) {
    char text[4 * DOCUMENT_TEXT_BYTES];
    if (a->writes || a->error.code)
        return;
    TEXT_FORMAT(text, sizeof text, format);
    json_array_append_new(a->result->left_out, json_name(text));
}

/* ---- export ---- */

static void add_policies(struct apply *a, json_t *root, mr_error *error) {
    const struct policy_list *list;
    if (internal_policies(a->client, NULL, MR_TIMEOUT_DEFAULT, &list, error) == MR_OK && list->count)
        json_object_set_new(root, "policies", policies_export(list));
    if (error->code == MR_EDENIED) {
        apply_warn(a, "policies are left out: %s", error->text);
        error->code = MR_OK;
    }
    mr_info_free(list);
}

static json_t *collect(struct apply *a, mr_error *error) {
    const mr_mailbox_list *list;
    if (mr_mailboxes(a->client, MR_TIMEOUT_DEFAULT, &list, error) != MR_OK)
        return NULL;
    json_t *mailboxes = mailboxes_export(a->client, list, error);
    json_t *root = json_pack("{s:o}", "mailboxes", mailboxes);
    if (!error->code)
        vhosts_export(a->client, root, error);
    if (!error->code)
        add_policies(a, root, error);
    if (!error->code)
        json_object_set_new(root, "exchanges", exchanges_export(a->client, mailboxes, error));
    if (!error->code) {
        json_object_set_new(root, "users", users_export(a->client, error));
        if (error->code == MR_EDENIED) {
            if (a->options->logged_in) /* without TLS there are none */
                apply_warn(a, "users, and what this user may not see, are left out: %s", error->text);
            error->code = MR_OK;
        }
    }
    a->result->exported = list;
    return root;
}

json_t *definitions_export(mr_client *client, const struct definitions_options *options,
                           struct definitions_result *result) {
    struct apply a = begin(client, options, result);
    return collect(&a, &result->error);
}

/* ---- apply ---- */

static bool is_good(const struct apply *a) {
    return !a->error.code && !a->document->errors_count;
}

static void refuse_outside(struct apply *a, const json_t *entry, const char *kind, const char *name) {
    document_error(a->document, entry,
                   "%s: '%.128s' is not within virtual host '%.64s'; remove it, or leave "
                   "out --vhost",
                   kind, name, a->options->vhost);
}

static void check_host(struct apply *a) {
    struct document *d = a->document;
    const char *vhost = a->options->vhost, *name;
    json_t *entry;
    size_t i;
    d->place[0] = 0;
    for (const char *const *kind = (const char *const[]){"mailboxes", "exchanges", NULL}; *kind; kind++)
        json_object_foreach(document_get(d->root, *kind), name, entry) {
            if (!declared_in_vhost(vhost, name))
                refuse_outside(a, entry, *kind, name);
        }
    json_object_foreach(document_get(d->root, "vhosts"), name, entry) {
        if (strcmp(name, vhost) != 0)
            refuse_outside(a, entry, "vhosts", name);
    }
    json_object_foreach(document_get(d->root, "users"), name, entry) {
        refuse_outside(a, entry, "users", name);
    }
    json_array_foreach(document_get(d->root, "policies"), i, entry) {
        if (strcmp(document_text(d, entry, "vhost", "/"), vhost) != 0)
            refuse_outside(a, entry, "policies", document_text(d, entry, "name", ""));
    }
}

static void run_pass(struct apply *a) {
    struct document *d = a->document;
    d->place[0] = 0;
    json_array_clear(a->result->changes);
    json_array_clear(a->result->altered);
    document_keys(d, d->root,
                  (const char *const[]){"mailboxes", "policies", "exchanges", "users", "vhosts", NULL});
    json_t *exchanges = document_named(d, d->root, "exchanges"), *users = document_named(d, d->root, "users");
    a->defined = document_named(d, d->root, "mailboxes");
    a->exchanges = (struct exchanges){0};
    if (!a->existing.by_name)
        internal_exchanges(a->client, NULL, MR_TIMEOUT_DEFAULT, &a->exchanges, &a->error);
    existing_prefetch_mailboxes(a);
    price_plan_exchanges(a->result->price, &a->exchanges);
    vhosts_apply(a);
    apply_await(a);
    policies_apply(a);
    apply_await(a);
    mailboxes_apply(a);
    existing_prefetch_exchanges(a, exchanges);
    exchanges_apply(a, exchanges); /* dead letters that wait for a new exchange need its bindings soon */
    apply_await(a);
    bindings_apply(a, exchanges);
    apply_await(a);
    postponed_apply(a);
    if (!a->writes && is_good(a)) {
        json_t *cautions = cautions_of_price(a->result->price, true);
        json_array_extend(a->result->warnings, cautions);
        json_decref(cautions);
        policies_warn(a);
    }
    vhosts_finish(a);
    apply_await(a);
    users_apply(a, users);
    apply_await(a);
    price_plan_exchanges(a->result->price, NULL);
    exchanges_free(&a->exchanges);
}

static void collect_errors(const struct apply *a) {
    const struct document *d = a->document;
    struct definitions_result *r = a->result;
    char text[sizeof d->place + sizeof a->error.text + sizeof ": "];
    json_array_extend(r->errors, d->errors);
    if (d->errors_count > DOCUMENT_ERRORS_MAX)
        json_array_append_new(r->errors,
                              json_sprintf("and %zu more errors", d->errors_count - DOCUMENT_ERRORS_MAX));
    if (a->error.code) {
        r->error = a->error;
        snprintf(text, sizeof text, "%s%s%s", d->place, d->place[0] ? ": " : "", a->error.text);
        json_array_append_new(r->errors, json_name(text));
        if (a->sent.unknown)
            json_array_append_new(
                r->errors, json_sprintf("later changes that may have been made: %zu", a->sent.unknown));
    } else if (d->errors_count) {
        r->error.code = MR_EINVALID;
        snprintf(r->error.text, sizeof r->error.text, "%s", json_string_value(json_array_get(d->errors, 0)));
    }
    if (r->error.code && !r->began)
        json_array_clear(r->changes);
}

/* The export of a virtual host has just four sections, and nothing of another host. */
static bool is_of_one_host(json_t *root) {
    json_t *vhosts = json_object_get(root, "vhosts"), *unused;
    const char *name, *vhost = json_object_iter_key(json_object_iter(vhosts));
    if (json_object_size(root) != 4 || !json_is_array(json_object_get(root, "policies")))
        return false;
    if (!json_is_object(vhosts) || json_object_size(vhosts) > 1)
        return false;
    json_object_foreach(json_object_get(root, "mailboxes"), name, unused) {
        if (!declared_in_vhost(vhost ? vhost : "/", name))
            return false;
    }
    return true;
}

static bool has_exchange_of_program(json_t *root) {
    json_t *exchange;
    const char *name;
    json_object_foreach(json_object_get(root, "exchanges"), name, exchange) {
        if (json_is_true(json_object_get(exchange, "by-program")))
            return true;
    }
    return false;
}

/* An export has no mark, but it writes keys that nobody needs to write: `by-program`, `users` even if there
 * are none, and each user's flags and lists. */
static bool looks_exported(json_t *root) {
    static const char *const of_user[] = {"admin", "observe", "rules", "keys", NULL};
    json_t *users = json_object_get(root, "users"), *user;
    const char *name;
    if (!json_is_object(json_object_get(root, "mailboxes")) ||
        !json_is_object(json_object_get(root, "exchanges")))
        return false;
    if (has_exchange_of_program(root))
        return true;
    json_object_foreach(users, name, user) {
        for (const char *const *key = of_user; *key; key++)
            if (!json_object_get(user, *key))
                return false;
    }
    return json_is_object(users) || is_of_one_host(root);
}

int definitions_apply(mr_client *client, struct document *d, const struct definitions_options *options,
                      struct definitions_result *result) {
    struct apply a = begin(client, options, result);
    const json_t *users = document_get(d->root, "users");
    result->users_in_file = json_is_array(users) ? json_array_size(users) : json_object_size(users);
    a.document = d;
    a.is_export = options->restoring || looks_exported(d->root);
    if (is_good(&a))
        existing_begin(&a);
    if (is_good(&a) && rabbitmq_recognises(d->root))
        rabbitmq_translate(&a);
    if (is_good(&a) && options->only_vhost)
        check_host(&a);
    if (is_good(&a))
        run_pass(&a);
    if (is_good(&a))
        streams_check(&a);
    bool would_write = is_good(&a) && !options->dry_run && json_array_size(result->changes);
    if (would_write && options->agrees && !options->agrees(options->arg, result->price)) {
        d->place[0] = 0;
        a.error = (mr_error){.code = MR_EUNSAFE, .text = PRICE_NOT_CONFIRMED};
    }
    result->began = a.writes = would_write && is_good(&a);
    if (a.writes)
        run_pass(&a);
    collect_errors(&a);
    existing_free(&a.existing);
    free(a.postponed.items);
    mr_info_free(a.policies);
    return result->error.code;
}
