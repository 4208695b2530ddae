// SPDX-License-Identifier: Apache-2.0
/*
 * Stores the table of exchanges in ordered trees, so that no change walks or moves what it does not concern.
 * Each exchange has a tree of its bindings. Two more trees lead backwards: from a target to the exchanges
 * that are bound to it, and from an alternate to the exchanges that name it.
 */
#include "model/exchange_table.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/hash.h"
#include "base/xalloc.h"
#include "model/exchange_news.h"
#include "model/header_index.h"
#include "model/queue_names.h"

enum { FEW_BINDINGS = 64 };

_Thread_local uint64_t exchanges_visits;

struct stored_exchange {
    struct exchange exchange;
    struct avl_node by_name, by_alternate; /* the latter only with an alternate */
    struct stored_exchange *next_ended;
    void *declared; /* what exchange.declared points to */
};

/* The bindings of one exchange to one mailbox or exchange. It ends with the last of them. */
struct target {
    struct avl_node node;
    struct stored_exchange *source;
    struct stored_binding *bindings;
    uint32_t count;
    bool is_exchange;
    char name[];
};

/* The key of both trees that lead backwards. */
struct edge {
    const char *target;
    bool to_exchange;
    const char *source;
};

static struct stored_exchange *stored(const struct exchange *e) {
    return AVL_ITEM(e, struct stored_exchange, exchange);
}

static struct target *target_of(const struct binding *b) {
    return AVL_ITEM(b->mailbox, struct target, name);
}

/* These sizes decide when a table is full, so all releases must agree on them. */
static size_t exchange_bytes(const struct exchange *e) {
    return strlen(e->name) + strlen(exchange_own_alternate(e)) + 8;
}

static size_t binding_bytes(const struct binding *b) {
    return strlen(b->key) + strlen(b->mailbox) + b->headers_size + 4;
}

static size_t declared_bytes(const struct as_declared *d) {
    return d->arguments.size + (d->name ? strlen(d->name) + 1 : 0);
}

static size_t binding_memory(const struct binding *b) {
    return exchanges_allocated(sizeof(struct stored_binding) + strlen(b->key) + 1 + b->headers_size +
                               b->arguments_size);
}

static size_t target_memory(const struct target *t) {
    return exchanges_allocated(sizeof *t + strlen(t->name) + 1);
}

/* ---- usage ---- */

/* Exists while the host has an exchange. */
struct vhost_usage {
    char prefix[ROUTE_PREFIX_BYTES];
    struct exchanges_usage usage;
    UT_hash_handle hh;
};

static struct vhost_usage *usage_find(const struct exchanges *x, const char *stored_name) {
    struct vhost_usage *v;
    size_t size = route_prefix_size(stored_name);
    HASH_FIND(hh, x->vhosts, stored_name, size, v);
    return v;
}

struct exchanges_usage exchanges_usage_of(const struct exchanges *x, const char *stored_name) {
    const struct vhost_usage *v = usage_find(x, stored_name);
    return v ? v->usage : (struct exchanges_usage){0};
}

/* Adds to the sums of the table, and to those of the exchange's host. */
static void charge(struct exchanges *x, const struct exchange *e, struct exchanges_usage amount) {
    struct vhost_usage *v = usage_find(x, e->name);
    if (!v) {
        v = xcalloc(1, sizeof *v);
        memcpy(v->prefix, e->name, route_prefix_size(e->name));
        HASH_ADD_STR(x->vhosts, prefix, v);
    }
    x->count += amount.exchanges;
    x->bindings_count += amount.bindings;
    x->bytes += amount.bytes;
    x->memory += amount.memory;
    v->usage.exchanges += amount.exchanges;
    v->usage.bindings += amount.bindings;
    v->usage.bytes += amount.bytes;
    v->usage.memory += amount.memory;
    if (!v->usage.exchanges) {
        HASH_DEL(x->vhosts, v);
        free(v);
    }
}

static void release(struct exchanges *x, const struct exchange *e, struct exchanges_usage amount) {
    charge(x, e,
           (struct exchanges_usage){-amount.exchanges, -amount.bindings, -amount.bytes, -amount.memory});
}

static struct exchanges_usage exchange_usage(const struct exchange *e) {
    return (struct exchanges_usage){.exchanges = 1,
                                    .bytes = exchange_bytes(e),
                                    .memory = exchanges_allocated(sizeof(struct stored_exchange)) +
                                              declared_bytes(&e->declared)};
}

static struct exchanges_usage binding_usage(const struct binding *b) {
    return (struct exchanges_usage){.bindings = 1, .bytes = binding_bytes(b), .memory = binding_memory(b)};
}

