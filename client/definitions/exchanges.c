// SPDX-License-Identifier: Apache-2.0
/* Exchanges and bindings. Each change is first made in a copy of the cluster's table, which has the rules. */
#include <string.h>

#include "client/definitions/apply.h"

/* ---- export ---- */

static json_t *true_or_missing(int flag) {
    return flag ? json_true() : NULL;
}

static json_t *binding_export(const mr_binding *b) {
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
    return json_pack("{s:s, s:o*, s:o*, s:s*}", b->to_exchange ? "exchange" : "mailbox", b->mailbox, "key",
                     b->key[0] ? json_string_nocheck(b->key) : NULL, "headers", headers, "match",
                     b->match_any ? "any" : NULL);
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
                json_array_append_new(bindings, binding_export(x->bindings[k]));
        bool built_in = exchange_is_built_in(x->name), bound = json_array_size(bindings);
        if (bound || !built_in)
            json_object_set_new(all, x->name,
                                json_pack("{s:s*, s:s*, s:o*, s:o*, s:o*, s:O*}", "type",
                                          built_in ? NULL : exchange_type_word(x->type), "alternate",
                                          x->alternate[0] ? x->alternate : NULL, "auto-delete",
                                          true_or_missing(x->auto_delete && !built_in), "internal",
                                          true_or_missing(x->internal), "delayed",
                                          true_or_missing(x->delayed), "bindings", bound ? bindings : NULL));
        json_decref(bindings);
    }
    mr_info_free(list);
    return all;
}

/* ---- apply ---- */

/* False: its key or headers are too long. */
static bool change_of(const char *exchange, const mr_binding *b, struct exchange_change *c) {
    struct route_header headers[MR_HEADERS_MAX];
    *c = (struct exchange_change){.action = EXCHANGE_BIND,
                                  .binding = {.to_exchange = b->to_exchange, .match_any = b->match_any}};
    if (strlen(b->key) > EXCHANGE_KEY_BYTES_MAX || b->headers_count > MR_HEADERS_MAX)
        return false;
    name_copy(c->exchange, exchange);
    name_copy(c->binding.mailbox, b->mailbox);
    snprintf(c->binding.key, sizeof c->binding.key, "%s", b->key);
    for (size_t i = 0; i < b->headers_count; i++) {
        const mr_header *h = &b->headers[i];
        headers[i] = (struct route_header){h->name, strlen(h->name), h->value, h->value_size};
    }
    return exchange_change_headers(c, headers, b->headers_count);
}

bool exchanges_fetch(mr_client *client, struct exchanges *table, mr_error *error) {
    bool by_headers = false;
    const mr_exchange_list *list = NULL;
    mr_exchanges(client, 0, MR_TIMEOUT_DEFAULT, &list, error);
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        struct exchange e = {.type = (enum exchange_type)x->type,
                             .auto_delete = x->auto_delete,
                             .internal = x->internal,
                             .delayed = x->delayed};
        by_headers |= e.type == EXCHANGE_HEADERS && x->bindings_count;
        name_copy(e.name, x->name);
        name_copy(e.alternate, x->alternate);
        exchanges_put(table, &e);
    }
    for (size_t i = 0; list && i < list->count; i++)
        for (size_t k = 0; k < list->exchanges[i]->bindings_count; k++) {
            struct exchange_change c;
            if (change_of(list->exchanges[i]->name, list->exchanges[i]->bindings[k], &c))
                exchanges_change(table, &c, NULL);
        }
    mr_info_free(list);
    return by_headers;
}

/* True: the cluster needs the change. */
static bool try_change(struct apply *a, json_t *source, const struct exchange_change *c) {
    struct err_detail detail;
    uint64_t version = a->exchanges.version;
    if (exchanges_change(&a->exchanges, c, &detail) != ERR_OK)
        document_error(a->document, source, "%s", detail.text);
    return a->exchanges.version != version;
}

