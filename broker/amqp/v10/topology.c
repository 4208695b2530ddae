// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/topology.h"

#include <stdio.h>
#include <string.h>

#include "amqp/arguments.h"
#include "amqp/v10/terminus.h"
#include "client/lib/admin/admin.h"

enum { BODY_BYTES_MAX = 65536 };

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

static bool owns(struct declarer *d, const struct queue_mailbox *q) {
    return ((struct topology_request *)d)->owns;
}

static bool describe_queue(struct topology_request *r) {
    const mr_mailbox_info *m = queue_show(&r->by, &r->q.queue, MR_TIMEOUT_DEFAULT);
    struct encoder arguments = {0};
    if (!m)
        return false;
    struct queue_counts counts = queue_counts_of(m, &r->q.queue);
    size_t map = amqp_begin(&r->result, AMQP_MAP32);
    amqp_write_string(field(r, "name"), r->q.queue.name);
    amqp_write_string(field(r, "vhost"), r->vhost);
    amqp_write_string(field(r, "type"),
                      queue_type_name(internal_is_stream(m->declared), m->settings->quorum));
    amqp_write_bool(field(r, "durable"), m->settings->durability == MR_SYNCED);
    amqp_write_bool(field(r, "auto_delete"), m->settings->auto_delete);
    amqp_write_bool(field(r, "exclusive"), m->settings->owner[0]);
    amqp_write_wide(field(r, "message_count"), AMQP_ULONG, counts.messages);
    amqp_write_uint(field(r, "consumer_count"), counts.consumers);
    amqp_write_string(field(r, "leader"), m->partitions[0]->leader);
    amqp_write_strings(field(r, "replicas"), m->partitions[0]->replicas, m->partitions[0]->replicas_count);
    amqp_write_arguments(field(r, "arguments"), arguments_shown(m->declared, &arguments));
    encoder_free(&arguments);
    amqp_end(&r->result, map, 2 * 11);
    mr_info_free(m);
    r->status = r->q.created ? 201 : 200;
    return true;
}

/* A responder asks whether its caller still waits. It has no right to see more. */
static bool describe_reply_queue(struct topology_request *r) {
    char name[sizeof QUEUE_REPLY_ALIAS + ROUTE_NAME_BYTES];
    snprintf(name, sizeof name, QUEUE_REPLY_ALIAS "%s", r->q.queue.name + strlen(QUEUE_REPLY_TO));
    size_t map = amqp_begin(&r->result, AMQP_MAP32);
    amqp_write_string(field(r, "name"), name);
    amqp_write_string(field(r, "vhost"), r->vhost);
    amqp_write_string(field(r, "type"), "classic");
    amqp_write_bool(field(r, "durable"), false);
    amqp_write_bool(field(r, "auto_delete"), true);
    amqp_write_bool(field(r, "exclusive"), true);
    amqp_write_wide(field(r, "message_count"), AMQP_ULONG, 0);
    amqp_write_uint(field(r, "consumer_count"), 1);
    amqp_end(&r->result, amqp_begin(field(r, "arguments"), AMQP_MAP32), 0);
    amqp_end(&r->result, map, 2 * 9);
    r->status = 200;
    return true;
}

static bool get_queue(struct topology_request *r) {
    r->q.passive = true;
    if (route_reply_queue(r->q.queue.name))
        return declare_queue(&r->by, &r->q) && describe_reply_queue(r);
    return declare_queue(&r->by, &r->q) && describe_queue(r);
}

static bool put_queue(struct topology_request *r) {
    amqp_queue_declare_t m = {.durable = flag(r, "durable", true),
                              .exclusive = flag(r, "exclusive", false),
                              .auto_delete = flag(r, "auto_delete", false),
                              .arguments = r->arguments};
    return queue_read(&r->by, &m, &r->pool, &r->q) && declare_queue(&r->by, &r->q) && describe_queue(r);
}

static bool report_count(struct topology_request *r) {
    size_t map = amqp_begin(&r->result, AMQP_MAP32);
    amqp_write_wide(field(r, "message_count"), AMQP_ULONG, r->q.counts.messages);
    amqp_end(&r->result, map, 2);
    r->status = 200;
    return true;
}

