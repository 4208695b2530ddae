// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/topology.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "amqp/arguments.h"
#include "base/crc.h"
#include "base/log.h"
#include "base/utf8.h"
#include "client/lib/proxy.h"

enum { WAIT = MR_TIMEOUT_DEFAULT, BODY_BYTES_MAX = 65536, HASH_BYTES = 9, DECLARE_TRIES = 3 };
enum { RESOLVE_MS = 30000 }; /* outlasts an exclusive queue whose owner is lost */

__attribute__((format(printf, 3, 4))) static int refuse(struct topology_request *r, int code,
                                                        const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(r->error.text, sizeof r->error.text, format, args);
    va_end(args);
    return r->error.code = code;
}

static int refuse_argument(struct topology_request *r, struct wrong_argument wrong) {
    return refuse(r, MR_EINVALID, "invalid argument '%s', expected %s", wrong.name, wrong.expected);
}

static bool flag(const struct topology_request *r, const char *name, bool missing) {
    struct amqp_value v;
    return amqp_find(&r->body, name, &v) ? amqp_is_true(&v) : missing;
}

/* Write a key of a map; the caller writes its value to the result. */
static struct encoder *field(struct topology_request *r, const char *key) {
    amqp_write_string(&r->result, key);
    return &r->result;
}

/* ---- queues ---- */

struct found_queue {
    char mailbox[NAME_BYTES_MAX + 1];
    bool subscription; /* the name stands for one */
    mr_settings settings;
};

/* With MR_ENOTFOUND, out->mailbox is the name for a new one. */
static int find_queue(struct topology_request *r, struct found_queue *out) {
    char address[ROUTE_ADDRESS_BYTES];
    const mr_resolved *resolved;
    *out = (struct found_queue){0};
    route_address(r->prefix, r->queue, address);
    if (mr_mailbox_resolve(r->client, address, RESOLVE_MS, &resolved, &r->error) != MR_OK)
        return r->error.code;
    name_copy(out->mailbox, resolved->mailbox);
    out->subscription = resolved->subscription[0];
    if (resolved->settings)
        out->settings = *resolved->settings;
    else
        refuse(r, MR_ENOTFOUND, "no queue '%s' in vhost '%s'", r->queue, r->vhost);
    mr_info_free(resolved);
    if (out->subscription)
        return refuse(r, MR_EINVALID, "'%s' is a subscription, not a queue", r->queue);
    if (out->settings.owner[0] && !r->owns) {
        log_event(LOG_WARN, EVENT_DENIED, r->user, "user '%s' may not use the exclusive queue '%s'", r->user,
                  out->mailbox);
        refuse(r, MR_EINUSE, "cannot obtain exclusive access to locked queue '%s'", r->queue);
    }
    return r->error.code;
}

static uint64_t count_ready(const mr_mailbox_info *m, uint32_t *consumers) {
    uint64_t ready = 0;
    for (size_t i = 0; i < m->partitions_count; i++)
        for (size_t k = 0; k < m->partitions[i]->subscriptions_count; k++) {
            const mr_subscription_state *s = m->partitions[i]->subscriptions[k];
            if (strcmp(s->name, "default") == 0) {
                ready += s->ready;
                *consumers = (uint32_t)s->consumers_count;
            }
        }
    return ready;
}

/* Arguments are not stored, so they are those of the request. */
static int describe_queue(struct topology_request *r, const char *mailbox, int status) {
    const mr_mailbox_info *m;
    struct amqp_value arguments;
    uint32_t consumers = 0;
    if (mr_mailbox_show(r->client, mailbox, WAIT, &m, &r->error) != MR_OK)
        return r->error.code;
    size_t map = amqp_begin(&r->result, AMQP_MAP32);
    amqp_write_string(field(r, "name"), r->queue);
    amqp_write_string(field(r, "vhost"), r->vhost);
    amqp_write_string(field(r, "type"), m->settings->quorum ? "quorum" : "classic");
    amqp_write_bool(field(r, "durable"), m->settings->durability == MR_SYNCED);
    amqp_write_bool(field(r, "auto_delete"), m->settings->auto_delete);
    amqp_write_bool(field(r, "exclusive"), m->settings->owner[0]);
    amqp_write_wide(field(r, "message_count"), AMQP_ULONG, count_ready(m, &consumers));
    amqp_write_uint(field(r, "consumer_count"), consumers);
    amqp_write_string(field(r, "leader"), m->partitions[0]->leader);
    amqp_write_strings(field(r, "replicas"), m->partitions[0]->replicas, m->partitions[0]->replicas_count);
    size_t inner = amqp_begin(field(r, "arguments"), AMQP_MAP32);
    bool given = amqp_find(&r->body, "arguments", &arguments);
    if (given)
        encode_raw(&r->result, arguments.data, arguments.size);
    amqp_end(&r->result, inner, given ? arguments.count : 0);
    amqp_end(&r->result, map, 2 * 11);
    mr_info_free(m);
    r->status = status;
    return MR_OK;
}

