// SPDX-License-Identifier: Apache-2.0
/*
 * The metadata state machine: nodes, mailboxes, partitions, users, exchanges, policies. Every controller applies the
 * same commands (cluster/metadata/command.h) in the same order and has the same state: after the same index, their
 * checkpoints are equal byte by byte.
 *
 * Pure: no clock, no random source. One thread. Changes are reported by id, so that only differences
 * are sent on.
 *
 * Returned pointers are valid until the next apply or restore.
 */
#ifndef MAILROOM_CLUSTER_METADATA_H
#define MAILROOM_CLUSTER_METADATA_H

#include "base/err.h"
#include "cluster/metadata/command.h"

enum {
    METADATA_REQUESTS_MAX = 16384,   /* ids of commands whose results are remembered */
    METADATA_CRASHES_MAX = 3,        /* with so many crashes, a partition is quarantined */
    METADATA_RECORD_EPOCH_FIRST = 1, /* of a partition's first record */
    METADATA_DEAD_LETTER_DEPTH_MAX = 64
};

/* Added to the last epoch of a deleted partition: higher than any promise of a seal in progress. */
#define REMOVED_EPOCH_MARGIN ((uint64_t)1 << 32)

struct metadata;

struct metadata_node {
    uint32_t id; /* from 1; reused only if there are too many removed nodes */
    struct node_info info;
    enum node_state state;
    uint64_t operation; /* index of the command that started this state, such as a drain; 0: none */
};

struct metadata_subscription {
    char name[NAME_BYTES_MAX + 1];
    uint32_t from;
    uint64_t value;
    uint64_t made; /* index of the entry that created it, to distinguish subscriptions with the same name; 0:
                      unknown */
    bool paused;
};

struct metadata_mailbox {
    uint64_t id; /* from 1, never reused */
    char name[NAME_BYTES_MAX + 1];
    struct mailbox_settings settings; /* in force; replicas: wanted */
    uint8_t *declaration; /* settings/declaration.h */
    size_t declaration_size;
    uint32_t partitions_count;
    uint64_t *partitions; /* ids by number */
    uint32_t subscriptions_count;
    struct metadata_subscription *subscriptions; /* by name */
    uint64_t operation; /* index of the command that last changed the number of replicas; 0: none */
    bool used;          /* auto-delete: it has had a consumer */
    uint64_t lingering; /* see model/lingering.h */
    struct owner_run owner_run;
};

struct metadata_partition {
    uint64_t id; /* from 1 (0 is the metadata group), never reused */
    uint64_t mailbox;
    uint32_t number;
    struct replica_record record;
    uint32_t crashes;      /* attributed, in a row */
    uint64_t crash_number; /* of the latest one; a release raises it too */
};

/* Data that a member has to delete, because it is no longer a replica or the mailbox was deleted. */
struct metadata_drop {
    uint64_t partition;
    member_t member;
    uint64_t epoch;
    bool removed; /* the mailbox is deleted */
};

/* What was changed since the last clear. Ids can be listed twice. */
struct metadata_changes {
    bool everything; /* restored from a checkpoint */
    bool users, exchanges, balancing, level;
    bool sites;    /* a name, the active one, or the target of a switch */
    bool settings; /* or subscriptions, of a mailbox that existed before */
    uint32_t *nodes;
    size_t nodes_count, nodes_capacity;
    uint64_t *mailboxes; /* including deleted ones, which are no longer found */
    size_t mailboxes_count, mailboxes_capacity;
    uint64_t *partitions; /* the same */
    size_t partitions_count, partitions_capacity;
    struct metadata_drop *drops; /* new ones */
    size_t drops_count, drops_capacity;
    char (*vhosts)[ROUTE_PREFIX_BYTES]; /* prefixes of records, including deleted ones */
    size_t vhosts_count, vhosts_capacity;
    struct encoder *exchange_edits; /* the caller's, may be NULL: they are appended (model/exchange_news.h) */
};
void metadata_changes_clear(struct metadata_changes *c); /* keeps the memory */
void metadata_changes_free(struct metadata_changes *c);

