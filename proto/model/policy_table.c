// SPDX-License-Identifier: Apache-2.0
#include "model/policy_table.h"

#include <stdlib.h>
#include <string.h>

#include "base/search.h"
#include "base/xalloc.h"

/* ---- hosts ---- */

/* NULL: the list has no such host, and *at is the place for it. */
static struct policy_scope *scopes_find(const struct policy_scopes *list, const char *prefix, size_t *at) {
    size_t low = LOWER_BOUND(i, 0, list->count, strcmp(list->items[i]->prefix, prefix) < 0);
    *at = low;
    return low < list->count && strcmp(list->items[low]->prefix, prefix) == 0 ? list->items[low] : NULL;
}

static void scopes_add(struct policy_scopes *list, struct policy_scope *host) {
    size_t at;
    if (scopes_find(list, host->prefix, &at))
        return;
    xgrow(&list->items, &list->capacity, list->count + 1, sizeof(void *));
    memmove(list->items + at + 1, list->items + at, (list->count++ - at) * sizeof(void *));
    list->items[at] = host;
}

static void scopes_remove(struct policy_scopes *list, const struct policy_scope *host) {
    size_t at;
    if (scopes_find(list, host->prefix, &at))
        memmove(list->items + at, list->items + at + 1, (--list->count - at) * sizeof(void *));
}

static struct policy_scope *host_open(struct policies *table, const char *prefix) {
    size_t at;
    struct policy_scope *host = scopes_find(&table->hosts, prefix, &at);
    if (!host) {
        host = xcalloc(1, sizeof *host);
        strcpy(host->prefix, prefix);
        scopes_add(&table->hosts, host);
    }
    return host;
}

static void host_free_if_unused(struct policies *table, struct policy_scope *host) {
    if (host->count || host->walk.next)
        return;
    scopes_remove(&table->hosts, host);
    free(host->items);
    free(host);
}

const struct policy_scope *policies_of_host(const struct policies *table, const char *stored_name) {
    static const struct policy_scope empty;
    char prefix[ROUTE_PREFIX_BYTES] = "";
    size_t at, size = route_prefix_size(stored_name);
    if (size >= sizeof prefix)
        return &empty;
    memcpy(prefix, stored_name, size);
    const struct policy_scope *host = scopes_find(&table->hosts, prefix, &at);
    return host ? host : &empty;
}

void policies_set_walk(struct policies *table, const char *prefix, const struct policy_walk *walk) {
    struct policy_scope *host = host_open(table, prefix);
    if (walk->next) {
        host->walk = *walk;
        scopes_add(&table->walking, host);
    } else {
        host->walk = (struct policy_walk){.version = walk->version};
        scopes_remove(&table->walking, host);
        host_free_if_unused(table, host);
    }
}

/* ---- policies ---- */

static struct policy *find(const struct policy_scope *host, enum policy_layer layer, const char *name) {
    for (size_t i = 0; name[0] && i < host->count; i++)
        if (policy_layer(host->items[i]) == layer && strcmp(host->items[i]->name, name) == 0)
            return host->items[i];
    return NULL;
}

const struct policy *policies_find(const struct policies *table, const char *stored_name,
                                   enum policy_layer layer, const char *name) {
    return find(policies_of_host(table, stored_name), layer, name);
}

static size_t bytes_of(const struct policy *p) {
    struct encoder e = {0};
    if (p)
        policy_encode(p, &e);
    size_t size = e.size;
    encoder_free(&e);
    return size;
}

static struct policy *copy_of(const struct policy *p) {
    struct policy *copy = xmalloc(sizeof *p + p->definition.size);
    *copy = *p;
    if (p->definition.size)
        copy->definition.data = memcpy(copy + 1, p->definition.data, p->definition.size);
    return copy;
}

static void scope_replace(struct policy_scope *scope, const struct policy *old, struct policy *next) {
    size_t at = old ? 0 : scope->count;
    while (old && scope->items[at] != old)
        at++;
    if (!old)
        xgrow(&scope->items, &scope->capacity, ++scope->count, sizeof(void *));
    if (next)
        scope->items[at] = next;
    else
        memmove(scope->items + at, scope->items + at + 1, (--scope->count - at) * sizeof(void *));
    scope->alternates += next && next->alternate[0];
    scope->alternates -= old && old->alternate[0];
}

