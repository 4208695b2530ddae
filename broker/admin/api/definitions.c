// SPDX-License-Identifier: Apache-2.0
/*
 * The actions that create, change and delete mailboxes, exchanges, bindings and users. They make the calls of
 * the command line, and so have its defaults, refusals and warnings.
 *
 * A path has a stored name. A name in the body is a declared one, within the same virtual host.
 */
#include <stdio.h>
#include <string.h>

#include "admin/api/actions.h"
#include "admin/api/call.h"
#include "admin/management/management.h"
#include "client/json/declared.h"
#include "client/lib/admin/admin.h"
#include "front/declare.h"
#include "model/exchange_arguments.h"

/* `typed` may be NULL. */
static bool check_typed(const char *field, const char *typed, mr_error *error) {
    if (typed && (!typed[0] || strlen(typed) >= ROUTE_NAME_BYTES))
        call_invalid(error, field, "1 to 255 bytes");
    return !error->code;
}

static bool check_new_name(const char *vhost, const char *name, mr_error *error) {
    if (!vhost && !name_valid(name))
        call_invalid(error, "name",
                     "1 to 128 characters from A-Z a-z 0-9 . _ -; for a name as AMQP clients declare it, add "
                     "the vhost");
    return !error->code && check_typed("vhost", vhost, error) && check_typed("name", name, error);
}

/* As in the management API, nobody deletes or rebinds the exclusive queue of a connection. */
static bool check_unlocked(mr_client *client, const char *mailbox, mr_error *error) {
    const mr_resolved *found;
    if (mr_mailbox_resolve(client, mailbox, MR_TIMEOUT_DEFAULT, &found, error) != MR_OK)
        return false;
    if (found->settings && found->settings->owner[0])
        error_of(error, MR_EDENIED, "mailbox '%s' belongs to a connection, and ends with it", mailbox);
    mr_info_free(found);
    return !error->code;
}

/* ---- mailboxes ---- */

json_t *action_create_mailbox(mr_client *client, const char *name, json_t *input, mr_error *error) {
    struct settings_form form = {.input = input};
    json_t *settings;
    int dry_run = 0;
    if (!action_unpack(input, error, "{s:s, s?s, s?o, s?b}", "name", &form.name, "vhost", &form.vhost,
                       "settings", &settings, "dry_run", &dry_run) ||
        !check_new_name(form.vhost, form.name, error))
        return NULL;
    form.dry_run = dry_run;
    return settings_form_create(client, &form, error);
}

json_t *action_update_mailbox(mr_client *client, const char *name, json_t *input, mr_error *error) {
    char vhost[ROUTE_NAME_BYTES];
    json_t *settings;
    int dry_run = 0;
    if (!action_unpack(input, error, "{s:o, s?b}", "settings", &settings, "dry_run", &dry_run))
        return NULL;
    route_vhost(name, vhost);
    return settings_form_update(client, &(struct settings_form){name, vhost, input, dry_run}, error);
}

static bool check_empty(mr_client *client, const char *name, mr_error *error) {
    const mr_mailbox_info *info;
    if (mr_mailbox_show(client, name, MR_TIMEOUT_DEFAULT, &info, error) != MR_OK)
        return false;
    const struct queue_counts n = queue_counts_of(info, &(struct queue_mailbox){0});
    mr_info_free(info);
    if (n.messages || n.unacked || n.dying || n.scheduled || n.other_messages)
        error_of(error, MR_EUNSAFE, "mailbox '%s' is not empty", name);
    else if (n.incomplete)
        error_of(error, MR_EUNSAFE, "mailbox '%s' has no leader that could count its messages", name);
    return !error->code;
}

json_t *action_delete_mailbox(mr_client *client, const char *name, json_t *input, mr_error *error) {
    const char *subscription = NULL;
    int if_empty = 0;
    if (!action_unpack(input, error, "{s?s, s?b}", "subscription", &subscription, "if_empty", &if_empty) ||
        !check_unlocked(client, name, error) || (if_empty && !check_empty(client, name, error)))
        return NULL;
    int code = subscription ? mr_subscription_delete(client, name, subscription, MR_TIMEOUT_DEFAULT, error)
                            : mr_mailbox_delete(client, name, MR_TIMEOUT_DEFAULT, error);
    return code == MR_OK ? json_pack("{s:s}", "deleted", subscription ? subscription : name) : NULL;
}

