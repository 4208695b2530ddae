// SPDX-License-Identifier: Apache-2.0
/*
 * The shards' part of the node's memory (limits.memory), and their disk space.
 *
 *   part      contains                                  at its limit
 *   backlog   mailboxes' state, the journal's index     clients' batches get NO_MEMORY
 *   transit   bytes that wait for a disk or a majority  batches get BUSY; leaders pause sending here
 *   cache     recent log entries                        entries are read from disk
 *   reads     batches from disk; as much as the cache   the oldest are dropped (read_cache.h, replay.h)
 *
 * The shards of a node share the first two, so that one partition can use all of them: each reports its use
 * to the others. A shard reports a full backlog or disk to all shards, and the majority decides: see
 * full_nodes.h. A virtual host with limits gets only a part of the backlog: see shares.h. Leaders borrow what
 * the backlog does not use: see leader_caches.h.
 */
#ifndef MAILROOM_SHARD_BUDGET_H
#define MAILROOM_SHARD_BUDGET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/units.h"
#include "mailbox/mailbox.h"
#include "rlog/rlog.h"
#include "wire/frames.h"

struct hosted_partition;
struct peer;
struct shard;

enum { BUDGET_RESUME_PERCENT = 95 }; /* a full backlog or share accepts batches again below this */

/* A shard's report to the others (DISK_STATE). */
struct resources {
    bool disk_full, memory_full;
    bool clear_room; /* on its disk */
    bool clear_memory, clear_history;
    bool history_full; /* see budget_history_full */
    bool behind;       /* too many bytes wait for its disk */
    bool disk_busy;    /* fewer do: only copies slow down */
    uint64_t backlog_bytes, transit_bytes;
    uint64_t granted_bytes; /* to its leaders' caches */
    uint64_t shared_bytes;  /* see journal_shared */
    struct copy_room copies;
};

/* A partition's part of the sums in struct budget. */
struct partition_memory {
    size_t other_bytes; /* consumers, transfers and a leader's caches, which are counted but have no part of
                           their own */
    size_t backlog_bytes, uncommitted_bytes, cache_bytes;
    size_t history_bytes;   /* backlog_bytes if mailbox_is_history */
    uint64_t id_bytes;      /* part of backlog_bytes */
    size_t aside_bytes;     /* the part that dropping letters frees, if shedding_gives_way */
    unsigned state_percent; /* state_limit.percent */
};

struct budget {
    uint64_t siblings_shared_bytes;        /* on the disk: see journal_shared */
    uint64_t limit;                        /* limits.memory; 0: nothing is limited */
    uint64_t backlog_limit, transit_limit; /* of the node */
    uint64_t ample_bytes;                  /* see budget_is_ample */
    uint64_t cache_limit;                  /* of this shard */
    unsigned shards;

    uint64_t backlog_bytes, uncommitted_bytes, cache_bytes, history_bytes, other_bytes;
    uint64_t siblings_backlog_bytes, siblings_transit_bytes; /* of the node's other shards */
    uint64_t exchanges_bytes; /* of the backlog's part, what the node's copies of that table take */
    bool full;                /* the node's backlog is at its limit */
    bool clear_memory;        /* it is well below that limit */
    bool clear_history;       /* the histories are well below theirs */
    struct resources sent;
    unsigned full_peers;   /* with a full disk or backlog */
    unsigned large_states; /* partitions that are near the limit of their state */
    usec_t relieve_at, hand_over_at;
    unsigned scarcity;  /* of memory, as last announced to the leaders: 0 (ample) to 3 (full) */
    usec_t announce_at; /* no change of it is announced before */
};

void budget_set(struct budget *b, uint64_t limit, unsigned shards);
uint64_t budget_node_backlog(const struct budget *b);
void budget_count(struct hosted_partition *h); /* after each pump, and when the partition is closed */
void budget_rest(struct hosted_partition *h);  /* when it is no longer active */
void budget_turn(struct shard *s);             /* reports what has changed */
void budget_relieve(struct shard *s);          /* periodically: frees memory if it is short */

/* Why a client's batch cannot be stored now: DISK_FULL, NO_MEMORY or BUSY, with *text (NULL: that of the
 * code). Otherwise ERR_OK. */
enum err budget_refusal(struct hosted_partition *h, size_t bytes, const char **text);
/* Here or at another replica, which would have to store a batch too. */
bool peers_memory_full(const struct hosted_partition *h);
/* The room that any follower lacks, also one that the leader passes. */
struct resources budget_of_followers(const struct hosted_partition *h);
bool budget_crowded(const struct shard *s); /* too many bytes wait for the disk */

/* So much waits for the disk that entries are dropped: their leader ignores `behind`. */
bool budget_overrun(const struct shard *s);
/* Entries of the partition were sent to p: pauses that if its link or its disk is behind. */
void budget_sent(struct hosted_partition *h, struct peer *p);
/* Returns the bytes of copies that may be in flight to p: too few to cause such a pause, and 0 during one. */
size_t budget_copy_bytes(const struct budget *b, const struct peer *p);
void budget_send(struct shard *s, struct peer *p, bool receiving);
void budget_received(struct shard *s, struct peer *p, const Mr__DiskState *m); /* NULL: its link has ended */
bool histories_are_full(const struct shard *s);
uint32_t histories_percent(const struct shard *s); /* of the use at which they are full */
/* Histories have used up their part of the node's memory, and this partition is one of them. */
bool budget_history_full(const struct hosted_partition *h);
bool budget_is_ample(const struct budget *b); /* stored messages take little of their memory */
bool budget_is_half_full(const struct budget *b);
bool budget_is_nearly_full(const struct budget *b);

#endif
