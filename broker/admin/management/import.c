// SPDX-License-Identifier: Apache-2.0
/* Changes by the management API that go through client/definitions/: an import, or one entry of one. */
#include <string.h>

#include "admin/management/provisioning.h"
#include "admin/router/router.h"
#include "base/log.h"
#include "client/definitions/cautions.h"

enum {
    NOTES_LOGGED_MAX = 20,
    QUEUE_BYTES = 4096 /* for the settings and the planned change of each imported queue */
};

static void reply_with_price(struct inquiry *q, const struct price *price) {
    char text[PRICE_TEXT_BYTES];
    json_t *mailbox;
    size_t i;
    q->answer.status = 200;
    q->object = price_json(price);
    json_array_foreach(json_object_get(q->object, "mailboxes"), i, mailbox) {
        json_object_set_new(mailbox, "text", json_string(price_text(mailbox, !q->dry_run, text)));
    }
}

bool inquiry_change(struct inquiry *q, const struct change *c) {
    q->answer.status = 204;
    if (!q->dry_run)
        return change_make(q->by.client, c, &q->by.error) == MR_OK;
    struct price *price = price_new(q->by.client);
    if (price_add(price, c, PRICE_ANY, &q->by.error))
        reply_with_price(q, price);
    if (!q->by.error.code && c->kind == CHANGE_MAILBOX_UPDATE)
        json_object_set_new(q->object, "warnings", cautions_of_price(price, false));
    price_free(price);
    return !q->by.error.code;
}

/* ---- the importer's own permissions ---- */

static const char *text_at(const json_t *object, const char *key, const char *missing) {
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : missing;
}

static bool may_enter(const struct inquiry *q, const char *vhost) {
    char prefix[ROUTE_PREFIX_BYTES];
    route_prefix(vhost, prefix);
    return access_allows(q->by.client, MAY_ENTER, prefix);
}

/* Adds to `grants` what an imported administrator gets before the import, by virtual host: everything in a
 * new host, as in RabbitMQ, and otherwise what the file gives where the user has nothing yet. */
static void plan_grants(struct inquiry *q, json_t *grants) {
    static const char *const sections[][2] = {
        {"vhosts", "name"}, {"queues", "vhost"}, {"exchanges", "vhost"}};
    json_t *known = vhosts_known(q), *item;
    size_t i;
    if (!known)
        return;
    json_array_foreach(json_object_get(q->input, "permissions"), i, item) {
        const char *vhost = text_at(item, "vhost", "/");
        if (strcmp(text_at(item, "user", ""), q->by.user) == 0 && json_object_get(known, vhost) &&
            !may_enter(q, vhost))
            json_object_set(grants, vhost, item);
    }
    for (size_t k = 0; k < sizeof sections / sizeof *sections; k++) {
        json_array_foreach(json_object_get(q->input, sections[k][0]), i, item) {
            const char *vhost = text_at(item, sections[k][1], "/");
            if (!json_object_get(known, vhost) && !json_object_get(grants, vhost))
                json_object_set_new(
                    grants, vhost,
                    json_pack("{s:s, s:s, s:s}", "configure", ".*", "write", ".*", "read", ".*"));
        }
    }
    json_decref(known);
}

static bool grant_to_importer(struct inquiry *q) {
    json_t *grants = json_object(), *item;
    const char *vhost;
    plan_grants(q, grants);
    json_object_foreach(grants, vhost, item) {
        const mr_user_permission p = {vhost, text_at(item, "configure", ""), text_at(item, "write", ""),
                                      text_at(item, "read", "")};
        if (mr_user_permit(q->by.client, q->by.user, &p, MR_TIMEOUT_DEFAULT, &q->by.error) != MR_OK)
            break;
    }
    json_decref(grants);
    return !q->by.error.code;
}

/* ---- applying ---- */

/* The document is valid, and nothing has changed yet. Hashing its passwords can have taken minutes, and a
 * client that has given up meanwhile does not expect changes any more. */
static bool before_import(void *inquiry, struct price *price) {
    struct inquiry *q = inquiry;
    if (http_abandoned(q->request)) {
        log_warn("definitions from user '%s' are not imported: the client has left", q->by.user);
        return inquiry_invalid(q, "nothing is imported: the client has closed its connection");
    }
    return q->vhost || !access_of(q->by.client).imported || grant_to_importer(q);
}

static void log_notes(const struct inquiry *q, const char *kind, const json_t *notes) {
    size_t count = json_array_size(notes);
    for (size_t i = 0; i < count && i < NOTES_LOGGED_MAX; i++)
        log_warn("definitions from user '%s': %s (%zu of %zu): %s", q->by.user, kind, i + 1, count,
                 json_string_value(json_array_get(notes, i)));
}

