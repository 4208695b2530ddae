// SPDX-License-Identifier: Apache-2.0
/*
 * The only way up: the table through which a module reaches those above it. client.c fills the table.
 * All handlers except `free` run with the lock held.
 */
#ifndef MAILROOM_CLIENT_HANDLERS_H
#define MAILROOM_CLIENT_HANDLERS_H

#include "base/heap.h"
#include "base/units.h"
#include "client/include/mailroom.h"
#include "wire/frames.h"

struct request;

enum timer_kind { TIMER_OF_MAILBOX, TIMER_OF_CONSUMER, TIMER_KINDS };

struct client_handlers {
    /* Called by core/. */
    void (*timers[TIMER_KINDS])(struct heap_node *timer, usec_t now);
    void (*free)(mr_client *c); /* the last reference is gone */

    /* Called by session/. */
    frame_handler frames[FRAME_TYPES]; /* of the open session; their context is the client */
    void (*request_failed)(mr_client *c, uint64_t request, int code, const char *text);
    void (*session_changed)(mr_client *c); /* everything without a reply must be resent */
    void (*site_promoted)(mr_client *c);
    void (*fail_publishes)(mr_client *c, int code, const char *text);
    void (*fail_consumers)(mr_client *c, int code, const char *text);
    bool (*awaits_gateway)(const mr_client *c); /* some frame has no reply yet */
    bool (*consumers_ended)(const mr_client *c);

    /* Called by publish/ before it routes a request. Returns the name of the mailbox for the reply. NULL: the
     * request fails with *error, or waits if that has no code. */
    const char *(*request_reply_to)(struct request *r, mr_error *error);

    /* Called by consume/. Waits until the publishes so far have ended and their callbacks have run. */
    void (*await_publishes)(mr_client *c, usec_t deadline);

    /* Called by consume/, for the consumers that receive replies. */
    void (*replies_arrived)(mr_client *c, mr_consumer *k);
    void (*replies_lost)(mr_client *c); /* a failure has emptied the mailbox with durability none */
    void (*replies_ended)(mr_client *c, const mr_consumer *k, const mr_error *why);
};

#endif
