// SPDX-License-Identifier: Apache-2.0
/* The client library's calls return when all nodes use the change, so later messages follow it. */
#include "front/declare.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/crc.h"
#include "client/lib/admin/admin.h"
#include "client/lib/proxy/proxy.h"
#include "front/access.h"
#include "model/exchange_arguments.h"

static bool is_reserved(const struct exchange_name *name) {
    return bytes_start_with(bytes_text(name->declared), "amq.");
}

static bool read_name(struct declarer *d, struct exchange_name *name) {
    route_exchange_name(d->prefix, name->declared, name->stored);
    return !route_is_default(name->stored) ||
           declare_fail(d, AMQP_ACCESS_REFUSED, "operation not permitted on the default exchange");
}

static bool check_argument(struct declarer *d, const struct exchange_request *x,
                           struct wrong_argument wrong) {
    return !wrong.name || declare_fail(d, AMQP_PRECONDITION_FAILED,
                                       "invalid arg '%s' for exchange '%s' in vhost '%s': expected %s",
                                       wrong.name, x->exchange.declared, d->vhost, wrong.expected);
}

/* *out points into `pool`. False: the table is too large or too deep to be recorded. */
static bool read_table(const amqp_table_t *table, amqp_pool_t *pool, struct arguments *out) {
    struct encoder e = {0};
    bool fits = arguments_from_table(table, &e) && e.size <= DECLARED_ARGUMENTS_BYTES_MAX;
    *out = (struct arguments){0};
    if (fits)
        *out = (struct arguments){(const uint8_t *)pool_text(pool, (amqp_bytes_t){e.size, e.data}), e.size};
    encoder_free(&e);
    return fits;
}

/* As much of a value as routing can use. A number whose text in a message's header depends on its width
 * becomes that text, because a typed table keeps no widths. */
static amqp_field_value_t routing_value(amqp_field_value_t v, amqp_pool_t *pool) {
    amqp_bytes_t text;
    if (!field_as_text(&v, pool_alloc(pool, FIELD_TEXT_BYTES), &text))
        return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_ARRAY, .value.array = amqp_empty_array};
    if (text.len > BINDING_HEADERS_BYTES_MAX) /* it stays too long for a header or a name */
        text.len = BINDING_HEADERS_BYTES_MAX;
    bool by_width =
        v.kind == AMQP_FIELD_KIND_F32 || v.kind == AMQP_FIELD_KIND_U64 || v.kind == AMQP_FIELD_KIND_TIMESTAMP;
    return by_width || field_is_text(&v) ? field_of_text(text) : v;
}

static bool read_for_routing(struct declarer *d, const struct exchange_request *x, amqp_table_t table,
                             amqp_pool_t *pool, struct arguments *out) {
    table_reserve(&table, pool, 0);
    for (int i = 0; i < table.num_entries; i++)
        table.entries[i].value = routing_value(table.entries[i].value, pool);
    return read_table(&table, pool, out) ||
           check_argument(d, x, (struct wrong_argument){"arguments", ARGUMENTS_EXPECTED});
}

static bool exists(struct declarer *d, const struct exchange_name *name) {
    mr_exchange_options options = {.struct_size = sizeof options, .name = name->stored, .passive = 1};
    if (mr_exchange_declare(d->client, &options, MR_TIMEOUT_DEFAULT, &d->error) == MR_ENOTFOUND)
        declare_not_found(d, "exchange", name->declared);
    return !d->error.code;
}

static int by_name(const void *name, const void *item) {
    return strcmp(name, (*(const mr_exchange *const *)item)->name);
}

const mr_exchange *exchange_in(const mr_exchange_list *list, const char *stored) {
    if (!list || !list->count)
        return NULL;
    const mr_exchange *const *found = bsearch(stored, list->exchanges, list->count, sizeof(void *), by_name);
    return found ? *found : NULL;
}

/* ---- exchanges ---- */