/* One of the two policies may be NULL. */
static void replace(struct policies *table, const char *prefix, struct policy *old, struct policy *next) {
    struct policy_scope *host = host_open(table, prefix);
    table->bytes = table->bytes + bytes_of(next) - bytes_of(old);
    scope_replace(&table->all, old, next);
    scope_replace(host, old, next);
    host_free_if_unused(table, host);
    free(old);
}

enum err policies_put(struct policies *table, const struct policy *p, struct err_detail *detail) {
    struct policy *old = find(policies_of_host(table, p->prefix), policy_layer(p), p->name);
    size_t most = p->typed ? POLICIES_BYTES_MAX : POLICIES_SMALL_BYTES_MAX;
    if (policy_check(p, detail) != ERR_OK)
        return ERR_INVALID;
    if (table->bytes + bytes_of(p) - bytes_of(old) > most || (!old && table->all.count >= POLICIES_MAX))
        return err_set(detail, ERR_FULL, "too many policies: a cluster has at most %d, of %zu KiB in total",
                       POLICIES_MAX, most >> 10);
    replace(table, p->prefix, old, copy_of(p));
    return ERR_OK;
}

enum err policies_remove(struct policies *table, const struct policy *p, struct err_detail *detail) {
    struct policy *old = find(policies_of_host(table, p->prefix), policy_layer(p), p->name);
    if (!old)
        return err_set(detail, ERR_NOT_FOUND, "%spolicy '%.100s' does not exist in virtual host '%.80s'",
                       p->flags & POLICY_OPERATOR ? "operator " : "", p->name, p->vhost);
    replace(table, p->prefix, old, NULL);
    return ERR_OK;
}

void policies_free(struct policies *table) {
    for (size_t i = 0; i < table->all.count; i++)
        free(table->all.items[i]);
    for (size_t i = 0; i < table->hosts.count; i++) {
        free(table->hosts.items[i]->items);
        free(table->hosts.items[i]);
    }
    free(table->all.items);
    free(table->hosts.items);
    free(table->walking.items);
    *table = (struct policies){0};
}

/* ---- encoding ---- */

static bool exists_at(const struct policy *p, unsigned level) {
    return level >= STORED_TYPED_POLICIES || policy_is_for_queues(p);
}

static void encode_without(struct policy p, unsigned level, uint32_t hidden, struct encoder *e) {
    struct mailbox_settings defaults;
    settings_default(&defaults);
    settings_merge(&p.settings, &defaults, hidden);
    p.fields &= ~hidden;
    policy_encode_at(&p, level, e);
}

void policies_encode_at(const struct policy_scope *scope, unsigned level, uint32_t hidden,
                        struct encoder *e) {
    size_t count = 0;
    for (size_t i = 0; i < scope->count; i++)
        count += exists_at(scope->items[i], level);
    encode_varint(e, count);
    for (size_t i = 0; i < scope->count; i++)
        if (exists_at(scope->items[i], level))
            encode_without(*scope->items[i], level, hidden, e);
}

bool policies_decode(struct decoder *d, struct policies *out) {
    uint64_t count = decode_varint(d);
    for (struct policy p; count && count <= POLICIES_MAX && policy_decode(d, &p); count--)
        replace(out, p.prefix, NULL, copy_of(&p));
    return !count && !d->failed;
}

void policies_encode_walks(const struct policies *table, struct encoder *e) {
    encode_varint(e, table->hosts.count);
    for (size_t i = 0; i < table->hosts.count; i++) {
        const struct policy_scope *host = table->hosts.items[i];
        encode_string(e, host->prefix);
        encode_varint(e, host->walk.version);
        encode_varint(e, host->walk.next);
        encode_u8(e, host->walk.with_exchanges);
        encode_string(e, host->walk.exchange);
    }
}

bool policies_decode_walks(struct decoder *d, struct policies *table) {
    for (uint64_t count = decode_varint(d); count && !d->failed; count--) {
        char prefix[ROUTE_PREFIX_BYTES];
        struct policy_walk walk;
        decode_string(d, prefix, sizeof prefix);
        walk.version = decode_varint(d);
        walk.next = decode_varint(d);
        walk.with_exchanges = decode_u8(d) != 0;
        decode_string(d, walk.exchange, sizeof walk.exchange);
        policies_set_walk(table, prefix, &walk);
    }
    return !d->failed;
}