/* The result of a command. */
struct metadata_result {
    enum err code;
    char text[ERR_DETAIL_BYTES]; /* for people; "" with ERR_OK */
    uint64_t id;                 /* MAILBOX_CREATE: the mailbox's id */
    uint64_t operation;          /* of a change that takes time (cluster/control/operation.h); 0: none */
    uint32_t stale;              /* RECORDS: changes that were refused */
};

struct metadata *metadata_new(void);
void metadata_free(struct metadata *m);

/*
 * Apply one committed command; index is that of its entry. A refused command only changes the applied
 * index:
 *
 *   ERR_INVALID    malformed, invalid name or value, a dead-letter cycle
 *   ERR_EXISTS     a mailbox with other settings; the text names the first difference
 *   ERR_NOT_FOUND  mailbox, subscription, node, partition
 *   ERR_FULL       a limit above
 *   ERR_LIMIT      a limit of a virtual host
 *   ERR_STALE      computed from a record that is no longer current
 *   ERR_UNSAFE     would lose data or a majority
 *
 * RECORDS applies the changes that are current and counts the others in `stale`. ERR_STALE: none was
 * current. A command whose id is remembered only gets the earlier result.
 *
 * False: this release cannot read the command, and nothing has changed. Apply no later command: other nodes
 * may have applied this one, and would give other ids to all later mailboxes and partitions.
 */
bool metadata_apply(struct metadata *m, uint64_t index, const void *command, size_t size,
                    struct metadata_result *result, struct metadata_changes *changes);
/* False: no command with this id is remembered. */
bool metadata_request_result(const struct metadata *m, uint64_t id, struct metadata_result *out);
/* For entries without a command (EPOCH, CONFIG): only set the index. */
void metadata_skip(struct metadata *m, uint64_t index);
uint64_t metadata_next_partition(const struct metadata *m); /* the next new partition gets this id */
uint64_t metadata_next_mailbox(const struct metadata *m);   /* the next new mailbox gets this id */
uint64_t metadata_index(const struct metadata *m);

/* The whole state. metadata_restore replaces everything. False: malformed, and it is empty. */
void metadata_encode(const struct metadata *m, struct encoder *e);
bool metadata_restore(struct metadata *m, struct decoder *d, struct metadata_changes *changes);

/* ---- questions ---- */

const char *metadata_cluster(const struct metadata *m); /* "" until formed */
uint64_t metadata_cluster_id(const struct metadata *m); /* 0 until formed */
uint32_t metadata_level(const struct metadata *m);      /* that all nodes have */
/* True: the cluster has formed, and its level is below LEVEL_OLDEST. Nothing but LEVEL may be proposed then. */
bool metadata_awaits_migration(const struct metadata *m);
bool metadata_balancing_paused(const struct metadata *m);

const struct users *metadata_users(const struct metadata *m);
const struct exchanges *metadata_exchanges(const struct metadata *m);
const struct policies *metadata_policies(const struct metadata *m);
/* stored_name: of a mailbox or exchange, or a prefix. */
const struct policy_scope *metadata_policy_scope(const struct metadata *m, const char *stored_name);
/* Whether the command creates an exchange that a policy may give an alternate. */
bool metadata_exchange_needs_policy(const struct metadata *m, const struct command *c);
/* As in RabbitMQ, a policy goes before the argument. */
enum leader_locator metadata_locator(const struct metadata *m, const char *mailbox,
                                     const struct declaration *d);
/* The policy that would lengthen a stream's retention, if the lowest limit did not count for this stream.
 * NULL: none. */
const struct policy *metadata_outranked_policy(const struct metadata *m, const struct metadata_mailbox *b);
/* The settings that the mailbox of this MAILBOX_CREATE would get. */
void metadata_settle_new(const struct metadata *m, const struct command *create, struct declaration *d,
                         struct mailbox_settings *in_force);