bool exchange_read(struct declarer *d, const amqp_exchange_declare_t *m, amqp_pool_t *pool,
                   struct exchange_request *x) {
    if (!read_name(d, &x->exchange))
        return false;
    x->creation = NULL;
    if (m->passive)
        return true;
    char type[ROUTE_NAME_BYTES];
    if (!bytes_copy(m->type, type, sizeof type) || !exchange_type_known(type))
        return declare_fail(d, AMQP_PRECONDITION_FAILED, "unknown exchange type '%s'",
                            pool_text(pool, m->type));
    struct exchange_change *c = pool_alloc(pool, sizeof *c);
    *c = (struct exchange_change){
        .auto_delete = m->auto_delete,
        .internal = m->internal,
        .declared = {
            .recorded = true, .transient = !m->durable, .name = x->exchange.declared, .by_program = true}};
    name_copy(c->exchange, x->exchange.stored);
    bool kept = read_table(&m->arguments, pool, &c->declared.arguments);
    if (!kept && !read_for_routing(d, x, m->arguments, pool, &c->declared.arguments))
        return false;
    struct wrong_argument wrong = exchange_arguments_read(type, c);
    if (!kept)
        c->declared.arguments = (struct arguments){0};
    x->creation = c;
    return check_argument(d, x, wrong);
}

static struct argument alternate_argument(const char *stored, char declared[ROUTE_NAME_BYTES]) {
    route_exchange_declared(stored, declared);
    return stored[0] ? text_argument(declared) : (struct argument){0};
}

static const char *type_word(bool delayed, enum exchange_type type) {
    return delayed ? EXCHANGE_DELAYED : exchange_types[type];
}

/* Puts a difference into RabbitMQ's words, in which "delayed" is a type. */
static bool agrees(struct declarer *d, const struct exchange_request *x, const struct exchange *has) {
    const struct exchange_change *o = x->creation;
    struct exchange_difference other = exchange_difference(has, o);
    char names[2][ROUTE_NAME_BYTES];
    if (!other.name)
        return true;
    if (has->delayed != o->delayed)
        other = (struct exchange_difference){"type", type_word(has->delayed, has->type),
                                             type_word(o->delayed, o->type)};
    else if (o->delayed && has->type != o->type)
        other.name = EXCHANGE_DELAYED_TYPE;
    struct argument received = text_argument(other.requested), current = text_argument(other.current);
    if (strcmp(other.name, "alternate") == 0) {
        if (!has->declared.by_program && !o->alternate[0])
            return true; /* an operator's exchange may have an alternate that the program does not know */
        other.name = EXCHANGE_ALTERNATE;
        received = alternate_argument(other.requested, names[0]);
        current = alternate_argument(other.current, names[1]);
    }
    return declare_inequivalent(d, "exchange", x->exchange.declared, other.name, &received, &current);
}

/* After the cluster has refused the creation. That error stays if the exchange has just been deleted. */
static bool compare(struct declarer *d, const struct exchange_request *x) {
    struct exchanges table = {0};
    const mr_error cause = d->error;
    if (internal_exchanges(d->client, x->creation, MR_TIMEOUT_DEFAULT, &table, &d->error) != MR_OK)
        return false;
    const struct exchange *has = exchanges_find(&table, x->exchange.stored);
    if (has)
        agrees(d, x, has);
    else
        d->error = cause;
    exchanges_free(&table);
    return !d->error.code;
}

/* Only the creation needs more than the permission to configure it. */
static bool may_name_alternate(struct declarer *d, const struct exchange_request *x) {
    char alternate[ROUTE_NAME_BYTES];
    const mr_exchange_options passive = {
        .struct_size = sizeof passive, .name = x->exchange.stored, .passive = 1};
    if (!x->creation->alternate[0] || !access_of(d->client).imported ||
        mr_exchange_declare(d->client, &passive, MR_TIMEOUT_DEFAULT, NULL) == MR_OK)
        return true;
    route_exchange_declared(x->creation->alternate, alternate);
    return declare_permitted(d, MAY_DRAIN, "exchange", x->exchange.declared) &&
           declare_permitted(d, MAY_FEED, "exchange", alternate);
}

