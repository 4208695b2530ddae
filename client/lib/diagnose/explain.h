// SPDX-License-Identifier: Apache-2.0
/* What the files behind mr_mailbox_explain() share: one reading of a mailbox, and the findings so far. */
#ifndef MAILROOM_LIB_EXPLAIN_H
#define MAILROOM_LIB_EXPLAIN_H

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "client/lib/diagnose/diagnose.h"

enum { TEXT_BYTES = INFO_TEXT_BYTES };

/* one subscription, over all partitions */
struct sum {
    const char *name, *dying_reason;
    uint64_t ready, runnable, leased, delayed, dying, overdue, progress, replaying, replay_size;
    int64_t delayed_until;
    uint32_t partition, partitions; /* with messages: the first, and how many */
};

struct explain {
    mr_client *client;
    int64_t timeout_ms;
    const mr_mailbox_info *mailbox;
    const mr_cluster_info *cluster; /* NULL: no reply, or the user may not see it */
    struct info *info;
    struct sum *sums;
    size_t sums_count;
    mr_finding **findings;
    size_t count, capacity;
};

#define fmt(x, ...) info_format((x)->info, __VA_ARGS__)

static inline void append(char text[TEXT_BYTES], const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static inline void append(char text[TEXT_BYTES], const char *format, ...) {
    size_t size = strlen(text);
    va_list args;
    va_start(args, format);
    vsnprintf(text + size, TEXT_BYTES - size, format, args);
    va_end(args);
}

/* ---- explain.c ---- */

/* Of `where`, the fields name, partition and partitions are used. */
void add_finding(struct explain *x, const char *code, const char *text, const char *advice,
                 const struct sum *where);
/* Returns how to raise a limit (MR_UPDATE_ACK_TIMEOUT, _MAX_MESSAGES or _MAX_BYTES): with an update, or in
 * the policy that sets the limit. */
const char *raising(struct explain *x, unsigned field);

/* ---- explain_partitions.c ---- */

/* Adds a finding for each reason why partitions are down or refuse publishes. */
void explain_all_partitions(struct explain *x);
/* Adds notes about replicas, which hold up no message. */
void explain_replicas(struct explain *x);

/* ---- explain_aside.c ---- */

/* Adds a note if the mailbox's aside, or the mailbox itself as an aside, holds letters. */
void explain_aside(struct explain *x);
/* Returns why the mailbox cannot have the aside that it needs, or NULL. */
const char *aside_obstacle(struct explain *x);

/* ---- explain_batches.c ---- */

/* Adds a note if a few unsettled messages keep many settled ones stored. */
void explain_batches(struct explain *x);

/* ---- explain_consumers.c ---- */

/* Adds notes about a subscription's hung and failing consumers, and about a job beyond the ack timeout. */
void explain_consumers(struct explain *x, const struct sum *sum);

/* ---- explain_keys.c ---- */

/* Adds notes about keys that wait for retries, and about those with the longest lines. */
void explain_keys(struct explain *x);

/* ---- explain_losses.c ---- */

/* Adds a finding for each kind of recent drops that nobody has asked for. */
void explain_losses(struct explain *x);

/* ---- explain_readers.c ---- */

/* Adds notes about readers that lag, or have skipped messages. */
void explain_readers(struct explain *x, const Mr__StreamTraffic *traffic);

#endif
