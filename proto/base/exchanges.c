// SPDX-License-Identifier: Apache-2.0
#include "base/exchanges.h"

#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "base/queue_names.h"
#include "base/xalloc.h"

static const char RESERVED[] = "amq.";

/* From LEVEL_JOBS on, a table has this number before its count, and a change may have this bit in its action. */
#define TABLE_EXTENDED UINT32_MAX
enum { CHANGE_EXTENDED = 0x80 };

/* Room that a change needs. All releases must refuse the same changes. */
enum { CHANGE_BYTES = EXCHANGE_KEY_BYTES_MAX + 1 + 2 * (NAME_BYTES_MAX + 1) };

static bool is_predeclared(const char *name, enum exchange_type *type) {
    static const char *const names[] = {"amq.direct", "amq.fanout", "amq.topic", "amq.headers", "amq.match"};
    for (unsigned i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(names[i], name + route_prefix_size(name)) == 0) {
            *type = i < EXCHANGE_HEADERS ? (enum exchange_type)i : EXCHANGE_HEADERS;
            return true;
        }
    return false;
}

static bool is_reserved(const char *name) {
    return strncmp(name + route_prefix_size(name), RESERVED, strlen(RESERVED)) == 0;
}

bool exchange_is_built_in(const char *name) {
    enum exchange_type type;
    return is_predeclared(name, &type) || route_is_default(name);
}

static size_t exchange_bytes(const struct exchange *e) {
    return strlen(e->name) + strlen(e->alternate) + 8;
}

static size_t binding_bytes(const struct binding *b) {
    return strlen(b->key) + strlen(b->mailbox) + b->headers_size + 4;
}

static bool binding_is_extended(const struct binding *b) {
    return b->to_exchange || b->match_any || b->headers_size;
}

static int binding_compare(const struct binding *a, const struct binding *b) {
    int order = strcmp(a->key, b->key);
    order = order ? order : strcmp(a->mailbox, b->mailbox);
    order = order ? order : a->to_exchange - b->to_exchange;
    order = order ? order : a->match_any - b->match_any;
    order = order ? order : a->headers_size - b->headers_size;
    return order || !a->headers_size ? order : memcmp(a->headers, b->headers, a->headers_size);
}

/* ---- the table ---- */

static void bindings_free(struct exchange *e) {
    for (size_t i = 0; i < e->count; i++)
        free((void *)(uintptr_t)e->bindings[i].headers);
    free(e->bindings);
}

void exchanges_free(struct exchanges *x) {
    for (size_t i = 0; i < x->count; i++)
        bindings_free(&x->items[i]);
    free(x->items);
    *x = (struct exchanges){0};
}

/* Where the exchange is, or where to insert it. */
static size_t place_of(const struct exchanges *x, const char *name, bool *found) {
    size_t i = 0;
    for (size_t high = x->count; i < high;) {
        size_t middle = (i + high) / 2;
        if (strcmp(x->items[middle].name, name) < 0)
            i = middle + 1;
        else
            high = middle;
    }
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
    bindings_free(e);
    memmove(e, e + 1, (--x->count - at) * sizeof *e);
}

static void binding_insert(struct exchanges *x, struct exchange *e, size_t at, const struct binding *b) {
    xgrow(&e->bindings, &e->capacity, e->count + 1, sizeof *e->bindings);
    memmove(&e->bindings[at + 1], &e->bindings[at], (e->count++ - at) * sizeof *e->bindings);
    e->bindings[at] = *b;
    e->bindings[at].headers =
        b->headers_size ? memcpy(xmalloc(b->headers_size), b->headers, b->headers_size) : NULL;
    x->bytes += binding_bytes(b);
}

static void binding_remove(struct exchanges *x, struct exchange *e, size_t at) {
    x->bytes -= binding_bytes(&e->bindings[at]);
    free((void *)(uintptr_t)e->bindings[at].headers);
    memmove(&e->bindings[at], &e->bindings[at + 1], (--e->count - at) * sizeof *e->bindings);
}

const struct exchange *exchanges_find(const struct exchanges *x, const char *name) {
    bool found;
    size_t at = place_of(x, name, &found);
    return found ? &x->items[at] : NULL;
}

size_t exchange_first_binding(const struct exchange *e, const char *key) {
    struct binding least = {0};
    bool found;
    memcpy(least.key, key, strnlen(key, EXCHANGE_KEY_BYTES_MAX));
    return binding_place(e, &least, &found);
}

