// SPDX-License-Identifier: Apache-2.0
/* Exchanges. Like the table of users, theirs is always sent as a whole (model/exchanges.h). */
#include <string.h>

#include "client/lib/admin/admin_private.h"
#include "client/lib/publish/publish.h"
#include "model/exchange_arguments.h"
#include "model/queue_names.h"

static struct as_declared declared_from_public(const mr_as_declared *d) {
    return d->recorded ? (struct as_declared){true, d->transient, d->name, declared_arguments(d)}
                       : (struct as_declared){0};
}

static mr_as_declared declared_to_public(const struct as_declared *d) {
    return (mr_as_declared){d->recorded, d->transient, d->name, d->arguments.data, d->arguments.size};
}

static const char *bytes_text(struct info *info, const char *data, size_t size) {
    return data ? memcpy(info_piece(info, size + 1), data, size) : NULL;
}

/* Frees `implied`. */
static mr_as_declared show_declared(struct info *info, struct as_declared d, struct encoder *implied) {
    arguments_sort(implied);
    if (!d.recorded)
        d.arguments = arguments_in(implied);
    mr_as_declared out = declared_to_public(&d);
    out.implied = arguments_equal(d.arguments, arguments_in(implied));
    out.arguments = d.arguments.size ? bytes_text(info, out.arguments, out.arguments_size) : NULL;
    encoder_free(implied);
    return out;
}

static mr_as_declared show_exchange_declared(struct info *info, const struct exchange *e) {
    struct as_declared d = e->declared;
    struct encoder implied = {0};
    char name[ROUTE_NAME_BYTES];
    route_exchange_declared(e->name, name);
    d.name = info_text(info, d.name ? d.name : name);
    exchange_arguments_implied(e, &implied);
    return show_declared(info, d, &implied);
}

static mr_binding show_binding(struct info *info, const struct binding *b) {
    struct decoder d = decoder_of(b->headers, b->headers_size), again = d;
    struct route_header h;
    size_t count = 0;
    while (binding_header_next(&d, &h))
        count++;
    mr_header *headers = count ? info_piece(info, count * sizeof *headers) : NULL;
    for (size_t i = 0; i < count && binding_header_next(&again, &h); i++)
        headers[i] = (mr_header){bytes_text(info, h.name, h.name_size), bytes_text(info, h.value, h.value_size),
                                 h.value_size};
    struct encoder implied = {0};
    binding_arguments_implied(b, &implied);
    return (mr_binding){info_text(info, b->key),
                        info_text(info, b->mailbox),
                        b->to_exchange,
                        b->match_any,
                        count,
                        headers,
                        show_declared(info, binding_declared(b), &implied)};
}

struct listed_exchange {
    mr_exchange public; /* first */
    bool by_program;
};

bool internal_exchange_by_program(const mr_exchange *listed) {
    return ((const struct listed_exchange *)listed)->by_program;
}

static void show(struct info *info, const struct exchanges *table) {
    struct listed_exchange **exchanges = info_list(info, table->count, sizeof **exchanges);
    size_t i = 0;
    EXCHANGES_EACH(table, e) {
        mr_binding **bindings = info_list(info, e->count, sizeof **bindings), **next = bindings;
        BINDINGS_EACH(e, b) {
            **next++ = show_binding(info, b);
        }
        exchanges[i]->by_program = e->declared.by_program;
        exchanges[i]->public =
            (mr_exchange){.name = info_text(info, e->name),
                          .type = (int)e->type,
                          .auto_delete = e->auto_delete,
                          .bindings_count = e->count,
                          .bindings = (const mr_binding *const *)bindings,
                          .alternate = info_text(info, exchange_own_alternate(e)),
                          .policy_alternate = info_text(info, e->alternate_by_policy ? e->alternate : ""),
                          .internal = e->internal,
                          .delayed = e->delayed,
                          .declared = show_exchange_declared(info, e)};
        i++;
    }
    mr_exchange_list *out = info_public(info);
    *out = (mr_exchange_list){table->version, table->count, (const mr_exchange *const *)exchanges,
                              .records = 1};
}

