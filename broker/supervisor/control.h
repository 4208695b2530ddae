// SPDX-License-Identifier: Apache-2.0
/*
 * The control channel: a SOCK_SEQPACKET pair per child, with one struct per packet.
 *
 * supervisor -> child: HELLO (first, once), for amqp then one LISTENER for each enum amqp_port (with its
 * socket, if there is one), STOP, PEER_UP (with a descriptor of the peer's counters), PEER_DOWN, ORDERED,
 * KEYS (with a descriptor of new keys), TERMS
 * child -> supervisor: READY, FORGIVE, ORDER (an operator's request; ORDERED is the reply),
 * RELEASED (after STOP), EVENT, LISTENER (with a socket and its address), TRAFFIC (see shared_core.h)
 *
 * During an upgrade, two releases use the channel. A reader uses the first `size` bytes of a known
 * kind, sets missing fields to zero, and ignores unknown kinds. Add new fields at the end of their
 * struct.
 */
#ifndef MAILROOM_SUPERVISOR_CONTROL_H
#define MAILROOM_SUPERVISOR_CONTROL_H

#include <stdbool.h>
#include <stdint.h>

#include "supervisor/child.h"
#include "supervisor/events.h"
#include "supervisor/tree.h"

/* In the environment of the supervisor and its children: child_token. */
#define CONTROL_TOKEN_VARIABLE "_MAILROOMD_TOKEN"

/* The descriptors that a child inherits. */
enum {
    CONTROL_FD = 3,
    CONTROL_FD_CONFIG,   /* memfd: the text of the configuration, sealed */
    CONTROL_FD_COUNTERS, /* memfd: its counters segment */
    CONTROL_FD_BOARD,    /* memfd: the board; children do not write to it */
    CONTROL_FD_LOCK,     /* the data folder's lock, held as long as any process of the node lives */
    CONTROL_FD_KEYS,     /* memfd: its TLS keys (keys.h), sealed; closed without TLS */
    CONTROL_FDS_END
};

enum { CONTROL_VERSION = 1, CONTROL_FILE_BYTES = 256 };

enum control_kind {
    CONTROL_HELLO = 1,
    CONTROL_STOP,
    CONTROL_PEER_UP,
    CONTROL_PEER_DOWN,
    CONTROL_READY,
    CONTROL_FORGIVE,
    CONTROL_ORDER,
    CONTROL_ORDERED,
    CONTROL_RELEASED,
    CONTROL_KEYS,
    CONTROL_EVENT,
    CONTROL_TERMS,
    CONTROL_LISTENER,
    CONTROL_TRAFFIC
};

struct control_crash {
    uint64_t partition;
    uint32_t count;
    uint32_t reserved;
};

struct control_hello {
    int32_t supervisor;
    uint32_t instance;
    uint32_t shards;
    uint32_t gateways;
    char role[CHILD_ROLE_BYTES];
    uint32_t index;
    uint32_t lacks_amqp; /* 1: the node runs without listen.amqp, although that has a default */
    char path[CHILD_PATH_BYTES + 4];
    char file[CONTROL_FILE_BYTES]; /* name of the configuration file, for error texts */
    struct control_crash crashes[TREE_CRASHES_MAX];
    uint64_t crashed_on; /* the partition that the previous process crashed on; 0: none */
};

struct control_peer {
    char role[CHILD_ROLE_BYTES];
    uint32_t index;
    uint32_t instance;
    int32_t pid;
    uint32_t reserved;
    char path[CHILD_PATH_BYTES + 4];
};

struct control_order {
    uint64_t number; /* chosen by the child, returned in the reply */
    uint64_t token;  /* chosen by the client; the same if it repeats the request */
    uint32_t kind;   /* enum child_order_kind */
    uint32_t flags;  /* enum child_order_flag */
    char binary[CONTROL_FILE_BYTES];
};

struct control_ordered {
    uint64_t number;
    uint64_t operation;
    uint32_t code; /* enum err */
    uint32_t reserved;
    char text[CONTROL_FILE_BYTES];
};

struct control_message {
    uint16_t version;
    uint16_t kind;
    uint32_t size; /* bytes used in the union */
    union {
        struct control_hello hello;
        struct control_peer peer;
        uint64_t partition; /* FORGIVE */
        struct control_order order;
        struct control_ordered ordered;
        struct event_bytes event;
        struct child_terms terms;
        struct config_address address; /* LISTENER */
    };
};

enum control_result { CONTROL_DONE, CONTROL_AGAIN, CONTROL_GONE };

/* Both ends are non-blocking and close-on-exec. False: see errno. */
bool control_pair(int ends[2]);
/* Send `kind` with `size` bytes of the union, and the descriptor fd if it is >= 0 (the caller keeps
 * it). AGAIN: the channel is full. GONE: the peer has closed it. */
enum control_result control_send(int fd, struct control_message *m, enum control_kind kind, uint32_t size,
                                 int attached);
/* Receive a packet. *attached: a descriptor that the caller has to close, or -1. Invalid packets are
 * skipped. */
enum control_result control_receive(int fd, struct control_message *m, int *attached);
/* The same for a socket with SO_PASSCRED. *sender: 0 for a process outside of this pid namespace. */
enum control_result control_receive_from(int fd, struct control_message *m, int *attached, pid_t *sender);

#endif
