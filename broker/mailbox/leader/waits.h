// SPDX-License-Identifier: Apache-2.0
/*
 * Why the messages of a queue wait. Each dispatch records where it has stopped. Statistics turn that into a
 * state, with details that dispatch has no time to find out.
 *
 * Invariants:
 * - Only dispatch() writes queue.wait. Whether the gateways know of a wait is another fact: queue.ready_sent.
 * - While a queue has ready messages, wait_state() is not STATE_NONE.
 */
#ifndef MAILROOM_MAILBOX_WAITS_H
#define MAILROOM_MAILBOX_WAITS_H

#include "model/status/states.h"

/* X(name, state, reason): the states for the fields `wait` and `reason` of statistics. Programs rely on the
 * few words of `reason`, so a new row uses one of those, or NONE. */
#define WAITS(X)                                                                                             \
    X(NOTHING, NONE, NONE)                                                                                   \
    X(TURN, DISPATCHING, NONE)                                                                               \
    X(COMMIT, COMMITTING, NONE)                                                                              \
    X(REMOVAL, REMOVING, NONE)                                                                               \
    X(RECOVERY, RECOVERING, NONE)                                                                            \
    X(HANDOVER, HANDOVER, NONE)                                                                              \
    X(DELAYED, RETRY_ORDER, NONE)                                                                            \
    X(READ, UNREADABLE, NONE)                                                                                \
    X(CONSUMER, NO_CONSUMER, NO_CONSUMER)                                                                    \
    X(CREDIT, NO_CREDIT, NO_CREDIT)                                                                          \
    X(PREFERRED, PREFERRED_CONSUMER, NO_CREDIT)                                                              \
    X(HUNG, ONLY_HUNG, NO_CREDIT)                                                                            \
    X(KEY, KEY_BLOCKED, KEY_BLOCKED)                                                                         \
    X(RETRIES, RETRY_LIMIT, RETRY_LIMIT)                                                                     \
    X(PAUSED, PAUSED, PAUSED)

enum wait_cause {
#define X(name, state, reason) WAIT_##name,
    WAITS(X)
#undef X
};

static inline enum state wait_reason(enum wait_cause wait) {
#define X(name, state, reason) STATE_##reason,
    static const enum state reasons[] = {WAITS(X)};
#undef X
    return reasons[wait];
}

/* Whether credit can end the wait, so that the gateways must get READY. */
static inline bool wait_needs_credit(enum wait_cause wait) {
    return wait_reason(wait) == STATE_NO_CREDIT;
}

struct queue;

#endif