bool exchange_is_repeated(struct declarer *d, struct exchange_request *x) {
    if (!x->creation)
        return false;
    struct encoder bytes = {0};
    exchange_change_encode(x->creation, &bytes);
    x->digest = XXH3_64bits_withSeed(bytes.data, bytes.size, access_of(d->client).rights);
    encoder_free(&bytes);
    if (!proxy_recall_declaration(d->client, x->exchange.stored, x->digest, &x->version))
        return false;
    unbound_declared(d->unbound, x->creation);
    return true;
}

bool declare_exchange(struct declarer *d, struct exchange_request *x) {
    const char *name = x->exchange.declared;
    if (!x->creation)
        return exists(d, &x->exchange);
    if (!declare_permitted(d, MAY_MANAGE, "exchange", name) || !may_name_alternate(d, x))
        return false;
    if (is_reserved(&x->exchange) && !exists(d, &x->exchange))
        return d->code && declare_fail(d, AMQP_ACCESS_REFUSED,
                                       "exchange name '%s' contains reserved prefix 'amq.*'", name);
    struct exchange built_in = {0};
    if (exchange_is_predeclared(x->exchange.stored, &built_in.type) && !agrees(d, x, &built_in))
        return false;
    int code = internal_exchange_change(d->client, x->creation, MR_TIMEOUT_DEFAULT, &d->error);
    if (code == MR_OK)
        unbound_declared(d->unbound, x->creation);
    if (code == MR_OK && x->digest)
        proxy_remember_declaration(d->client, x->exchange.stored, x->digest, x->version);
    return code == MR_EEXISTS ? compare(d, x) : code == MR_OK;
}

bool delete_exchange(struct declarer *d, struct exchange_request *x) {
    const char *name = x->exchange.declared;
    if (!read_name(d, &x->exchange))
        return false;
    if (is_reserved(&x->exchange))
        return declare_fail(d, AMQP_ACCESS_REFUSED,
                            "deletion of system exchange '%s' in vhost '%s' not allowed", name, d->vhost);
    if (!declare_permitted(d, MAY_MANAGE, "exchange", name))
        return false;
    unbound_forget(d->unbound, x->exchange.stored);
    int code = (x->if_unused ? mr_exchange_delete_unused : mr_exchange_delete)(d->client, x->exchange.stored,
                                                                               MR_TIMEOUT_DEFAULT, &d->error);
    if (code == MR_ENOTFOUND)
        d->error.code = MR_OK;
    else if (code == MR_EEXISTS)
        declare_fail(d, AMQP_PRECONDITION_FAILED, "exchange '%s' in vhost '%s' in use", name, d->vhost);
    return !d->error.code;
}

/* ---- bindings ---- */

bool binding_read(struct declarer *d, const amqp_table_t *arguments, amqp_pool_t *pool,
                  struct exchange_request *x) {
    if (!read_name(d, &x->exchange) || (x->to_exchange && !read_name(d, &x->other)))
        return false;
    x->record.recorded = read_table(arguments, pool, &x->record.arguments);
    return read_for_routing(d, x, *arguments, pool, &x->matched);
}

static const char *target_kind(const struct exchange_request *x) {
    return x->to_exchange ? "exchange" : "queue";
}

static const char *target_name(const struct exchange_request *x) {
    return x->to_exchange ? x->other.declared : x->queue.name;
}

/* The target's stored name, once a queue has been resolved. */
static const char *stored_target(const struct exchange_request *x) {
    return x->to_exchange ? x->other.stored : x->queue.mailbox;
}

static bool may_change(struct declarer *d, struct exchange_request *x) {
    return declare_permitted(d, MAY_FEED, target_kind(x), target_name(x)) &&
           declare_permitted(d, MAY_DRAIN, "exchange", x->exchange.declared) &&
           (x->to_exchange || (queue_resolve(d, &x->queue) && queue_unlocked(d, &x->queue)));
}

static bool lacks_queue(const struct exchange_request *x) {
    return !x->to_exchange && !x->queue.exists;
}

/* Leaves *type if the exchange is not found. A user without a right on the exchange sees it only together
 * with a binding of its own. */
