// SPDX-License-Identifier: Apache-2.0
/* Exchanges and bindings. Each change is first made in a copy of the cluster's table, which has the rules. */
#include <string.h>

#include "client/definitions/apply.h"
#include "client/definitions/vhosts.h"
#include "client/json/arguments.h"
#include "client/lib/admin/admin.h"
#include "model/exchange_arguments.h"

/* ---- export ---- */

static json_t *true_or_missing(int flag) {
    return flag ? json_true() : NULL;
}

static bool same_ends(const mr_binding *a, const mr_binding *b) {
    return strcmp(a->key, b->key) == 0 && strcmp(a->mailbox, b->mailbox) == 0;
}

/* Without its arguments, a binding would stand for its twins too. */
static bool needs_arguments(const mr_exchange *x, size_t at) {
    const mr_binding *b = x->bindings[at];
    bool may_have_twin = (at > 0 && same_ends(b, x->bindings[at - 1])) ||
                         (at + 1 < x->bindings_count && same_ends(b, x->bindings[at + 1]));
    return b->declared.recorded && (!b->declared.implied || may_have_twin);
}

static json_t *binding_export(const mr_binding *b, bool with_arguments) {
    json_t *arguments = with_arguments ? json_arguments(declared_arguments(&b->declared)) : NULL;
    json_t *headers = b->headers_count ? json_object() : NULL;
    for (size_t i = 0; i < b->headers_count; i++) {
        const mr_header *h = &b->headers[i];
        json_t *value = h->value ? json_stringn_nocheck(h->value, h->value_size) : json_null();
        json_t *other = json_object_get(headers, h->name);
        if (json_is_array(other))
            json_array_append_new(other, value);
        else
            json_object_set_new_nocheck(headers, h->name, other ? json_pack("[O, o]", other, value) : value);
    }
    return json_pack("{s:s, s:o*, s:o*, s:s*, s:o*}", b->to_exchange ? "exchange" : "mailbox", b->mailbox,
                     "key", b->key[0] ? json_string_nocheck(b->key) : NULL, "headers", headers, "match",
                     b->match_any ? "any" : NULL, "arguments", arguments);
}

static json_t *exchange_export(const mr_exchange *x) {
    char name[ROUTE_NAME_BYTES];
    json_t *out =
        json_pack("{s:s, s:s*, s:o*, s:o*, s:o*}", "type", exchange_type_word(x->type), "alternate",
                  x->alternate[0] ? x->alternate : NULL, "auto-delete", true_or_missing(x->auto_delete),
                  "internal", true_or_missing(x->internal), "delayed", true_or_missing(x->delayed));
    route_exchange_declared(x->name, name);
    if (strcmp(name, x->declared.name) != 0)
        json_object_set_new(out, "declared-name", json_string_nocheck(x->declared.name));
    if (x->declared.transient)
        json_object_set_new(out, "durable", json_false());
    if (internal_exchange_by_program(x))
        json_object_set_new(out, "by-program", json_true());
    if (x->declared.arguments_size && !x->declared.implied)
        json_object_set_new(out, "arguments", json_arguments(declared_arguments(&x->declared)));
    return out;
}

json_t *exchanges_export(mr_client *client, json_t *mailboxes, mr_error *error) {
    const mr_exchange_list *list = NULL;
    json_t *all = json_object();
    mr_exchanges(client, 0, MR_TIMEOUT_DEFAULT, &list, error);
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        json_t *bindings = json_array();
        for (size_t k = 0; k < x->bindings_count; k++)
            if (x->bindings[k]->to_exchange || json_object_get(mailboxes, x->bindings[k]->mailbox))
                json_array_append_new(bindings, binding_export(x->bindings[k], needs_arguments(x, k)));
        bool built_in = exchange_is_built_in(x->name), bound = json_array_size(bindings);
        if (bound || !built_in)
            json_object_set_new(all, x->name, built_in ? json_object() : exchange_export(x));
        if (bound)
            json_object_set(json_object_get(all, x->name), "bindings", bindings);
        json_decref(bindings);
    }
    mr_info_free(list);
    return all;
}

/* ---- apply ---- */

struct exchange_write {
    struct write write;
    struct exchange_change change;
    struct encoder room; /* of its arguments */
};

