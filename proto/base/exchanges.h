// SPDX-License-Identifier: Apache-2.0
/*
 * The exchanges of a cluster and their bindings to mailboxes, for clients of AMQP 0-9-1. The controllers'
 * metadata contain the table; publishers read it and publish to each mailbox that a binding matches
 * (amqp/exchange.c).
 *
 * amq.direct, amq.fanout and amq.topic always exist. They are in the table while they have bindings.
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
    EXCHANGE_KEY_BYTES_MAX = 255
};

enum exchange_type { EXCHANGE_DIRECT, EXCHANGE_FANOUT, EXCHANGE_TOPIC };

struct binding {
    char key[EXCHANGE_KEY_BYTES_MAX + 1];
    char mailbox[NAME_BYTES_MAX + 1];
};

struct exchange {
    char name[NAME_BYTES_MAX + 1];
    enum exchange_type type;
    bool auto_delete; /* it ends with its last binding */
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
void exchanges_encode(const struct exchanges *x, struct encoder *e);
/* Replaces the table. False: malformed, and the table is empty. */
bool exchanges_decode(struct decoder *d, struct exchanges *out);

enum exchange_action { EXCHANGE_CREATE, EXCHANGE_DELETE, EXCHANGE_BIND, EXCHANGE_UNBIND };

struct exchange_change {
    enum exchange_action action;
    char exchange[NAME_BYTES_MAX + 1];
    enum exchange_type type; /* CREATE */
    bool auto_delete;
    struct binding binding; /* BIND, UNBIND */
};

void exchange_change_encode(const struct exchange_change *c, struct encoder *e);
bool exchange_change_decode(struct decoder *d, struct exchange_change *out);
/*
 * Without effect if there is nothing to change. After an error, nothing has changed:
 *
 *   ERR_INVALID    malformed name
 *   ERR_NOT_FOUND  exchange
 *   ERR_EXISTS     an exchange of another type
 *   ERR_DENIED     names that start with "amq." are reserved
 *   ERR_FULL       the table is full
 */
enum err exchanges_change(struct exchanges *x, const struct exchange_change *c, struct err_detail *detail);
/* A mailbox was deleted: remove its bindings. True: there were some. */
bool exchanges_forget(struct exchanges *x, const char *mailbox);

#endif