static int find_type(struct declarer *d, const struct exchange_change *binding, enum exchange_type *type) {
    struct exchange_change none = {0};
    name_copy(none.exchange, binding->exchange);
    const struct exchange_change *questions[] = {&none, binding};
    bool found = exchange_is_predeclared(binding->exchange, type);
    for (size_t i = 0; i < 2 && !found; i++) {
        struct exchanges table = {0};
        if (internal_exchanges(d->client, questions[i], MR_TIMEOUT_DEFAULT, &table, &d->error) != MR_OK)
            return d->error.code;
        const struct exchange *exchange = exchanges_find(&table, binding->exchange);
        found = exchange;
        if (found)
            *type = exchange->type;
        exchanges_free(&table);
    }
    return MR_OK;
}

static uint32_t header_hash(struct route_header h) {
    uint32_t name = crc32c(0, h.name, h.name_size);
    return h.value ? crc32c(crc32c(name, "", 1), h.value, h.value_size) : name;
}

/* The hash of a binding's routing is a sum, so the order of the headers does not count. */
static void write_hash(uint32_t sum, bool has_headers, bool any, char out[BINDING_HASH_BYTES]) {
    out[0] = 0;
    if (has_headers || any)
        snprintf(out, BINDING_HASH_BYTES, "%08" PRIx32, sum + any);
}

static void hash_of_listed(const mr_binding *b, char out[BINDING_HASH_BYTES]) {
    uint32_t sum = 0;
    for (size_t i = 0; i < b->headers_count; i++) {
        const mr_header *h = &b->headers[i];
        sum += header_hash((struct route_header){h->name, strlen(h->name), h->value, h->value_size});
    }
    write_hash(sum, b->headers_count, b->match_any, out);
}

static void hash_of_change(const struct exchange_change *c, char out[BINDING_HASH_BYTES]) {
    struct decoder headers = decoder_of(c->headers, c->binding.headers_size);
    uint32_t sum = 0;
    for (struct route_header h; binding_header_next(&headers, &h);)
        sum += header_hash(h);
    write_hash(sum, c->binding.headers_size, c->binding.match_any, out);
}

static int change(struct declarer *d, struct exchange_request *x, enum exchange_action action) {
    enum exchange_type type = EXCHANGE_HEADERS;
    struct exchange_change c = {action, .binding.to_exchange = x->to_exchange, .declared = x->record};
    name_copy(c.exchange, x->exchange.stored);
    name_copy(c.binding.mailbox, stored_target(x));
    snprintf(c.binding.key, sizeof c.binding.key, "%s", x->key);
    if (x->matched.size && find_type(d, &c, &type) != MR_OK)
        return d->error.code;
    if (!check_argument(d, x, binding_arguments_read(x->matched, type, &c)))
        return d->error.code;
    hash_of_change(&c, x->hash);
    return internal_exchange_change(d->client, &c, MR_TIMEOUT_DEFAULT, &d->error);
}

static int add_binding(struct declarer *d, struct exchange_request *x) {
    int code = change(d, x, EXCHANGE_BIND);
    if (code == MR_ENOTFOUND) {
        bool has_source = unbound_restore(d->unbound, d->client, x->exchange.stored);
        bool has_target = x->to_exchange && unbound_restore(d->unbound, d->client, x->other.stored);
        if (has_source || has_target)
            code = change(d, x, EXCHANGE_BIND);
    }
    if (code == MR_OK)
        unbound_forget(d->unbound, x->exchange.stored);
    return code;
}

bool declare_binding(struct declarer *d, struct exchange_request *x) {
    if (may_change(d, x)) {
        int code = lacks_queue(x) ? MR_ENOTFOUND : add_binding(d, x);
        if (code == MR_ENOTFOUND && exists(d, &x->exchange))
            declare_not_found(d, target_kind(x), target_name(x));
    }
    struct declarer probe = *d; /* as in RabbitMQ, a missing exchange counts before a locked queue */
    if (d->code == AMQP_RESOURCE_LOCKED && !exists(&probe, &x->exchange) && probe.code == AMQP_NOT_FOUND)
        *d = probe;
    return !d->error.code;
}

