// SPDX-License-Identifier: Apache-2.0
/*
 * The exchanges of a cluster and their bindings. The controllers' metadata contain the table; publishers get
 * a copy and publish to each mailbox that a binding matches (base/route.h).
 *
 * amq.direct, amq.fanout, amq.topic, amq.headers and amq.match always exist, in each virtual host. They are
 * in the table while they have bindings.
 */
#ifndef MAILROOM_BASE_EXCHANGES_H
#define MAILROOM_BASE_EXCHANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/codec.h"
#include "base/err.h"
#include "base/settings.h"

enum {
    EXCHANGES_BYTES_MAX = 1 << 20, /* names and keys; the encoded table has to fit into one frame */
    EXCHANGE_KEY_BYTES_MAX = 255,
    BINDING_HEADERS_BYTES_MAX = 1024
};

enum exchange_type { EXCHANGE_DIRECT, EXCHANGE_FANOUT, EXCHANGE_TOPIC, EXCHANGE_HEADERS };

struct route_header {
    const char *name;
    size_t name_size;
    const char *value; /* in a binding, NULL matches any value */
    size_t value_size;
};

struct binding {
    char key[EXCHANGE_KEY_BYTES_MAX + 1];
    char mailbox[NAME_BYTES_MAX + 1];
    bool to_exchange; /* `mailbox` names an exchange */
    bool match_any;   /* one of the headers is enough */
    bool foreign;     /* in a client's copy: its user may not publish to the mailbox directly */
    uint16_t headers_size;
    const uint8_t *headers; /* owned by the table; read them with binding_header_next */
};

struct exchange {
    char name[NAME_BYTES_MAX + 1];
    enum exchange_type type;
    bool auto_delete; /* it ends with its last binding */
    bool internal;    /* clients cannot publish to it */
    bool delayed;     /* the header x-delay counts */
    bool foreign;     /* in a client's copy: its user may not publish to this name */
    char alternate[NAME_BYTES_MAX + 1];
    size_t count, capacity;
    struct binding *bindings; /* by key and mailbox */
};

struct exchanges {
    uint64_t version; /* rises with each change */
    size_t bytes;
    size_t count, capacity;
    struct exchange *items; /* by name */
};

void exchanges_free(struct exchanges *x);
/* Leaves out what that release level cannot express. */
void exchanges_encode_at(const struct exchanges *x, unsigned level, struct encoder *e);
/* Replaces the table. False: malformed, and the table is empty. */
bool exchanges_decode(struct decoder *d, struct exchanges *out);

const struct exchange *exchanges_find(const struct exchanges *x, const char *name); /* NULL: not in it */
bool exchange_is_built_in(const char *name); /* also a default exchange */
/* The place of the first binding whose key is not below this one. */
size_t exchange_first_binding(const struct exchange *e, const char *key);
bool binding_header_next(struct decoder *d, struct route_header *out);
/* To copy parts of a table: add an exchange without its bindings, then bindings to the returned one. */
struct exchange *exchanges_put(struct exchanges *x, const struct exchange *e);
void exchanges_put_binding(struct exchanges *x, struct exchange *e, const struct binding *b);

enum exchange_action { EXCHANGE_CREATE, EXCHANGE_DELETE, EXCHANGE_BIND, EXCHANGE_UNBIND };

struct exchange_change {
    enum exchange_action action;
    char exchange[NAME_BYTES_MAX + 1];
    enum exchange_type type; /* CREATE */
    bool auto_delete, internal, delayed;
    char alternate[NAME_BYTES_MAX + 1];
    bool if_unused;         /* DELETE */
    struct binding binding; /* BIND, UNBIND; its headers are below */
    uint8_t headers[BINDING_HEADERS_BYTES_MAX];
};

/* Sets the binding's headers. It sorts them, so that their order does not matter. False: too large. */
bool exchange_change_headers(struct exchange_change *c, struct route_header *headers, size_t count);
/* The release level that the change needs. */
unsigned exchange_change_level(const struct exchange_change *c);
/* True: the table has the change's binding. */
bool exchanges_bound(const struct exchanges *x, const struct exchange_change *c);
void exchange_change_encode(const struct exchange_change *c, struct encoder *e);
bool exchange_change_decode(struct decoder *d, struct exchange_change *out);
/*
 * Without effect if there is nothing to change. After an error, nothing has changed:
 *
 *   ERR_INVALID    malformed name
 *   ERR_NOT_FOUND  exchange
 *   ERR_EXISTS     an exchange of another kind; with if_unused, one with bindings
 *   ERR_DENIED     names that start with "amq." are reserved
 *   ERR_FULL       the table is full
 */
enum err exchanges_change(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail);
/* A mailbox was deleted: remove its bindings. True: there were some. */
bool exchanges_forget(struct exchanges *x, const char *mailbox);

#endif
