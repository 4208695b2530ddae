// SPDX-License-Identifier: Apache-2.0
/*
 * All error codes. Frames contain these numbers, and they equal MR_E* in mailroom.h
 * (tests/unit/base/err_test.c checks it): only append, never renumber.
 *
 * The advice tells a client what to do. RETRY: nothing was applied, the same request may succeed
 * later. FATAL: it would fail again. MAYBE: it may have been applied.
 */
#ifndef MAILROOM_BASE_ERR_H
#define MAILROOM_BASE_ERR_H

#include <stdbool.h>

#define ERR_LIST(X)                                                                                          \
    X(OK, 0, FATAL, "ok")                                                                                    \
    X(INVALID, 1, FATAL, "invalid request")                                                                  \
    X(NOT_FOUND, 2, FATAL, "not found")                                                                      \
    X(EXISTS, 3, FATAL, "already exists with different settings")                                            \
    X(FULL, 4, RETRY, "the mailbox is full (max-messages or max-bytes)")                                     \
    X(TOO_LARGE, 5, FATAL, "larger than allowed")                                                            \
    X(TIMEOUT, 6, RETRY, "timed out")                                                                        \
    X(UNAVAILABLE, 7, RETRY, "temporarily unavailable")                                                      \
    X(NOT_LEADER, 8, RETRY, "not the leader")                                                                \
    X(OUT_OF_ORDER, 9, RETRY, "sequence out of order")                                                       \
    X(FORGOTTEN, 10, MAYBE, "producer no longer known: the message may have been stored")                    \
    X(TOO_LATE, 11, FATAL, "too late: the lease on this delivery has ended")                                 \
    X(BUSY, 12, RETRY, "busy")                                                                               \
    X(DISK_FULL, 13, RETRY, "the disk is nearly full")                                                       \
    X(DAMAGED, 14, RETRY, "the partition's data is damaged")                                                 \
    X(QUARANTINED, 15, RETRY, "the partition is quarantined after repeated crashes")                         \
    X(CLOSED, 16, RETRY, "connection closed")                                                                \
    X(PROTOCOL, 17, FATAL, "protocol error")                                                                 \
    X(DENIED, 18, FATAL, "not allowed")                                                                      \
    X(NO_MEMORY, 19, RETRY, "memory limit reached")                                                          \
    X(IO, 20, FATAL, "input/output error")                                                                   \
    X(UNKNOWN, 21, MAYBE, "outcome unknown: the request may have been applied")                              \
    X(USAGE, 22, FATAL, "invalid use of the client library")                                                 \
    X(FORKED, 23, FATAL, "the library was used before fork(): open clients after exec")                      \
    X(SETTLED, 24, FATAL, "already settled")                                                                 \
    X(STALE, 25, RETRY, "the cluster's metadata changed meanwhile")                                          \
    X(CANCELLED, 26, FATAL, "cancelled")                                                                     \
    X(UNSAFE, 27, FATAL, "refused: would lose data or a majority")                                           \
    X(VERSION, 28, FATAL, "no common protocol version")                                                      \
    X(UNTRUSTED, 29, FATAL, "certificate not accepted")                                                      \
    X(LOGIN, 30, FATAL, "unknown user or wrong credentials")                                                 \
    X(NO_ROUTE, 31, FATAL, "no binding matches")                                                             \
    X(IN_USE, 32, FATAL, "in exclusive use")                                                                 \
    X(LIMIT, 33, FATAL, "a limit of the user or virtual host is reached")                                    \
    X(SITE, 34, RETRY, "this node's site is not the active one")

enum err_advice { ERR_ADVICE_FATAL, ERR_ADVICE_RETRY, ERR_ADVICE_MAYBE };

enum err {
#define X(name, number, advice, text) ERR_##name = (number),
    ERR_LIST(X)
#undef X
};

/* The numbers have no gaps. */
#define X(name, number, advice, text) +1
enum { ERR_COUNT = 0 ERR_LIST(X) };
#undef X

/* Name ("FULL"), text and advice of a code. A code of a newer release has the text "error" and is
 * FATAL. Static strings. */
const char *err_name(int code);
const char *err_text(int code);
enum err_advice err_advice(int code);

/* A code with a text for people: what was wrong, and what was expected. Long texts are cut. */
enum { ERR_DETAIL_BYTES = 256 };

struct err_detail {
    enum err code;
    char text[ERR_DETAIL_BYTES];
};

/* Fill *detail (may be NULL) and return code, as in `return err_set(d, ERR_INVALID, "partition %u:
 * expected 1 to %u", n, max)`. */
enum err err_set(struct err_detail *detail, enum err code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Texts used in several places. */
#define TEXT_BAD_NAME        "%s name '%.128s' is not valid, expected 1 to %d characters from A-Z a-z 0-9 . _ -"
#define TEXT_BAD_PARTITIONS  "%u partitions, expected 1 to %d"
#define TEXT_LARGE_BATCH     "the batch is larger than this gateway accepts"
#define TEXT_NO_MAILBOX      "mailbox '%.140s' not found"
#define TEXT_UNBOUND         "has neither a subscription nor retention, so it stores nothing"
#define TEXT_NO_SUBSCRIPTION "mailbox '%.100s' has no subscription '%.100s'"
#define TEXT_NO_NODE         "node '%.64s' not found"
#define TEXT_OTHER_CLUSTER   "wrong cluster: the peer belongs to cluster '%s', this node to '%s'"
#define TEXT_NEWER_REQUEST   "unknown request: this node runs an older release than its sender"
#define TEXT_NOT_CONTROLLER  "this node's controller is not the leader"
#define TEXT_OTHER_FOLDER                                                                                    \
    "data folder %.60s belongs to node %.40s of cluster %.40s, but the configuration says node %.40s of "    \
    "cluster %.40s. Use those names, or an empty data folder"
#define TEXT_OTHER_SHARD     "another shard answers there: the address has passed to another node, or the disk was replaced"
#define TEXT_NODE_STOPS      "this node is stopping"
#define TEXT_MAILBOX_DELETED "the mailbox was deleted"
#define TEXT_CATCHING_UP     "this node is still catching up, or has no majority; see 'mailroom cluster status'"
#define TEXT_SUPERSEDED      "this node has founded a second cluster, see 'mailroom cluster status'"
#define TEXT_OTHER_GENERATION "the peer belongs to another generation"
#define TEXT_UNKNOWN_YET     "%s '%.140s' is not known yet: " TEXT_CATCHING_UP
#define TEXT_LARGE_REPLY     "the reply is larger than this client accepts"
#define TEXT_NO_HELLO        "no HELLO received in time"
#define TEXT_NO_WELCOME      "no WELCOME received in time"
#define TEXT_SILENT          "nothing received for too long"
#define TEXT_NEWER_LINK      "replaced by a newer connection"
#define TEXT_BAD_APPENDS     "APPENDS: the sizes of the entries do not add up to the body"

#endif
