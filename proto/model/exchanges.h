// SPDX-License-Identifier: Apache-2.0
/*
 * The exchanges of a cluster and their bindings. The controllers' metadata contain the table; publishers get
 * a copy and publish to each mailbox that a binding matches (model/route.h).
 *
 * amq.direct, amq.fanout, amq.topic, amq.headers and amq.match always exist, in each virtual host. They are
 * in the table while they have bindings.
 *
 * The table also records what was declared. Routing never reads that record, and
 * publishers do not get it. Bindings that route alike but have other arguments are twins, and each is removed
 * on its own. A binding without a record stands for any arguments, so it has no twin: a change with arguments
 * replaces or removes it. A change without a record concerns all twins.
 */
#ifndef MAILROOM_MODEL_EXCHANGES_H
#define MAILROOM_MODEL_EXCHANGES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/avl.h"
#include "base/codec.h"
#include "base/err.h"
#include "model/arguments.h"
#include "model/settings/settings.h"

enum {
    EXCHANGES_ITEMS_MAX = 300000,        /* exchanges and bindings together */
    EXCHANGES_BYTES_MAX = 32 << 20,      /* names, keys and headers */
    EXCHANGES_SMALL_BYTES_MAX = 1 << 20, /* the only limit below STORED_LARGE_EXCHANGE_TABLE */
    EXCHANGE_KEY_BYTES_MAX = 255,
    BINDING_HEADERS_MAX = 64,
    BINDING_HEADERS_BYTES_MAX = 1024,
    DECLARED_ARGUMENTS_BYTES_MAX = UINT16_MAX
};

enum exchange_type { EXCHANGE_DIRECT, EXCHANGE_FANOUT, EXCHANGE_TOPIC, EXCHANGE_HEADERS };

struct route_header {
    const char *name;
    size_t name_size;
    const char *value; /* in a binding, NULL matches any value */
    size_t value_size;
};

/* The declaration of an exchange or a binding. */
struct as_declared {
    bool recorded;    /* false: it is not known, and the other fields are 0 */
    bool transient;   /* an exchange that is not durable; it is stored all the same */
    const char *name; /* of an exchange, if its stored name is shortened; otherwise NULL */
    struct arguments arguments;
    bool by_program; /* an AMQP declaration has created the exchange, so later ones must agree with it */
};

/* A binding in a table stays at its address until it is removed, and the table owns what it points to. */
struct binding {
    const char *key;
    const char *mailbox;
    bool to_exchange; /* `mailbox` names an exchange */
    bool match_any;   /* one of the headers is enough */
    bool foreign;     /* in a client's copy: its user may not publish to the mailbox directly */
    /* Read the record with binding_declared. A pointer to the arguments would make each binding larger, so
     * they follow the headers, or are in the exchange_change that has the headers. */
    bool recorded : 1, of_change : 1;
    uint16_t headers_size, arguments_size;
    const uint8_t *headers; /* read them with binding_header_next */
};

struct header_index {
    struct avl entries;
    size_t history_headers; /* in all bindings: see death_header_is_history */
};

/* It too stays at its address until it is removed. */
struct exchange {
    char name[NAME_BYTES_MAX + 1];
    enum exchange_type type;
    bool auto_delete; /* it ends with its last binding */
    bool internal;    /* clients cannot publish to it */
    bool delayed;     /* the header x-delay counts */
    bool foreign;     /* in a client's copy: its user may not publish to this name */
    char alternate[NAME_BYTES_MAX + 1];
    bool alternate_by_policy; /* otherwise `alternate` is its own */
    struct as_declared declared;
    size_t count;        /* of bindings */
    struct avl bindings; /* by key and mailbox */
    /* Empty unless it is a headers exchange (model/header_index.h). */
    struct header_index by_headers;
};

/* Initially zeroed. It may be moved by assignment. */
struct exchanges {
    uint64_t version;      /* rises with each change */
    size_t bytes;          /* as the limits count them */
    size_t declared_bytes; /* of the records, in addition */
    size_t memory;         /* allocated for this copy */
    size_t count, bindings_count;
    struct avl by_name, by_alternate, targets;
    struct encoder *edits; /* if set, each edit is appended to it (model/exchange_news.h) */
    struct vhost_usage *vhosts; /* by prefix */
};

/* The part of a table that belongs to one virtual host. A binding belongs to the host of its exchange. */
struct exchanges_usage {
    size_t exchanges, bindings, bytes, memory;
};
/* stored_name: of any mailbox or exchange in the host, or its prefix. */
struct exchanges_usage exchanges_usage_of(const struct exchanges *x, const char *stored_name);

void exchanges_free(struct exchanges *x);
/* Leaves out what that release level cannot express. */
void exchanges_encode_at(const struct exchanges *x, unsigned level, struct encoder *e);
/* Replaces the table. False: malformed, and the table is empty. */
bool exchanges_decode(struct decoder *d, struct exchanges *out);

const struct exchange *exchanges_find(const struct exchanges *x, const char *name); /* NULL: not in it */
/* amq.direct and the like. `type` may be NULL. */
bool exchange_is_predeclared(const char *name, enum exchange_type *type);
bool exchange_is_built_in(const char *name); /* also a default exchange */

/* Exchanges in the order of their names, bindings in that of key and mailbox. NULL: there are no more. */
const struct exchange *exchanges_from(const struct exchanges *x,
                                      const char *name); /* the first not below it */
