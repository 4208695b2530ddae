// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for exchanges and bindings. */
#include <stdlib.h>
#include <string.h>

#include "admin/management/exchange_figures.h"
#include "admin/management/inquiry.h"
#include "client/json/arguments.h"
#include "client/json/json.h"
#include "client/json/traffic.h"
#include "client/lib/admin/admin.h"
#include "model/exchange_arguments.h"

/* Every virtual host has these; they are stored only once they have a binding. */
static const char *const built_in[] = {"",          "amq.direct", "amq.fanout", "amq.headers",
                                       "amq.match", "amq.topic"};
enum { BUILT_IN = sizeof built_in / sizeof *built_in };

/* ---- exchanges ---- */

/* list: knows the names that are stored shortened; may be NULL. */
static json_t *json_declared(const mr_exchange_list *list, const char *exchange) {
    const mr_exchange *listed = exchange_in(list, exchange);
    char name[ROUTE_NAME_BYTES];
    route_exchange_declared(exchange, name);
    return json_name(listed ? listed->declared.name : name);
}

/* Takes ownership of vhost. */
static json_t *describe_exchange(const mr_exchange *x, json_t *vhost) {
    return json_pack("{s:o, s:o, s:s, s:b, s:b, s:b, s:o}", "name", json_name(x->declared.name), "vhost",
                     vhost, "type", x->delayed ? EXCHANGE_DELAYED : exchange_type_word(x->type), "durable",
                     !x->declared.transient, "auto_delete", x->auto_delete, "internal", x->internal,
                     "arguments", json_exchange_arguments(x));
}

/* Takes ownership of vhost. */
static void list_exchange(struct inquiry *q, const struct exchange_figures *f, mr_exchange x, json_t *vhost) {
    json_t *json = describe_exchange(&x, vhost);
    if (listing_goes_on(q))
        exchange_figures_set(f, x.name, x.declared.name, json);
    listing_add(q, json);
}

static bool is_declared(const mr_exchange *x) {
    return !exchange_is_built_in(x->name) && strcmp(x->name + route_prefix_size(x->name), VHOST_MARKER) != 0;
}

static bool list_all(struct inquiry *q, const mr_exchange_list **list) {
    return mr_exchanges(q->by.client, 0, list_budget_ms(), list, &q->by.error) == MR_OK;
}

bool exchanges_count(struct inquiry *q, const json_t *vhosts, size_t *count) {
    const mr_exchange_list *list;
    if (!list_all(q, &list))
        return false;
    *count = BUILT_IN * json_object_size(vhosts);
    for (size_t i = 0; i < list->count; i++)
        *count += is_declared(list->exchanges[i]);
    mr_info_free(list);
    return true;
}

bool exchanges_list(struct inquiry *q) {
    const mr_exchange_list *list;
    json_t *vhosts = q->vhost ? json_object() : vhosts_known(q), *unused;
    const char *vhost;
    if (!vhosts || !list_all(q, &list))
        return json_decref(vhosts), false;
    if (q->vhost)
        json_object_set_new_nocheck(vhosts, q->vhost, json_null());
    struct exchange_figures figures = exchange_figures_read(q, NULL);
    json_object_foreach(vhosts, vhost, unused) {
        char prefix[ROUTE_PREFIX_BYTES], stored[NAME_BYTES_MAX + 1];
        route_prefix(vhost, prefix);
        for (size_t i = 0; i < BUILT_IN; i++) {
            route_exchange_name(prefix, built_in[i], stored);
            list_exchange(q, &figures, exchange_built_in(stored), json_name(vhost));
        }
    }
    for (size_t i = 0; i < list->count; i++)
        if (is_declared(list->exchanges[i]) && inquiry_covers(q, list->exchanges[i]->name))
            list_exchange(q, &figures, *list->exchanges[i], inquiry_vhost(q, list->exchanges[i]->name));
    exchange_figures_free(&figures);
    json_decref(vhosts);
    mr_info_free(list);
    return true;
}

static struct exchange_name name_of(const struct inquiry *q, size_t part) {
    struct exchange_name name;
    memcpy(name.declared, q->path.parts[part], sizeof name.declared);
    route_exchange_name(q->prefix, name.declared, name.stored);
    return name;
}

/* *out NULL: it is missing, or hidden from the user. */
static bool find_exchange(struct inquiry *q, const char *stored, json_t **out) {
    const mr_binding_options none = {.struct_size = sizeof none, .exchange = stored};
    const mr_exchange_list *list = NULL;
    const mr_exchange as_built_in = exchange_built_in(stored);
    *out = exchange_is_built_in(stored) ? describe_exchange(&as_built_in, json_name(q->vhost)) : NULL;
    if (!*out &&
        mr_binding_find(q->by.client, &none, MANAGEMENT_CALL_MS, &list, &q->by.error) == MR_ENOTFOUND)
        q->by.error.code = MR_OK;
    if (exchange_in(list, stored))
        *out = describe_exchange(exchange_in(list, stored), json_name(q->vhost));
    mr_info_free(list);
    return !q->by.error.code;
}

