// SPDX-License-Identifier: Apache-2.0
#include "base/exchanges.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"

static const char RESERVED[] = "amq.";

static bool is_predeclared(const char *name, enum exchange_type *type) {
    static const char *const names[] = {"amq.direct", "amq.fanout", "amq.topic"};
    for (unsigned i = 0; i <= EXCHANGE_TOPIC; i++)
        if (strcmp(names[i], name) == 0) {
            *type = (enum exchange_type)i;
            return true;
        }
    return false;
}

static size_t exchange_bytes(const struct exchange *e) {
    return strlen(e->name) + 8;
}

static size_t binding_bytes(const struct binding *b) {
    return strlen(b->key) + strlen(b->mailbox) + 4;
}

static int binding_compare(const struct binding *a, const struct binding *b) {
    int order = strcmp(a->key, b->key);
    return order ? order : strcmp(a->mailbox, b->mailbox);
}

/* ---- the table ---- */

void exchanges_free(struct exchanges *x) {
    for (size_t i = 0; i < x->count; i++)
        free(x->items[i].bindings);
    free(x->items);
    *x = (struct exchanges){0};
}

/* Where the exchange is, or where to insert it. */
static size_t place_of(const struct exchanges *x, const char *name, bool *found) {
    size_t i = 0;
    while (i < x->count && strcmp(x->items[i].name, name) < 0)
        i++;
    *found = i < x->count && strcmp(x->items[i].name, name) == 0;
    return i;
}