static int show_queue(struct topology_request *r) {
    struct found_queue q;
    return find_queue(r, &q) == MR_OK ? describe_queue(r, q.mailbox, 200) : r->error.code;
}

static int declare_again(struct topology_request *r, const struct found_queue *q, const mr_settings *declared,
                         bool exclusive) {
    const char *differs = arguments_mismatch(declared, &q->settings);
    if (exclusive && !q->settings.owner[0])
        return refuse(r, MR_EINUSE, "cannot obtain exclusive access to queue '%s': it is shared", r->queue);
    if (declared->durability == MR_SYNCED && q->settings.durability == MR_NONE)
        return refuse(r, MR_EEXISTS, "inequivalent arg 'durable' for queue '%s': it has durability none",
                      r->queue);
    if (differs)
        log_event(LOG_WARN, EVENT_DECLARE_MISMATCH, q->mailbox,
                  "queue '%s' was declared with another '%s'; it keeps its settings", r->queue, differs);
    return describe_queue(r, q->mailbox, 200);
}

static int declare_queue(struct topology_request *r) {
    amqp_queue_declare_t m = {.durable = flag(r, "durable", true),
                              .exclusive = flag(r, "exclusive", false),
                              .auto_delete = flag(r, "auto_delete", false),
                              .arguments = r->arguments};
    struct found_queue q;
    mr_settings s;
    struct wrong_argument wrong = arguments_read(&m, r->prefix, &s);
    if (wrong.name)
        return refuse_argument(r, wrong);
    if (strncmp(r->queue, "amq.", 4) == 0)
        return refuse(r, MR_EDENIED, "queue '%s' has the reserved prefix 'amq.'", r->queue);
    snprintf(s.declared_name, sizeof s.declared_name, "%s", r->queue);
    int code = MR_EEXISTS; /* another client was faster */
    for (int i = 0; i < DECLARE_TRIES && code == MR_EEXISTS; i++) {
        code = find_queue(r, &q);
        if (code == MR_OK)
            return declare_again(r, &q, &s, m.exclusive);
        if (code == MR_ENOTFOUND)
            code = m.exclusive ? mr_temporary_open(r->client, q.mailbox, &s, WAIT, &r->created, &r->error)
                               : mr_mailbox_create(r->client, q.mailbox, &s, WAIT, &r->error);
    }
    return code == MR_OK ? describe_queue(r, q.mailbox, 201) : code;
}

static int report_count(struct topology_request *r, uint64_t messages) {
    size_t map = amqp_begin(&r->result, AMQP_MAP32);
    amqp_write_wide(field(r, "message_count"), AMQP_ULONG, messages);
    amqp_end(&r->result, map, 2);
    r->status = 200;
    return MR_OK;
}

static int purge_queue(struct topology_request *r) {
    struct found_queue q;
    uint64_t purged;
    if (find_queue(r, &q) != MR_OK ||
        mr_mailbox_purge_ready(r->client, q.mailbox, WAIT, &purged, &r->error) != MR_OK)
        return r->error.code;
    return report_count(r, purged);
}

static int delete_queue(struct topology_request *r) {
    struct found_queue q;
    const mr_mailbox_info *m;
    uint64_t ready = 0;
    uint32_t consumers;
    if (find_queue(r, &q) == MR_OK && mr_mailbox_show(r->client, q.mailbox, WAIT, &m, &r->error) == MR_OK) {
        ready = count_ready(m, &consumers);
        mr_info_free(m);
        mr_mailbox_delete(r->client, q.mailbox, WAIT, &r->error);
    }
    r->deleted = r->error.code == MR_OK || r->error.code == MR_ENOTFOUND;
    return r->deleted ? report_count(r, ready) : r->error.code;
}

/* ---- exchanges ---- */

