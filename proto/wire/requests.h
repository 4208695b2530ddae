// SPDX-License-Identifier: Apache-2.0
/*
 * The table of administration requests. A new request needs a row in it, besides its message and its handler.
 *
 * A call that has returned must have no later effect, so each copy of a request that changes something has a
 * time after which nobody may begin it (Request.expires). Its sender neither repeats the request nor gives it
 * up while a copy without a reply has not expired.
 */
#ifndef MAILROOM_WIRE_REQUESTS_H
#define MAILROOM_WIRE_REQUESTS_H

#include "base/err.h"
#include "base/units.h"
#include "model/rights.h"
#include "wire/frames.h"

/* The life of one copy. A client leaves a silent gateway after the same time, so it can go on at once. */
#define REQUEST_COPY_US (1500 * USEC_MS)

enum request_kind {
    REQUEST_READS,
    REQUEST_CHANGES, /* may be repeated: it has an id, or a second copy changes nothing */
    REQUEST_ONCE     /* never repeated, so its only copy lasts until the call's deadline */
};

/* The role that carries a request out. */
enum request_server {
    SERVED_BY_NOBODY, /* a request of a later release */
    SERVED_BY_GATEWAY,
    SERVED_BY_CONTROLLER, /* that of the gateway's node */
    SERVED_BY_METADATA,   /* as a command in their log */
    SERVED_BY_NAMED_NODE
};

/* The object of a request. A mailbox's name or address is the first field of its message. */
enum request_object {
    ON_CLUSTER,
    ON_MAILBOX,
    ON_ADDRESS,
    ON_SUBSCRIPTION, /* the second field has the subscription's name */
    ON_NEW_SUBSCRIPTION,
    ON_NEW_MAILBOX,   /* the message is a MailboxCreate, */
    ON_MESSAGES,      /* a MailboxPeek, */
    ON_SETTINGS,      /* a MailboxUpdate, */
    ON_EXCHANGE,      /* an ExchangeChange, */
    ON_OWN_CONNECTION /* or a ConnectionClose */
};

/* The sites that take a request. A superseded site also takes every request that only reads. */
enum request_sites { AT_SERVING_SITE, AT_STANDBY_TOO, AT_EVERY_SITE };

struct request_row {
    enum request_kind kind;
    enum request_server server;
    enum user_action action; /* if a row names none, it needs an administrator */
    enum request_object object;
    enum request_sites sites;
    unsigned level;       /* that the gateway needs */
    enum err done_before; /* for a repeated copy, this error means that an earlier one was applied */
    bool stale_ends;      /* ERR_STALE is final: the caller has to make another request */
    bool catches_up;      /* the reply cannot say that it is outdated, so the node first catches up */
};

/* Never NULL. */
const struct request_row *request_row(Mr__Request__WhatCase what);

static inline enum request_kind request_kind(Mr__Request__WhatCase what) {
    return request_row(what)->kind;
}

#define TEXT_REQUEST_EXPIRED "the request arrived too late and was not carried out"

#endif
