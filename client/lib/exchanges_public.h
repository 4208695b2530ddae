// SPDX-License-Identifier: Apache-2.0
/* Converts between changes of exchanges (model/exchanges.h) and the options of mailroom.h. */
#ifndef MAILROOM_LIB_EXCHANGES_PUBLIC_H
#define MAILROOM_LIB_EXCHANGES_PUBLIC_H

#include <stdio.h>
#include <string.h>

#include "client/include/mailroom.h"
#include "model/exchange_arguments.h"

static inline struct arguments declared_arguments(const mr_as_declared *d) {
    return (struct arguments){d->arguments, d->arguments_size};
}

static inline struct as_declared declared_from_public(const mr_as_declared *d) {
    return d->recorded ? (struct as_declared){true, d->transient, d->name, declared_arguments(d)}
                       : (struct as_declared){0};
}

static inline mr_as_declared declared_to_public(const struct as_declared *d) {
    return (mr_as_declared){d->recorded, d->transient, d->name, d->arguments.data, d->arguments.size};
}

/* The result points into the change. */
static inline mr_exchange_options exchange_to_public(const struct exchange_change *c) {
    return (mr_exchange_options){.struct_size = sizeof(mr_exchange_options),
                                 .name = c->exchange,
                                 .type = (int)c->type,
                                 .auto_delete = c->auto_delete,
                                 .alternate = c->alternate[0] ? c->alternate : NULL,
                                 .internal = c->internal,
                                 .delayed = c->delayed,
                                 .declared = declared_to_public(&c->declared)};
}

struct public_headers {
    mr_header items[BINDING_HEADERS_MAX];
    char bytes[BINDING_HEADERS_BYTES_MAX];
};

/* Sets the headers, which point into *room, and match_any. */
static inline void headers_to_public(const struct exchange_change *c, struct public_headers *room,
                                     mr_binding_options *out) {
    struct decoder d =
        decoder_of(memcpy(room->bytes, c->headers, sizeof room->bytes), c->binding.headers_size);
    out->match_any = c->binding.match_any;
    out->headers = room->items;
    out->headers_count = 0;
    for (struct route_header h; out->headers_count < BINDING_HEADERS_MAX && binding_header_next(&d, &h);) {
        room->bytes[h.name + h.name_size - room->bytes] = 0; /* replaces a flag that has been read */
        room->items[out->headers_count++] = (mr_header){h.name, h.value, h.value_size};
    }
}

static inline bool binding_change(const char *exchange, const mr_binding *b, struct exchange_change *c) {
    struct route_header headers[MR_HEADERS_MAX];
    *c = (struct exchange_change){.action = EXCHANGE_BIND,
                                  .binding = {.to_exchange = b->to_exchange, .match_any = b->match_any},
                                  .declared = declared_from_public(&b->declared)};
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

/* Adds a list, which may be NULL, to the table. True: some exchange routes by headers. */
static inline bool exchanges_from_public(const mr_exchange_list *list, struct exchanges *table) {
    bool by_headers = false;
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        struct exchange e = {.type = (enum exchange_type)x->type,
                             .auto_delete = x->auto_delete,
                             .internal = x->internal,
                             .delayed = x->delayed,
                             .declared = declared_from_public(&x->declared)};
        by_headers |= e.type == EXCHANGE_HEADERS && x->bindings_count;
        name_copy(e.name, x->name);
        name_copy(e.alternate, x->alternate);
        exchanges_put(table, &e);
        exchanges_set_policy_alternate(table, x->name, x->policy_alternate);
    }
    for (size_t i = 0; list && i < list->count; i++)
        for (size_t k = 0; k < list->exchanges[i]->bindings_count; k++) {
            struct exchange_change c;
            if (binding_change(list->exchanges[i]->name, list->exchanges[i]->bindings[k], &c))
                exchanges_change(table, &c, NULL);
        }
    table->with_records = list && list->records;
    return by_headers;
}

#endif
