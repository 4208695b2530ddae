// SPDX-License-Identifier: Apache-2.0
/*
 * A steady load while the cluster changes: `mailroom bench both` at a fixed rate, which checks every message.
 * No call may fail, and no message may be lost or delivered twice. The longest stall is reported: the time
 * from when a message was due until its delivery.
 */
#ifndef MAILROOM_TESTS_LOAD_H
#define MAILROOM_TESTS_LOAD_H

#include "cluster.h"

enum { LOAD_RATE = 3000 /* messages a second */, LOAD_STALL_MS_MAX = 5000 /* generous: machines differ */ };

struct load {
    struct cluster *cluster;
    pid_t pid;
    bool may_repeat; /* a message may be delivered twice */
};

/* Uses the mailbox "load" and creates it with these options if it does not exist. Returns when messages
 * are delivered. */
struct load load_begin(struct cluster *c, const char *options);
/* Ends the load. Fails if a message was lost, refused, delivered twice or stalled for LOAD_STALL_MS_MAX.
 * Prints "EVENT: longest stall N ms" and returns N. */
int64_t load_end(struct load *l, const char *event);
/* The same for a command of the test that ends by itself:
 * mailroom --json bench both ... --verify > load.json 2> load.errors */
int64_t load_wait(struct load *l, const char *event);

#endif