/* *is_new stays false if the request names the current version. */
static int table_read(mr_client *c, Mr__ExchangeList *what, int64_t timeout_ms, struct exchanges *table,
                      bool *is_new, mr_error *error) {
    Mr__Response *response = NULL;
    struct encoder joined = {0};
    int code = call_run(c, MR__REQUEST__WHAT_EXCHANGE_LIST, what, timeout_ms, &response, error);
    if (code != MR_OK)
        return code;
    bool matches = response->what_case == MR__RESPONSE__WHAT_EXCHANGES;
    for (size_t i = 0; i < response->n_exchanges_start; i++)
        encode_raw(&joined, response->exchanges_start[i].data, response->exchanges_start[i].len);
    if (matches)
        encode_raw(&joined, response->exchanges.data, response->exchanges.len);
    struct decoder d = decoder_of(joined.data, joined.size);
    if (!matches)
        code = error_set(error, MR_EPROTOCOL, "the response does not match the request");
    else if (d.size && !exchanges_decode(&d, table))
        code = error_set(error, MR_EPROTOCOL, "the list of exchanges is malformed");
    else
        *is_new = joined.size > 0;
    encoder_free(&joined);
    mr__response__free_unpacked(response, NULL);
    return code;
}

int internal_exchanges(mr_client *c, const struct exchange_change *only, int64_t timeout_ms,
                       struct exchanges *table, mr_error *error) {
    Mr__ExchangeList what = MR__EXCHANGE_LIST__INIT;
    bool is_new = false;
    exchanges_free(table);
    if (only) {
        if (name_check("exchange", only->exchange, error) != MR_OK)
            return MR_EINVALID;
        what.exchange = (char *)only->exchange;
        what.key = (char *)only->binding.key;
        what.target = (char *)only->binding.mailbox;
    }
    return table_read(c, &what, timeout_ms, table, &is_new, error);
}

int exchanges_refresh(mr_client *c, int64_t timeout_ms, struct exchanges *table, mr_error *error) {
    struct exchanges current = {0};
    bool is_new = false;
    int code = table_read(c, NEW(exchange_list, .version = table->version), timeout_ms, &current, &is_new, error);
    exchanges_free(is_new ? table : &current);
    if (is_new)
        *table = current;
    return code;
}

static int exchanges_list(mr_client *c, Mr__ExchangeList *what, int64_t timeout_ms,
                          const mr_exchange_list **list, mr_error *error) {
    struct exchanges table = {0};
    bool is_new = false;
    error_clear(error);
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    *list = NULL;
    int code = table_read(c, what, timeout_ms, &table, &is_new, error);
    if (is_new) {
        struct info *info = info_new(NULL, sizeof(mr_exchange_list));
        show(info, &table);
        *list = info_public(info);
    }
    exchanges_free(&table);
    return code;
}

int mr_exchanges(mr_client *c, uint64_t version, int64_t timeout_ms, const mr_exchange_list **list,
                 mr_error *error) {
    return exchanges_list(c, NEW(exchange_list, .version = version), timeout_ms, list, error);
}

int mr_binding_find(mr_client *c, const mr_binding_options *options, int64_t timeout_ms,
                    const mr_exchange_list **list, mr_error *error) {
    Mr__ExchangeList what = MR__EXCHANGE_LIST__INIT;
    mr_binding_options o;
    if (list)
        *list = NULL;
    int code = options_copy(&o, sizeof o, options, "options", error);
    if (code == MR_OK)
        code = name_check("exchange", o.exchange, error);
    if (code != MR_OK)
        return code;
    what.exchange = (char *)(uintptr_t)o.exchange;
    what.key = (char *)(uintptr_t)(o.key ? o.key : "");
    what.target = (char *)(uintptr_t)(o.target ? o.target : "");
    return exchanges_list(c, &what, timeout_ms, list, error);
}

/* later: as in call_change. */
static int change(mr_client *c, const struct exchange_change *change, int64_t timeout_ms,
                  struct callback *later, mr_error *error) {
    struct encoder bytes = {0};
    Mr__ExchangeChange what = MR__EXCHANGE_CHANGE__INIT;
    exchange_change_encode(change, &bytes);
    what.exchange = (char *)(uintptr_t)change->exchange;
    what.mailbox = (char *)(uintptr_t)change->binding.mailbox;
    what.change = (ProtobufCBinaryData){bytes.size, bytes.data};
    int code = call_change(c, MR__REQUEST__WHAT_EXCHANGE_CHANGE, &what, timeout_ms, later, error);
    encoder_free(&bytes);
    return code;
}

