// SPDX-License-Identifier: Apache-2.0
/*
 * AMQP 0-9-1 names have up to 255 arbitrary bytes and belong to a virtual host. This file maps them to the
 * names of mailboxes and exchanges. Pure.
 *
 * A virtual host is a prefix: "" for "/", otherwise "vh.HOST.". An exchange's name follows from prefix and
 * name alone. A queue's mailbox also depends on which mailboxes exist, so clients use its address
 * "PREFIX:NAME", and the gateway chooses among the candidates (gateway/core/resolve.c).
 */
#ifndef MAILROOM_MODEL_QUEUE_NAMES_H
#define MAILROOM_MODEL_QUEUE_NAMES_H

#include <stdbool.h>
#include <stddef.h>

#include "model/settings/settings.h"

enum {
    ROUTE_NAME_BYTES = 256, /* these three include the NUL */
    ROUTE_PREFIX_BYTES = 69,
    ROUTE_ADDRESS_BYTES = ROUTE_PREFIX_BYTES + ROUTE_NAME_BYTES
};

void route_prefix(const char *vhost, char out[ROUTE_PREFIX_BYTES]);
/* How many bytes of the name of a mailbox or exchange are its prefix. */
size_t route_prefix_size(const char *name);
/* The virtual host of a mailbox, an exchange or a prefix. A name that had to be shortened stays so. */
void route_vhost(const char *stored_name, char out[ROUTE_NAME_BYTES]);
bool route_vhost_is_shortened(const char *vhost);

/* "" is the default exchange. */
void route_exchange_name(const char *prefix, const char *name, char out[NAME_BYTES_MAX + 1]);
/* The reverse, without the prefix. A name that had to be shortened stays so. */
void route_exchange_declared(const char *exchange, char out[ROUTE_NAME_BYTES]);
bool route_is_default(const char *exchange);

void route_address(const char *prefix, const char *name, char out[ROUTE_ADDRESS_BYTES]);
bool route_is_address(const char *text);
/* A mailbox's name as a queue: the declared one, or else its own without the prefix. */
const char *route_queue_declared(const char *mailbox, const char *declared_name);
enum { ROUTE_NOTE_BYTES = ROUTE_NAME_BYTES + 16 };
/* For events about the end of a mailbox, after which nobody can look its queue up: " (queue 'a@b')", or "" if
 * the mailbox's name tells it. */
const char *route_queue_note(const char *mailbox, const char *declared_name, char out[ROUTE_NOTE_BYTES]);
/* Where a default exchange routes a key to: a mailbox's name, or an address. False: the key is empty. */
bool route_default_target(const char *exchange, const char *key, char out[ROUTE_ADDRESS_BYTES]);

/* Where the messages of a mailbox are set aside: that queue's name, and its address or mailbox. */
#define QUEUE_ASIDE ".aside"
void route_aside(const char *mailbox, const char *declared_name, char queue[ROUTE_NAME_BYTES],
                 char address[ROUTE_ADDRESS_BYTES]);
bool route_is_aside(const char *mailbox, const char *declared_name);

/* The mailboxes of direct reply-to. Users do not see them as queues, and they end with their channels. */
#define QUEUE_REPLY_TO "amq.gen.reply-to."
bool route_is_for_replies(const char *mailbox);
/* The alias of such a mailbox has RabbitMQ's prefix in place of QUEUE_REPLY_TO. */
#define QUEUE_REPLY_ALIAS "amq.rabbitmq.reply-to."
/* Replaces QUEUE_REPLY_ALIAS by QUEUE_REPLY_TO, which is shorter. False: the name starts otherwise. */
bool route_reply_queue(char *name);
/* True: the name consists of `start` and a generated ending. That tells an alias from an address that
 * RabbitMQ has made, and from a mailbox that a user has given a similar name. */
bool route_name_is_generated(const char *start, const char *name, size_t size);

/* The name in "/queues/NAME", as AMQP 1.0 clients write it. False: the text has another form. */
bool route_queue_of_path(const char *path, char out[ROUTE_NAME_BYTES]);

/*
 * A generated name ends with 32 random hexadecimal digits and a tag of its user. Users share the rights on
 * such names, but only that user may create the mailbox. Otherwise another one could create it again after
 * its end, and get the late replies. The user "" is the anonymous one.
 */
void route_name_tag(char *name, size_t size, const char *user);
bool route_name_is_foreign(const char *name, const char *user);

/* The mailboxes that an address may stand for; "": there is no such candidate. */
struct queue_names {
    const char *declared;                  /* points into the address */
    char escaped[NAME_BYTES_MAX + 1];      /* other bytes as _XX; several names share it */
    char hashed[NAME_BYTES_MAX + 1];       /* only this name has it */
    char older[NAME_BYTES_MAX + 1];        /* as release 0.1 read the name, */
    char subscription[NAME_BYTES_MAX + 1]; /* with this subscription */
};

/* False: it is no address. */
bool route_candidates(const char *address, struct queue_names *out);

#endif