static const char *exchange_name(struct topology_request *r, const char *declared) {
    char *name = pool_alloc(&r->pool, NAME_BYTES_MAX + 1);
    route_exchange_name(r->prefix, declared, name);
    return name;
}

static int declare_exchange(struct topology_request *r) {
    amqp_exchange_declare_t m = {.type = bytes_text("direct"),
                                 .passive = strncmp(r->exchange, "amq.", 4) == 0,
                                 .auto_delete = flag(r, "auto_delete", false),
                                 .internal = flag(r, "internal", false),
                                 .arguments = r->arguments};
    struct amqp_value type;
    mr_exchange_options o;
    if (amqp_find(&r->body, "type", &type))
        m.type = (amqp_bytes_t){type.size, (void *)type.data};
    struct wrong_argument wrong = arguments_exchange(&m, r->prefix, &r->pool, &o);
    o.name = exchange_name(r, r->exchange);
    int code = wrong.name ? refuse_argument(r, wrong) : mr_exchange_declare(r->client, &o, WAIT, &r->error);
    if (code == MR_ENOTFOUND && m.passive)
        return refuse(r, MR_EDENIED, "exchange '%s' has the reserved prefix 'amq.'", r->exchange);
    return code;
}

static int delete_exchange(struct topology_request *r) {
    if (strncmp(r->exchange, "amq.", 4) == 0)
        return refuse(r, MR_EDENIED, "exchange '%s' has the reserved prefix 'amq.'", r->exchange);
    int code = mr_exchange_delete(r->client, exchange_name(r, r->exchange), WAIT, &r->error);
    return code == MR_ENOTFOUND ? MR_OK : code;
}

/* ---- bindings ---- */

/* Without headers. */
static int binding_of(struct topology_request *r, mr_binding_options *out) {
    struct found_queue q;
    *out = (mr_binding_options){.struct_size = sizeof *out,
                                .exchange = exchange_name(r, r->exchange),
                                .target = exchange_name(r, r->target_exchange),
                                .to_exchange = !r->queue[0],
                                .key = r->key};
    if (!r->exchange[0] || !r->queue[0] == !r->target_exchange[0])
        return refuse(r, MR_EINVALID, "a binding needs a source and one destination");
    if (r->queue[0] && find_queue(r, &q) == MR_OK)
        out->target = pool_text(&r->pool, bytes_text(q.mailbox));
    return r->error.code;
}

static int add_binding(struct topology_request *r) {
    mr_binding_options o;
    if (binding_of(r, &o) != MR_OK)
        return r->error.code;
    struct wrong_argument wrong = arguments_binding(&r->arguments, &r->pool, &o);
    return wrong.name ? refuse_argument(r, wrong) : mr_binding_add(r->client, &o, WAIT, &r->error);
}

/* Tells bindings with the same ends and key apart; "" without headers. */
static const char *hash_of(const mr_binding *b, char out[HASH_BYTES]) {
    struct encoder e = {0};
    encode_u8(&e, (uint8_t)b->match_any);
    for (size_t i = 0; i < b->headers_count; i++) {
        encode_string(&e, b->headers[i].name);
        if (b->headers[i].value)
            amqp_write_bytes(&e, AMQP_BINARY8, b->headers[i].value, b->headers[i].value_size);
    }
    snprintf(out, HASH_BYTES, "%08" PRIx32, crc32c(0, e.data, e.size));
    encoder_free(&e);
    return b->headers_count ? out : "";
}

typedef void binding_visit(struct topology_request *r, const mr_binding *b, mr_binding_options *o);

/* Visits the bindings with the request's ends and key; returns their number. */
static uint32_t each_binding(struct topology_request *r, binding_visit *visit) {
    const mr_exchange_list *all = NULL;
    mr_binding_options o;
    uint32_t count = 0;
    if (binding_of(r, &o) == MR_OK)
        mr_binding_find(r->client, &o, WAIT, &all, &r->error);
    for (size_t i = 0; all && i < all->count; i++) {
        const mr_exchange *x = all->exchanges[i];
        for (size_t k = 0; k < x->bindings_count && strcmp(x->name, o.exchange) == 0; k++) {
            const mr_binding *b = x->bindings[k];
            if (b->to_exchange == o.to_exchange && strcmp(b->mailbox, o.target) == 0 &&
                strcmp(b->key, o.key) == 0) {
                visit(r, b, &o);
                count++;
            }
        }
    }
    mr_info_free(all);
    if (r->error.code == MR_ENOTFOUND)
        r->error.code = MR_OK;
    return count;
}