static bool has_exchange(struct inquiry *q, const char *stored, bool *exists) {
    json_t *found;
    bool done = find_exchange(q, stored, &found);
    *exists = found;
    json_decref(found);
    return done;
}

bool exchange_get(struct inquiry *q) {
    struct exchange_name name = name_of(q, 2);
    if (!find_exchange(q, name.stored, &q->object))
        return false;
    if (!q->object)
        return inquiry_not_found(q);
    struct exchange_figures figures = exchange_figures_read(q, name.stored);
    exchange_figures_set(&figures, name.stored, name.declared, q->object);
    exchange_figures_free(&figures);
    return true;
}

bool exchange_put(struct inquiry *q) {
    struct exchange_request x = {.exchange = name_of(q, 2)};
    const json_t *type = json_object_get(q->input, "type");
    amqp_exchange_declare_t m = {.type = bytes_text(!type                  ? "direct"
                                                    : json_is_string(type) ? json_string_value(type)
                                                                           : ""),
                                 .durable = !json_is_false(json_object_get(q->input, "durable")),
                                 .auto_delete = json_is_true(json_object_get(q->input, "auto_delete")),
                                 .internal = json_is_true(json_object_get(q->input, "internal")),
                                 .arguments = q->arguments};
    bool exists = false;
    bool done = exchange_read(&q->by, &m, &q->pool, &x) && has_exchange(q, x.exchange.stored, &exists) &&
                declare_exchange(&q->by, &x);
    q->answer.status = exists ? 204 : 201;
    return done;
}

bool exchange_remove(struct inquiry *q) {
    struct exchange_request x = {.exchange = name_of(q, 2), .if_unused = q->if_unused};
    bool exists;
    q->answer.status = 204;
    return has_exchange(q, x.exchange.stored, &exists) && delete_exchange(&q->by, &x) &&
           (exists || inquiry_not_found(q));
}

/* ---- descriptions of bindings ---- */

char *properties_key(const char *key, const char *hash) {
    struct text text = {0};
    text_add_bytes(&text, "", 0);
    for (const char *at = key; *at; at++) /* RabbitMQ writes a space as "+" */
        if (*at == ' ')
            text_add(&text, "+");
        else
            text_add_escaped(&text, (char[]){*at, 0});
    if (hash[0] || !key[0])
        text_add(&text, "~%s", hash);
    return text.data;
}

const char *properties_key_read(char *properties, char key[ROUTE_NAME_BYTES]) {
    for (char *at = properties; (at = strchr(at, '+'));)
        *at = ' ';
    size_t size = strcspn(properties, "~");
    if (!http_unescape(properties, size, key, ROUTE_NAME_BYTES))
        return NULL;
    return properties + size + (properties[size] != 0);
}

/* Takes ownership of the declared names of both ends. */
static json_t *describe_binding(const struct inquiry *q, const char *exchange, const mr_binding *b,
                                json_t *source, json_t *destination) {
    char hash[BINDING_HASH_BYTES], *properties = properties_key(b->key, binding_hash(b, hash));
    json_t *json =
        json_pack("{s:o, s:o, s:o, s:s, s:o, s:o, s:s}", "source", source, "vhost",
                  inquiry_vhost(q, exchange), "destination", destination, "destination_type",
                  b->to_exchange ? "exchange" : "queue", "routing_key", json_name(b->key), "arguments",
                  json_arguments(declared_arguments(&b->declared)), "properties_key", properties);
    free(properties);
    return json;
}

static void add_default_binding(struct inquiry *q, const char *mailbox, const char *queue) {
    listing_add(q,
                describe_binding(q, mailbox, &(mr_binding){.key = queue}, json_string(""), json_name(queue)));
}

/* ---- lists of bindings ---- */

static const char *queue_name(const mr_mailbox_list *list, const char *mailbox) {
    const mr_mailbox_info *found = internal_mailbox_in(list, mailbox);
    return route_queue_declared(mailbox, found ? found->settings->declared_name : "");
}

static bool in_same_host(const char *a, const char *b) {
    return route_prefix_size(a) == route_prefix_size(b) && memcmp(a, b, route_prefix_size(a)) == 0;
}

/* Stored names; NULL: any. */
struct ends {
    const char *source, *target;
    const char *queue; /* the declared name of `target`; NULL: that is an exchange */
};

