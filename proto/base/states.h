// SPDX-License-Identifier: Apache-2.0
/*
 * The states by which code decides. Frames, JSON and the library's structs have them as words, so that a
 * later release can add some. Code uses the enum, which the compiler checks.
 */
#ifndef MAILROOM_BASE_STATES_H
#define MAILROOM_BASE_STATES_H

#include <stdbool.h>
#include <string.h>

#define STATES(X)                                                                                            \
    /* nodes */                                                                                              \
    X(ALIVE, "alive")                                                                                        \
    X(SUSPECT, "suspect")                                                                                    \
    X(DEAD, "dead")                                                                                          \
    X(DRAINING, "draining")                                                                                  \
    X(DRAINED, "drained")                                                                                    \
    X(LEFT, "left")                                                                                          \
    /* processes and operations */                                                                           \
    X(STARTING, "starting")                                                                                  \
    X(RESTARTING, "restarting")                                                                              \
    X(RUNNING, "running")                                                                                    \
    X(DONE, "done")                                                                                          \
    X(FAILED, "failed")                                                                                      \
    /* partitions */                                                                                         \
    X(OK, "ok")                                                                                              \
    X(ELECTING, "electing")                                                                                  \
    X(ACTIVATING, "activating")                                                                              \
    X(NO_MAJORITY, "no-majority")                                                                            \
    X(QUARANTINED, "quarantined")                                                                            \
    X(DAMAGED, "damaged")                                                                                    \
    /* replicas */                                                                                           \
    X(LEADER, "leader")                                                                                      \
    X(FOLLOWER, "follower")                                                                                  \
    X(LEARNER, "learner")                                                                                    \
    X(UNREACHABLE, "unreachable")                                                                            \
    /* sites */                                                                                              \
    X(SWITCHING, "switching")                                                                                \
    X(SUPERSEDED, "superseded")                                                                              \
    /* messages */                                                                                           \
    X(READY, "ready")                                                                                        \
    X(SCHEDULED, "scheduled")                                                                                \
    /* why messages or publishers wait */                                                                    \
    X(NO_CONSUMER, "no-consumer")                                                                            \
    X(KEY_BLOCKED, "key-blocked")                                                                            \
    X(RETRY_LIMIT, "retry-limit")                                                                            \
    X(NO_PROGRESS, "no-progress")                                                                            \
    X(DISK_FULL, "disk-full")                                                                                \
    X(MAILBOX_FULL, "mailbox-full")                                                                          \
    /* verdicts */                                                                                           \
    X(EMPTY, "empty")                                                                                        \
    X(MOVING, "moving")                                                                                      \
    X(EXPIRING, "expiring")                                                                                  \
    X(DEAD_LETTERS, "dead-letters")                                                                          \
    X(NO_LEADER, "no-leader")                                                                                \
    X(NO_SUBSCRIPTION, "no-subscription")

enum state {
#define X(name, word) STATE_##name,
    STATES(X)
#undef X
};

static inline const char *state_word(enum state state) {
#define X(name, word) word,
    static const char *const words[] = {STATES(X)};
#undef X
    return words[state];
}

static inline bool state_is(const char *word, enum state state) {
    return strcmp(word, state_word(state)) == 0;
}

#endif