static int exchange_write(mr_client *client, void *write, mr_error *error) {
    return internal_exchange_change(client, &((struct exchange_write *)write)->change, MR_TIMEOUT_DEFAULT,
                                    error);
}

static bool exchange_written(struct apply *a, void *write) {
    encoder_free(&((struct exchange_write *)write)->room);
    return true;
}

/* Takes over *room. */
static struct exchange_write write_of(const struct exchange_change *c, struct encoder *room) {
    const struct exchange_write w = {{sizeof w, exchange_write, exchange_written}, *c, *room};
    *room = (struct encoder){0};
    return w;
}

/* True: the cluster needs the change. */
static bool try_change(struct apply *a, json_t *source, struct exchange_change *c) {
    struct err_detail detail;
    if (a->error.code)
        return false;
    if (!c->declared.recorded)
        c->declared = (struct as_declared){0};
    if (!apply_guard(a, source, exchange_mistake(&a->exchanges, c)))
        return false;
    uint64_t version = a->exchanges.version;
    bool stays = (a->keeps_declared || a->options->restoring) && c->action == EXCHANGE_CREATE &&
                 exchanges_find(&a->exchanges, c->exchange);
    enum err code = exchanges_change(&a->exchanges, c, &detail);
    if (code != ERR_OK && stays)
        apply_leave(a, "update %s: %s", a->document->place, detail.text);
    else if (code != ERR_OK)
        document_error(a->document, source, "%s", detail.text);
    return a->exchanges.version != version;
}

static bool table_fits(json_t *given, struct encoder *room) {
    bool fits = arguments_from_json(given, room) && room->size <= DECLARED_ARGUMENTS_BYTES_MAX;
    if (!fits)
        room->size = 0;
    return fits;
}

/* As much of each value as routing can use. */
static json_t *for_routing(struct document *d, json_t *arguments) {
    json_t *out = document_keep(d, json_copy(arguments), 0), *value;
    const char *key;
    json_object_foreach(arguments, key, value) {
        if (json_is_array(value) || json_is_object(value))
            json_object_set_new_nocheck(out, key, json_array());
        else if (json_string_length(value) > BINDING_HEADERS_BYTES_MAX)
            json_object_set_new_nocheck(
                out, key, json_stringn_nocheck(json_string_value(value), BINDING_HEADERS_BYTES_MAX));
    }
    return out;
}

/* The result points into *room. If it is not `recorded`, its arguments serve only to find the routing. */
static struct as_declared arguments_of(struct document *d, json_t *entry, struct encoder *room) {
    json_t *given = document_get(entry, "arguments");
    bool fits = table_fits(given, room);
    if (!fits && !table_fits(for_routing(d, given), room))
        document_invalid(d, entry, "arguments", "names with values, " ARGUMENTS_EXPECTED);
    return (struct as_declared){.recorded = given && fits, .arguments = arguments_in(room)};
}

static bool check_argument(struct document *d, json_t *entry, struct wrong_argument wrong) {
    if (wrong.name)
        document_error(d, entry, "%s is not valid, expected %s", wrong.name, wrong.expected);
    return !wrong.name;
}

/* c: has the name and the arguments. found: gives the values that the entry leaves out; may be NULL. */
static void entry_read(struct document *d, json_t *entry, const struct exchange *found,
                       struct exchange_change *c) {
    static const struct exchange none;
    const struct exchange *has = found ? found : &none;
    const char *type = document_text(d, entry, "type", found ? exchange_types[has->type] : "");
    const char *alternate = document_text(d, entry, "alternate", NULL);
    if (choice_parse(type, exchange_types) >= 0)
        type = exchange_types[choice_parse(type, exchange_types)];
    if (alternate && name_valid(alternate))
        name_copy(c->alternate, alternate);
    else if (alternate && alternate[0])
        document_invalid(d, entry, "alternate", "the name of an exchange");
    c->type = has->type;
    if (!exchange_type_known(type))
        document_invalid(d, entry, "type", EXCHANGE_TYPES_EXPECTED);
    else if (!check_argument(d, entry, exchange_arguments_read(type, c)))
        c->declared.arguments.size = 0; /* one error is enough */
    if (!alternate && !c->alternate[0])
        name_copy(c->alternate, exchange_own_alternate(has));
    c->auto_delete = document_flag(d, entry, "auto-delete", has->auto_delete);
    c->internal = document_flag(d, entry, "internal", has->internal);
    c->delayed |= document_flag(d, entry, "delayed", has->delayed);
    c->declared.transient = !document_flag(d, entry, "durable", !has->declared.transient);
    c->declared.name = document_text(d, entry, "declared-name", NULL);
    if (c->declared.name && strlen(c->declared.name) >= ROUTE_NAME_BYTES)
        document_invalid(d, entry, "declared-name", "at most 255 bytes");
    if (!c->declared.recorded)
        c->declared.arguments.size = 0;
    c->declared.by_program = document_flag(d, entry, "by-program", false);
    c->declared.recorded |= c->declared.name || c->declared.by_program || document_get(entry, "durable");
    c->declared.by_program &= !found; /* or the file would be compared as a program's declaration */
}