/* Without a shovel or a federation link, messages would silently stay where they are. A topic permission
 * takes its whole exchange from the user. */
static bool needs_report(const json_t *root) {
    json_t *parameter;
    size_t i;
    json_array_foreach(json_object_get(root, "parameters"), i, parameter) {
        const char *component = text_at(parameter, "component", "");
        if (strcmp(component, "shovel") == 0 || strcmp(component, "federation-upstream") == 0)
            return true;
    }
    return json_array_size(json_object_get(root, "topic_permissions")) > 0;
}

/* Takes ownership of the root. */
static bool apply(struct inquiry *q, json_t *root, bool is_single) {
    if (!inquiry_has_full_host(q)) {
        json_decref(root);
        return false;
    }
    const struct definitions_options options = {.vhost = q->vhost,
                                                .logged_in = true,
                                                .user = q->by.user,
                                                .exact = is_single,
                                                .revives_none = true,
                                                .policy_settings = q->policy_settings,
                                                .dry_run = q->dry_run,
                                                .agrees = is_single ? NULL : before_import,
                                                .arg = q};
    struct document d = {.file = "body"};
    struct definitions_result r;
    json_object_set_new(root, DEFINITIONS_OF_API, json_true());
    document_adopt(&d, root);
    int code = definitions_apply(q->by.client, &d, &options, &r);
    bool creates = is_single && json_array_size(r.changes) > json_array_size(r.altered);
    q->answer.status = creates ? 201 : 204;
    if (code != MR_OK && !q->by.error.code)
        error_of(&q->by.error, code, "%s%s", r.began && !is_single ? "the import has stopped at " : "",
                 json_string_value(json_array_get(r.errors, 0)));
    if (code == MR_OK && (options.dry_run || needs_report(root))) {
        reply_with_price(q, r.price);
        json_object_set(q->object, "changes", r.changes);
        json_object_set(q->object, "not_carried_over", r.skipped);
        json_object_set(q->object, "left_out", r.left_out);
        json_object_set_new(q->object, "warnings",
                            q->policy_settings ? policy_settings_warnings(q, r.price)
                                               : json_incref(r.warnings));
    } else if (code == MR_OK && (r.began || !is_single)) {
        log_notes(q, "not carried over", r.skipped);
        log_notes(q, "left out", r.left_out);
        log_notes(q, "warning", r.warnings);
    }
    definitions_result_free(&r);
    document_free(&d);
    return code == MR_OK;
}

bool inquiry_apply(struct inquiry *q, const char *section, json_t *entry) {
    return apply(q, json_pack("{s:[o]}", section, entry), true);
}

/* All entries go into the host of the path, whichever they name. */
static json_t *contents_of_host(json_t *file) {
    static const char *const sections[] = {"parameters", "policies", "queues", "exchanges", "bindings"};
    json_t *root = json_object(), *item;
    size_t i;
    for (size_t k = 0; k < sizeof sections / sizeof *sections; k++) {
        json_t *items = json_object_get(file, sections[k]);
        json_array_foreach(items, i, item) {
            void *next;
            const char *key;
            json_t *value;
            json_object_foreach_safe(item, next, key, value) {
                if (choice_equal(key, "vhost"))
                    json_object_del(item, key);
            }
        }
        json_object_set(root, sections[k], items);
    }
    return root;
}

static bool has_lists_of_objects(struct inquiry *q) {
    static const char *const sections[] = {"users",    "vhosts", "permissions", "parameters",
                                           "policies", "queues", "exchanges",   "bindings"};
    for (size_t k = 0; k < sizeof sections / sizeof *sections; k++) {
        json_t *items = document_get(q->input, sections[k]);
        bool valid = !items || json_is_array(items);
        for (size_t i = 0; i < json_array_size(items); i++)
            valid = valid && json_is_object(json_array_get(items, i));
        if (!valid)
            return inquiry_invalid(q, "wrong %s, expected a list of objects, as in RabbitMQ's definitions",
                                   sections[k]);
    }
    return true;
}

bool definitions_post(struct inquiry *q) {
    if (document_get(q->input, "mailboxes"))
        return inquiry_invalid(q,
                               "expected RabbitMQ's format; use 'mailroom definitions apply' for this file");
    if (!inquiry_has_room(q, json_array_size(document_get(q->input, "queues")) * QUEUE_BYTES))
        return false;
    return has_lists_of_objects(q) && vhost_exists(q) &&
           apply(q, q->vhost ? contents_of_host(q->input) : json_incref(q->input), false);
}