static size_t binding_place(const struct exchange *e, const struct binding *b, bool *found) {
    size_t low = 0, high = e->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (binding_compare(&e->bindings[middle], b) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *found = low < e->count && binding_compare(&e->bindings[low], b) == 0;
    return low;
}

static struct exchange *exchange_insert(struct exchanges *x, size_t at, const struct exchange *added) {
    xgrow(&x->items, &x->capacity, x->count + 1, sizeof *x->items);
    memmove(&x->items[at + 1], &x->items[at], (x->count++ - at) * sizeof *x->items);
    x->items[at] = *added;
    x->bytes += exchange_bytes(added);
    return &x->items[at];
}

static void exchange_remove(struct exchanges *x, size_t at) {
    struct exchange *e = &x->items[at];
    x->bytes -= exchange_bytes(e);
    for (size_t i = 0; i < e->count; i++)
        x->bytes -= binding_bytes(&e->bindings[i]);
    free(e->bindings);
    memmove(e, e + 1, (--x->count - at) * sizeof *e);
}

static void binding_insert(struct exchanges *x, struct exchange *e, size_t at, const struct binding *b) {
    xgrow(&e->bindings, &e->capacity, e->count + 1, sizeof *e->bindings);
    memmove(&e->bindings[at + 1], &e->bindings[at], (e->count++ - at) * sizeof *e->bindings);
    e->bindings[at] = *b;
    x->bytes += binding_bytes(b);
}

static void binding_remove(struct exchanges *x, struct exchange *e, size_t at) {
    x->bytes -= binding_bytes(&e->bindings[at]);
    memmove(&e->bindings[at], &e->bindings[at + 1], (--e->count - at) * sizeof *e->bindings);
}

/* A predeclared exchange without bindings is not in the table. */
static bool is_unused(const struct exchange *e) {
    enum exchange_type type;
    return e->count == 0 && (e->auto_delete || is_predeclared(e->name, &type));
}

/* ---- bytes ---- */

void exchanges_encode(const struct exchanges *x, struct encoder *e) {
    encode_varint(e, x->version);
    encode_varint(e, x->count);
    for (size_t i = 0; i < x->count; i++) {
        const struct exchange *one = &x->items[i];
        encode_string(e, one->name);
        encode_u8(e, (uint8_t)one->type);
        encode_u8(e, one->auto_delete);
        encode_varint(e, one->count);
        for (size_t k = 0; k < one->count; k++) {
            encode_string(e, one->bindings[k].key);
            encode_string(e, one->bindings[k].mailbox);
        }
    }
}

static bool bindings_decode(struct decoder *d, struct exchanges *x, struct exchange *e) {
    uint64_t count = decode_varint(d);
    while (!d->failed && e->count < count && x->bytes <= EXCHANGES_BYTES_MAX) {
        struct binding b = {0};
        decode_string(d, b.key, sizeof b.key);
        decode_string(d, b.mailbox, sizeof b.mailbox);
        if (d->failed || (e->count && binding_compare(&e->bindings[e->count - 1], &b) >= 0))
            return false;
        binding_insert(x, e, e->count, &b);
    }
    return !d->failed && e->count == count;
}

bool exchanges_decode(struct decoder *d, struct exchanges *out) {
    exchanges_free(out);
    out->version = decode_varint(d);
    uint64_t count = decode_varint(d);
    bool fine = !d->failed;
    while (fine && out->count < count) {
        struct exchange next = {0};
        decode_string(d, next.name, sizeof next.name);
        next.type = (enum exchange_type)decode_u8(d);
        next.auto_delete = decode_u8(d) != 0;
        fine = !d->failed && next.type <= EXCHANGE_TOPIC && out->bytes <= EXCHANGES_BYTES_MAX &&
               (!out->count || strcmp(out->items[out->count - 1].name, next.name) < 0) &&
               bindings_decode(d, out, exchange_insert(out, out->count, &next));
    }
    if (!fine)
        exchanges_free(out);
    return fine;
}

/* ---- changes ---- */

void exchange_change_encode(const struct exchange_change *c, struct encoder *e) {
    encode_u8(e, (uint8_t)c->action);
    encode_string(e, c->exchange);
    encode_u8(e, (uint8_t)c->type);
    encode_u8(e, c->auto_delete);
    encode_string(e, c->binding.key);
    encode_string(e, c->binding.mailbox);
}

bool exchange_change_decode(struct decoder *d, struct exchange_change *out) {
    *out = (struct exchange_change){.action = (enum exchange_action)decode_u8(d)};
    decode_string(d, out->exchange, sizeof out->exchange);
    out->type = (enum exchange_type)decode_u8(d);
    out->auto_delete = decode_u8(d) != 0;
    decode_string(d, out->binding.key, sizeof out->binding.key);
    decode_string(d, out->binding.mailbox, sizeof out->binding.mailbox);
    return !d->failed && out->action <= EXCHANGE_UNBIND && out->type <= EXCHANGE_TOPIC;
}

static enum err create(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail) {
    enum exchange_type type;
    bool found, predeclared = is_predeclared(c->exchange, &type);
    size_t at = place_of(x, c->exchange, &found);
    if (found)
        type = x->items[at].type;
    if ((found || predeclared) && type != c->type)
        return err_set(detail, ERR_EXISTS, "exchange '%s' already exists with another type", c->exchange);
    if (found || predeclared)
        return ERR_OK;
    if (strncmp(c->exchange, RESERVED, strlen(RESERVED)) == 0)
        return err_set(detail, ERR_DENIED, "exchange '%s': names that start with %s are reserved",
                       c->exchange, RESERVED);
    struct exchange added = {.type = c->type, .auto_delete = c->auto_delete};
    name_copy(added.name, c->exchange);
    exchange_insert(x, at, &added);
    x->version++;
    return ERR_OK;
}

static enum err bind(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail) {
    struct exchange added = {0};
    bool found, bound;
    size_t at = place_of(x, c->exchange, &found);
    if (!found && !is_predeclared(c->exchange, &added.type))
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", c->exchange);
    name_copy(added.name, c->exchange);
    struct exchange *e = found ? &x->items[at] : exchange_insert(x, at, &added);
    size_t place = binding_place(e, &c->binding, &bound);
    if (bound)
        return ERR_OK;
    binding_insert(x, e, place, &c->binding);
    x->version++;
    return ERR_OK;
}

enum err exchanges_change(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail) {
    bool found;
    size_t at = place_of(x, c->exchange, &found);
    if (!name_valid(c->exchange))
        return err_set(detail, ERR_INVALID, TEXT_BAD_NAME, "exchange", c->exchange, NAME_BYTES_MAX);
    if (c->action <= EXCHANGE_BIND && c->action != EXCHANGE_DELETE &&
        x->bytes + sizeof(struct binding) + sizeof c->exchange > EXCHANGES_BYTES_MAX)
        return err_set(detail, ERR_FULL, "too many exchanges and bindings: expected at most %d KiB",
                       EXCHANGES_BYTES_MAX / 1024);
    if (c->action == EXCHANGE_CREATE)
        return create(x, c, detail);
    if (c->action == EXCHANGE_BIND)
        return bind(x, c, detail);
    if (!found)
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", c->exchange);
    if (c->action == EXCHANGE_UNBIND) {
        bool bound;
        size_t place = binding_place(&x->items[at], &c->binding, &bound);
        if (!bound)
            return ERR_OK;
        binding_remove(x, &x->items[at], place);
    }
    if (c->action == EXCHANGE_DELETE || is_unused(&x->items[at]))
        exchange_remove(x, at);
    x->version++;
    return ERR_OK;
}

bool exchanges_forget(struct exchanges *x, const char *mailbox) {
    bool some = false;
    for (size_t i = x->count; i-- > 0;) {
        struct exchange *e = &x->items[i];
        size_t before = e->count;
        for (size_t k = e->count; k-- > 0;)
            if (strcmp(e->bindings[k].mailbox, mailbox) == 0)
                binding_remove(x, e, k);
        some |= e->count < before;
        if (e->count < before && is_unused(e))
            exchange_remove(x, i);
    }
    x->version += some;
    return some;
}
