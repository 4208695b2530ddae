// SPDX-License-Identifier: Apache-2.0
/*
 * Commands of the metadata group. They are proposed, stored as ENTRY_COMMAND, and applied by every
 * controller (cluster/metadata/metadata.h). Journals contain the numbers: only append, never renumber.
 *
 * To add a part or a value to a command: keep the old reader, and call encoder_needs() where the part is
 * written, so that it is not proposed before all nodes can read it.
 *
 * A struct command owns its arrays; command_free frees them.
 */
#ifndef MAILROOM_CLUSTER_COMMAND_H
#define MAILROOM_CLUSTER_COMMAND_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/codec.h"
#include "base/level.h"
#include "model/exchanges.h"
#include "model/policy_table.h"
#include "model/settings/settings.h"
#include "model/users.h"
#include "model/vhosts.h"
#include "replica/replica.h"

#define COMMAND_LIST(X)                                                                                      \
    X(FORM, 1)       /* the cluster forms: its name, id and first nodes */                                   \
    X(NODE_SET, 2)   /* a node joins, or its description changes */                                          \
    X(NODE_STATE, 3) /* drain, resume, remove */                                                             \
    X(MAILBOX_CREATE, 4)                                                                                     \
    X(MAILBOX_UPDATE, 5)                                                                                     \
    X(MAILBOX_DELETE, 6)                                                                                     \
    X(SUBSCRIPTION_CREATE, 7)                                                                                \
    X(SUBSCRIPTION_DELETE, 8)                                                                                \
    X(RECORDS, 9)    /* new epochs of partitions; each names the version of the record that it replaces */   \
    X(ACTIVATED, 10) /* both majorities have the epoch's first entry: the new set counts alone */            \
    X(LEARNERS, 11)  /* replicas that receive the log without counting */                                    \
    X(CRASHES, 12)   /* crashes of a shard that a partition caused */                                        \
    X(RELEASE, 13)   /* of a mailbox: reset the crash count */                                               \
    X(DROPPED, 14)   /* members have deleted the data that they had to */                                    \
    X(LEVEL, 15)     /* all nodes have this release level now */                                             \
    X(USER, 16)      /* a user created, replaced or deleted */                                               \
    X(EXCHANGE, 17)  /* an exchange or binding created or deleted */                                         \
    X(SUBSCRIPTION_PAUSE, 18)                                                                                \
    X(MAILBOX_USED, 19)     /* it has had a consumer */                                                      \
    X(MAILBOX_END, 20)      /* delete by id */                                                               \
    X(BALANCING, 21)        /* pause or resume */                                                            \
    X(POLICY, 22)           /* set or deleted */                                                             \
    X(POLICIES_MATCHED, 23) /* the policies of some mailboxes */                                             \
    X(MAILBOX_IGNORED, 24)  /* a declaration had no effect */                                                \
    X(VHOST_CREATE, 25)                                                                                      \
    X(VHOST_UPDATE, 26)                                                                                      \
    X(VHOST_DELETE, 27) /* begins the deletion */                                                            \
    X(VHOST_SWEEP, 28)  /* removes a slice of a host that is being deleted, and at last its record */        \
    X(COPIES, 29)       /* partitions get another standby copy */                                            \
    X(SITE_NAME, 30)                                                                                         \
    X(SITE_SWITCH, 31)   /* begins or cancels a switch */                                                    \
    X(SITE_SWITCHED, 32) /* replicas and votes have arrived */                                               \
    X(MAILBOX_LINGERING, 33) /* a mailbox begins or ceases to linger */

enum command_type {
#define X(name, number) COMMAND_##name = (number),
    COMMAND_LIST(X)
#undef X
};
enum {
    NODE_NAME_BYTES_MAX = 64,
    NODE_ADDRESS_BYTES_MAX = 264,
    NODE_SHARDS_MAX = 64,
    CLUSTER_NODES_MAX = 128,
    COMMAND_MATCHES_MAX = 256,
    COMMAND_RECORDS_MAX = 1024 /* record changes per command */
};

/* LEAVING: is being removed; becomes LEFT when it has no data. */
enum node_state { NODE_ALIVE, NODE_DRAINING, NODE_LEFT, NODE_LEAVING };

/* How a node describes itself. */
struct node_info {
    char name[NODE_NAME_BYTES_MAX + 1];
    char zone[NODE_NAME_BYTES_MAX + 1]; /* "": none */
    char site[NODE_NAME_BYTES_MAX + 1]; /* "": none */
    char cluster_address[NODE_ADDRESS_BYTES_MAX + 1];
    char client_address[NODE_ADDRESS_BYTES_MAX + 1];
    char admin_address[NODE_ADDRESS_BYTES_MAX + 1];
    member_t controller; /* journal identity of its controller */
    uint64_t starts;     /* how many times that journal had been opened */
    uint32_t shards_count;
    member_t shards[NODE_SHARDS_MAX]; /* by index */
};

/* The run of a node with which the owner of a temporary mailbox ends: controller/core/nodes/node_runs.h. */
struct owner_run {
    uint32_t node; /* its id; 0: the owner can outlive any node */
    uint64_t run;
};
void owner_run_encode(struct owner_run owner, struct encoder *e);
struct owner_run owner_run_decode(struct decoder *d);

/* One partition's first replicas; the leader is one of them. */
struct placing {
    struct replica_set set;
    member_t leader;
    member_t standby; /* 0: none */
};

/* Only applied if `from` still has the standby copy. 0: nobody. */
struct copy_change {
    uint64_t partition;
    member_t from, to;
};

/* record.epoch must be higher than the current one. record.version is ignored: the applied record gets
 * base_version + 1. Only applied if base_version is still the partition's version. */