/* ---- orders ---- */

int binding_compare_routes(const struct binding *a, const struct binding *b) {
    int order = strcmp(a->key, b->key);
    order = order ? order : strcmp(a->mailbox, b->mailbox);
    order = order ? order : a->to_exchange - b->to_exchange;
    order = order ? order : a->match_any - b->match_any;
    order = order ? order : a->headers_size - b->headers_size;
    return order || !a->headers_size ? order : memcmp(a->headers, b->headers, a->headers_size);
}

int binding_compare(const struct binding *a, const struct binding *b) {
    int order = binding_compare_routes(a, b);
    order = order ? order : a->recorded - b->recorded;
    order = order ? order : a->arguments_size - b->arguments_size;
    if (order || !a->arguments_size)
        return order;
    return memcmp(binding_declared(a).arguments.data, binding_declared(b).arguments.data, a->arguments_size);
}

static int by_binding(const void *binding, const struct avl_node *node) {
    return binding_compare(binding, &stored_binding_of(node)->binding);
}

static int by_key(const void *key, const struct avl_node *node) {
    return strcmp(key, stored_binding_of(node)->key);
}

static int by_name(const void *name, const struct avl_node *node) {
    exchanges_visits++;
    return strcmp(name, AVL_ITEM(node, struct stored_exchange, by_name)->exchange.name);
}

static int by_alternate(const void *key, const struct avl_node *node) {
    const struct edge *edge = key;
    const struct exchange *e = &AVL_ITEM(node, struct stored_exchange, by_alternate)->exchange;
    int order = strcmp(edge->target, e->alternate);
    exchanges_visits++;
    return order ? order : strcmp(edge->source, e->name);
}

static int by_target(const void *key, const struct avl_node *node) {
    const struct edge *edge = key;
    const struct target *t = AVL_ITEM(node, struct target, node);
    int order = strcmp(edge->target, t->name);
    exchanges_visits++;
    order = order ? order : edge->to_exchange - t->is_exchange;
    return order ? order : strcmp(edge->source, t->source->exchange.name);
}

/* ---- reading ---- */

static struct exchange *exchange_at(const struct avl_node *node) {
    exchanges_visits++;
    return node ? &AVL_ITEM(node, struct stored_exchange, by_name)->exchange : NULL;
}

static const struct binding *binding_at(const struct avl_node *node) {
    return node ? &stored_binding_of(node)->binding : NULL;
}

static struct avl_node *first_above(const struct avl *tree, avl_compare *compare, const void *key) {
    struct avl_node *node = avl_from(tree->root, compare, key);
    return node && compare(key, node) == 0 ? avl_next(node) : node;
}

const struct exchange *exchanges_find(const struct exchanges *x, const char *name) {
    return exchange_at(avl_find(x->by_name.root, by_name, name));
}

const struct exchange *exchanges_from(const struct exchanges *x, const char *name) {
    return exchange_at(avl_from(x->by_name.root, by_name, name));
}

const struct exchange *exchange_next(const struct exchange *e) {
    return exchange_at(avl_next(&stored(e)->by_name));
}

const struct binding *exchange_find_binding(const struct exchange *e, const struct binding *b) {
    return binding_at(avl_find(e->bindings.root, by_binding, b));
}

const struct binding *exchange_first_binding(const struct exchange *e, const char *key) {
    return binding_at(avl_from(e->bindings.root, by_key, key));
}

const struct binding *exchange_binding_from(const struct exchange *e, const struct binding *b) {
    return binding_at(avl_from(e->bindings.root, by_binding, b));
}

const struct binding *binding_next(const struct binding *b) {
    return binding_at(avl_next(&AVL_ITEM(b, struct stored_binding, binding)->node));
}

/* The first record with the edge's target whose source is not below the edge's, or with `above`, above it. */
static struct target *target_from(const struct exchanges *x, const struct edge *edge, bool above) {
    struct avl_node *node =
        above ? first_above(&x->targets, by_target, edge) : avl_from(x->targets.root, by_target, edge);
    struct target *t = node ? AVL_ITEM(node, struct target, node) : NULL;
    return t && t->is_exchange == edge->to_exchange && strcmp(t->name, edge->target) == 0 ? t : NULL;
}

const struct exchange *exchanges_bound_to(const struct exchanges *x, const char *target, bool to_exchange,
                                          const struct exchange *after) {
    struct target *t = target_from(x, &(struct edge){target, to_exchange, after ? after->name : ""}, after);
    return t ? &t->source->exchange : NULL;
}

