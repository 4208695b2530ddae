// SPDX-License-Identifier: Apache-2.0
/* Log lines and events. Pure folders return them, and log.h writes them. */
#ifndef MAILROOM_BASE_EVENTS_H
#define MAILROOM_BASE_EVENTS_H

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR };

enum { LOG_LINES = 10, LOG_PERIOD_S = 10 };

/* Name, word, limit: lines per subject, and the period in seconds. Events that clients can cause at any rate
 * have low limits, so that they do not displace others. mailroomd(8) explains the words. Rows with the same
 * word differ in what their subjects name (supervisor/events.c). A limit of 0: the sender sums the events. */
#define EVENTS(X)                                                                                            \
    X(NODE_STARTED, "node-started", LOG_LINES, LOG_PERIOD_S)                                                 \
    X(NODE_STOPPED, "node-stopped", LOG_LINES, LOG_PERIOD_S)                                                 \
    X(NODE_LOST, "node-lost", LOG_LINES, LOG_PERIOD_S)                                                       \
    X(NODE_RECOVERED, "node-recovered", LOG_LINES, LOG_PERIOD_S)                                             \
    X(NODE_SICK, "node-sick", LOG_LINES, LOG_PERIOD_S)                                                       \
    X(NODE_JOINED, "node-joined", LOG_LINES, LOG_PERIOD_S)                                                   \
    X(NODE_REMOVED, "node-removed", LOG_LINES, LOG_PERIOD_S)                                                 \
    X(DRAIN, "drain", LOG_LINES, LOG_PERIOD_S)                                                               \
    X(ELECTION, "election", LOG_LINES, LOG_PERIOD_S)                                                         \
    X(FAILOVER, "failover", LOG_LINES, LOG_PERIOD_S)                                                         \
    X(LEADER_MOVED, "leader-moved", LOG_LINES, LOG_PERIOD_S)                                                 \
    X(REPLICAS_MOVED, "replicas-moved", LOG_LINES, LOG_PERIOD_S)                                             \
    X(NO_MAJORITY, "no-majority", LOG_LINES, LOG_PERIOD_S)                                                   \
    X(CLOCK, "clock", 2, 600)                                                                                \
    X(OTHER_CLUSTER, "other-cluster", 1, 600)                                                                \
    X(MAILBOX_ENDED, "mailbox-ended", 1, 600)                                                                \
    X(PROCESS_DEATH, "process-death", LOG_LINES, LOG_PERIOD_S)                                               \
    X(QUARANTINE, "quarantine", LOG_LINES, LOG_PERIOD_S)                                                     \
    X(DAMAGE, "damage", LOG_LINES, LOG_PERIOD_S)                                                             \
    X(DATA_LOSS, "data-loss", LOG_LINES, LOG_PERIOD_S)                                                       \
    X(DISK_FULL, "disk-full", LOG_LINES, LOG_PERIOD_S)                                                       \
    X(DISK_FREE, "disk-free", LOG_LINES, LOG_PERIOD_S)                                                       \
    X(MAILBOX_FULL, "mailbox-full", 1, 600)                                                                  \
    X(LIMIT_REACHED, "limit-reached", 1, 600)                                                                \
    X(CONNECTION_REFUSED, "connection-refused", 10, 600)                                                     \
    X(CONNECTION_FAILED, "connection-failed", 2, 600)                                                        \
    X(ADMINISTRATION, "administration", 100, 10)                                                             \
    X(MAILBOX_ADMINISTRATION, "administration", 100, 10)                                                     \
    X(EXCHANGE_ADMINISTRATION, "administration", 100, 10)                                                    \
    X(LOGIN_REFUSED, "login-refused", 1, 60)                                                                 \
    X(USER_EXPELLED, "user-expelled", 10, 60)                                                                \
    X(DISK_STALLED, "disk-stalled", LOG_LINES, LOG_PERIOD_S)                                                 \
    X(DISK_SET_BACK, "disk-set-back", LOG_LINES, LOG_PERIOD_S)                                               \
    X(MEMORY_FULL, "memory-full", LOG_LINES, LOG_PERIOD_S)                                                   \
    X(MEMORY_SHORT, "memory-short", 1, 60)                                                                   \
    X(MEMORY_EXCEEDED, "memory-exceeded", 3, 60)                                                             \
    X(MEMORY_FREE, "memory-free", LOG_LINES, LOG_PERIOD_S)                                                   \
    X(NO_PROGRESS, "no-progress", LOG_LINES, LOG_PERIOD_S)                                                   \
    X(DENIED, "denied", 100, 60)                                                                             \
    X(DECLARE_MISMATCH, "declare-mismatch", 1, 600)                                                          \
    X(NAME_MISMATCH, "name-mismatch", 1, 600)                                                                \
    X(ANNOTATIONS_DROPPED, "annotations-dropped", 1, 600)                                                    \
    X(DEAD_LETTER_DROPPED, "dead-letter-dropped", 0, 0)                                                      \
    X(MESSAGES_DROPPED, "messages-dropped", 0, 0)                                                            \
    X(MESSAGE_DROPPED, "message-dropped", 1, 60)                                                             \
    X(MESSAGES_REMOVED, "messages-removed", LOG_LINES, LOG_PERIOD_S)                                         \
    X(CONSUMER_REPLACED, "consumer-replaced", 2, 60)                                                         \
    X(ACK_TIMEOUT, "ack-timeout", 2, 600)                                                                    \
    X(READER_OVERTAKEN, "reader-overtaken", 2, 600)                                                          \
    X(SITE, "site", LOG_LINES, LOG_PERIOD_S)                                                                 \
    X(PROMOTION, "promotion", LOG_LINES, LOG_PERIOD_S)                                                       \
    X(SUPERSEDED, "superseded", LOG_LINES, LOG_PERIOD_S)                                                     \
    X(UPGRADE, "upgrade", 100, 10)                                                                           \
    X(RELOAD, "reload", 100, 10)                                                                             \
    X(CUT_OFF, "cut-off", LOG_LINES, LOG_PERIOD_S)

enum event_kind {
    EVENT_NONE, /* only a line in the log */
#define X(name, word, lines, period) EVENT_##name,
    EVENTS(X)
#undef X
};

struct log_entry {
    enum log_level level;
    enum event_kind event;
    const char *subject; /* of an event: a node, "orders/0", "shard/0", a client's host; "": none */
    const char *cause;   /* of a line without an event: its format */
    const char *text;
};

#endif