struct record_change {
    uint64_t partition;
    uint64_t base_version;
    struct replica_record record;
    bool lossy; /* any sets are allowed: to accept a loss, or to activate survivors (control_seal.c) */
};

struct drop_done {
    uint64_t partition;
    member_t member;
};

/* The policies of a mailbox or exchange: positions in one version of their scope, from 1; 0: none. */
struct policy_choice {
    uint32_t numbers[POLICY_LAYERS];
};

struct policy_match {
    uint64_t mailbox; /* 0: the match is of an exchange */
    struct policy_choice choice;
    char exchange[NAME_BYTES_MAX + 1];
};

struct command {
    enum command_type type;
    uint64_t id; /* of a client's request, which is applied only once; 0: none */
    /* The leading controller fills in these two for a new mailbox or exchange. */
    uint64_t policies_version;
    struct policy_choice choice;
    struct encoder room; /* may hold the typed arguments of the command; command_free frees it */
    union {
        struct {
            char cluster[NODE_NAME_BYTES_MAX + 1];
            uint64_t cluster_id;
            uint32_t level; /* release level of the first nodes */
            uint32_t count;
            struct node_info *nodes;
        } form;
        struct node_info node; /* NODE_SET */
        struct {
            char name[NODE_NAME_BYTES_MAX + 1];
            enum node_state state;
            bool accepts_loss; /* for control_prepare, not encoded */
        } node_state;
        struct {
            char name[NAME_BYTES_MAX + 1];
            struct mailbox_settings settings;
            uint32_t count; /* 0 in a request: the leading controller fills in the placement */
            struct placing *placing;
            uint32_t near; /* for control_prepare, not encoded: id of the node that got the request */
            char text[DECLARATION_TEXT_BYTES_MAX + 1]; /* these three are as in struct declaration */
            bool typed;
            struct arguments arguments;
            char replaces[NAME_BYTES_MAX + 1]; /* see quota_predecessor */
            struct owner_run owner_run;
            uint64_t named; /* these two are as in struct declaration */
            bool has_names;
        } mailbox_create;
        struct {
            char name[NAME_BYTES_MAX + 1];
            uint32_t fields; /* enum settings_field */
            struct mailbox_settings settings;
            bool has_names; /* the fields become choices, except the cleared ones */
            uint32_t cleared;
        } mailbox_update; /* MAILBOX_IGNORED too; there, `fields` is 1, or 0 to forget the declaration */
        struct {
            struct policy item;
            bool removed;
        } policy;
        struct {
            uint64_t version, first, next; /* struct policy_walk before and after it */
            uint32_t count;
            struct policy_match *items;
            bool by_host; /* from STORED_TYPED_POLICIES on, with the fields below */
            char prefix[ROUTE_PREFIX_BYTES], first_exchange[NAME_BYTES_MAX + 1],
                next_exchange[NAME_BYTES_MAX + 1];
        } matched;
        struct {
            char name[NAME_BYTES_MAX + 1];
        } mailbox; /* MAILBOX_DELETE, RELEASE */
        struct {
            char mailbox[NAME_BYTES_MAX + 1];
            char name[NAME_BYTES_MAX + 1];
            uint32_t from; /* enum subscription_from */
            uint64_t value;
        } subscription; /* SUBSCRIPTION_CREATE, SUBSCRIPTION_DELETE; SUBSCRIPTION_PAUSE: value 1 or 0 */
        struct {
            uint64_t mailbox;
            uint64_t epoch;                /* END: only if partition 0 still has it; 0: in any case */
            char name[NAME_BYTES_MAX + 1]; /* END: only if the mailbox has it; "": any */
            uint64_t lingering;            /* LINGERING: the new number (model/lingering.h) */
        } lifetime;                        /* MAILBOX_USED, MAILBOX_END, MAILBOX_LINGERING */
        bool paused;                       /* BALANCING */
        struct {
            uint32_t count;
            struct record_change *changes;
        } records;
        struct {
            uint64_t partition;
            uint64_t base_version;
            uint64_t epoch;              /* ACTIVATED: the epoch that is active */
            struct replica_set learners; /* LEARNERS */
        } partition;
        struct {
            uint64_t partition;
            uint64_t number; /* rises with each crash, so that a crash is counted once; 0: use `crashes` as it
                                is */
            uint32_t crashes;
        } crashes;
        struct {
            uint32_t count;
            struct drop_done *done;
        } dropped;
        struct {
            uint32_t count;
            struct copy_change *items;
            bool even; /* each standby node has its share */
        } copies;
        struct {
            char name[NODE_NAME_BYTES_MAX + 1];
            char former[NODE_NAME_BYTES_MAX + 1]; /* SITE_NAME */
            uint64_t operation;                   /* SITE_SWITCHED */
        } site;
        uint32_t level; /* LEVEL */
        struct {
            struct vhost *item; /* from vhost_copy */
            uint32_t fields;    /* VHOST_SET_* */
        } vhost;
        struct user_change user;
        struct exchange_change exchange;
    };
};

/* The release level that all nodes need before this command may be proposed: the highest of the parts
 * that command_encode writes. Logs of 0.4.0 can have commands above their level, which must still be applied. */
uint32_t command_level(const struct command *c);

void command_encode(const struct command *c, struct encoder *e);
/* Typed arguments point into the data. False: malformed, or unknown to this release; *out is empty. */
bool command_decode(const void *data, size_t size, struct command *out);
void command_free(struct command *c);

/* Also used for checkpoints. */
void node_info_encode(const struct node_info *n, struct encoder *e);
bool node_info_decode(struct decoder *d, struct node_info *out);
void replica_record_encode(const struct replica_record *r, struct encoder *e);
bool replica_record_decode(struct decoder *d, struct replica_record *out);

#endif