bool delete_binding(struct declarer *d, struct exchange_request *x) {
    unbound_forget(d->unbound, x->exchange.stored);
    if (may_change(d, x) && !lacks_queue(x) && change(d, x, EXCHANGE_UNBIND) == MR_ENOTFOUND)
        d->error.code = MR_OK;
    return !d->error.code;
}

/* A binding whose arguments say no more than its routing has the hash of that routing. */
const char *binding_hash(const mr_binding *b, char out[BINDING_HASH_BYTES]) {
    if (b->declared.implied || !b->declared.arguments_size)
        hash_of_listed(b, out);
    else
        snprintf(out, BINDING_HASH_BYTES, "%08" PRIx32,
                 crc32c(0, b->declared.arguments, b->declared.arguments_size));
    return out;
}

static mr_binding_options options_of(const struct exchange_request *x) {
    return (mr_binding_options){.struct_size = sizeof(mr_binding_options),
                                .exchange = x->exchange.stored,
                                .target = stored_target(x),
                                .to_exchange = x->to_exchange,
                                .key = x->key};
}

bool bindings_visit(struct declarer *d, struct exchange_request *x, binding_visit *visit, void *ctx) {
    const mr_exchange_list *list = NULL;
    const mr_binding_options options = options_of(x), *o = &options;
    if ((x->to_exchange || queue_resolve(d, &x->queue)) && !lacks_queue(x) &&
        mr_binding_find(d->client, o, MR_TIMEOUT_DEFAULT, &list, &d->error) == MR_ENOTFOUND)
        d->error.code = MR_OK;
    const mr_exchange *exchange = exchange_in(list, o->exchange);
    for (size_t i = 0; exchange && i < exchange->bindings_count; i++)
        if (exchange->bindings[i]->to_exchange == o->to_exchange)
            visit(ctx, exchange->bindings[i]);
    mr_info_free(list);
    return !d->error.code;
}

static void take_hash(void *request, const mr_binding *b) {
    struct exchange_request *x = request;
    if (arguments_equal(declared_arguments(&b->declared), x->record.arguments))
        binding_hash(b, x->hash);
}

/* If the cluster has not recorded the arguments, the hash of the routing stays. */
bool binding_find_hash(struct declarer *d, struct exchange_request *x) {
    return !x->matched.size || bindings_visit(d, x, take_hash, x);
}

struct named {
    const char *hash;
    binding_visit *visit;
    void *ctx;
    bool by_routing, found;
};

static void visit_if_named(void *named, const mr_binding *b) {
    struct named *n = named;
    char hash[BINDING_HASH_BYTES];
    if (n->by_routing)
        hash_of_listed(b, hash);
    else
        binding_hash(b, hash);
    if (n->found || strcmp(hash, n->hash) != 0)
        return;
    n->found = true;
    n->visit(n->ctx, b);
}

bool binding_visit_hashed(struct declarer *d, struct exchange_request *x, const char *hash,
                          binding_visit *visit, void *ctx) {
    struct named n = {hash, visit, ctx};
    if (!bindings_visit(d, x, visit_if_named, &n))
        return false;
    n.by_routing = true;
    return n.found || bindings_visit(d, x, visit_if_named, &n);
}

struct removal {
    struct declarer *declarer;
    mr_binding_options binding;
    bool found;
};

static void remove_named(void *ctx, const mr_binding *b) {
    struct removal *r = ctx;
    r->found = true;
    r->binding.declared = b->declared;
    r->binding.headers = b->headers;
    r->binding.headers_count = b->headers_count;
    r->binding.match_any = b->match_any;
    if (mr_binding_remove(r->declarer->client, &r->binding, MR_TIMEOUT_DEFAULT, &r->declarer->error) ==
        MR_ENOTFOUND)
        r->declarer->error.code = MR_OK;
}

bool delete_hashed_binding(struct declarer *d, struct exchange_request *x, const char *hash, bool *found) {
    struct removal r = {d, options_of(x)};
    bool done = may_change(d, x) && binding_visit_hashed(d, x, hash, remove_named, &r);
    if (found)
        *found = r.found;
    return done;
}