/* stored_name: of a mailbox or exchange in the host, or its prefix. */
const struct vhosts *metadata_vhosts(const struct metadata *m);
const struct vhost *metadata_vhost(const struct metadata *m, const char *stored_name);
const struct vhost *metadata_vhost_deleting(const struct metadata *m); /* one of them; NULL: none */
uint64_t metadata_vhost_queues(const struct metadata *m, const char *stored_name);
uint64_t metadata_vhost_bindings(const struct metadata *m, const char *stored_name);
/* Whether a host gets only a share (model/vhost_share.h) of what is declared: the cluster has several hosts.
 * The host "/" cannot be deleted, so it counts only while it has a mailbox or an exchange. */
bool metadata_has_shares(const struct metadata *m);
bool metadata_shares_backlog(const struct metadata *m); /* several hosts have mailboxes */
/* As metadata_mailbox_next, within one host. */
const struct metadata_mailbox *metadata_mailbox_next_in(const struct metadata *m, const char *stored_name,
                                                        uint64_t after);
/* A command that removes one more thing of a host other than "/"; free it. False: the host has nothing left. */
bool metadata_vhost_removal(const struct metadata *m, const char *prefix, struct command *out);

size_t metadata_nodes_count(const struct metadata *m);
const struct metadata_node *metadata_node_at(const struct metadata *m,
                                             size_t i); /* by id, including LEFT ones */
const struct metadata_node *metadata_node(const struct metadata *m, uint32_t id);
const struct metadata_node *metadata_node_named(const struct metadata *m, const char *name);
/* The node of a shard or controller. *shard is the shard's index, or -1 for a controller. NULL:
 * unknown member, such as a replaced disk. */
const struct metadata_node *metadata_node_of(const struct metadata *m, member_t member, int *shard);
/* Nodes that are not LEFT; those of them at the home site (sites.h); and of these, the ALIVE ones. */
size_t metadata_nodes_in(const struct metadata *m);
size_t metadata_nodes_home(const struct metadata *m);
size_t metadata_nodes_usable(const struct metadata *m);
/* Partitions of which the node has a replica. */
uint64_t metadata_node_holds(const struct metadata *m, const struct metadata_node *n);

size_t metadata_mailboxes_count(const struct metadata *m);
const struct metadata_mailbox *metadata_mailbox(const struct metadata *m, uint64_t id);
const struct metadata_mailbox *metadata_mailbox_named(const struct metadata *m, const char *name);
/* Iterate by id: start with 0; NULL at the end. */
const struct metadata_mailbox *metadata_mailbox_next(const struct metadata *m, uint64_t after);

size_t metadata_partitions_count(const struct metadata *m);
const struct metadata_partition *metadata_partition(const struct metadata *m, uint64_t id);
const struct metadata_partition *metadata_partition_next(const struct metadata *m, uint64_t after);
bool metadata_quarantined(const struct metadata_partition *p);
bool metadata_volatile(const struct metadata *m, const struct metadata_partition *p); /* durability none */
/* The members of the set whose disks were not replaced. */
uint32_t metadata_survivors(const struct metadata *m, const struct replica_set *set);
/* Whether the member is in one of the record's sets (current, previous, learners). */
static inline bool metadata_holds(const struct replica_record *r, member_t member) {
    return replica_set_has(&r->current, member) || replica_set_has(&r->previous, member) ||
           replica_set_has(&r->learners, member) || (member && member == r->standby);
}
/* How many partitions the member leads, and of how many it has a replica. A set that is being changed counts
 * as its new state. */
void metadata_member_load(const struct metadata *m, member_t member, uint32_t *leaders, uint32_t *replicas);

/* Data still to be deleted, by (partition, member). */
size_t metadata_drops_count(const struct metadata *m);
const struct metadata_drop *metadata_drop_at(const struct metadata *m, size_t i);
const struct metadata_drop *metadata_drop_find(const struct metadata *m, uint64_t partition, member_t member);

/* How many replicas a partition of this mailbox should have now: the wanted number, but at most the
 * usable nodes. With durability none, 1 while the cluster has fewer than three nodes. */
uint32_t metadata_replicas(const struct metadata *m, const struct mailbox_settings *s);

#endif
