// SPDX-License-Identifier: Apache-2.0
/* Converts between changes of exchanges (model/exchanges.h) and the options of mailroom.h. */
#ifndef MAILROOM_LIB_EXCHANGES_PUBLIC_H
#define MAILROOM_LIB_EXCHANGES_PUBLIC_H

#include <stdio.h>
#include <string.h>

#include "client/lib/internal.h"
#include "model/exchange_arguments.h"

static inline struct as_declared declared_from_public(const mr_as_declared *d) {
    return d->recorded ? (struct as_declared){true, d->transient, d->name, declared_arguments(d)}
                       : (struct as_declared){0};
}

static inline mr_as_declared declared_to_public(const struct as_declared *d) {
    return (mr_as_declared){d->recorded, d->transient, d->name, d->arguments.data, d->arguments.size};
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