const struct exchange *exchanges_with_alternate(const struct exchanges *x, const char *alternate,
                                                const struct exchange *after) {
    struct edge edge = {alternate, true, after ? after->name : ""};
    struct avl_node *node = first_above(&x->by_alternate, by_alternate, &edge);
    const struct exchange *e = node ? &AVL_ITEM(node, struct stored_exchange, by_alternate)->exchange : NULL;
    return e && strcmp(e->alternate, alternate) == 0 ? e : NULL;
}

size_t exchanges_bindings_to(const struct exchanges *x, const char *mailbox) {
    struct edge edge = {mailbox, false, ""};
    size_t count = 0;
    for (const struct target *t = target_from(x, &edge, false); t; t = target_from(x, &edge, true)) {
        count += t->count;
        edge.source = t->source->exchange.name;
    }
    return count;
}

bool exchange_binds(const struct exchanges *x, const struct exchange *e, const char *target,
                    bool to_exchange) {
    return avl_find(x->targets.root, by_target, &(struct edge){target, to_exchange, e->name});
}

/* ---- adding ---- */

static void note_edit(struct exchanges *x, const struct exchange *e, const struct binding *b, bool added) {
    struct exchange_change edit;
    if (!x->edits)
        return;
    exchange_edit_of(e, b, added, &edit);
    exchange_edit_encode(&edit, x->edits);
}

void *as_declared_keep(struct as_declared *d) {
    uint8_t *copy = declared_bytes(d) ? xmalloc(declared_bytes(d)) : NULL;
    if (copy && d->name)
        d->name = memcpy(copy + d->arguments.size, d->name, strlen(d->name) + 1);
    d->arguments.data = copy && d->arguments.size ? memcpy(copy, d->arguments.data, d->arguments.size) : NULL;
    return copy;
}

static void set_declared(struct exchanges *x, struct stored_exchange *e, struct as_declared declared) {
    size_t before = declared_bytes(&e->exchange.declared);
    void *kept = as_declared_keep(&declared);
    free(e->declared);
    e->declared = kept;
    e->exchange.declared = declared;
    x->declared_bytes = x->declared_bytes - before + declared_bytes(&declared);
}

static void index_alternate(struct exchanges *x, struct stored_exchange *e) {
    const struct edge edge = {e->exchange.alternate, true, e->exchange.name};
    if (edge.target[0])
        avl_insert(&x->by_alternate, &e->by_alternate, avl_from(x->by_alternate.root, by_alternate, &edge));
}

void exchanges_amend(struct exchanges *x, const struct exchange *e, const struct exchange *like) {
    struct stored_exchange *s = stored(e);
    struct exchange_change edit;
    const struct exchanges_usage before = exchange_usage(e);
    set_declared(x, s, like->declared);
    if (e->alternate[0])
        avl_remove(&x->by_alternate, &s->by_alternate);
    name_copy(s->exchange.alternate, like->alternate);
    s->exchange.alternate_by_policy = like->alternate_by_policy;
    charge(x, e, exchange_usage(e));
    release(x, e, before);
    index_alternate(x, s);
    exchange_edit_of(e, NULL, true, &edit);
    edit.amends = true;
    if (x->edits)
        exchange_edit_encode(&edit, x->edits);
}

struct exchange *exchanges_put(struct exchanges *x, const struct exchange *e) {
    struct avl_node *next = avl_from(x->by_name.root, by_name, e->name);
    if (next && by_name(e->name, next) == 0)
        return exchange_at(next);
    struct stored_exchange *added = xmalloc(sizeof *added);
    *added = (struct stored_exchange){.exchange = *e};
    added->exchange.declared = (struct as_declared){0};
    set_declared(x, added, e->declared);
    added->exchange.count = 0;
    added->exchange.bindings.root = NULL;
    added->exchange.by_headers = (struct header_index){0};
    avl_insert(&x->by_name, &added->by_name, next);
    index_alternate(x, added);
    charge(x, e, exchange_usage(e));
    note_edit(x, e, NULL, true);
    return &added->exchange;
}

static struct target *target_put(struct exchanges *x, const struct exchange *e, const struct binding *b) {
    struct edge edge = {b->mailbox, b->to_exchange, e->name};
    struct avl_node *next = avl_from(x->targets.root, by_target, &edge);
    if (next && by_target(&edge, next) == 0)
        return AVL_ITEM(next, struct target, node);
    size_t size = strlen(b->mailbox) + 1;
    struct target *t = xmalloc(sizeof *t + size);
    *t = (struct target){.source = stored(e), .is_exchange = b->to_exchange};
    memcpy(t->name, b->mailbox, size);
    avl_insert(&x->targets, &t->node, next);
    charge(x, e, (struct exchanges_usage){.memory = target_memory(t)});
    return t;
}