/* Checks the record of a change, and drops a name that follows from the stored one. */
static int prepare_record(struct exchange_change *what, mr_error *error) {
    struct as_declared *d = &what->declared;
    char name[ROUTE_NAME_BYTES];
    route_exchange_declared(what->exchange, name);
    if (d->name && strcmp(d->name, name) == 0)
        d->name = NULL;
    if (d->name && strlen(d->name) >= sizeof name)
        return error_set(error, MR_EINVALID, "the declared name is longer than %zu bytes", sizeof name - 1);
    bool missing = d->arguments.size && !d->arguments.data;
    if (missing || d->arguments.size > DECLARED_ARGUMENTS_BYTES_MAX || !arguments_valid(d->arguments))
        return error_set(error, MR_EINVALID, "wrong arguments, expected a table of less than 64 KiB");
    return MR_OK;
}

int internal_exchange_change(mr_client *c, const struct exchange_change *given, int64_t timeout_ms,
                             mr_error *error) {
    struct exchange_change what = *given;
    bool of_binding = what.action == EXCHANGE_BIND || what.action == EXCHANGE_UNBIND;
    int code = name_check("exchange", what.exchange, error);
    if (code == MR_OK && what.alternate[0])
        code = name_check("alternate exchange", what.alternate, error);
    if (code == MR_OK && of_binding)
        code = name_check(what.binding.to_exchange ? "exchange" : "mailbox", what.binding.mailbox, error);
    if (code == MR_OK)
        code = prepare_record(&what, error);
    return code == MR_OK ? change(c, &what, timeout_ms, NULL, error) : code;
}

/* A creation or a binding of a program. A call that must not wait leaves the guard to the cluster. */
static int change_guarded(mr_client *c, struct exchange_change *what, int64_t timeout_ms, struct callback *later,
                          mr_error *error) {
    int code = prepare_record(what, error);
    if (code != MR_OK)
        return code;
    if (!later)
        return guarded_exchange_change(c, what, timeout_ms, error);
    what->guarded = exchange_may_be_mistake(what);
    return change(c, what, timeout_ms, later, error);
}

static int declare(mr_client *c, const mr_exchange_options *options, int64_t timeout_ms,
                   struct callback *later, mr_error *error) {
    mr_exchange_options o;
    int code = options_copy(&o, sizeof o, options, "options", error);
    if (code == MR_OK)
        code = name_check("exchange", o.name, error);
    if (code == MR_OK && o.alternate && o.alternate[0])
        code = name_check("alternate exchange", o.alternate, error);
    if (code != MR_OK)
        return code;
    if (o.passive && later)
        return error_set(error, MR_EINVALID, "'passive' is set, expected 0: use mr_exchange_declare");
    if (o.passive)
        return router_check_exchange(c, o.name, timeout_ms, error);
    if (o.type < 0 || o.type > MR_EXCHANGE_HEADERS)
        return error_set(error, MR_EINVALID, "exchange type %d, expected 0 to %d", o.type, MR_EXCHANGE_HEADERS);
    struct exchange_change what = {.action = EXCHANGE_CREATE,
                                   .type = (enum exchange_type)o.type,
                                   .auto_delete = o.auto_delete,
                                   .internal = o.internal,
                                   .delayed = o.delayed};
    name_copy(what.exchange, o.name);
    name_copy(what.alternate, o.alternate ? o.alternate : "");
    what.declared = declared_from_public(&o.declared);
    return change_guarded(c, &what, timeout_ms, later, error);
}

int mr_exchange_declare(mr_client *c, const mr_exchange_options *options, int64_t timeout_ms, mr_error *error) {
    return declare(c, options, timeout_ms, NULL, error);
}

int mr_exchange_declare_async(mr_client *c, const mr_exchange_options *options, int64_t timeout_ms,
                              mr_done done, void *ctx, mr_error *error) {
    return declare(c, options, timeout_ms, &(struct callback){.done = done, .ctx = ctx}, error);
}

int mr_exchange_create(mr_client *c, const char *exchange, int type, int auto_delete, int64_t timeout_ms,
                       mr_error *error) {
    mr_exchange_options o = {.struct_size = sizeof o, .name = exchange, .type = type, .auto_delete = auto_delete};
    return mr_exchange_declare(c, &o, timeout_ms, error);
}

static int delete_exchange(mr_client *c, const char *exchange, bool if_unused, int64_t timeout_ms,
                           mr_error *error) {
    struct exchange_change what = {.action = EXCHANGE_DELETE, .if_unused = if_unused};
    int code = name_check("exchange", exchange, error);
    if (code != MR_OK)
        return code;
    name_copy(what.exchange, exchange);
    return change(c, &what, timeout_ms, NULL, error);
}

