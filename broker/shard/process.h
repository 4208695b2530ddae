// SPDX-License-Identifier: Apache-2.0
/* Shared by the files of the shard's process. It has one thread with an event loop around core/core.h. The
 * journal's thread and the reader's only post events into the loop. */
#ifndef MAILROOM_SHARD_PROCESS_H
#define MAILROOM_SHARD_PROCESS_H

#include "peering/security.h"
#include "shard/core/core.h"
#include "shard/shard.h"
#include "shard/slow_entry.h"
#include "supervisor/child.h"
#include "wire/dialer.h"
#include "wire/frames.h"
#include "wire/link.h"
#include "wire/listener.h"
#include "wire/loop.h"
#include "wire/shares.h"

enum {
    PROCESS_LINK_QUEUED_BYTES = 268435456,
    PROCESS_LEAVE_US = 1000000, /* when stopping: time for others to take over its partitions */
    PROCESS_SAVE_US = 2000000,  /* then: time without progress in saving messages with durability none */
    PROCESS_FLUSH_US = 500000,  /* then: time for pending writes and their receipts */
    PROCESS_COUNT_US = 5000000, /* how often the lag of followers is counted */
    PROCESS_LONG_TURN_US = 60000000, /* the watchdog allows this for a turn that handles a large backlog */
    PROCESS_REST_US = 500000,
    PROCESS_STOP_EVERY_US = 2000,
    PROCESS_STOP_US = 2000000 /* time for links to send their queued frames */
};

struct shard_process;

/* Another shard. The one with the lower identity dials. */
struct process_peer {
    struct peer peer; /* first */
    struct shard_process *process;
    char node[CONFIG_NAME_BYTES_MAX + 1]; /* the node of the shard, from the metadata */
    char url[300];
    usec_t listed_at;             /* the time of the last MEMBERS that named it */
    bool is_listed;               /* in the latest MEMBERS */
    struct dialer *dialer;        /* this side dials */
    struct process_link *dialled; /* the link that this side has dialled, also before its WELCOME */
};

/* A link that was accepted or, to peers, dialled. */
struct process_link {
    struct shard_link shard; /* first */
    struct shard_process *process;
    bool local; /* accepted on the node's own socket */
    uint64_t cluster_id; /* in its HELLO; 0: none */
    struct loop_timer hello_timer;
};

struct shard_process {
    struct shard shard;
    struct child *child;
    const struct config *config;
    struct loop *loop;
    struct security security;
    struct share_room link_shares; /* the shared messages that links keep */
    bool settled;   /* reported to the supervisor */
    bool disk_full; /* the full disk was logged */
    bool disk_stalled, memory_full; /* the same */
    bool stopping;
    enum { STOP_LEAVE, STOP_SAVE, STOP_FLUSH } stop_step;
    usec_t leave_sent_at;  /* last request to the controllers */
    usec_t stop_by;        /* deadline of the current step */
    uint64_t stop_ticket;  /* then: wait until the journal has synced this ticket */

    struct listener *tcp;
    struct listener *ipc;
    struct loop_watch child_watch;
    struct loop_timer beat_timer, tick_timer, stop_timer;
    bool resting; /* nothing to do: tick_timer runs slowly */
    usec_t reclaim_at;
    struct loop_timer reclaim_timer; /* between the ticks, while space is short */
    struct loop_timer turn_timer; /* the shard needs another turn */
    usec_t counted_at;            /* when partitions were last counted */
    uint64_t next_link_id;

    struct loop_ticket synced, written, filled; /* from the journal's thread */

    uint64_t working_on; /* see shard_calls */
    struct slow_entry slow_entry;

    struct reader *reader;
    _Atomic usec_t stand_in_left; /* see reader_stand_in */
    struct loop_event read_event; /* jobs are done */
};

static inline struct process_peer *process_peer_of(struct peer *p) {
    return (struct process_peer *)p;
}

/* ---- disk.c: the journal's files and its thread ---- */
bool disk_open(struct shard_process *p, struct err_detail *detail);
void disk_close(struct shard_process *p);
void disk_time_syncs(struct shard_process *p); /* at each tick */
void disk_statistics(struct shard_process *p);

/* ---- reader.c: cold reads on a thread of their own ---- */
struct reader *reader_start(struct shard_process *p);
void reader_stop(struct reader *r);
/* The thread gives signs of life for the loop until its turn ends, for at most PROCESS_LONG_TURN_US. */
void reader_stand_in(void *host);
void reader_give(void *host, struct rlog_read *job); /* shard_calls.read */

/* ---- links.c: accepted connections ---- */
bool links_open(struct shard_process *p, struct err_detail *detail);
void links_close(struct shard_process *p);
/* for peer_links.c */
struct link_options links_options(struct shard_process *p);
struct hello links_hello(void);
void links_identity(struct shard_process *p, Mr__Identity *out);
struct process_link *links_add(struct shard_process *p, struct link *link);
/* False: the generation of this peer does not fit, and the link is closed. */
bool links_admit(struct process_link *l, const Mr__Identity *who);
void links_remove(struct process_link *l); /* frees it */

/* ---- peer_links.c: connections to other shards ---- */
void peer_links_members(struct shard_process *p, const Mr__Members *m);
void peer_link_up(struct process_link *l, member_t member); /* HELLO or WELCOME named it */
void peer_links_close(struct shard_process *p);
void peer_links_free(struct shard_process *p); /* when no link refers to a peer any more */

#endif