static void remove_if_named(struct topology_request *r, const mr_binding *b, mr_binding_options *o) {
    char hash[HASH_BYTES];
    o->headers = b->headers;
    o->headers_count = b->headers_count;
    o->match_any = b->match_any;
    if (strcmp(hash_of(b, hash), r->headers_hash) == 0)
        mr_binding_remove(r->client, o, WAIT, &r->error);
}

static int remove_binding(struct topology_request *r) {
    each_binding(r, remove_if_named);
    return r->error.code;
}

static void append_escaped(struct encoder *e, const char *lead, const char *text) {
    char escape[4];
    encode_raw(e, lead, strlen(lead));
    for (; *text; text++) {
        bool plain = name_valid((char[]){*text, 0});
        encode_raw(e, escape,
                   (size_t)snprintf(escape, sizeof escape, plain ? "%c" : "%%%02X", (uint8_t)*text));
    }
}

static void describe_binding(struct topology_request *r, const mr_binding *b, mr_binding_options *o) {
    const char *target = o->to_exchange ? r->target_exchange : r->queue;
    struct encoder location = {0};
    char hash[HASH_BYTES];
    append_escaped(&location, "/bindings/src=", r->exchange);
    append_escaped(&location, o->to_exchange ? ";dste=" : ";dstq=", target);
    append_escaped(&location, ";key=", r->key);
    append_escaped(&location, ";args=", hash_of(b, hash));
    size_t map = amqp_begin(&r->result, AMQP_MAP32);
    amqp_write_bytes(field(r, "location"), AMQP_STRING8, location.data, location.size);
    amqp_write_string(field(r, "source"), r->exchange);
    amqp_write_string(field(r, o->to_exchange ? "destination_exchange" : "destination_queue"), target);
    amqp_write_string(field(r, "binding_key"), r->key);
    size_t inner = amqp_begin(field(r, "arguments"), AMQP_MAP32);
    for (size_t i = 0; i < b->headers_count; i++) {
        const mr_header *h = &b->headers[i];
        if (h->value)
            amqp_write_bytes(field(r, h->name), AMQP_STRING8, h->value, utf8_part(h->value, h->value_size));
        else
            amqp_write_null(field(r, h->name));
    }
    if (b->headers_count)
        amqp_write_string(field(r, "x-match"), b->match_any ? "any" : "all");
    amqp_end(&r->result, inner, b->headers_count ? 2 * (uint32_t)b->headers_count + 2 : 0);
    amqp_end(&r->result, map, 2 * 5);
    encoder_free(&location);
}

static int list_bindings(struct topology_request *r) {
    size_t list = amqp_begin(&r->result, AMQP_LIST32);
    amqp_end(&r->result, list, each_binding(r, describe_binding));
    r->status = 200;
    return r->error.code;
}

/* ---- requests ---- */

static amqp_field_value_t field_of(struct topology_request *r, const struct amqp_value *v) {
    char text[AMQP_TEXT_BYTES] = "";
    int64_t n;
    amqp_text(v, text);
    if (amqp_is_text(v))
        return field_of_text((amqp_bytes_t){v->size, (void *)v->data});
    if (!strchr(text, '.') && amqp_integer(v, &n))
        return field_of_integer(n);
    if (text[0])
        return field_of_text(bytes_text(pool_text(&r->pool, bytes_text(text))));
    return (amqp_field_value_t){.kind = v->code == AMQP_NULL ? AMQP_FIELD_KIND_VOID : AMQP_FIELD_KIND_ARRAY};
}

static bool read_body(struct topology_request *r, amqp_bytes_t body) {
    const uint8_t *copy = (const uint8_t *)pool_text(&r->pool, body);
    struct amqp_value map, key, v;
    if (body.len && !amqp_read(&(struct amqp_cursor){copy, copy + body.len}, &r->body))
        return false;
    if (!amqp_find(&r->body, "arguments", &map))
        return true;
    struct amqp_cursor c = amqp_elements(&map);
    table_reserve(&r->arguments, &r->pool, map.count / 2);
    for (uint32_t i = 0; i < map.count / 2; i++) {
        if (!amqp_read(&c, &key) || !amqp_is_text(&key) || !amqp_read(&c, &v))
            return false;
        r->arguments.entries[r->arguments.num_entries++] =
            (amqp_table_entry_t){{key.size, (void *)key.data}, field_of(r, &v)};
    }
    return amqp_kind(&map) == AMQP_MAP8;
}

