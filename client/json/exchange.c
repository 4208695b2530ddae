// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "client/json/arguments.h"
#include "client/json/declared.h"
#include "client/json/json.h"
#include "client/json/traffic.h"
#include "client/lib/admin/admin.h"
#include "model/exchange_arguments.h"

const char *const binding_matches[] = {"all", "any", NULL};

const char *exchange_type_word(int type) {
    return type >= 0 && type <= MR_EXCHANGE_HEADERS ? exchange_types[type] : "unknown";
}

json_t *json_exchange_arguments(const mr_exchange *x) {
    struct exchange routing = {.type = (enum exchange_type)x->type, .delayed = x->delayed};
    struct encoder all = {0};
    name_copy(routing.alternate, x->alternate);
    encode_raw(&all, x->declared.arguments, x->declared.arguments_size);
    exchange_arguments_implied(&routing, &all);
    json_t *json = json_arguments(arguments_sort(&all));
    encoder_free(&all);
    return json;
}

static json_t *binding_json(const mr_binding *b, struct declared_names *names) {
    json_t *target = b->to_exchange ? json_exchange_name(b->mailbox)
                                    : json_name_or_null(declared_queue(names, b->mailbox));
    json_t *headers = json_object();
    for (size_t i = 0; i < b->headers_count; i++) {
        const mr_header *h = &b->headers[i];
        json_t *name = json_name(h->name);
        json_object_set_new(headers, json_string_value(name),
                            h->value ? json_text(h->value, h->value_size) : json_null());
        json_decref(name);
    }
    return json_pack("{s:o, s:b, s:o, s:o, s:s, s:o, s:o, s:o}", "target", json_name(b->mailbox),
                     "to_exchange", b->to_exchange, "key", json_name(b->key), "headers", headers, "match",
                     binding_matches[b->match_any != 0], "target_vhost", json_vhost(b->mailbox),
                     "target_declared_name", target, "arguments",
                     json_arguments(declared_arguments(&b->declared)));
}

/* Adds an object without its closing brace. */
static void add_object(struct encoder *out, bool first, json_t *object) {
    char *line = json_line(object);
    encode_text(out, first ? "" : ",");
    encode_raw(out, line, strlen(line) - 1);
    free(line);
}

char *json_exchanges_line(const mr_exchange_list *list, const mr_traffic_list *traffic, const char *vhost,
                          struct declared_names *names) {
    struct encoder out = {0};
    encode_text(&out, "{\"exchanges\":[");
    for (size_t i = 0, listed = 0; list && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        if (!declared_in_vhost(vhost, x->name))
            continue;
        json_t *json = json_pack(
            "{s:o, s:s, s:o, s:b, s:b, s:b, s:o, s:o, s:o, s:b, s:o, s:o}", "name", json_name(x->name),
            "type", exchange_type_word(x->type), "alternate", json_name(x->alternate), "auto_delete",
            x->auto_delete, "internal", x->internal, "delayed", x->delayed, "vhost", json_vhost(x->name),
            "declared_name", json_name(x->declared.name), "alternate_declared_name",
            json_exchange_name(x->alternate), "durable", !x->declared.transient, "arguments",
            json_exchange_arguments(x), "policy_alternate", json_name(x->policy_alternate));
        if (traffic)
            json_set_traffic(json, traffic_of(traffic, x->name));
        add_object(&out, !listed++, json);
        encode_text(&out, ",\"bindings\":[");
        for (size_t k = 0; k < x->bindings_count; k++) {
            add_object(&out, !k, binding_json(x->bindings[k], names));
            encode_text(&out, "}");
        }
        encode_text(&out, "]}");
    }
    encode_raw(&out, "]}", sizeof "]}");
    return (char *)out.data;
}