static const struct binding *binding_insert(struct exchanges *x, struct exchange *e, const struct binding *b,
                                            struct avl_node *next) {
    struct target *t = target_put(x, e, b);
    size_t key_size = strlen(b->key) + 1;
    struct stored_binding *added = xmalloc(sizeof *added + key_size + b->headers_size + b->arguments_size);
    added->binding = *b;
    added->binding.key = memcpy(added->key, b->key, key_size);
    added->binding.mailbox = t->name;
    uint8_t *headers = (uint8_t *)added->key + key_size;
    added->binding.headers = headers;
    added->binding.of_change = false;
    if (b->headers_size)
        memcpy(headers, b->headers, b->headers_size);
    if (b->arguments_size)
        memcpy(headers + b->headers_size, binding_declared(b).arguments.data, b->arguments_size);
    x->declared_bytes += b->arguments_size;
    DL_APPEND(t->bindings, added);
    t->count++;
    avl_insert(&e->bindings, &added->node, next);
    e->count++;
    struct exchanges_usage usage = binding_usage(b);
    if (e->type == EXCHANGE_HEADERS)
        usage.memory += header_index_add(&e->by_headers, &added->binding);
    charge(x, e, usage);
    note_edit(x, e, b, true);
    return &added->binding;
}

void exchanges_put_binding(struct exchanges *x, struct exchange *e, const struct binding *b) {
    struct avl_node *next = avl_from(e->bindings.root, by_binding, b);
    if (!next || by_binding(b, next) != 0)
        binding_insert(x, e, b, next);
}

const struct binding *exchanges_append_binding(struct exchanges *x, struct exchange *e,
                                               const struct binding *b) {
    return binding_insert(x, e, b, NULL);
}

/* ---- removing ---- */

/* The binding has left the tree of its exchange. */
static void binding_release(struct exchanges *x, struct stored_binding *b) {
    struct target *t = target_of(&b->binding);
    struct exchanges_usage usage = binding_usage(&b->binding);
    if (t->source->exchange.type == EXCHANGE_HEADERS)
        usage.memory += header_index_remove(&t->source->exchange.by_headers, &b->binding);
    release(x, &t->source->exchange, usage);
    x->declared_bytes -= b->binding.arguments_size;
    t->source->exchange.count--;
    DL_DELETE(t->bindings, b);
    t->count--;
    free(b);
    if (!t->bindings) {
        avl_remove(&x->targets, &t->node);
        release(x, &t->source->exchange, (struct exchanges_usage){.memory = target_memory(t)});
        free(t);
    }
}

/* Returns the binding's exchange. */
static struct stored_exchange *binding_remove(struct exchanges *x, struct stored_binding *b) {
    struct stored_exchange *source = target_of(&b->binding)->source;
    note_edit(x, &source->exchange, &b->binding, false);
    avl_remove(&source->exchange.bindings, &b->node);
    binding_release(x, b);
    return source;
}

/* Takes a subtree apart. Its bindings to `gone` (NULL: all) end; the others are appended to their exchange.
 */
// NOLINTNEXTLINE(misc-no-recursion): the tree is balanced
static void sift(struct exchanges *x, struct avl_node *node, const char *gone, bool to_exchange) {
    if (!node)
        return;
    struct avl_node *later = node->child[1];
    struct stored_binding *b = stored_binding_of(node);
    sift(x, node->child[0], gone, to_exchange);
    if (!gone || (b->binding.to_exchange == to_exchange && strcmp(b->binding.mailbox, gone) == 0)) {
        binding_release(x, b);
    } else {
        struct exchange *e = &target_of(&b->binding)->source->exchange;
        avl_insert(&e->bindings, node, NULL);
        note_edit(x, e, &b->binding, true);
    }
    sift(x, later, gone, to_exchange);
}

/* Removes most or all bindings of an exchange. The caller notes an edit that empties the exchange. */
static void rebuild_without(struct exchanges *x, struct exchange *e, const char *gone, bool to_exchange) {
    struct avl_node *root = e->bindings.root;
    e->bindings.root = NULL;
    sift(x, root, gone, to_exchange);
}

/* A built-in exchange without bindings is not in the table. */
static bool has_ended(const struct exchange *e) {
    return !e->count && (e->auto_delete || exchange_is_predeclared(e->name, NULL));
}

