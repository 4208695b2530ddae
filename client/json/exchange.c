// SPDX-License-Identifier: Apache-2.0
#include "client/json/json.h"

const char *const exchange_types[] = {"direct", "fanout", "topic", "headers", NULL};
const char *const binding_matches[] = {"all", "any", NULL};

const char *exchange_type_word(int type) {
    return type >= 0 && type <= MR_EXCHANGE_HEADERS ? exchange_types[type] : "unknown";
}

static json_t *binding_json(const mr_binding *b) {
    json_t *headers = json_object();
    for (size_t i = 0; i < b->headers_count; i++) {
        const mr_header *h = &b->headers[i];
        json_t *name = json_name(h->name);
        json_object_set_new(headers, json_string_value(name),
                            h->value ? json_text(h->value, h->value_size) : json_null());
        json_decref(name);
    }
    return json_pack("{s:s, s:b, s:o, s:o, s:s}", "target", b->mailbox, "to_exchange", b->to_exchange, "key",
                     json_name(b->key), "headers", headers, "match", binding_matches[b->match_any != 0]);
}

json_t *json_exchanges(const mr_exchange_list *list) {
    json_t *all = json_array();
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        json_t *bindings = json_array();
        for (size_t k = 0; k < x->bindings_count; k++)
            json_array_append_new(bindings, binding_json(x->bindings[k]));
        json_array_append_new(all, json_pack("{s:s, s:s, s:s, s:b, s:b, s:b, s:o}", "name", x->name, "type",
                                             exchange_type_word(x->type), "alternate", x->alternate,
                                             "auto_delete", x->auto_delete, "internal", x->internal,
                                             "delayed", x->delayed, "bindings", bindings));
    }
    return json_pack("{s:o}", "exchanges", all);
}
