/* SPDX-License-Identifier: Apache-2.0 */
/* Create, bind and list exchanges. Programs include <mailroom.h>. */
#include "../mailroom.h"

#ifndef MAILROOM_EXCHANGES_API_H
#define MAILROOM_EXCHANGES_API_H

#ifdef __cplusplus
extern "C" {
#endif

/* --------------------------------------------------------------- exchanges */
/*
 * An exchange routes a message to each mailbox or exchange whose binding matches:
 *
 *   direct   the binding's key is the routing key
 *   fanout   always
 *   topic    both consist of words with dots between them; in the binding, `*` stands for one word and
 *            `#` for any number of words
 *   headers  the message has all, or any, of the binding's headers
 *
 * Bindings end with their mailbox. Calls that list or change exchanges are administration.
 */

enum { MR_EXCHANGE_DIRECT = 0, MR_EXCHANGE_FANOUT = 1, MR_EXCHANGE_TOPIC = 2, MR_EXCHANGE_HEADERS = 3 };

/* The declaration of an exchange or a binding. It is stored for tools, and does not affect routing.
 * Bindings that differ only in their arguments are separate; options without a record mean all of them. */
typedef struct mr_as_declared {
    int recorded;          /* 0: in options, there is none; in a list, it is derived from the routing */
    int transient;         /* 1: the exchange was declared as not durable */
    const char *name;      /* of the exchange in its virtual host; may be NULL in options */
    const void *arguments; /* opaque: pass on those of a list, or none */
    size_t arguments_size;
    int implied; /* in a list, 1: the arguments say no more than the routing */
} mr_as_declared;

typedef struct mr_binding {
    const char *key;
    const char *mailbox;
    int to_exchange; /* 1: `mailbox` names an exchange */
    int match_any;
    size_t headers_count;
    const mr_header *headers;
    mr_as_declared declared;
} mr_binding;

typedef struct mr_exchange {
    const char *name;
    int type;        /* MR_EXCHANGE_* */
    int auto_delete; /* 1: it ends with its last binding */
    size_t bindings_count;
    const mr_binding *const *bindings; /* sorted by key */
    const char *alternate;             /* "": none */
    int internal, delayed;
    mr_as_declared declared;
    const char *policy_alternate; /* in force, if it has none of its own; "": none */
} mr_exchange;

typedef struct mr_exchange_list {
    uint64_t version; /* rises with each change */
    size_t count;
    const mr_exchange *const *exchanges; /* sorted by name */
    int records;                         /* always 1 */
} mr_exchange_list;

/* List the exchanges with their bindings. version: of the list that you have; *list is NULL if it
 * is still the current one. 0: none. */
MR_API int mr_exchanges(mr_client *client, uint64_t version, int64_t timeout_ms,
                        const mr_exchange_list **list, mr_error *error);

typedef struct mr_traffic {
    const char *exchange;
    uint64_t published;         /* messages that publishers have sent to the exchange */
    uint64_t routed;            /* their copies for mailboxes */
    uint64_t returned, dropped; /* unroutable messages whose publisher was told, and was not */
    double published_per_s, routed_per_s, returned_per_s, dropped_per_s; /* in the last 5 s */
    const char *unroutable_key; /* the routing key of a recent unroutable message */
    int64_t unroutable_us;      /* its time, since 1970; 0: there was none */
} mr_traffic;

typedef struct mr_traffic_list {
    size_t count;
    const mr_traffic *const *exchanges; /* sorted by name */
} mr_traffic_list;

/* Count the messages of an exchange (NULL: of all that you may see) in the whole cluster, since the
 * start of the node that answers. Exchanges without messages are left out. */
MR_API int mr_exchange_traffic(mr_client *client, const char *exchange, int64_t timeout_ms,
                               const mr_traffic_list **list, mr_error *error);

/* Create an exchange. Also MR_OK if it exists with this type; with another one, MR_EEXISTS. */
MR_API int mr_exchange_create(mr_client *client, const char *exchange, int type, int auto_delete,
                              int64_t timeout_ms, mr_error *error);
/* Delete an exchange.
 *   MR_ENOTFOUND  exchange not found */
MR_API int mr_exchange_delete(mr_client *client, const char *exchange, int64_t timeout_ms, mr_error *error);
/* Add or remove the binding of a mailbox. key: at most 255 bytes. MR_ENOTFOUND: exchange or mailbox.
 * MR_EINVALID: the binding is new, and its exchange would ignore the key. */
MR_API int mr_exchange_bind(mr_client *client, const char *exchange, const char *key, const char *mailbox,
                            int64_t timeout_ms, mr_error *error);
MR_API int mr_exchange_unbind(mr_client *client, const char *exchange, const char *key, const char *mailbox,
                              int64_t timeout_ms, mr_error *error);

typedef struct mr_exchange_options {
    size_t struct_size;
    const char *name;
    int type; /* MR_EXCHANGE_* */
    int auto_delete;
    const char *alternate; /* the exchange for messages that match no binding; NULL: none */
    int internal;          /* 1: only other exchanges may route to it */
    int delayed;           /* 1: the header "x-delay" delays a message, in milliseconds */
    int passive;           /* 1: only check that it exists, else MR_ENOTFOUND */
    mr_as_declared declared;
} mr_exchange_options;

/* Create an exchange with options. Also MR_OK if it exists like this; otherwise MR_EEXISTS. */
MR_API int mr_exchange_declare(mr_client *client, const mr_exchange_options *options, int64_t timeout_ms,
                               mr_error *error);
/* mr_exchange_declare without waiting; `passive` must be 0. */
MR_API int mr_exchange_declare_async(mr_client *client, const mr_exchange_options *options,
                                     int64_t timeout_ms, mr_done done, void *ctx, mr_error *error);
/* Delete an exchange. MR_EEXISTS: it has bindings, and stays. */
MR_API int mr_exchange_delete_unused(mr_client *client, const char *exchange, int64_t timeout_ms,
                                     mr_error *error);

typedef struct mr_binding_options {
    size_t struct_size;
    const char *exchange;
    const char *target;       /* a mailbox, */
    int to_exchange;          /* or with 1 an exchange */
    int match_any;            /* 1: one of the headers is enough */
    const char *key;          /* NULL: "" */
    const mr_header *headers; /* 1 KiB in all; the value NULL matches any value */
    size_t headers_count;
    mr_as_declared declared;
} mr_binding_options;

/* Like mr_exchanges, but at a cost that does not depend on other bindings: the list has the exchange, and
 * its bindings with this key and target (NULL: none). */
MR_API int mr_binding_find(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                           const mr_exchange_list **list, mr_error *error);
/* Add or remove a binding. When these return, publishers on all nodes use the change. */
MR_API int mr_binding_add(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                          mr_error *error);
MR_API int mr_binding_remove(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                             mr_error *error);
MR_API int mr_binding_add_async(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                                mr_done done, void *ctx, mr_error *error);
MR_API int mr_binding_remove_async(mr_client *client, const mr_binding_options *options, int64_t timeout_ms,
                                   mr_done done, void *ctx, mr_error *error);

#ifdef __cplusplus
}
#endif
#endif