const struct exchange *exchange_next(const struct exchange *e);
const struct binding *exchange_first_binding(const struct exchange *e,
                                             const char *key); /* not below the key */
/* The first one not below `b`, which need not be in the table. */
const struct binding *exchange_binding_from(const struct exchange *e, const struct binding *b);
const struct binding *binding_next(const struct binding *b);
#define EXCHANGES_EACH(x, e) for (const struct exchange *e = exchanges_from(x, ""); e; e = exchange_next(e))
#define BINDINGS_EACH(e, b)                                                                                  \
    for (const struct binding *b = exchange_first_binding(e, ""); b; b = binding_next(b))

/* The exchanges with a binding to a mailbox or exchange, by name. after NULL: the first one. */
const struct exchange *exchanges_bound_to(const struct exchanges *x, const char *target, bool to_exchange,
                                          const struct exchange *after);
/* The same for the exchanges that have this alternate. */
const struct exchange *exchanges_with_alternate(const struct exchanges *x, const char *alternate,
                                                const struct exchange *after);
size_t exchanges_bindings_to(const struct exchanges *x, const char *mailbox); /* of all exchanges */
bool exchange_binds(const struct exchanges *x, const struct exchange *e, const char *target,
                    bool to_exchange);

int binding_compare_routes(const struct binding *a, const struct binding *b); /* 0 for twins */
struct as_declared binding_declared(const struct binding *b);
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
    bool if_unused; /* DELETE */
    bool guarded;   /* CREATE, BIND: the refusals of exchange_mistake hold (model/mistakes.h) */
    struct {
        char key[EXCHANGE_KEY_BYTES_MAX + 1];
        char mailbox[NAME_BYTES_MAX + 1];
        bool to_exchange, match_any, foreign;
        uint16_t headers_size;
    } binding; /* BIND, UNBIND; as in struct binding, with the headers below */
    uint8_t headers[BINDING_HEADERS_BYTES_MAX];
    struct as_declared declared; /* after decoding, it points into the decoder's bytes */
    void *owned;                 /* for the result of as_declared_keep */
    bool amends;                 /* an edit CREATE that keeps the bindings */
    bool alternate_by_policy;    /* in an edit */
};

/* Copies what *d points to. Returns the memory to free, which may be NULL. */
void *as_declared_keep(struct as_declared *d);
struct as_declared as_declared_decode(struct decoder *d);

/* Sets the binding's headers. It sorts them, so that their order does not matter. False: too large. */
bool exchange_change_headers(struct exchange_change *c, struct route_header *headers, size_t count);
/* The result points into the change. */
struct binding exchange_change_binding(const struct exchange_change *c);
/* True: the table has the change's binding. */
bool exchanges_bound(const struct exchanges *x, const struct exchange_change *c);
/* The record is optional and comes last, so nothing may follow. */
void exchange_change_encode(const struct exchange_change *c, struct encoder *e);
bool exchange_change_decode(struct decoder *d, struct exchange_change *out);
/*
 * Without effect if there is nothing to change. After an error, nothing has changed:
 *
 *   ERR_INVALID    malformed name; a mistake in a guarded change
 *   ERR_NOT_FOUND  exchange
 *   ERR_EXISTS     an exchange of another kind; with if_unused, one with bindings
 *   ERR_DENIED     names that start with "amq." are reserved
 *   ERR_FULL       the table is full, and the exchange or binding is new
 */
enum err exchanges_change(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail);
/* The same with the limits of a cluster at that release level. */
enum err exchanges_change_at(struct exchanges *x, const struct exchange_change *c, unsigned level,
                             struct err_detail *detail);
/* The first property in which a creation contradicts an exchange. The alternate comes last. Only between two
 * declarations of programs do `durable` and `auto_delete` count. */
struct exchange_difference {
    const char *name; /* NULL: none */
    const char *current, *requested;
};
struct exchange_difference exchange_difference(const struct exchange *has, const struct exchange_change *c);
/* True: the change adds an exchange or a binding. */
bool exchanges_would_grow(const struct exchanges *x, const struct exchange_change *c);
/* True: the change creates or binds what exists, and would leave the table as it is. *result is then what
 * exchanges_change would report. */
bool exchanges_have(const struct exchanges *x, const struct exchange_change *c, struct err_detail *result);
/* True: the change adds something that takes the table beyond EXCHANGES_SMALL_BYTES_MAX. */
bool exchanges_outgrow_small(const struct exchanges *x, const struct exchange_change *c);
/* A node has a copy of the table in each shard, the controller, the gateway and the amqp process. */
static inline uint64_t exchanges_node_copies(unsigned shards) {
    return shards + 3;
}
/* Adds or removes what the edit names, without checks and without further effects. CREATE replaces the
 * exchange by an empty one. binding.foreign is kept; with CREATE, it describes the exchange. The version
 * stays. */
void exchanges_edit(struct exchanges *x, const struct exchange_change *edit);
/* alternate "": none. Without effect if the exchange is missing or has its own. */
void exchanges_set_policy_alternate(struct exchanges *x, const char *name, const char *alternate);
static inline const char *exchange_own_alternate(const struct exchange *e) {
    return e->alternate_by_policy ? "" : e->alternate;
}
/* A mailbox was deleted: remove its bindings. True: there were some. */
bool exchanges_forget(struct exchanges *x, const char *mailbox);

#endif
