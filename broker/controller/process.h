// SPDX-License-Identifier: Apache-2.0
/* Shared by the files of the controller's process. It has one thread with an event loop around core/core.h.
 * The journal's thread only posts events into the loop. */
#ifndef MAILROOM_CONTROLLER_PROCESS_H
#define MAILROOM_CONTROLLER_PROCESS_H

#include "controller/controller.h"
#include "controller/core/core.h"
#include "controller/spare.h"
#include "peering/security.h"
#include "supervisor/board.h"
#include "supervisor/child.h"
#include "wire/dialer.h"
#include "wire/link.h"
#include "wire/listener.h"
#include "wire/loop.h"

enum {
    PROCESS_CHECKPOINT_ENTRIES = 4096,
    PROCESS_MEMORY_US = 2800000, /* how often to measure the memory; a multiple of the beats */
    PROCESS_STOP_US = 1000000,   /* time for links to send their queued frames */
    PROCESS_LINK_QUEUED_BYTES = 268435456
};

/* connection_counts.c */
struct connection_counts {
    usec_t started_at;
    bool told; /* the fronts have `limits`, but for `news` */
    struct connection_count *limits, *news;
    uint64_t users_version;
    struct count_round *rounds; /* oldest first */
    size_t rounds_count, clients_rounds;
    uint64_t number;
};

struct controller_process {
    struct controller controller; /* first */
    struct child *child;
    const struct config *config;
    struct loop *loop;
    struct security security;
    char start_obstacle[ERR_DETAIL_BYTES]; /* of struct child_terms */
    struct spare spare;
    struct connection_counts counts;
    struct exchange_sums *traffic; /* traffic.c, as the next */
    size_t exchanges_count;        /* after the last change of the metadata */
    struct loop_ticket synced; /* from the journal's thread */
    struct listener *tcp, *ipc;
    struct node_request *node_requests; /* node_requests.c */
    uint64_t seat_links[2][TREE_CHILDREN_MAX]; /* ids of the links from gateways and from amqp, by seat */
    uint64_t memory_bytes;              /* of all processes of the node */
    uint64_t descriptors;               /* of the one that has the most */
    uint64_t disk_reserve_bytes;
    usec_t memory_due;
    usec_t trial_began, trial_note_due; /* as if the node had run without a break */
    struct loop_watch child_watch;
    struct loop_timer beat_timer, tick_timer, heartbeat_timer, stop_timer;
    usec_t stops_at; /* at the earliest, once stop_timer runs */
};

/* ---- disk.c: the journal's folder and thread ---- */
/* Also opens the controller. */
bool controller_disk_open(struct controller_process *p, struct err_detail *detail);
void controller_disk_close(struct controller_process *p);

/* ---- links.c: connections to other controllers, to the shards, and of the gateway ---- */
bool links_listen(struct controller_process *p, struct err_detail *detail);
void links_hang_up(struct controller_process *p);
void links_dial(void *host, struct peer *p); /* part of controller_calls, as the next */
bool links_dial_once(void *host, struct peer *peer, const char *address);
void links_dial_shard(void *host, struct shard_peer *s);

/* ---- node_requests.c: requests to this node ---- */
void node_requests_serve(void *host, struct controller_link *from, uint64_t number,
                         const Mr__Request *m); /* part of controller_calls */
void node_requests_ordered(struct controller_process *p, const struct child_ordered *answer);
void node_requests_tick(struct controller_process *p); /* call with each heartbeat */
void node_requests_close(struct controller_process *p);
/* The gateway or amqp has answered a request about its connections. m may be NULL. */
void node_requests_answered(struct controller_process *p, Mr__Response *m);

/* ---- traffic.c ---- */
/* m may be NULL. */
void traffic_receive(struct controller_process *p, const struct controller_link *from, const Mr__Traffic *m);
void traffic_forget_deleted(struct controller_process *p, const struct metadata_changes *changes);
/* only: an exchange; "": all. */
void traffic_serve(struct controller_process *p, struct controller_link *l, uint64_t number, const char *only);
void traffic_close(struct controller_process *p);

/* ---- connection_counts.c ---- */
void connection_counts_changed(void *host, const struct metadata_changes *changes);
void connection_counts_turn(struct controller_process *p);
void connection_counts_front_up(struct controller_process *p, struct controller_link *l);
void connection_counts_receive(struct controller_process *p, struct controller_link *l,
                               const struct frame *frame);
void connection_counts_link_gone(struct controller_process *p, uint64_t link);
void connection_counts_serve(struct controller_process *p, struct controller_link *l, uint64_t number,
                             const Mr__Request *m);
void connection_counts_close(struct controller_process *p);

#endif
