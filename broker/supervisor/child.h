// SPDX-License-Identifier: Apache-2.0
/*
 * The child's side of the supervisor: what a role's process receives from it and reports to it. One
 * struct child per process; call everything on the loop's thread.
 *
 * A role is `int shard_main(struct child *child)`; the result is the exit code. Its loop:
 *
 *     open sockets at child_own_path(), recover (call child_beat meanwhile)
 *     child_ready(child)
 *     forever: poll child_fd() and the role's own descriptors, for at most
 *              child_beat_interval()
 *              child_beat(child)
 *              while (child_next(child, &event)) on_child_event(...)
 *     on CHILD_EVENT_STOP: finish the work and return 0 before the deadline
 *
 * Children ignore SIGINT, SIGTERM and SIGHUP (the supervisor handles them and stops the children in
 * order), and die with the supervisor.
 */
#ifndef MAILROOM_SUPERVISOR_CHILD_H
#define MAILROOM_SUPERVISOR_CHILD_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/types.h>

#include "config/config.h"
#include "config/key_texts.h"
#include "base/units.h"

struct child;
struct board_view;

/* The version of this binary, defined in the file of its main(). */
extern const char mailroom_release[];

enum {
    CHILD_ROLE_BYTES = 16,
    CHILD_NAME_BYTES = CHILD_ROLE_BYTES + 16,
    CHILD_PATH_BYTES = 108,
    CHILD_GENERATIONS_MAX = 3, /* of old amqp processes */
    /* Exit codes that the supervisor treats specially; after others, it restarts the child. */
    CHILD_EXIT_OPERATOR = 78, /* do not restart: an operator has to fix something */
    CHILD_EXIT_PORT = 69,     /* another program uses the port: stop the node, or revert its upgrade */
    /* A replica is stopped after it has crashed its shard so many times in a row. */
    CHILD_CRASHES_QUARANTINE = 3
};

/* The role of an amqp process that has a successor, and serves its remaining connections. */
#define CHILD_ROLE_OLD "amqp-old"

static inline bool child_is_amqp(const char *role) {
    return strcmp(role, "amqp") == 0 || strcmp(role, CHILD_ROLE_OLD) == 0;
}

/* "gateway", "shard/0", "amqp", "amqp/1". */
static inline const char *child_name(const char *role, unsigned index, char out[CHILD_NAME_BYTES]) {
    bool numbered = index || strcmp(role, "shard") == 0 || strcmp(role, CHILD_ROLE_OLD) == 0;
    snprintf(out, CHILD_NAME_BYTES, numbered ? "%.15s/%u" : "%.15s", role, index);
    return out;
}

/* Another process of this node that is ready. */
struct child_peer {
    char role[CHILD_ROLE_BYTES];
    unsigned index;
    uint32_t instance; /* rises with each start of a child */
    pid_t pid;
    char path[CHILD_PATH_BYTES]; /* its local socket; each instance has its own */
};

enum child_event_kind {
    CHILD_EVENT_STOP = 1,  /* finish the work and return */
    CHILD_EVENT_PEER_UP,   /* also sent for processes that were ready before this child started */
    CHILD_EVENT_PEER_DOWN, /* the process of this instance has ended */
    CHILD_EVENT_ORDERED,   /* the reply to child_order */
    CHILD_EVENT_KEYS,      /* child_keys returns new keys */
    CHILD_EVENT_TERMS      /* after the start, and after each change */
};

/* The settings that may change for a running process. Add new fields at the end: two releases use it. */
struct child_terms {
    uint64_t memory_bytes; /* one amqp process's part of limits.memory */
    uint64_t message_bytes;
    int64_t watchdog, grace; /* failure.watchdog, upgrade_grace */
    uint32_t old;            /* 1: this process has a successor */
    uint32_t old_level;      /* the lowest release level of the node's old processes; 0: there is none */
    uint32_t lacks_plain;    /* 1: the node has no plain AMQP port */
    uint32_t cut_off_ms;     /* from amqp.close_when_cut_off; 0: never */
    uint64_t node_memory_bytes; /* limits.memory */
    char start_obstacle[ERR_DETAIL_BYTES]; /* why the node would not start again; "": nothing is known */
};

/* An operator's request for the whole node. The board shows the progress. */
enum child_order_kind {
    CHILD_ORDER_RELOAD = 1, /* read the configuration again, and replace the processes that it concerns */
    CHILD_ORDER_UPGRADE     /* the same with another binary, and for all processes */
};

enum child_order_flag {
    CHILD_ORDER_CLOSES = 1, /* all AMQP connections, so that no old process stays */
    CHILD_ORDER_IF_NEW = 2  /* an upgrade to the running binary and libraries is a reload */
};

struct child_ordered {
    uint64_t number;
    uint64_t operation; /* its id, if code is ERR_OK */
    enum err code;
    char text[ERR_DETAIL_BYTES];
};

struct child_event {
    enum child_event_kind kind;
    struct child_peer peer;       /* PEER_UP, PEER_DOWN */
    struct child_ordered ordered; /* ORDERED */
    struct child_terms terms;     /* TERMS */
};

/* For main: connect to the supervisor through the inherited descriptors. Never returns NULL: without a
 * supervisor, the process exits with a message. The result lives as long as the process. */