/* Adds the exchanges that end with these bindings to the list. */
static void unbind_target(struct exchanges *x, const char *name, bool is_exchange,
                          struct stored_exchange **ended) {
    const struct edge edge = {name, is_exchange, ""};
    for (struct target *t = target_from(x, &edge, false); t; t = target_from(x, &edge, false)) {
        struct stored_exchange *source = t->source;
        if (t->count > FEW_BINDINGS && t->count > source->exchange.count / 2) {
            note_edit(x, &source->exchange, NULL, true);
            rebuild_without(x, &source->exchange, name, is_exchange);
        } else {
            while (t->bindings->next)
                binding_remove(x, t->bindings->next);
            binding_remove(x, t->bindings);
        }
        if (has_ended(&source->exchange))
            LL_PREPEND2(*ended, source, next_ended);
    }
}

/* It has no bindings. */
static void exchange_remove(struct exchanges *x, struct stored_exchange *e) {
    note_edit(x, &e->exchange, NULL, false);
    avl_remove(&x->by_name, &e->by_name);
    if (e->exchange.alternate[0])
        avl_remove(&x->by_alternate, &e->by_alternate);
    release(x, &e->exchange, exchange_usage(&e->exchange));
    set_declared(x, e, (struct as_declared){0});
    free(e);
}

/* They have no bindings. A chain of auto-delete exchanges may be long, so this does not recurse. */
static void remove_ended(struct exchanges *x, struct stored_exchange *ended) {
    while (ended) {
        struct stored_exchange *e = ended;
        ended = e->next_ended;
        if (!exchange_is_built_in(e->exchange.name))
            unbind_target(x, e->exchange.name, true, &ended);
        exchange_remove(x, e);
    }
}

void exchanges_remove(struct exchanges *x, const struct exchange *e) {
    rebuild_without(x, &stored(e)->exchange, NULL, false);
    remove_ended(x, stored(e));
}

void exchanges_remove_binding(struct exchanges *x, const struct binding *b) {
    struct stored_exchange *source = binding_remove(x, AVL_ITEM(b, struct stored_binding, binding));
    if (has_ended(&source->exchange))
        remove_ended(x, source);
}

void exchanges_remove_bindings_to(struct exchanges *x, const char *mailbox) {
    struct stored_exchange *ended = NULL;
    unbind_target(x, mailbox, false, &ended);
    remove_ended(x, ended);
}

static void edit_exchange(struct exchanges *x, const struct exchange *old,
                          const struct exchange_change *edit) {
    struct exchange added = {.type = edit->type,
                             .auto_delete = edit->auto_delete,
                             .internal = edit->internal,
                             .delayed = edit->delayed,
                             .foreign = edit->binding.foreign,
                             .alternate_by_policy = edit->alternate_by_policy,
                             .declared = edit->declared};
    name_copy(added.name, edit->exchange);
    name_copy(added.alternate, edit->alternate);
    if (old && edit->amends) {
        exchanges_amend(x, old, &added);
        return;
    }
    if (old) {
        rebuild_without(x, &stored(old)->exchange, NULL, false);
        exchange_remove(x, stored(old));
    }
    if (edit->action == EXCHANGE_CREATE)
        exchanges_put(x, &added);
}

void exchanges_edit(struct exchanges *x, const struct exchange_change *edit) {
    struct exchange *e = exchange_at(avl_find(x->by_name.root, by_name, edit->exchange));
    struct binding b = exchange_change_binding(edit);
    b.foreign = edit->binding.foreign;
    if (edit->action == EXCHANGE_CREATE || edit->action == EXCHANGE_DELETE) {
        edit_exchange(x, e, edit);
    } else if (e && edit->action == EXCHANGE_BIND) {
        exchanges_put_binding(x, e, &b);
    } else if (e) {
        struct avl_node *bound = avl_find(e->bindings.root, by_binding, &b);
        if (bound)
            binding_remove(x, stored_binding_of(bound));
    }
}

static void binding_free(struct avl_node *node) {
    free(stored_binding_of(node));
}

static void target_free(struct avl_node *node) {
    free(AVL_ITEM(node, struct target, node));
}

static void exchange_free(struct avl_node *node) {
    struct stored_exchange *e = AVL_ITEM(node, struct stored_exchange, by_name);
    avl_clear(&e->exchange.bindings, binding_free);
    header_index_free(&e->exchange.by_headers);
    free(e->declared);
    free(e);
}

void exchanges_free(struct exchanges *x) {
    HASH_FREE_ALL(x->vhosts, free);
    avl_clear(&x->by_name, exchange_free);
    avl_clear(&x->targets, target_free);
    *x = (struct exchanges){0};
}
