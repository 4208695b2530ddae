// SPDX-License-Identifier: Apache-2.0
/* The state that a proxy shares with publish/ for each of its connections. */
#ifndef MAILROOM_CLIENT_ACCOUNT_H
#define MAILROOM_CLIENT_ACCOUNT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The messages of one connection, which keep their order. It starts zeroed, and must outlive them. */
struct proxy_account {
    atomic_size_t unrouted;      /* messages that have not reached all their mailboxes' batch queues */
    atomic_size_t copied;        /* bytes of the second and further copies that exchanges have made */
    _Atomic int64_t progress_at; /* when a copy of a broadcast last got its result */
    bool by_address;             /* a message to a queue address may still lack its receipt */
    bool drops_unroutable;       /* the publisher of the next message is not told if that has no route */
    bool is_unconfirmed;         /* nor of a refusal, so one that makes a dead letter counts as success */
    uint64_t skipped_in;         /* the router's last pass in which one of them had to stay */
    _Atomic uint64_t worker;     /* the connection's number in core/taken.h; 0: it has not consumed */
};

/* A proxy's flag for publishing. A message whose key is too long has none, and only a mailbox that depends on
 * keys refuses it: to an AMQP program, group-id may be an ordinary header. */
enum { PUBLISH_LONG_KEY = 1 << 20 };

#endif