static void warn_if_kept(struct apply *a, const struct exchange *has, const struct exchange_change *c) {
    bool other_arguments =
        c->declared.arguments.size && !arguments_equal(has->declared.arguments, c->declared.arguments);
    if (has->declared.recorded && (other_arguments || has->declared.transient != c->declared.transient))
        apply_warn(a, "exchange %s exists, and keeps its own value of %s", has->name,
                   other_arguments ? "arguments" : "durable");
}

static void exchange_apply(struct apply *a, const char *name, json_t *exchange) {
    static const char *const keys[] = {"type",      "alternate",     "auto-delete", "internal",
                                       "delayed",   "bindings",      "name",        "durable",
                                       "arguments", "declared-name", "by-program",  NULL};
    struct document *d = a->document;
    const struct exchange *found = existing_exchange(a, name);
    document_place(d, "exchange", name);
    document_keys(d, exchange, keys);
    if (exchange_is_built_in(name)) {
        if (document_text(d, exchange, "alternate", "")[0] || document_flag(d, exchange, "internal", false) ||
            document_flag(d, exchange, "delayed", false) ||
            document_flag(d, exchange, "auto-delete", false) ||
            !document_flag(d, exchange, "durable", true) ||
            json_object_size(document_get(exchange, "arguments")))
            document_error(d, exchange, "it is built in, so only its bindings can be set");
        return;
    }
    struct encoder room = {0};
    struct exchange_change c = {.action = EXCHANGE_CREATE, .declared = arguments_of(d, exchange, &room)};
    name_copy(c.exchange, name);
    entry_read(d, exchange, found, &c);
    if (found)
        warn_if_kept(a, found, &c);
    if (try_change(a, exchange, &c)) {
        struct exchange_write w = write_of(&c, &room);
        apply_write(a, &w.write, found ? "update" : "create", "%s", found ? ": record its declaration" : "");
    }
    encoder_free(&room);
}

void exchanges_apply(struct apply *a, json_t *exchanges) {
    const char *name;
    json_t *exchange;
    json_object_foreach(exchanges, name, exchange) {
        if (!a->error.code)
            exchange_apply(a, name, exchange);
    }
}

/* Returns their number, also if it is too large. A list repeats a header; null matches any value. */
static size_t headers_read(struct document *d, json_t *binding, struct route_header out[MR_HEADERS_MAX]) {
    json_t *headers = document_get(binding, "headers"), *values;
    const char *name;
    size_t count = 0;
    if (headers && !json_is_object(headers))
        document_invalid(d, binding, "headers", "names with values, like {format: pdf}");
    json_object_foreach(headers, name, values) {
        if (!name[0])
            document_error(d, headers, "a header has no name");
        for (size_t i = 0; i < (json_is_array(values) ? json_array_size(values) : 1); i++, count++) {
            json_t *value = json_is_array(values) ? json_array_get(values, i) : values;
            const char *text =
                json_is_string(value) ? json_string_value(value) : document_scalar(d, value, name, NULL);
            if (count < MR_HEADERS_MAX)
                out[count] = (struct route_header){
                    name, strlen(name), text,
                    text && !json_is_string(value) ? strlen(text) : json_string_length(value)};
        }
    }
    return count;
}

/* An export has AMQP's other types as tables, which do not tell the text by which the binding routes. */
static bool has_only_scalars(struct arguments rest) {
    for (struct argument one; arguments_next(&rest, &one);)
        if (one.type == ARGUMENT_ARRAY || one.type == ARGUMENT_TABLE)
            return false;
    return true;
}

