// SPDX-License-Identifier: Apache-2.0
/* Internals of the metadata, for metadata*.c. */
#ifndef MAILROOM_CLUSTER_METADATA_PRIVATE_H
#define MAILROOM_CLUSTER_METADATA_PRIVATE_H

#include <uthash.h>

#include "cluster/metadata/past.h"
#include "cluster/metadata/sites.h"

enum { METADATA_FORMAT = 10, METADATA_NODES_MAX = 1024 /* including LEFT ones */ };

struct mailbox_slot {
    struct metadata_mailbox mailbox;
    UT_hash_handle hh; /* by name */
    struct avl_node in_vhost;
    bool is_queue;  /* it counts toward max-queues */
    bool is_orphan; /* an aside without its mailbox */
};

/* Which node and shard a member belongs to. */
struct member_slot {
    member_t member;
    size_t node; /* position in nodes */
    int shard;
    UT_hash_handle hh;
};

struct member_load {
    member_t member;
    uint32_t leaders, replicas; /* partitions */
    UT_hash_handle hh;
};

/* How many mailboxes name this one as their dead-letter mailbox. */
struct dead_letter_slot {
    char name[NAME_BYTES_MAX + 1];
    uint32_t users;
    UT_hash_handle hh;
};

/* The result of a command with an id. */
struct request_slot {
    uint64_t id;
    enum err code;
    uint64_t operation;
    UT_hash_handle hh;
};

struct metadata {
    uint64_t index;
    char cluster[NODE_NAME_BYTES_MAX + 1];
    uint64_t cluster_id;
    uint32_t level;
    bool balancing_paused;
    struct metadata_sites sites;

    struct metadata_node *nodes; /* by id */
    size_t nodes_count, nodes_capacity;
    uint32_t next_node;
    struct member_slot *members;
    struct member_load *loads; /* also of members whose disks were replaced */

    struct mailbox_slot **mailboxes; /* by id */
    size_t mailboxes_count, mailboxes_capacity;
    uint64_t next_mailbox;
    struct mailbox_slot *names;
    struct dead_letter_slot *dead_letters;

    struct metadata_partition **partitions; /* by id */
    size_t partitions_count, partitions_capacity;
    uint64_t next_partition;

    struct metadata_drop *drops; /* by (partition, member) */
    size_t drops_count, drops_capacity;

    struct vhosts vhosts;
    size_t vhosts_deleting;
    struct vhost_contents *contents; /* by prefix */

    struct users users;
    struct exchanges exchanges;
    struct policies policies;
    size_t large_declarations_bytes;
    struct request_slot *requests; /* by id, oldest first */
};

/* Declarations above the first size share the second, so that clients cannot fill every node's memory. */
enum { DECLARATION_SMALL_BYTES_MAX = 4096, DECLARATIONS_LARGE_BYTES_MAX = 16 << 20 };

static inline size_t large_declaration_bytes(const struct metadata_mailbox *b) {
    return b->declaration_size > DECLARATION_SMALL_BYTES_MAX ? b->declaration_size : 0;
}

void metadata_clear(struct metadata *m);
struct mailbox_slot *metadata_slot_named(const struct metadata *m, const char *name);
struct metadata_partition *metadata_partition_mutable(const struct metadata *m, uint64_t id);
bool metadata_keeps_owner_run(const struct metadata *m, const struct metadata_mailbox *b);
/* Append a mailbox, whose id must be the highest; takes ownership. */
void metadata_insert_mailbox(struct metadata *m, struct mailbox_slot *slot);
void metadata_insert_partition(struct metadata *m, struct metadata_partition *p);
void metadata_remove_mailbox(struct metadata *m, struct mailbox_slot *slot);
void metadata_remove_partition(struct metadata *m, uint64_t id);
/* Count the record's leader and replicas once more (by = 1) or less (-1). */
void metadata_load_count(struct metadata *m, const struct replica_record *r, int by);
void metadata_index_members(struct metadata *m); /* after nodes changed */
void metadata_dead_letter_count(struct metadata *m, const char *name, int by);
void metadata_drop_insert(struct metadata *m, const struct metadata_drop *d);
/* The first drop of this partition, or of a later one. */
size_t metadata_drop_first(const struct metadata *m, uint64_t partition);
bool metadata_drop_remove(struct metadata *m, uint64_t partition, member_t member);

/* metadata_sites.c */
void sites_encode(const struct metadata_sites *s, struct encoder *e);
bool sites_decode(struct decoder *d, struct metadata_sites *out);

/* metadata_vhost_contents.c */
bool metadata_is_queue(const char *mailbox, const struct mailbox_settings *s);
/* Asides without their mailboxes have an allowance, which equals max-queues. Returns how many would exceed
 * the allowance if the host had `more` further ones. These count as queues. */
uint64_t metadata_vhost_orphans_beyond(const struct metadata *m, const char *stored_name, unsigned more);
void metadata_contents_add(struct metadata *m, struct mailbox_slot *slot);
void metadata_contents_remove(struct metadata *m, struct mailbox_slot *slot);
void metadata_contents_clear(struct metadata *m);

void metadata_request_add(struct metadata *m, uint64_t id, enum err code, uint64_t operation);
void metadata_requests_clear(struct metadata *m);
void metadata_requests_encode(const struct metadata *m, struct encoder *e);
bool metadata_requests_restore(struct metadata *m, struct decoder *d);

void metadata_changed_node(struct metadata_changes *c, uint32_t id);
void metadata_changed_mailbox(struct metadata_changes *c, uint64_t id);
void metadata_changed_partition(struct metadata_changes *c, uint64_t id);
void metadata_changed_drop(struct metadata_changes *c, const struct metadata_drop *d);

#endif
