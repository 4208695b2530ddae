/* SPDX-License-Identifier: Apache-2.0 */
/* Operate nodes, sites, virtual hosts and connections. Programs include <mailroom.h>. */
#include "../mailroom.h"

#ifndef MAILROOM_CLUSTER_API_H
#define MAILROOM_CLUSTER_API_H

#ifdef __cplusplus
extern "C" {
#endif

/* -------------------------------------------------------------- operations */
/*
 * Operations are changes that take time, such as moving data. Functions with an argument
 * `operation` start one and return its id there (it may be NULL). The cluster completes
 * it even if this program ends. mr_operation_show reports the progress.
 *
 * These calls are administration, as described in mailroom(3) and at the top of mailroom.h.
 */

typedef struct mr_operation_info {
    uint64_t id;
    const char *state; /* "running", "done", "failed" */
    const char *text;  /* the progress, for people */
} mr_operation_info;

/* The state of an operation, such as a resize or a drain. */
MR_API int mr_operation_show(mr_client *client, uint64_t operation, int64_t timeout_ms,
                             const mr_operation_info **info, mr_error *error);

/* Move all replicas and leaders to other nodes; the node stays in the cluster. */
MR_API int mr_node_drain(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                         mr_error *error);
/* Cancel a drain, or a removal that is not finished. */
MR_API int mr_node_resume(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);
/* Drain a node and remove it from the cluster. It may be dead, if its partitions can go on without it.
 * Otherwise the call returns MR_EUNSAFE: see `mailroom node remove --accept-loss`. */
MR_API int mr_node_remove(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);

/* --------------------------------------------------------- nodes and sites */
/* These calls are administration, as described in mailroom(3) and at the top of mailroom.h. */

typedef struct mr_process_info {
    const char *role;  /* "shard/0" */
    const char *state; /* "starting", "ready", "not responding", "restarting", "stopped" */
    const char *version;
    int32_t pid;
    uint32_t restarts;
    uint64_t connections; /* of the roles "amqp" and "amqp-old/N" */
} mr_process_info;

typedef struct mr_node_info {
    const char *name;
    const char *state; /* "alive", "suspect", "dead", "draining", "drained", "left" */
    const char *address;
    uint32_t leaders, replicas;
    size_t processes_count;
    const mr_process_info *const *processes;
    int64_t certificate_s; /* seconds until the first of its certificates expires; 0: no TLS, or not known */
    int insecure;          /* 1: programs on other hosts can connect without TLS */
    const char *zone;      /* "": none */
    uint64_t load;         /* the work of its partitions per second, smoothed */
    uint64_t disk_free_bytes, disk_used_bytes; /* free on its disk; used by its journals */
    uint64_t memory_bytes, memory_limit_bytes; /* a limit of 0: not known */
    int64_t clock_offset_us;                   /* how far its clock is ahead of the node that answers */
    int may_go;          /* 1: it may stop now, because the voters and all partitions keep a majority */
    const char *why_not; /* for people; "": it may go */
    int plain_ports;     /* 1: it has AMQP or HTTP ports that take logins without TLS */
    int64_t uptime_ms;   /* of its oldest process. This and the rest are 0 if they are not known */
    uint64_t descriptors, descriptors_limit; /* open files of the process that has the most */
    uint64_t disk_reserve_bytes;             /* with less free space, its disk counts as full */
    int disk_full, memory_full;              /* 1: it refuses publishes for this reason */
    int32_t pid;                             /* of its supervisor */
    uint32_t processors;                     /* that it may use */
    const char *site;                        /* "": none */
    int stands_by;                           /* 1: it keeps copies, and serves no clients */
    const char *certificate_file;            /* the file that decides certificate_s; "": not known */
    /* The part of its memory for stored messages. At this limit, the node takes no new ones. */
    uint64_t backlog_memory_bytes, backlog_memory_limit_bytes;
} mr_node_info;

typedef struct mr_waiting_info {
    const char *name;   /* a node, or its address while the name is not known */
    const char *reason; /* "": it cannot be reached */
} mr_waiting_info;

typedef struct mr_warning {
    const char *kind;    /* "cut-off", "removed", "other-cluster", "clock", "rebuilding", "zone", ... */
    const char *subject; /* a node, zone, partition or virtual host; "": the cluster */
    const char *text;    /* for people */
} mr_warning;

typedef struct mr_site_info {
    const char *own; /* the site of the node that answers */
    const char *active;
    const char *standby; /* "": none */
    /* "none", "copying", "following", "behind", "incomplete", "switching", "superseded" */
    const char *state;
    uint32_t generation;   /* rises with each promotion */
    int64_t safe_point_us; /* since 1970: a promotion keeps all that was confirmed before; 0: none */
    int64_t safe_age_us;
    uint64_t behind_bytes; /* that the standby lacks */
    uint64_t incomplete;   /* partitions without a complete copy */
} mr_site_info;

typedef struct mr_cluster_info {
    const char *cluster;
    const char *controller; /* node */
    size_t nodes_count;
    const mr_node_info *const *nodes;
    uint64_t partitions, without_leader, under_replicated, quarantined;
    size_t operations_count; /* those that are running */
    const mr_operation_info *const *operations;
    size_t waiting_count; /* nodes that are still missing to form the cluster; 0: it has formed */
    const mr_waiting_info *const *waiting;
    const char *node;     /* that answers */
    int cut_off;          /* 1: that node reaches no majority, so all of this may be out of date */
    int balancing_paused; /* see mr_cluster_balancing_pause */
    uint64_t rebuilding;  /* partitions with a replica that is being filled */
    size_t warnings_count;
    const mr_warning *const *warnings;
    const char *trial;         /* of an upgrade, for people; "": none. See mr_cluster_finish_upgrade */
    int64_t trial_ends_us;     /* since 1970: it does not end by itself before that; 0: no trial */
    const mr_site_info *sites; /* NULL: the cluster has none */
} mr_cluster_info;

/* The nodes of the cluster, its running operations, and warnings. */
MR_API int mr_cluster_status(mr_client *client, int64_t timeout_ms, const mr_cluster_info **info,
                             mr_error *error);

/* Stop (1) or resume (0) the moves that only balance the cluster. Failovers, repairs and drains go on. */
MR_API int mr_cluster_balancing_pause(mr_client *client, int paused, int64_t timeout_ms, mr_error *error);

/* End the rollback window of an upgrade: new features work, and no node can roll back. MR_OK without one.
 *   MR_EVERSION  a node is down, or is not upgraded yet */
MR_API int mr_cluster_finish_upgrade(mr_client *client, int64_t timeout_ms, mr_error *error);

/* Make the standby site the active one, without loss. The switch continues as *operation (see
 * mr_operation_show); 0: the site is active already. */
MR_API int mr_site_switch(mr_client *client, const char *site, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);

typedef struct mr_promotion {
    int promoted; /* 0: this is what a promotion would do */
    uint32_t generation;
    int64_t safe_point_us, safe_age_us; /* as in mr_site_info */
    uint64_t mailboxes;
    size_t affected_count; /* mailboxes for which the safe point does not hold */
    const char *const *affected;
    size_t empty_count; /* mailboxes of which a partition starts empty */
    const char *const *empty;
    size_t missing_count; /* nodes of the site that do not answer */
    const char *const *missing;
    size_t waiting_count; /* mailboxes of which a partition waits for such a node */
    const char *const *waiting;
    uint64_t unlisted; /* mailboxes for which the lists had no room */
} mr_promotion;

/* Make the standby site the active one after the loss of the other. Messages, settlements and
 * definitions confirmed after the safe point may be lost. If accept_loss is 0, nothing changes, and
 * *promotion tells what would happen. Only a node of that site can answer: see
 * mr_client_options.site. */
MR_API int mr_site_promote(mr_client *client, const char *site, int accept_loss, int64_t timeout_ms,
                           const mr_promotion **promotion, mr_error *error);

/* How a process of a node died. Processes that were asked to stop are not listed.
 * For the history of a dead letter, see mr_dead. */
typedef struct mr_death {
    const char *role;       /* "shard/0" */
    const char *version;    /* of its binary */
    const char *how;        /* "signal 11 (Segmentation fault)", "exit code 1" */
    const char *cause;      /* "unexpected exit", "killed: event loop blocked", ... */
    const char *partition;  /* that it was working on: "orders/0"; "": none */
    const char *last_words; /* its last error in the log; "": none */
    const char *stack;      /* "f+0x12 < g+0x8 < ...", innermost first; "": it did not crash */
    int64_t at_us;          /* since 1970 */
    int64_t uptime_us;
    int32_t pid;
    int32_t signal;    /* 0: it exited */
    int32_t exit_code; /* when signal is 0 */
    uint32_t crashes;  /* how often in a row that partition crashed it */
} mr_death;

typedef struct mr_death_list {
    size_t count;
    const mr_death *const *deaths; /* oldest first */
} mr_death_list;

/* The last 64 deaths on that node.
 *   MR_ENOTFOUND  node not found */
MR_API int mr_node_deaths(mr_client *client, const char *node, int64_t timeout_ms, const mr_death_list **list,
                          mr_error *error);

/* Something that happened to a node or the cluster. */
typedef struct mr_event {
    uint64_t number;     /* increases; the time when the node stored it, in microseconds since 1970 */
    int64_t at_us;       /* since 1970 */
    const char *level;   /* "info", "warn", "error" */
    const char *process; /* that reported it: "shard/0" */
    const char *kind;    /* "failover", "disk-full", ...; docs/reference/states.md lists them */
    const char *subject; /* what it is about, such as a node or "orders/0"; "": nothing in particular */
    const char *text;    /* for people */
    const char *object;  /* for kinds with subjects of several sorts: "mailbox", "exchange" or "other". "":
                            another  kind, or not recorded */
} mr_event;

typedef struct mr_event_list {
    const char *node;
    size_t count;
    const mr_event *const *events; /* oldest first */
} mr_event_list;

/* Read the events of a node, which stores its last 10,000. after: return only events after this number; 0:
 * the newest ones. most: 1 to 1,000. If there is no newer event, the call waits for one for up to wait_ms
 * (1,000 at most), then returns an empty list. Events of the whole cluster, such as a lost node, are
 * stored on one node only: the one whose controller was the leader.
 *   MR_ENOTFOUND  node not found */
MR_API int mr_node_events(mr_client *client, const char *node, uint64_t after, uint32_t most, int64_t wait_ms,
                          int64_t timeout_ms, const mr_event_list **list, mr_error *error);

/* Reload the node's configuration, and replace the processes that a change concerns. An upgrade replaces
 * all with another binary (NULL: the file at the path of the running one). If the new binary or
 * configuration does not work, the node continues with the old one. AMQP connections stay with their old
 * process, unless mr_node_upgrade_closing closes them. *operation: the id for mr_node_operation.
 *   MR_ENOTFOUND  node not found
 *   MR_EDENIED    the binary is outside of the node's upgrade_from
 *   MR_EEXISTS    another operation is in progress */
MR_API int mr_node_reload(mr_client *client, const char *node, int64_t timeout_ms, uint64_t *operation,
                          mr_error *error);
MR_API int mr_node_upgrade(mr_client *client, const char *node, const char *binary, int64_t timeout_ms,
                           uint64_t *operation, mr_error *error);
MR_API int mr_node_upgrade_closing(mr_client *client, const char *node, const char *binary,
                                   int64_t timeout_ms, uint64_t *operation, mr_error *error);

/* The progress of the node's last reload or upgrade. Waits up to a second until its text
 * differs from `seen` (NULL: does not wait). MR_ENOTFOUND: the last operation has another
 * id. */
MR_API int mr_node_operation(mr_client *client, const char *node, uint64_t operation, const char *seen,
                             int64_t timeout_ms, const mr_operation_info **info, mr_error *error);

/* ----------------------------------------------------------- virtual hosts */
/* These calls are administration, as described in mailroom(3) and at the top of mailroom.h. */

/* The limits of a virtual host; docs/tenants.md says what happens at each limit. */
enum {
    MR_VHOST_CONNECTIONS,
    MR_VHOST_QUEUES,
    MR_VHOST_BINDINGS,
    MR_VHOST_MESSAGES,
    MR_VHOST_BYTES,
    MR_VHOST_LIMITS_MAX = 12, /* with room for later ones */
    MR_VHOST_UNLIMITED = -1
};

enum {
    MR_VHOST_SET_DESCRIPTION = 1,
    MR_VHOST_SET_TAGS = 2,
    MR_VHOST_SET_QUEUE_TYPE = 4,
    MR_VHOST_SET_LIMIT = 256 /* for one limit: MR_VHOST_SET_LIMIT << MR_VHOST_QUEUES */
};

typedef struct mr_vhost {
    size_t struct_size;
    const char *name;
    const char *description;
    const char *tags;                    /* separated by commas */
    const char *default_queue_type;      /* "classic", "quorum", or "" for none */
    int64_t limits[MR_VHOST_LIMITS_MAX]; /* or MR_VHOST_UNLIMITED; 0 allows nothing */
    unsigned fields;                     /* MR_VHOST_SET_*: the parts that it has. The others are not read */
    /* Only in lists: */
    int deleting;
    const char *prefix;                  /* of the names of its mailboxes and exchanges */
    uint64_t usage[MR_VHOST_LIMITS_MAX]; /* for connections, see mr_vhosts_add_counts */
} mr_vhost;

typedef struct mr_vhost_list {
    size_t count;
    const mr_vhost *const *vhosts; /* by prefix */
    int has_records;               /* always 1 */
} mr_vhost_list;

/* Create a virtual host. Changes need an administrator.
 *   MR_EEXISTS  the host exists, and one of `fields` is set to another value */
MR_API int mr_vhost_create(mr_client *client, const mr_vhost *vhost, int64_t timeout_ms, mr_error *error);
/* Change the parts of a virtual host that `fields` names.
 *   MR_ENOTFOUND  virtual host not found */
MR_API int mr_vhost_update(mr_client *client, const mr_vhost *vhost, int64_t timeout_ms, mr_error *error);
/* Delete a virtual host. Returns when its mailboxes, exchanges and policies are gone, and the rights that
 * name only this host. A deletion that has begun goes on after a timeout.
 *   MR_ENOTFOUND  virtual host not found
 *   MR_EINVALID   "/" cannot be deleted */
MR_API int mr_vhost_delete(mr_client *client, const char *name, int64_t timeout_ms, mr_error *error);
/* The hosts that the user may see; with a name, that one or MR_ENOTFOUND. */
MR_API int mr_vhosts(mr_client *client, const char *name, int64_t timeout_ms, const mr_vhost_list **list,
                     mr_error *error);

/* ------------------------------------------------------------- connections */
/* These calls are administration, as described in mailroom(3) and at the top of mailroom.h. */

/* A client's connection. */
typedef struct mr_connection {
    uint64_t id; /* on its node */
    const char *node;
    const char *protocol; /* "native", "amqp-0-9-1", "amqp-1.0" */
    const char *address;  /* "host:port" of the client */
    const char *name;     /* chosen by the client; "": none */
    const char *user;     /* "": none */
    const char *vhost;    /* "": native */
    const char *blocked;  /* why an AMQP client cannot publish; "": it can */
    int64_t since_us;
    uint32_t consumers;
    int tls;
    /* Not 0: it belongs to the node's own process "amqp" or "admin". Its consumers are those of AMQP
     * connections, which are listed too. */
    int internal;
    int of_node; /* 1: `user` is an administrator of the node, not the cluster's user of that name */
} mr_connection;

typedef struct mr_connection_list {
    size_t count;
    const mr_connection *const *connections; /* by node */
    int complete;                            /* 0: a node did not reply, its connections are missing */
} mr_connection_list;

/* The connections of a node (NULL: of all). Needs the right to observe. MR_ENOTFOUND: no such node. */
MR_API int mr_connections(mr_client *client, const char *node, int64_t timeout_ms,
                          const mr_connection_list **list, mr_error *error);

enum { MR_COUNT_USER_CONNECTIONS = 'u', MR_COUNT_USER_CHANNELS = 'c', MR_COUNT_VHOST_CONNECTIONS = 'v' };

typedef struct mr_connection_count {
    int kind;         /* MR_COUNT_* */
    const char *name; /* of the user or virtual host */
    uint64_t open;
    int64_t limit; /* negative: none */
} mr_connection_count;

typedef struct mr_connection_count_list {
    size_t count;
    const mr_connection_count *const *counts;
} mr_connection_count_list;

/* Count the cluster's connections and channels: those of a user, then those of a virtual host. If both are
 * NULL, all that are open or limited. Without the right to observe, only those of the caller and its virtual
 * hosts. */
MR_API int mr_connection_counts(mr_client *client, const char *user, const char *vhost, int64_t timeout_ms,
                                const mr_connection_count_list **list, mr_error *error);
/* Enter these counts as the usage in a list from mr_vhosts, which does not ask every node. Both may be NULL.
 * Threads: any, also in a callback. It changes `list`, so no other thread may read that meanwhile. */
MR_API void mr_vhosts_add_counts(const mr_vhost_list *list, const mr_connection_count_list *counts);
/* Close a connection; its client may connect again. Needs an administrator.
 *   MR_ENOTFOUND  node or connection not found */
MR_API int mr_connection_close(mr_client *client, const char *node, uint64_t id, int64_t timeout_ms,
                               mr_error *error);

#ifdef __cplusplus
}
#endif
#endif