static bool list_bindings(struct inquiry *q, struct ends ends) {
    const mr_exchange_list *list = NULL;
    const mr_mailbox_list *queues = NULL;
    bool defaults = !ends.source || route_is_default(ends.source);
    bool done = list_all(q, &list) && (ends.target || mr_mailboxes(q->by.client, list_budget_queues_ms(),
                                                                   &queues, &q->by.error) == MR_OK);
    if (done && defaults && ends.queue)
        add_default_binding(q, ends.target, ends.queue);
    for (size_t i = 0; defaults && queues && i < queues->count; i++) {
        const mr_mailbox_info *m = queues->mailboxes[i];
        if (inquiry_covers(q, m->name) && is_listed_queue(m->name, m->settings->declared_name))
            add_default_binding(q, m->name, route_queue_declared(m->name, m->settings->declared_name));
    }
    for (size_t i = 0; done && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        if (ends.source ? strcmp(x->name, ends.source) != 0 : !inquiry_covers(q, x->name))
            continue;
        for (size_t k = 0; k < x->bindings_count; k++) {
            const mr_binding *b = x->bindings[k];
            if (ends.target && (b->to_exchange != !ends.queue || strcmp(b->mailbox, ends.target) != 0))
                continue;
            if (q->list.divert && !in_same_host(x->name, b->mailbox)) /* an import would bind another queue */
                continue;
            const char *queue = ends.queue ? ends.queue : queue_name(queues, b->mailbox);
            json_t *destination = b->to_exchange ? json_declared(list, b->mailbox) : json_name(queue);
            listing_add(q, describe_binding(q, x->name, b, json_name(x->declared.name), destination));
        }
    }
    mr_info_free(list);
    mr_info_free(queues);
    return done;
}

bool bindings_list(struct inquiry *q) {
    return list_bindings(q, (struct ends){0});
}

static bool list_to_queue(struct inquiry *q, const char *source, size_t part) {
    struct queue_mailbox queue;
    memcpy(queue.name, q->path.parts[part], sizeof queue.name);
    return queue_resolve(&q->by, &queue) &&
           (!queue.exists || list_bindings(q, (struct ends){source, queue.mailbox, queue.name}));
}

bool bindings_of_queue(struct inquiry *q) {
    return list_to_queue(q, NULL, 2);
}

bool bindings_of_exchange(struct inquiry *q) {
    struct exchange_name name = name_of(q, 2);
    bool is_source = strcmp(q->path.parts[4], "source") == 0;
    return list_bindings(q, is_source ? (struct ends){.source = name.stored}
                                      : (struct ends){.target = name.stored});
}

/* ---- bindings/V/e/SOURCE/T/DESTINATION/PROPERTIES_KEY ---- */

static struct exchange_request request_of(const struct inquiry *q) {
    struct exchange_request x = {
        .exchange = name_of(q, 3), .to_exchange = q->path.parts[4][0] == 'e', .other = name_of(q, 5)};
    memcpy(x.queue.name, x.other.declared, sizeof x.queue.name);
    return x;
}

bool bindings_between(struct inquiry *q) {
    struct exchange_request x = request_of(q);
    return x.to_exchange ? list_bindings(q, (struct ends){x.exchange.stored, x.other.stored})
                         : list_to_queue(q, x.exchange.stored, 5);
}

bool binding_post(struct inquiry *q) {
    struct exchange_request x = request_of(q);
    const json_t *key = json_object_get(q->input, "routing_key");
    struct text *location = &q->answer.location;
    if (key && !(json_is_string(key) && bytes_copy(bytes_text(json_string_value(key)), x.key, sizeof x.key)))
        return declare_fail(&q->by, AMQP_PRECONDITION_FAILED,
                            "wrong routing_key, expected " ARGUMENT_TEXT_EXPECTED);
    if (!binding_read(&q->by, &q->arguments, &q->pool, &x) || !declare_binding(&q->by, &x) ||
        !binding_find_hash(&q->by, &x))
        return false;
    char *properties = properties_key(x.key, x.hash);
    text_add_escaped(location, q->path.parts[q->path.count - 1]);
    text_add(location, "/");
    text_add_escaped(location, properties);
    free(properties);
    q->answer.status = 201;
    return true;
}

/* Returns the hash in the properties key; NULL: error. */
static const char *read_properties(struct inquiry *q, struct exchange_request *x) {
    const char *hash = properties_key_read(q->path.parts[6], x->key);
    if (!hash)
        return inquiry_not_found(q), NULL;
    return binding_read(&q->by, &amqp_empty_table, &q->pool, x) ? hash : NULL;
}

struct search {
    struct inquiry *inquiry;
    const struct exchange_request *request;
    const char *hash;
};

static void describe_named(void *search, const mr_binding *b) {
    struct search *s = search;
    s->inquiry->object =
        describe_binding(s->inquiry, s->request->exchange.stored, b, json_name(s->request->exchange.declared),
                         json_name(s->request->queue.name));
}

bool binding_get(struct inquiry *q) {
    struct exchange_request x = request_of(q);
    struct search s = {q, &x, read_properties(q, &x)};
    return s.hash && binding_visit_hashed(&q->by, &x, s.hash, describe_named, &s) &&
           (q->object || inquiry_not_found(q));
}

bool binding_remove(struct inquiry *q) {
    struct exchange_request x = request_of(q);
    const char *hash = read_properties(q, &x);
    bool found;
    q->answer.status = 204;
    return hash && delete_hashed_binding(&q->by, &x, hash, &found) && (found || inquiry_not_found(q));
}
