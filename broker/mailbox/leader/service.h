// SPDX-License-Identifier: Apache-2.0
/*
 * Service time: the clock of a leader's leases and of its mailbox's lifetime. The clock stands while the
 * partition cannot serve, so that the broker's own delay counts against no client:
 *
 *   - the shard's process does not run;
 *   - the shard's disk completes no write, unless the partition has durability none;
 *   - no entry is committed, or no waiting delivery is sent;
 *   - the leader has lost its leader lease.
 *
 * The first SERVICE_PATIENCE_US of each wait are service time, so leases still run out on a disk that is
 * always slow. A lifetime also stands while the node has no contact with its cluster.
 *
 * Timers stay in real time. A timer that fires too early by service time is started again.
 */
#ifndef MAILROOM_MAILBOX_SERVICE_H
#define MAILROOM_MAILBOX_SERVICE_H

#include "mailbox/mailbox.h"

enum { SERVICE_PATIENCE_US = 500000 };

/* ---- for the host ---- */

/* The delays that hold up all mailboxes of a host. All 0 at the start. */
struct host_delays {
    usec_t looked_at, looks_by;
    bool disk_waits;
    usec_t paused;  /* in all, up to looked_at */
    usec_t stalled; /* the same, paused or waiting for the disk */
};

/* The host runs now, and will call again by `next_at` unless it is paused. */
void host_delays_look(struct host_delays *h, usec_t now, usec_t next_at, bool disk_waits);

/* The host cannot send this DELIVER effect at once. The lease does not run, and its end uses up no attempt.
 */
void mailbox_delivery_held(struct mailbox *m, const struct mailbox_effect *deliver, usec_t now);
/* The host has sent a delivery that it held. The lease starts. */
void mailbox_delivery_sent(struct mailbox *m, const struct mailbox_effect *deliver, usec_t now);

/* ---- for the files of this folder ---- */

struct dispatcher;

void service_start(struct dispatcher *d);
void service_advance(struct dispatcher *d, usec_t now); /* before any event */
usec_t service_time(const struct dispatcher *d);
usec_t service_lifetime(const struct dispatcher *d); /* the same, on the lifetime's clock */
/* The time for a timer that waits for so much service time. */
usec_t service_timer_at(const struct dispatcher *d, usec_t remaining);

#endif