struct child *child_open(const char *role, unsigned index);

/* Readable while child_next has something. */
int child_fd(const struct child *child);
/* False: there is nothing now. If the supervisor has ended, the process exits. */
bool child_next(struct child *child, struct child_event *out);
/* Pauses a start that finds the disk full. The process exits if it is asked to stop. Other events are kept for
 * child_next, but child_fd does not show them. */
void child_await_space(struct child *child);
/* The same for a start whose reads fail. */
void child_await_reads(struct child *child, int ms);

/* This instance accepts requests, and opens no further port. Call it once. */
void child_ready(struct child *child);
/* This process has caught up and does everything that its predecessor did, so the next process of the
 * node may be replaced. May be called again. */
void child_settled(struct child *child);
/* The controller's verdict on its node: see controller/core/status/readiness.c. */
enum node_readiness {
    READINESS_UNKNOWN, /* none yet */
    READINESS_WAITING,
    READINESS_ALONE, /* not ready, but it has no cluster to catch up with: that is stopped, or has removed it */
    READINESS_READY
};
enum { PROCESS_REASON_BYTES = 384 };
/* Controller: whether the node is ready, and what it waits for. */
void child_readiness(struct child *child, enum node_readiness readiness, const char *reason);
enum { CHILD_SHORTAGES_MAX = 4, CHILD_PREFIX_BYTES = 80, CHILD_HOLDINGS_BYTES = 200 };
struct child_shortage {
    char prefix[CHILD_PREFIX_BYTES];
    char holdings[CHILD_HOLDINGS_BYTES]; /* "": unused */
};
/* amqp: the virtual hosts whose clients lack memory. */
void child_shortages(struct child *child, const struct child_shortage hosts[CHILD_SHORTAGES_MAX]);
/* After CHILD_EVENT_STOP: the ports are free, but the remaining work takes a while. A successor may
 * start beside this process. */
void child_released(struct child *child);
/* End the process at once and log why: it must not continue, and only an operator can help. */
void child_give_up(struct child *child, const char *why);
/* The event loop has turned; threads of a long recovery may also call this. If a child does not call
 * it for failure.watchdog, it is aborted and restarted. */
void child_beat(struct child *child);
/* child_beat for a turn of a gateway or shard. Frequent turns wake the supervisor (shared_core.h). */
void child_turn(struct child *child, usec_t now);
/* How long a loop may wait between two calls of child_beat. */
usec_t child_beat_interval(const struct child *child);

/* The partition that the process is working on; 0: none. If the process crashes, this partition is blamed. */
void child_working_on(struct child *child, uint64_t partition);
/* How many times in a row this shard has crashed while working on the partition. From
 * CHILD_CRASHES_QUARANTINE on, the shard stops its replica. */
unsigned child_crashes(const struct child *child, uint64_t partition);
/* The previous process has crashed while working on it. */
bool child_crashed_on(const struct child *child, uint64_t partition);
/* Iterate over all of them: start with *position = 0; false at the end. */
bool child_next_crash(const struct child *child, unsigned *position, uint64_t *partition, unsigned *count);
/* An operator has released the partition, or it has run for long: reset its crash count. */
void child_forgive(struct child *child, uint64_t partition);

/* Pass an operator's request to the supervisor. number: returned by CHILD_EVENT_ORDERED. token: chosen
 * by the client, so that a repeated request is carried out once. binary: a path; "": that of the
 * running binary. ERR_TOO_LARGE: the path is too long. */
enum err child_order(struct child *child, enum child_order_kind kind, unsigned flags, const char *binary,
                     uint64_t number, uint64_t token);

/* amqp: a predecessor's socket for an enum amqp_port, which the caller owns then; -1: it has to open one. */
int child_listener(const struct child *child, unsigned port);
/* The supervisor keeps a copy of this socket for the successors, so no waiting connection is reset. */
void child_share_listener(struct child *child, unsigned port, int fd);
/* amqp: a small number that no other running amqp process of the node has. */
unsigned child_seat(const struct child *child);

const char *child_role(const struct child *child);
unsigned child_index(const struct child *child);
int child_supervisor(const struct child *child); /* its pid */
uint32_t child_instance(const struct child *child);
/* A random number for this run of the node, unknown to clients. It outlasts upgrades, and grants no rights. 0: none. */
uint64_t child_token(void);
/* Where this instance listens for the other processes of its node. */
const char *child_own_path(const struct child *child);
/* The configuration of this node; `shards` is the actual number. Lives as long as the child. */
const struct config *child_config(const struct child *child);

/* The TLS keys of this role, unchecked; NULL without `tls`. Valid until the next child_next. */
const struct key_texts *child_keys(const struct child *child);

/* Processes that are ready, in any order: start with *position = 0; NULL at the end. Valid until the
 * next child_next. */
const struct child_peer *child_next_peer(const struct child *child, unsigned *position);
/* The counters of a process, for counters_next (base/counters.h): COUNTERS_SEGMENT_BYTES of mapped
 * memory. NULL: it is not ready. Also works for this process itself. Valid until the next child_next. */
const void *child_counters_of(const struct child *child, const char *role, unsigned index);
/* The states of all processes (supervisor/board.h). False: the supervisor was writing; try again. */
bool child_board(const struct child *child, struct board_view *out);

#endif