static void exchange_apply(struct apply *a, const char *name, json_t *exchange) {
    static const char *const keys[] = {"type",    "alternate", "auto-delete", "internal",
                                       "delayed", "bindings",  "name",        NULL};
    static const struct exchange none;
    struct document *d = a->document;
    const struct exchange *found = exchanges_find(&a->exchanges, name), *has = found ? found : &none;
    document_place(d, "exchange", name);
    document_keys(d, exchange, keys);
    if (exchange_is_built_in(name)) {
        if (document_text(d, exchange, "alternate", "")[0] || document_flag(d, exchange, "internal", false) ||
            document_flag(d, exchange, "delayed", false) || document_flag(d, exchange, "auto-delete", false))
            document_error(d, exchange, "it is built in, so only its bindings can be set");
        return;
    }
    mr_exchange_options o = {
        .struct_size = sizeof o,
        .name = name,
        .type =
            choice_parse(document_text(d, exchange, "type", found ? exchange_type_word((int)has->type) : ""),
                         exchange_types),
        .auto_delete = document_flag(d, exchange, "auto-delete", has->auto_delete),
        .internal = document_flag(d, exchange, "internal", has->internal),
        .delayed = document_flag(d, exchange, "delayed", has->delayed)};
    struct exchange_change c = {.action = EXCHANGE_CREATE,
                                .type = o.type < 0 ? has->type : (enum exchange_type)o.type,
                                .auto_delete = o.auto_delete,
                                .internal = o.internal,
                                .delayed = o.delayed};
    const char *alternate = document_text(d, exchange, "alternate", has->alternate);
    if (o.type < 0)
        document_invalid(d, exchange, "type", EXCHANGE_TYPES_EXPECTED);
    if (alternate[0] && !name_valid(alternate))
        document_invalid(d, exchange, "alternate", "the name of an exchange");
    else
        name_copy(c.alternate, alternate);
    name_copy(c.exchange, name);
    o.alternate = c.alternate[0] ? c.alternate : NULL;
    if (!try_change(a, exchange, &c))
        return;
    if (a->writes)
        mr_exchange_declare(a->client, &o, MR_TIMEOUT_DEFAULT, &a->error);
    apply_note(a, "create", "%s", "");
}

void exchanges_apply(struct apply *a, json_t *exchanges) {
    const char *name;
    json_t *exchange;
    exchanges_fetch(a->client, &a->exchanges, &a->error);
    json_object_foreach(exchanges, name, exchange) {
        if (!a->error.code)
            exchange_apply(a, name, exchange);
    }
}

/* Returns their number, also if it is too large. A list repeats a header; null matches any value. */
static size_t headers_read(struct document *d, json_t *binding, mr_header out[MR_HEADERS_MAX]) {
    json_t *headers = document_get(binding, "headers"), *values;
    const char *name;
    size_t count = 0;
    if (headers && !json_is_object(headers))
        document_invalid(d, binding, "headers", "names with values, like {format: pdf}");
    json_object_foreach(headers, name, values) {
        for (size_t i = 0; i < (json_is_array(values) ? json_array_size(values) : 1); i++, count++) {
            json_t *value = json_is_array(values) ? json_array_get(values, i) : values;
            const char *text =
                json_is_string(value) ? json_string_value(value) : document_scalar(d, value, name, NULL);
            if (count < MR_HEADERS_MAX)
                out[count] = (mr_header){
                    name, text, text && !json_is_string(value) ? strlen(text) : json_string_length(value)};
        }
    }
    return count;
}

static void binding_apply(struct apply *a, const char *exchange, json_t *binding) {
    struct document *d = a->document;
    mr_header headers[MR_HEADERS_MAX];
    struct exchange_change c;
    document_place(d, "exchange", exchange);
    document_keys(d, binding, (const char *const[]){"mailbox", "exchange", "key", "headers", "match", NULL});
    bool to_exchange = document_get(binding, "exchange");
    const char *kind = to_exchange ? "exchange" : "mailbox";
    const mr_binding b = {.key = document_text(d, binding, "key", ""),
                          .mailbox = document_text(d, binding, kind, ""),
                          .to_exchange = to_exchange,
                          .match_any =
                              choice_parse(document_text(d, binding, "match", "all"), binding_matches),
                          .headers_count = headers_read(d, binding, headers),
                          .headers = headers};
    if (!name_valid(b.mailbox) || (to_exchange && document_get(binding, "mailbox"))) {
        document_invalid(d, binding, kind, "one target: the name of a mailbox or of an exchange");
    } else if (!to_exchange && !json_object_get(a->defined, b.mailbox) &&
               !mailboxes_find(a->mailboxes, b.mailbox)) {
        document_error(d, binding, "mailbox '%s' is neither in the file nor in the cluster", b.mailbox);
    } else if (json_is_null(json_object_get(binding, "key"))) {
        document_error(d, binding, "key has no value; # starts a comment, so write '#' in quotes");
    } else if (b.match_any < 0) {
        document_invalid(d, binding, "match", "all or any");
    } else if (!change_of(exchange, &b, &c)) {
        document_error(d, binding, "expected a key of at most %d bytes and headers of at most %d",
                       EXCHANGE_KEY_BYTES_MAX, BINDING_HEADERS_BYTES_MAX);
    } else if (try_change(a, binding, &c)) {
        const mr_binding_options o = {.struct_size = sizeof o,
                                      .exchange = exchange,
                                      .target = b.mailbox,
                                      .to_exchange = to_exchange,
                                      .match_any = b.match_any,
                                      .key = b.key,
                                      .headers = headers,
                                      .headers_count = b.headers_count};
        if (a->writes)
            mr_binding_add(a->client, &o, MR_TIMEOUT_DEFAULT, &a->error);
        apply_note(a, "bind", " to %s %s%s%s", kind, b.mailbox, b.key[0] ? ", key " : "", b.key);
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
