// SPDX-License-Identifier: Apache-2.0
/*
 * A backlog counts work that is accepted and not complete: a client's messages, or a consumer's settlements.
 * Each item carries the round in which it was accepted, and each flush starts a new round. A flush counts
 * down the items of its own and earlier rounds, so later work does not delay it. All need the lock.
 */
#ifndef MAILROOM_CLIENT_BACKLOG_H
#define MAILROOM_CLIENT_BACKLOG_H

#include <stdbool.h>
#include <stdint.h>

struct flush {
    struct flush *prev, *next;
    uint32_t round;
    uint64_t left;             /* items that it waits for */
    uint64_t reported;         /* publishing: the failures that flushes had reported when this one began */
    struct callback *callback; /* NULL: a thread waits */
};

struct backlog {
    uint32_t round; /* of new items */
    uint64_t open;
    struct flush *flushes;
};

void backlog_add(struct backlog *b, uint32_t round);
/* True: a flush has nothing left to wait for. */
bool backlog_remove(struct backlog *b, uint32_t round, uint64_t count);
void flush_begin(struct backlog *b, struct flush *f);
void flush_end(struct backlog *b, struct flush *f);

#endif
