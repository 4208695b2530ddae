// SPDX-License-Identifier: Apache-2.0
/*
 * The backlog memory (budget.h) that each virtual host takes on this node. While several hosts have
 * mailboxes, each gets only a share (model/vhost_share.h), so that its publishers wait before the backlog is
 * full for everybody.
 *
 * A host holds the memory of its replicas in all shards of the node, and of its exchanges and bindings. Each
 * shard reports its sums to its siblings, and the hosts that lack memory to all peers (DISK_STATE). A leader
 * refuses if the node of any replica lists the host. So a publish takes no round trip, and followers never
 * refuse.
 */
#ifndef MAILROOM_SHARD_SHARES_H
#define MAILROOM_SHARD_SHARES_H

#include "wire/frames.h"

struct hosted_partition;
struct partition_memory;
struct peer;
struct room_ceilings;
struct shard;
struct vhost_account;

/* Frames contain these numbers. Each state includes those before it. */
enum share_state {
    SHARE_FREE,
    SHARE_HISTORIES_FULL, /* publishers of histories wait, which leaves a quarter to the host's other
                             mailboxes */
    SHARE_FULL,           /* all publishers wait */
    SHARE_EXCEEDED        /* dead letters that multiply wait too */
};

struct vhost_list { /* owns its items */
    Mr__VhostMemory **items;
    size_t count, capacity;
};

struct share_report { /* see DiskState */
    struct vhost_list holdings, shortages;
};

struct shares {
    struct vhost_account *accounts; /* by prefix */
    uint64_t message_bytes_max;     /* limits.message; set by the process */
    bool apply;                     /* several hosts have mailboxes */
    struct share_report report;
    bool tell_siblings, tell_all; /* the report has changed; budget.c sends it */
    bool review_due;
    unsigned short_peers; /* that report a shortage */

    /* At the last review: */
    uint64_t node_bytes, backlog_limit;
    bool was_full;
    uint64_t overshoot_bytes; /* the part of node_bytes that does not count against other hosts */
};

/* Call before h->memory becomes *now. */
void shares_count(struct hosted_partition *h, const struct partition_memory *now);
/* Brings the hosts' states and the report up to date. It does nothing after small changes. */
void shares_review(struct shard *s);
void shares_apply(struct shard *s, bool apply);
void shares_received(struct shard *s, struct peer *p, const Mr__DiskState *m); /* NULL: its link has ended */
void shares_forget_peer(struct shard *s, struct peer *p);
void shares_free(struct shard *s);

/* The worst state of the partition's host on the nodes of its replicas. Only a history gets
 * SHARE_HISTORIES_FULL. */
enum share_state shares_state(const struct hosted_partition *h);
/* The host whose memory stops the partition's publishers: the largest one on a full node, or else its own.
 * NULL: there is none. The caller frees the result. */
Mr__VhostMemory *shares_show(const struct hosted_partition *h);
/* Calls `log` for each host whose shortage on this node has begun since the last call. */
void shares_each_new_shortage(struct shard *s, void (*log)(void *ctx, const Mr__VhostMemory *m), void *ctx);
/* Calls `take` for each host with a share, with its use on this node in percent of that at which publishers
 * wait. */
void shares_each_percent(struct shard *s, void (*take)(void *ctx, const Mr__VhostMemory *m, uint32_t percent),
                         void *ctx);
struct vhost_memory_use {
    const Mr__VhostMemory *shard, *node;
    struct room_ceilings *ceilings; /* for aside_room.c */
};
typedef void vhost_account_visit(struct shard *s, struct vhost_account *a,
                                 const struct vhost_memory_use *use);
void shares_each_account(struct shard *s, vhost_account_visit *visit);
const Mr__VhostMemory *shares_largest(const struct vhost_list *list); /* NULL: the list is empty */

#endif