int mr_exchange_delete(mr_client *c, const char *exchange, int64_t timeout_ms, mr_error *error) {
    return delete_exchange(c, exchange, false, timeout_ms, error);
}

int mr_exchange_delete_unused(mr_client *c, const char *exchange, int64_t timeout_ms, mr_error *error) {
    return delete_exchange(c, exchange, true, timeout_ms, error);
}

static int set_headers(struct exchange_change *what, const mr_binding_options *o, mr_error *error) {
    struct route_header headers[MR_HEADERS_MAX];
    for (size_t i = 0; i < o->headers_count && i < MR_HEADERS_MAX; i++) {
        const mr_header *h = o->headers ? &o->headers[i] : NULL;
        if (!h || !h->name || !h->name[0])
            return error_set(error, MR_EINVALID, "header %zu of the binding has no name", i);
        headers[i] = (struct route_header){h->name, strlen(h->name), h->value, h->value ? h->value_size : 0};
    }
    if (o->headers_count > MR_HEADERS_MAX || !exchange_change_headers(what, headers, o->headers_count))
        return error_set(error, MR_ETOOLARGE, "a binding may have %d headers of %d bytes in all", MR_HEADERS_MAX,
                         BINDING_HEADERS_BYTES_MAX);
    return MR_OK;
}

static int change_binding(mr_client *c, enum exchange_action action, const mr_binding_options *options,
                          int64_t timeout_ms, struct callback *later, mr_error *error) {
    struct exchange_change what = {.action = action};
    mr_binding_options o;
    int code = options_copy(&o, sizeof o, options, "options", error);
    if (code == MR_OK)
        code = name_check("exchange", o.exchange, error);
    if (code == MR_OK)
        code = name_check(o.to_exchange ? "exchange" : "mailbox", o.target, error);
    if (code == MR_OK)
        code = set_headers(&what, &o, error);
    if (code != MR_OK)
        return code;
    if (o.key && strlen(o.key) > EXCHANGE_KEY_BYTES_MAX)
        return error_set(error, MR_EINVALID, "the binding's key has %zu bytes, expected at most %d",
                         strlen(o.key), EXCHANGE_KEY_BYTES_MAX);
    name_copy(what.exchange, o.exchange);
    name_copy(what.binding.mailbox, o.target);
    strcpy(what.binding.key, o.key ? o.key : "");
    what.binding.to_exchange = o.to_exchange;
    what.binding.match_any = o.match_any;
    what.declared = declared_from_public(&o.declared);
    return change_guarded(c, &what, timeout_ms, later, error);
}

int mr_binding_add(mr_client *c, const mr_binding_options *options, int64_t timeout_ms, mr_error *error) {
    return change_binding(c, EXCHANGE_BIND, options, timeout_ms, NULL, error);
}

int mr_binding_add_async(mr_client *c, const mr_binding_options *options, int64_t timeout_ms, mr_done done,
                         void *ctx, mr_error *error) {
    return change_binding(c, EXCHANGE_BIND, options, timeout_ms, &(struct callback){.done = done, .ctx = ctx},
                          error);
}

int mr_binding_remove(mr_client *c, const mr_binding_options *options, int64_t timeout_ms, mr_error *error) {
    return change_binding(c, EXCHANGE_UNBIND, options, timeout_ms, NULL, error);
}

int mr_binding_remove_async(mr_client *c, const mr_binding_options *options, int64_t timeout_ms, mr_done done,
                            void *ctx, mr_error *error) {
    return change_binding(c, EXCHANGE_UNBIND, options, timeout_ms,
                          &(struct callback){.done = done, .ctx = ctx}, error);
}

int mr_exchange_bind(mr_client *c, const char *exchange, const char *key, const char *mailbox,
                     int64_t timeout_ms, mr_error *error) {
    mr_binding_options o = {.struct_size = sizeof o, .exchange = exchange, .target = mailbox, .key = key};
    return key ? mr_binding_add(c, &o, timeout_ms, error) : argument_check(key, "key", error);
}

int mr_exchange_unbind(mr_client *c, const char *exchange, const char *key, const char *mailbox,
                       int64_t timeout_ms, mr_error *error) {
    mr_binding_options o = {.struct_size = sizeof o, .exchange = exchange, .target = mailbox, .key = key};
    return key ? mr_binding_remove(c, &o, timeout_ms, error) : argument_check(key, "key", error);
}
