// SPDX-License-Identifier: Apache-2.0
#include "model/exchanges.h"

#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "model/exchange_table.h"
#include "model/queue_names.h"

static const char RESERVED[] = "amq.";

/* From LEVEL_JOBS on, a table has this number before its count, and a change may have this bit in its action. */
#define TABLE_EXTENDED UINT32_MAX
enum { CHANGE_EXTENDED = 0x80 };

/* Room that a change needs. All releases must refuse the same changes. */
enum { CHANGE_BYTES = EXCHANGE_KEY_BYTES_MAX + 1 + 2 * (NAME_BYTES_MAX + 1) };

bool exchange_is_predeclared(const char *name, enum exchange_type *type) {
    static const char *const names[] = {"amq.direct", "amq.fanout", "amq.topic", "amq.headers", "amq.match"};
    for (unsigned i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(names[i], name + route_prefix_size(name)) == 0) {
            if (type)
                *type = i < EXCHANGE_HEADERS ? (enum exchange_type)i : EXCHANGE_HEADERS;
            return true;
        }
    return false;
}

static bool is_reserved(const char *name) {
    return strncmp(name + route_prefix_size(name), RESERVED, strlen(RESERVED)) == 0;
}

bool exchange_is_built_in(const char *name) {
    return exchange_is_predeclared(name, NULL) || route_is_default(name);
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

/* Sets the binding of a change. */
static void binding_decode(struct decoder *d, bool extended, struct exchange_change *c) {
    struct route_header header;
    size_t size = 0;
    decode_string(d, c->binding.key, sizeof c->binding.key);
    decode_string(d, c->binding.mailbox, sizeof c->binding.mailbox);
    if (!extended)
        return;
    uint8_t flags = decode_u8(d);
    c->binding.to_exchange = flags & 1;
    c->binding.match_any = flags & 2;
    c->binding.foreign = flags & 4;
    const uint8_t *bytes = decode_bytes(d, &size);
    d->failed |= size > BINDING_HEADERS_BYTES_MAX;
    c->binding.headers_size = d->failed ? 0 : (uint16_t)size;
    if (c->binding.headers_size)
        memcpy(c->headers, bytes, size);
    struct decoder headers = decoder_of(c->headers, c->binding.headers_size);
    while (binding_header_next(&headers, &header)) {
    }
    d->failed |= headers.failed;
}

/* Earlier releases ignore the headers of a binding, and know no bindings to exchanges. */
static bool older_has_binding(const struct binding *b, const struct binding *before) {
    return !b->to_exchange &&
           (!before || strcmp(before->key, b->key) != 0 || strcmp(before->mailbox, b->mailbox) != 0);
}

/* Returns their number. e NULL: only count. */
static size_t bindings_encode(const struct exchange *one, bool extended, struct encoder *e) {
    const struct binding *before = NULL;
    size_t count = 0;
    BINDINGS_EACH(one, b) {
        bool has = extended || older_has_binding(b, before);
        if (has && e)
            binding_encode(b, extended, e);
        count += has;
        before = b;
    }
    return count;
}

static bool older_has_exchange(const struct exchange *e) {
    return e->type != EXCHANGE_HEADERS && !e->internal && !e->delayed;
}

static void exchange_encode(const struct exchange *one, bool extended, struct encoder *e) {
    encode_string(e, one->name);
    encode_u8(e, (uint8_t)one->type);
    encode_u8(e, one->auto_delete);
    if (extended) {
        encode_u8(e, (uint8_t)(one->internal | one->delayed << 1 | one->foreign << 2));
        encode_string(e, one->alternate);
    }
    encode_varint(e, extended ? one->count : bindings_encode(one, false, NULL));
    bindings_encode(one, extended, e);
}

void exchanges_encode_at(const struct exchanges *x, unsigned level, struct encoder *e) {
    bool extended = level >= LEVEL_JOBS;
    size_t count = 0;
    encode_varint(e, x->version);
    if (extended)
        encode_varint(e, TABLE_EXTENDED);
    EXCHANGES_EACH(x, one) {
        count += extended || older_has_exchange(one);
    }
    encode_varint(e, count);
    EXCHANGES_EACH(x, one) {
        if (extended || older_has_exchange(one))
            exchange_encode(one, extended, e);
    }
}

static bool bindings_decode(struct decoder *d, bool extended, struct exchanges *x, struct exchange *e) {
    uint64_t count = decode_varint(d);
    const struct binding *last = NULL;
    struct exchange_change c = {0};
    while (!d->failed && e->count < count && x->bytes <= EXCHANGES_BYTES_MAX) {
        binding_decode(d, extended, &c);
        struct binding b = exchange_change_binding(&c);
        b.foreign = c.binding.foreign;
        if (d->failed || (last && binding_compare(last, &b) >= 0))
            return false;
        last = exchanges_append_binding(x, e, &b);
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
               !exchanges_from(out, next.name) &&
               bindings_decode(d, extended, out, exchanges_put(out, &next));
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

struct binding exchange_change_binding(const struct exchange_change *c) {
    return (struct binding){.key = c->binding.key,
                            .mailbox = c->binding.mailbox,
                            .to_exchange = c->binding.to_exchange,
                            .match_any = c->binding.match_any,
                            .headers_size = c->binding.headers_size,
                            .headers = c->headers};
}

unsigned exchange_change_level(const struct exchange_change *c) {
    enum exchange_type type;
    bool new_name = (route_prefix_size(c->exchange) && is_reserved(c->exchange)) ||
                    (exchange_is_predeclared(c->exchange, &type) && type == EXCHANGE_HEADERS);
    bool extended = new_name || c->type == EXCHANGE_HEADERS || c->internal || c->delayed || c->alternate[0] ||
                    c->if_unused || c->binding.to_exchange || c->binding.match_any || c->binding.headers_size;
    return extended ? LEVEL_JOBS : LEVEL_PARTITIONS;
}

void exchange_change_encode(const struct exchange_change *c, struct encoder *e) {
    bool extended = exchange_change_level(c) >= LEVEL_JOBS;
    struct binding b = exchange_change_binding(c);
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
    binding_decode(d, extended, out);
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
    struct binding b = exchange_change_binding(c);
    return e && exchange_find_binding(e, &b);
}

static bool has_room(const struct exchanges *x, const struct exchange_change *c, size_t bytes) {
    return x->bytes + CHANGE_BYTES + c->binding.headers_size <= bytes;
}

bool exchanges_outgrow_small(const struct exchanges *x, const struct exchange_change *c) {
    if (has_room(x, c, EXCHANGES_SMALL_BYTES_MAX))
        return false;
    if (c->action == EXCHANGE_CREATE)
        return !exchanges_find(x, c->exchange) && !exchange_is_built_in(c->exchange);
    return c->action == EXCHANGE_BIND && !exchanges_bound(x, c);
}

uint64_t exchanges_node_memory(const struct exchanges *x, unsigned shards) {
    return (uint64_t)x->memory * (shards + 3);
}

/* For a change that adds something. */
static enum err check_room(const struct exchanges *x, const struct exchange_change *c, unsigned level,
                           struct err_detail *detail) {
    if (level < LEVEL_SAFETY && !has_room(x, c, EXCHANGES_SMALL_BYTES_MAX))
        return err_set(detail, ERR_FULL,
                       "too many exchanges and bindings: expected at most %d KiB until all nodes are upgraded",
                       EXCHANGES_SMALL_BYTES_MAX >> 10);
    if (x->count + x->bindings_count >= EXCHANGES_ITEMS_MAX || !has_room(x, c, EXCHANGES_BYTES_MAX))
        return err_set(detail, ERR_FULL,
                       "too many exchanges and bindings: expected at most %d, with %d MiB of names, keys and "
                       "headers",
                       EXCHANGES_ITEMS_MAX, EXCHANGES_BYTES_MAX >> 20);
    return ERR_OK;
}

static enum err create(struct exchanges *x, const struct exchange_change *c, unsigned level,
                       struct err_detail *detail) {
    enum exchange_type type;
    bool predeclared = exchange_is_predeclared(c->exchange, &type);
    const struct exchange *found = exchanges_find(x, c->exchange);
    if (found)
        type = found->type;
    if ((found || predeclared) && type != c->type)
        return err_set(detail, ERR_EXISTS, "exchange '%s' already exists with another type", c->exchange);
    if (found && (found->internal != c->internal || found->delayed != c->delayed ||
                  strcmp(found->alternate, c->alternate) != 0))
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
    if (check_room(x, c, level, detail) != ERR_OK)
        return ERR_FULL;
    struct exchange added = {
        .type = c->type, .auto_delete = c->auto_delete, .internal = c->internal, .delayed = c->delayed};
    name_copy(added.alternate, c->alternate);
    name_copy(added.name, c->exchange);
    exchanges_put(x, &added);
    x->version++;
    return ERR_OK;
}

static enum err bind(struct exchanges *x, const struct exchange_change *c, unsigned level,
                     struct err_detail *detail) {
    struct exchange added = {0};
    struct binding b = exchange_change_binding(c);
    if (b.to_exchange && !exchanges_find(x, b.mailbox) && !exchange_is_predeclared(b.mailbox, NULL))
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", b.mailbox);
    if (!exchanges_find(x, c->exchange) && !exchange_is_predeclared(c->exchange, &added.type))
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", c->exchange);
    if (exchanges_bound(x, c))
        return ERR_OK;
    if (check_room(x, c, level, detail) != ERR_OK)
        return ERR_FULL;
    name_copy(added.name, c->exchange);
    x->version++;
    exchanges_put_binding(x, exchanges_put(x, &added), &b);
    return ERR_OK;
}

enum err exchanges_change(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail) {
    return exchanges_change_at(x, c, RELEASE_LEVEL, detail);
}

enum err exchanges_change_at(struct exchanges *x, const struct exchange_change *c, unsigned level,
                             struct err_detail *detail) {
    if (!name_valid(c->exchange))
        return err_set(detail, ERR_INVALID, TEXT_BAD_NAME, "exchange", c->exchange, NAME_BYTES_MAX);
    if (c->action == EXCHANGE_CREATE)
        return create(x, c, level, detail);
    if (c->action == EXCHANGE_BIND)
        return bind(x, c, level, detail);
    const struct exchange *found = exchanges_find(x, c->exchange);
    if (!found)
        return err_set(detail, ERR_NOT_FOUND, "exchange '%s' not found", c->exchange);
    if (c->action == EXCHANGE_DELETE && c->if_unused && found->count)
        return err_set(detail, ERR_EXISTS, "exchange '%s' in use: it has bindings", c->exchange);
    if (c->action == EXCHANGE_UNBIND) {
        struct binding b = exchange_change_binding(c);
        const struct binding *bound = exchange_find_binding(found, &b);
        if (!bound)
            return ERR_OK;
        exchanges_remove_binding(x, bound);
    } else {
        exchanges_remove(x, found);
    }
    x->version++;
    return ERR_OK;
}

bool exchanges_forget(struct exchanges *x, const char *mailbox) {
    bool some = exchanges_bound_to(x, mailbox, false, NULL);
    exchanges_remove_bindings_to(x, mailbox);
    x->version += some;
    return some;
}