/* ---- exchanges ---- */

json_t *action_create_exchange(mr_client *client, const char *name, json_t *input, mr_error *error) {
    const char *typed, *type, *vhost = NULL, *alternate = NULL;
    char stored[NAME_BYTES_MAX + 1], stored_alternate[NAME_BYTES_MAX + 1] = "";
    mr_exchange_options o = {.struct_size = sizeof o, .name = stored, .alternate = stored_alternate};
    if (!action_unpack(input, error, "{s:s, s?s, s:s, s?s, s?b}", "name", &typed, "vhost", &vhost, "type",
                       &type, "alternate", &alternate, "internal", &o.internal) ||
        !check_new_name(vhost, typed, error) || !check_typed("alternate", alternate, error))
        return NULL;
    o.type = choice_parse(type, exchange_types);
    if (o.type < 0)
        return call_invalid(error, "type", EXCHANGE_TYPES_EXPECTED);
    declared_find_exchange(vhost, typed, stored);
    if (alternate)
        declared_find_exchange(vhost, alternate, stored_alternate);
    o.declared = (mr_as_declared){.recorded = 1, .name = strcmp(typed, stored) == 0 ? NULL : typed};
    const mr_exchange_options passive = {.struct_size = sizeof passive, .name = stored, .passive = 1};
    bool is_new = mr_exchange_declare(client, &passive, MR_TIMEOUT_DEFAULT, NULL) != MR_OK;
    if (mr_exchange_declare(client, &o, MR_TIMEOUT_DEFAULT, error) != MR_OK)
        return NULL;
    return json_pack("{s:s, s:b}", "exchange", stored, "new", is_new);
}

json_t *action_delete_exchange(mr_client *client, const char *name, json_t *input, mr_error *error) {
    if (!action_unpack(input, error, "{}") || mr_exchange_delete(client, name, MR_TIMEOUT_DEFAULT, error))
        return NULL;
    return json_pack("{s:s}", "deleted", name);
}

/* ---- bindings ---- */

struct binding_input {
    mr_binding_options options;
    mr_header headers[MR_HEADERS_MAX];
    const char *queue, *exchange; /* the end that the path does not name; NULL: not given */
    char vhost[ROUTE_NAME_BYTES], stored_exchange[NAME_BYTES_MAX + 1];
};

static bool read_headers(json_t *headers, struct binding_input *b, mr_error *error) {
    bool valid = !headers || (json_is_object(headers) && json_object_size(headers) <= MR_HEADERS_MAX);
    const char *name;
    json_t *value;
    json_object_foreach(headers, name, value) {
        valid = valid && (json_is_string(value) || json_is_null(value));
        if (valid)
            b->headers[b->options.headers_count++] = (mr_header){
                .name = name, .value = json_string_value(value), .value_size = json_string_length(value)};
    }
    if (!valid)
        call_invalid(error, "headers", "an object of at most 64 texts, or null for any value");
    return valid;
}

static bool read_binding(const char *name, json_t *input, struct binding_input *b, mr_error *error) {
    const char *match = binding_matches[0];
    json_t *headers = NULL;
    *b = (struct binding_input){.options = {.struct_size = sizeof b->options, .headers = b->headers}};
    if (!action_unpack(input, error, "{s?s, s?s, s?s, s?o, s?s}", "queue", &b->queue, "exchange",
                       &b->exchange, "key", &b->options.key, "headers", &headers, "match", &match) ||
        !check_typed("queue", b->queue, error) || !check_typed("exchange", b->exchange, error) ||
        !read_headers(headers, b, error))
        return false;
    route_vhost(name, b->vhost);
    if (b->exchange)
        declared_find_exchange(b->vhost, b->exchange, b->stored_exchange);
    b->options.match_any = choice_parse(match, binding_matches);
    if (b->options.match_any < 0)
        call_invalid(error, "match", "all or any");
    return !error->code;
}