struct exchange *exchanges_put(struct exchanges *x, const struct exchange *e) {
    struct exchange empty = *e;
    bool found;
    size_t at = place_of(x, e->name, &found);
    empty.count = empty.capacity = 0;
    empty.bindings = NULL;
    return found ? &x->items[at] : exchange_insert(x, at, &empty);
}

void exchanges_put_binding(struct exchanges *x, struct exchange *e, const struct binding *b) {
    bool found;
    size_t at = binding_place(e, b, &found);
    if (!found)
        binding_insert(x, e, at, b);
}

/* A predeclared exchange without bindings is not in the table. */
static bool is_unused(const struct exchange *e) {
    enum exchange_type type;
    return e->count == 0 && (e->auto_delete || is_predeclared(e->name, &type));
}

/* ---- bytes ---- */

bool binding_header_next(struct decoder *d, struct route_header *out) {
    if (!decoder_left(d))
        return false;
    *out = (struct route_header){0};
    out->name = (const char *)decode_bytes(d, &out->name_size);
    if (decode_u8(d))
        out->value = (const char *)decode_bytes(d, &out->value_size);
    return !d->failed;
}

static void binding_encode(const struct binding *b, bool extended, struct encoder *e) {
    encode_string(e, b->key);
    encode_string(e, b->mailbox);
    if (!extended)
        return;
    encode_u8(e, (uint8_t)(b->to_exchange | b->match_any << 1 | b->foreign << 2));
    encode_bytes(e, b->headers, b->headers_size);
}

/* The headers point into the decoder's bytes. */
static void binding_decode(struct decoder *d, bool extended, struct binding *b) {
    struct route_header header;
    size_t size = 0;
    decode_string(d, b->key, sizeof b->key);
    decode_string(d, b->mailbox, sizeof b->mailbox);
    if (!extended)
        return;
    uint8_t flags = decode_u8(d);
    b->to_exchange = flags & 1;
    b->match_any = flags & 2;
    b->foreign = flags & 4;
    b->headers = decode_bytes(d, &size);
    d->failed |= size > BINDING_HEADERS_BYTES_MAX;
    b->headers_size = d->failed ? 0 : (uint16_t)size;
    struct decoder headers = decoder_of(b->headers, b->headers_size);
    while (binding_header_next(&headers, &header)) {
    }
    d->failed |= headers.failed;
}

/* Earlier releases ignore the headers of a binding, and know no bindings to exchanges. */
static bool older_has_binding(const struct exchange *e, size_t i) {
    const struct binding *b = &e->bindings[i];
    return !b->to_exchange &&
           (!i || strcmp(b[-1].key, b->key) != 0 || strcmp(b[-1].mailbox, b->mailbox) != 0);
}

static bool older_has_exchange(const struct exchange *e) {
    return e->type != EXCHANGE_HEADERS && !e->internal && !e->delayed;
}

static void exchange_encode(const struct exchange *one, bool extended, struct encoder *e) {
    size_t count = 0;
    encode_string(e, one->name);
    encode_u8(e, (uint8_t)one->type);
    encode_u8(e, one->auto_delete);
    if (extended) {
        encode_u8(e, (uint8_t)(one->internal | one->delayed << 1 | one->foreign << 2));
        encode_string(e, one->alternate);
    }
    for (size_t i = 0; i < one->count; i++)
        count += extended || older_has_binding(one, i);
    encode_varint(e, count);
    for (size_t i = 0; i < one->count; i++)
        if (extended || older_has_binding(one, i))
            binding_encode(&one->bindings[i], extended, e);
}

void exchanges_encode_at(const struct exchanges *x, unsigned level, struct encoder *e) {
    bool extended = level >= LEVEL_JOBS;
    size_t count = 0;
    encode_varint(e, x->version);
    if (extended)
        encode_varint(e, TABLE_EXTENDED);
    for (size_t i = 0; i < x->count; i++)
        count += extended || older_has_exchange(&x->items[i]);
    encode_varint(e, count);
    for (size_t i = 0; i < x->count; i++)
        if (extended || older_has_exchange(&x->items[i]))
            exchange_encode(&x->items[i], extended, e);
}