static bool remove_messages(struct topology_request *r) {
    return purge_queue(&r->by, &r->q) && report_count(r);
}

static bool remove_queue(struct topology_request *r) {
    return delete_queue(&r->by, &r->q) && report_count(r);
}

/* ---- exchanges and bindings ---- */

static bool read_exchange(struct topology_request *r) {
    amqp_exchange_declare_t m = {.type = bytes_text("direct"),
                                 .durable = flag(r, "durable", true),
                                 .auto_delete = flag(r, "auto_delete", false),
                                 .internal = flag(r, "internal", false),
                                 .arguments = r->arguments};
    struct amqp_value type;
    if (amqp_find(&r->body, "type", &type))
        m.type = (amqp_bytes_t){type.size, (void *)type.data};
    return exchange_read(&r->by, &m, &r->pool, &r->x);
}

static bool put_exchange(struct topology_request *r) {
    return !r->by.error.code && declare_exchange(&r->by, &r->x);
}

static bool remove_exchange(struct topology_request *r) {
    return delete_exchange(&r->by, &r->x);
}

static bool prepare_binding(struct topology_request *r) {
    struct exchange_request *x = &r->x;
    x->queue = r->q.queue;
    x->to_exchange = !x->queue.name[0];
    if (!x->exchange.declared[0] || x->to_exchange == !x->other.declared[0])
        return declare_fail(&r->by, AMQP_PRECONDITION_FAILED, "a binding needs a source and one destination");
    return binding_read(&r->by, &r->arguments, &r->pool, x);
}

static bool add_binding(struct topology_request *r) {
    return prepare_binding(r) && declare_binding(&r->by, &r->x);
}