static json_t *add_binding(mr_client *client, const mr_binding_options *options, mr_error *error) {
    if (!options->to_exchange && !check_unlocked(client, options->target, error))
        return NULL;
    if (mr_binding_add(client, options, MR_TIMEOUT_DEFAULT, error) != MR_OK)
        return NULL;
    return json_pack("{s:s}", "bound", options->target);
}

json_t *action_bind_mailbox(mr_client *client, const char *name, json_t *input, mr_error *error) {
    struct binding_input b;
    if (!read_binding(name, input, &b, error))
        return NULL;
    if (b.queue || !b.exchange)
        return call_invalid(error, "request", "an exchange, and no queue");
    b.options.exchange = b.stored_exchange;
    b.options.target = name;
    return add_binding(client, &b.options, error);
}

json_t *action_bind_exchange(mr_client *client, const char *name, json_t *input, mr_error *error) {
    struct binding_input b;
    struct found_mailbox found;
    if (!read_binding(name, input, &b, error))
        return NULL;
    if (!b.queue == !b.exchange)
        return call_invalid(error, "request", "either a queue or an exchange");
    if (b.queue && declared_find_mailbox(client, b.vhost, b.queue, false, MR_TIMEOUT_DEFAULT, &found, error))
        return NULL;
    b.options.exchange = name;
    b.options.target = b.queue ? found.name : b.stored_exchange;
    b.options.to_exchange = !b.queue;
    return add_binding(client, &b.options, error);
}

static const mr_binding *binding_with(const mr_exchange *x, int to_exchange, const char *hash) {
    char own[BINDING_HASH_BYTES];
    for (size_t i = 0; x && i < x->bindings_count; i++)
        if (x->bindings[i]->to_exchange == to_exchange &&
            strcmp(binding_hash(x->bindings[i], own), hash) == 0)
            return x->bindings[i];
    return NULL;
}

/* The properties key also names a binding whose key or headers are not UTF-8. */
json_t *action_unbind(mr_client *client, const char *name, json_t *input, mr_error *error) {
    char key[ROUTE_NAME_BYTES], properties[MANAGEMENT_PART_BYTES];
    mr_binding_options o = {.struct_size = sizeof o, .exchange = name, .key = key};
    const mr_exchange_list *list;
    const char *given;
    if (!action_unpack(input, error, "{s:s, s?b, s:s}", "target", &o.target, "to_exchange", &o.to_exchange,
                       "properties_key", &given))
        return NULL;
    snprintf(properties, sizeof properties, "%s", given);
    const char *hash = properties_key_read(properties, key);
    if (!hash)
        return call_invalid(error, "properties_key", "that of a listed binding");
    if (!o.to_exchange && !check_unlocked(client, o.target, error))
        return NULL;
    if (mr_binding_find(client, &o, MR_TIMEOUT_DEFAULT, &list, error) != MR_OK)
        return NULL;
    const mr_binding *b = binding_with(exchange_in(list, name), o.to_exchange, hash);
    if (b) {
        o.declared = b->declared;
        o.headers = b->headers;
        o.headers_count = b->headers_count;
        o.match_any = b->match_any;
        mr_binding_remove(client, &o, MR_TIMEOUT_DEFAULT, error);
    } else {
        error_of(error, MR_ENOTFOUND, "there is no such binding");
    }
    mr_info_free(list);
    return error->code ? NULL : json_pack("{s:s}", "unbound", o.target);
}

/* ---- users ---- */

/* The user's name is in the body, because it may have a slash. */
json_t *action_store_user(mr_client *client, const char *name, json_t *input, mr_error *error) {
    const char *user, *password;
    json_t *tags;
    int is_new = 0;
    if (!action_unpack(input, error, "{s:s, s?s, s:o, s?b}", "name", &user, "password", &password, "tags",
                       &tags, "new", &is_new))
        return NULL;
    if (is_new && name && strcmp(user, name) == 0) { /* the cluster does not list a node's administrators */
        error_of(error, MR_EEXISTS, "user '%s' exists already", user);
        return NULL;
    }
    json_object_del(input, "new");
    return user_form_store(client, input, is_new, error);
}