/* The arguments decide the routing, unless the entry has headers too. False: they are wrong. */
static bool use_arguments(struct apply *a, json_t *binding, struct exchange_change *c) {
    const struct exchange *source = exchanges_find(&a->exchanges, c->exchange);
    enum exchange_type type = source ? source->type : EXCHANGE_DIRECT;
    struct exchange_change read = *c;
    exchange_is_predeclared(c->exchange, &type);
    if (!document_get(binding, "headers") && !document_get(binding, "match"))
        return check_argument(a->document, binding, binding_arguments_read(c->declared.arguments, type, c));
    binding_arguments_read(c->declared.arguments, type, &read);
    const struct binding given = exchange_change_binding(c), derived = exchange_change_binding(&read);
    if (binding_compare_routes(&given, &derived) != 0 && has_only_scalars(c->declared.arguments))
        apply_warn(a, "exchange %s: the binding to %s routes by its headers, which differ from its arguments",
                   c->exchange, c->binding.mailbox);
    return true;
}

static void binding_add(struct apply *a, json_t *binding, struct exchange_change *c) {
    struct encoder room = {0};
    existing_bindings(a, c);
    c->declared = arguments_of(a->document, binding, &room);
    bool valid = !c->declared.arguments.size || use_arguments(a, binding, c);
    size_t before = a->exchanges.bindings_count;
    if (valid && try_change(a, binding, c)) {
        vhosts_count(a, c->exchange, VHOST_BINDINGS, a->exchanges.bindings_count > before);
        struct exchange_write w = write_of(c, &room);
        apply_write(a, &w.write, "bind", " to %s %s%s%s", c->binding.to_exchange ? "exchange" : "mailbox",
                    c->binding.mailbox, c->binding.key[0] ? ", key " : "", c->binding.key);
    }
    encoder_free(&room);
}

static void binding_apply(struct apply *a, const char *exchange, json_t *binding) {
    struct document *d = a->document;
    struct route_header headers[MR_HEADERS_MAX];
    document_place(d, "exchange", exchange);
    document_keys(d, binding,
                  (const char *const[]){"mailbox", "exchange", "key", "headers", "match", "arguments", NULL});
    bool to_exchange = document_get(binding, "exchange");
    const char *kind = to_exchange ? "exchange" : "mailbox";
    const char *key = document_text(d, binding, "key", ""), *target = document_text(d, binding, kind, "");
    int match = choice_parse(document_text(d, binding, "match", "all"), binding_matches);
    size_t count = headers_read(d, binding, headers);
    struct exchange_change c = {EXCHANGE_BIND,
                                .binding = {.to_exchange = to_exchange, .match_any = match > 0}};
    bool fits = strlen(key) <= EXCHANGE_KEY_BYTES_MAX && count <= MR_HEADERS_MAX &&
                exchange_change_headers(&c, headers, count);
    if (!name_valid(target) || (to_exchange && document_get(binding, "mailbox"))) {
        document_invalid(d, binding, kind, "one target: the name of a mailbox or of an exchange");
    } else if (!to_exchange && !json_object_get(a->defined, target) && !existing_mailbox(a, target)) {
        document_error(d, binding, "mailbox '%s' is neither in the file nor in the cluster", target);
    } else if (json_is_null(json_object_get(binding, "key"))) {
        document_error(d, binding, "key has no value; # starts a comment, so write '#' in quotes");
    } else if (match < 0) {
        document_invalid(d, binding, "match", "all or any");
    } else if (!fits) {
        document_error(d, binding, "expected a key of at most %d bytes and headers of at most %d",
                       EXCHANGE_KEY_BYTES_MAX, BINDING_HEADERS_BYTES_MAX);
    } else {
        name_copy(c.exchange, exchange);
        name_copy(c.binding.mailbox, target);
        snprintf(c.binding.key, sizeof c.binding.key, "%s", key);
        binding_add(a, binding, &c);
    }
}

void bindings_apply(struct apply *a, json_t *exchanges) {
    const char *name;
    json_t *exchange;
    json_object_foreach(exchanges, name, exchange) {
        json_t *bindings = document_list(a->document, exchange, "bindings");
        for (size_t i = 0; i < json_array_size(bindings) && !a->error.code; i++)
            binding_apply(a, name, json_array_get(bindings, i));
    }
}