static bool remove_binding(struct topology_request *r) {
    return prepare_binding(r) && delete_hashed_binding(&r->by, &r->x, r->headers_hash, NULL);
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

static void describe_binding(void *request, const mr_binding *b) {
    struct topology_request *r = request;
    const struct exchange_request *x = &r->x;
    const char *target = x->to_exchange ? x->other.declared : x->queue.name;
    struct encoder location = {0};
    char hash[BINDING_HASH_BYTES];
    append_escaped(&location, "/bindings/src=", x->exchange.declared);
    append_escaped(&location, x->to_exchange ? ";dste=" : ";dstq=", target);
    append_escaped(&location, ";key=", x->key);
    append_escaped(&location, ";args=", binding_hash(b, hash));
    r->listed++;
    size_t map = amqp_begin(&r->result, AMQP_MAP32);
    amqp_write_bytes(field(r, "location"), AMQP_STRING8, location.data, location.size);
    amqp_write_string(field(r, "source"), x->exchange.declared);
    amqp_write_string(field(r, x->to_exchange ? "destination_exchange" : "destination_queue"), target);
    amqp_write_string(field(r, "binding_key"), x->key);
    amqp_write_arguments(field(r, "arguments"), declared_arguments(&b->declared));
    amqp_end(&r->result, map, 2 * 5);
    encoder_free(&location);
}

static bool list_bindings(struct topology_request *r) {
    size_t list = amqp_begin(&r->result, AMQP_LIST32);
    bool done = prepare_binding(r) && bindings_visit(&r->by, &r->x, describe_binding, r);
    amqp_end(&r->result, list, r->listed);
    r->status = 200;
    return done;
}

/* ---- requests ---- */

static bool read_body(struct topology_request *r, amqp_bytes_t body) {
    const uint8_t *copy = (const uint8_t *)pool_text(&r->pool, body);
    struct amqp_value map;
    if (body.len && !amqp_read(&(struct amqp_cursor){copy, copy + body.len}, &r->body))
        return false;
    return !amqp_find(&r->body, "arguments", &map) || amqp_read_arguments(&map, &r->pool, &r->arguments);
}

/* From the body, or from `parameters`: "src=X;dstq=Q;key=K;args=", in a query with '&'. */
static bool read_binding(struct topology_request *r, char *parameters) {
    const struct {
        const char *parameter, *field;
        char *out;
    } parts[] = {{"src=", "source", r->x.exchange.declared},
                 {"dstq=", "destination_queue", r->q.queue.name},
                 {"dste=", "destination_exchange", r->x.other.declared},
                 {"key=", "binding_key", r->x.key},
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
        bool (*run)(struct topology_request *r);
    } routes[] = {{"GET", "/queues/", r->q.queue.name, "", get_queue},
                  {"PUT", "/queues/", r->q.queue.name, "", put_queue},
                  {"DELETE", "/queues/", r->q.queue.name, "", remove_queue},
                  {"DELETE", "/queues/", r->q.queue.name, "/messages", remove_messages},
                  {"PUT", "/exchanges/", r->x.exchange.declared, "", put_exchange},
                  {"DELETE", "/exchanges/", r->x.exchange.declared, "", remove_exchange},
                  {"POST", "/bindings", .run = add_binding},
                  {"GET", "/bindings", .run = list_bindings},
                  {"DELETE", "/bindings", .run = remove_binding}};
    *r = (struct topology_request){.by = {.vhost = r->vhost, .prefix = r->prefix, .owns = owns},
                                   .status = 204};
    init_amqp_pool(&r->pool, 4096);
    snprintf(r->vhost, sizeof r->vhost, "%s", vhost);
    route_prefix(r->vhost, r->prefix);
    bool has_nul = path.len && memchr(path.bytes, 0, path.len);
    bool valid = body.len <= BODY_BYTES_MAX && read_body(r, body);
    for (size_t i = 0; i < sizeof routes / sizeof *routes && valid; i++) {
        if (has_nul || !bytes_equal(method, routes[i].method) || !bytes_start_with(path, routes[i].before))
            continue;
        char *rest = pool_text(&r->pool, path) + strlen(routes[i].before);
        size_t size = strcspn(rest, "/");
        if (routes[i].name ? size && strcmp(rest + size, routes[i].after) == 0 &&
                                 terminus_decode(rest, size, routes[i].name)
                           : read_binding(r, rest))
            r->run = routes[i].run;
    }
    if (bytes_equal(path, "/auth/tokens"))
        declare_fail(&r->by, AMQP_NOT_IMPLEMENTED, "OAuth tokens are not supported: log in with a password");
    else if (!r->run)
        declare_fail(&r->by, AMQP_NOT_IMPLEMENTED, "%.10s %.100s: %s", pool_text(&r->pool, method),
                     pool_text(&r->pool, path),
                     valid ? "not supported, or a name is empty or longer than 255 bytes"
                           : "the body is malformed, or larger than 64 KiB");
}

static int status_of(const struct declarer *d) {
    const mr_error *error = &d->error;
    if (d->code == AMQP_NOT_FOUND || d->code == AMQP_ACCESS_REFUSED) /* HTTP has the same numbers */
        return d->code;
    switch (d->inequivalent ? MR_EEXISTS : error->code) {
    case MR_ENOTFOUND:
        return 404;
    case MR_EDENIED:
    case MR_ELOGIN:
    case MR_ELIMIT:
        return 403;
    case MR_EEXISTS:
        return 409;
    default:
        return error->advice == MR_FATAL ? 400 : 503;
    }
}

bool topology_prepare(struct topology_request *r) {
    bool is_done = r->run == put_exchange && read_exchange(r) && exchange_is_repeated(&r->by, &r->x);
    if (is_done)
        amqp_write_null(&r->result);
    return is_done;
}

void topology_run(struct topology_request *r) {
    if (!r->run || !r->run(r)) {
        r->status = status_of(&r->by);
        r->result.size = 0;
        char address[ROUTE_ADDRESS_BYTES], text[sizeof r->by.error.text + ROUTE_NAME_BYTES];
        route_address(r->prefix, r->q.queue.name, address);
        terminus_show_names(r->prefix, address, r->by.error.text, text, sizeof text);
        amqp_write_string(&r->result, r->by.code ? r->by.error.text : text);
    } else if (!r->result.size) {
        amqp_write_null(&r->result);
    }
}

void topology_free(struct topology_request *r) {
    empty_amqp_pool(&r->pool);
    encoder_free(&r->result);
}