static bool bindings_decode(struct decoder *d, bool extended, struct exchanges *x, struct exchange *e) {
    uint64_t count = decode_varint(d);
    while (!d->failed && e->count < count && x->bytes <= EXCHANGES_BYTES_MAX) {
        struct binding b = {0};
        binding_decode(d, extended, &b);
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
    bool extended = count == TABLE_EXTENDED;
    if (extended)
        count = decode_varint(d);
    bool fine = !d->failed;
    while (fine && out->count < count) {
        struct exchange next = {0};
        decode_string(d, next.name, sizeof next.name);
        next.type = (enum exchange_type)decode_u8(d);
        next.auto_delete = decode_u8(d) != 0;
        if (extended) {
            uint8_t flags = decode_u8(d);
            next.internal = flags & 1;
            next.delayed = flags & 2;
            next.foreign = flags & 4;
            decode_string(d, next.alternate, sizeof next.alternate);
        }
        fine = !d->failed && next.type <= EXCHANGE_HEADERS && out->bytes <= EXCHANGES_BYTES_MAX &&
               (!out->count || strcmp(out->items[out->count - 1].name, next.name) < 0) &&
               bindings_decode(d, extended, out, exchange_insert(out, out->count, &next));
    }
    if (!fine)
        exchanges_free(out);
    return fine;
}

/* ---- changes ---- */

static int header_compare(const void *one, const void *other) {
    const struct route_header *a = one, *b = other;
    if (a->name_size != b->name_size)
        return a->name_size < b->name_size ? -1 : 1;
    int order = memcmp(a->name, b->name, a->name_size);
    if (!order && a->value_size != b->value_size)
        return a->value_size < b->value_size ? -1 : 1;
    return order || !a->value_size ? order : memcmp(a->value, b->value, a->value_size);
}

bool exchange_change_headers(struct exchange_change *c, struct route_header *headers, size_t count) {
    struct encoder e = {0};
    if (!count)
        return true;
    qsort(headers, count, sizeof *headers, header_compare);
    for (size_t i = 0; i < count; i++) {
        encode_bytes(&e, headers[i].name, headers[i].name_size);
        encode_u8(&e, headers[i].value != NULL);
        if (headers[i].value)
            encode_bytes(&e, headers[i].value, headers[i].value_size);
    }
    bool fits = e.size <= sizeof c->headers;
    c->binding.headers_size = fits ? (uint16_t)e.size : 0;
    memcpy(c->headers, e.data, c->binding.headers_size);
    encoder_free(&e);
    return fits;
}

static struct binding binding_of(const struct exchange_change *c) {
    struct binding b = c->binding;
    b.headers = c->headers;
    b.foreign = false;
    return b;
}

unsigned exchange_change_level(const struct exchange_change *c) {
    enum exchange_type type;
    bool new_name = (route_prefix_size(c->exchange) && is_reserved(c->exchange)) ||
                    (is_predeclared(c->exchange, &type) && type == EXCHANGE_HEADERS);
    bool extended = new_name || c->type == EXCHANGE_HEADERS || c->internal || c->delayed || c->alternate[0] ||
                    c->if_unused || binding_is_extended(&c->binding);
    return extended ? LEVEL_JOBS : LEVEL_PARTITIONS;
}

void exchange_change_encode(const struct exchange_change *c, struct encoder *e) {
    bool extended = exchange_change_level(c) >= LEVEL_JOBS;
    struct binding b = binding_of(c);
    encode_u8(e, (uint8_t)(c->action | (extended ? CHANGE_EXTENDED : 0)));
    encode_string(e, c->exchange);
    encode_u8(e, (uint8_t)c->type);
    encode_u8(e, c->auto_delete);
    binding_encode(&b, extended, e);
    if (!extended)
        return;
    encode_u8(e, (uint8_t)(c->internal | c->delayed << 1 | c->if_unused << 2));
    encode_string(e, c->alternate);
}

bool exchange_change_decode(struct decoder *d, struct exchange_change *out) {
    uint8_t action = decode_u8(d);
    bool extended = action & CHANGE_EXTENDED;
    *out = (struct exchange_change){.action = (enum exchange_action)(action & ~CHANGE_EXTENDED)};
    decode_string(d, out->exchange, sizeof out->exchange);
    out->type = (enum exchange_type)decode_u8(d);
    out->auto_delete = decode_u8(d) != 0;
    binding_decode(d, extended, &out->binding);
    if (out->binding.headers_size)
        memcpy(out->headers, out->binding.headers, out->binding.headers_size);
    out->binding.headers = NULL;
    if (extended) {
        uint8_t flags = decode_u8(d);
        out->internal = flags & 1;
        out->delayed = flags & 2;
        out->if_unused = flags & 4;
        decode_string(d, out->alternate, sizeof out->alternate);
    }
    return !d->failed && out->action <= EXCHANGE_UNBIND && out->type <= EXCHANGE_HEADERS;
}

bool exchanges_bound(const struct exchanges *x, const struct exchange_change *c) {
    const struct exchange *e = exchanges_find(x, c->exchange);
    struct binding b = binding_of(c);
    bool bound = false;
    if (e)
        binding_place(e, &b, &bound);
    return bound;
}

/* Removes the bindings to a mailbox (may be "") and to missing exchanges, then the exchanges that end with
 * them, and so on. */
static bool unbind_all(struct exchanges *x, const char *target) {
    bool some = false;
    for (bool again = true; again;) {
        again = false;
        for (size_t i = x->count; i-- > 0;) {
            struct exchange *e = &x->items[i];
            size_t before = e->count;
            for (size_t k = e->count; k-- > 0;) {
                const struct binding *b = &e->bindings[k];
                if (b->to_exchange ? !exchanges_find(x, b->mailbox) && !exchange_is_built_in(b->mailbox)
                                   : strcmp(b->mailbox, target) == 0)
                    binding_remove(x, e, k);
            }
            some |= e->count < before;
            if (e->count < before && is_unused(e)) {
                exchange_remove(x, i);
                again = true;
            }
        }
    }
    return some;
}

static enum err create(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail) {
    enum exchange_type type;
    bool found, predeclared = is_predeclared(c->exchange, &type);
    size_t at = place_of(x, c->exchange, &found);
    if (found)
        type = x->items[at].type;
    if ((found || predeclared) && type != c->type)
        return err_set(detail, ERR_EXISTS, "exchange '%s' already exists with another type", c->exchange);
    if (found && (x->items[at].internal != c->internal || x->items[at].delayed != c->delayed ||
                  strcmp(x->items[at].alternate, c->alternate) != 0))
        return err_set(detail, ERR_EXISTS,
                       "exchange '%s' already exists with another value of alternate, internal or delayed",
                       c->exchange);
    if (found || predeclared)
        return ERR_OK;
    if (is_reserved(c->exchange))
        return err_set(detail, ERR_DENIED, "exchange '%s': names that start with %s are reserved",
                       c->exchange, RESERVED);
    if (c->alternate[0] && !name_valid(c->alternate))
        return err_set(detail, ERR_INVALID, TEXT_BAD_NAME, "alternate", c->alternate, NAME_BYTES_MAX);
    struct exchange added = {
        .type = c->type, .auto_delete = c->auto_delete, .internal = c->internal, .delayed = c->delayed};
    name_copy(added.alternate, c->alternate);
    name_copy(added.name, c->exchange);
    exchange_insert(x, at, &added);
    x->version++;
    return ERR_OK;
}

static enum err bind(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail) {
    struct exchange added = {0};
    struct binding b = binding_of(c);
    if (b.to_exchange && !exchanges_find(x, b.mailbox) && !is_predeclared(b.mailbox, &added.type))
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", b.mailbox);
    if (!exchanges_find(x, c->exchange) && !is_predeclared(c->exchange, &added.type))
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", c->exchange);
    name_copy(added.name, c->exchange);
    x->version += !exchanges_bound(x, c);
    exchanges_put_binding(x, exchanges_put(x, &added), &b);
    return ERR_OK;
}

enum err exchanges_change(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail) {
    bool found;
    size_t at = place_of(x, c->exchange, &found);
    if (!name_valid(c->exchange))
        return err_set(detail, ERR_INVALID, TEXT_BAD_NAME, "exchange", c->exchange, NAME_BYTES_MAX);
    if (c->action <= EXCHANGE_BIND && c->action != EXCHANGE_DELETE &&
        x->bytes + CHANGE_BYTES + c->binding.headers_size > EXCHANGES_BYTES_MAX)
        return err_set(detail, ERR_FULL, "too many exchanges and bindings: expected at most %d KiB",
                       EXCHANGES_BYTES_MAX / 1024);
    if (c->action == EXCHANGE_CREATE)
        return create(x, c, detail);
    if (c->action == EXCHANGE_BIND)
        return bind(x, c, detail);
    if (!found)
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", c->exchange);
    if (c->action == EXCHANGE_DELETE && c->if_unused && x->items[at].count)
        return err_set(detail, ERR_EXISTS, "exchange '%s' in use: it has bindings", c->exchange);
    if (c->action == EXCHANGE_UNBIND) {
        struct binding b = binding_of(c);
        bool bound;
        size_t place = binding_place(&x->items[at], &b, &bound);
        if (!bound)
            return ERR_OK;
        binding_remove(x, &x->items[at], place);
    }
    if (c->action == EXCHANGE_DELETE || is_unused(&x->items[at])) {
        exchange_remove(x, at);
        unbind_all(x, "");
    }
    x->version++;
    return ERR_OK;
}

bool exchanges_forget(struct exchanges *x, const char *mailbox) {
    bool some = unbind_all(x, mailbox);
    x->version += some;
    return some;
}