/* From the body, or from `parameters`: "src=X;dstq=Q;key=K;args=", in a query with '&'. */
static bool read_binding(struct topology_request *r, char *parameters) {
    const struct {
        const char *parameter, *field;
        char *out;
    } parts[] = {{"src=", "source", r->exchange},
                 {"dstq=", "destination_queue", r->queue},
                 {"dste=", "destination_exchange", r->target_exchange},
                 {"key=", "binding_key", r->key},
                 {"args=", "", r->headers_hash}};
    struct amqp_value v;
    bool valid = true;
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        if (amqp_find(&r->body, parts[i].field, &v))
            valid &= bytes_copy((amqp_bytes_t){v.size, (void *)v.data}, parts[i].out, ROUTE_NAME_BYTES);
    for (char *at = parameters; *parameters == '?' && (at = strchr(at, '+'));)
        *at = ' ';
    for (const char *one; (one = strsep(&parameters, "/?;&"));)
        for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
            size_t lead = strlen(parts[i].parameter);
            if (strncmp(one, parts[i].parameter, lead) == 0)
                valid &= terminus_decode(one + lead, strlen(one + lead), parts[i].out);
        }
    return valid;
}

void topology_read(struct topology_request *r, const char *vhost, amqp_bytes_t method, amqp_bytes_t path,
                   amqp_bytes_t body) {
    const struct {
        const char *method, *before;
        char *name; /* NULL: a binding follows */
        const char *after;
        int (*run)(struct topology_request *r);
    } routes[] = {{"GET", "/queues/", r->queue, "", show_queue},
                  {"PUT", "/queues/", r->queue, "", declare_queue},
                  {"DELETE", "/queues/", r->queue, "", delete_queue},
                  {"DELETE", "/queues/", r->queue, "/messages", purge_queue},
                  {"PUT", "/exchanges/", r->exchange, "", declare_exchange},
                  {"DELETE", "/exchanges/", r->exchange, "", delete_exchange},
                  {"POST", "/bindings", .run = add_binding},
                  {"GET", "/bindings", .run = list_bindings},
                  {"DELETE", "/bindings", .run = remove_binding}};
    *r = (struct topology_request){.status = 204};
    init_amqp_pool(&r->pool, 4096);
    snprintf(r->vhost, sizeof r->vhost, "%s", vhost);
    route_prefix(r->vhost, r->prefix);
    bool valid = body.len <= BODY_BYTES_MAX && read_body(r, body);
    for (size_t i = 0; i < sizeof routes / sizeof *routes && valid; i++) {
        if (!bytes_equal(method, routes[i].method) || !bytes_start_with(path, routes[i].before))
            continue;
        char *rest = pool_text(&r->pool, path) + strlen(routes[i].before);
        size_t size = strcspn(rest, "/");
        if (routes[i].name ? size && strcmp(rest + size, routes[i].after) == 0 &&
                                 terminus_decode(rest, size, routes[i].name)
                           : read_binding(r, rest))
            r->run = routes[i].run;
    }
    if (!r->run)
        refuse(r, MR_EINVALID, "%.10s %.100s: %s", pool_text(&r->pool, method), pool_text(&r->pool, path),
               valid ? "not supported, or a name is empty or longer than 255 bytes"
                     : "the body is malformed, or larger than 64 KiB");
}

static int status_of(const mr_error *error) {
    switch (error->code) {
    case MR_ENOTFOUND:
        return 404;
    case MR_EDENIED:
    case MR_ELOGIN:
        return 403;
    case MR_EEXISTS:
        return 409;
    case MR_EINUSE:
        return 400;
    default:
        return error->advice == MR_FATAL ? 400 : 503;
    }
}

void topology_run(struct topology_request *r) {
    if (!r->run || r->run(r) != MR_OK) {
        r->status = status_of(&r->error);
        r->result.size = 0;
        amqp_write_string(&r->result, r->error.text);
    } else if (!r->result.size) {
        amqp_write_null(&r->result);
    }
}

void topology_free(struct topology_request *r) {
    empty_amqp_pool(&r->pool);
    encoder_free(&r->result);
}
