// SPDX-License-Identifier: Apache-2.0
/*
 * The cores of a few controllers in a small world: journals on disks in memory, a queue as the network, and
 * one shard for each node that does nothing. The test advances the clock.
 */
#ifndef MAILROOM_TEST_CONTROLLER_WORLD_H
#define MAILROOM_TEST_CONTROLLER_WORLD_H

#include "controller/core/core.h"
#include "mem_disk.h"

enum { HOSTS_MAX = 4, MAILS_MAX = 4096, ANSWERS_MAX = 16, WORLD_STEP_US = 5000 };

struct world;

struct answer {
    uint64_t number;
    enum err code;
    char text[200];
};

/* Frames to another controller are delivered. Frames to the gateway or a shard (to: -1) are only counted. */
struct link {
    struct host *from;
    int to;
    bool closed;
};

struct host {
    struct world *world;
    int index;
    bool up;
    uint32_t level;       /* release level of its binary; 0: the newest */
    uint32_t shard_level; /* of its shard; 0: the same */
    uint32_t sent_level;  /* as announced to its shard */
    struct controller core;
    struct config config;
    struct config_node initial[HOSTS_MAX];
    struct mem_disk *disk;
    struct journal *journal;
    uint64_t ticket;
    usec_t beat_at, tick_at;
    usec_t clock_ahead;
    struct link wires[HOSTS_MAX], sink;
    struct controller_link links[HOSTS_MAX], gateway;
    struct answer answers[ANSWERS_MAX];
    unsigned answers_count;
    char failure[512];          /* the reason why it stopped */
    size_t mailboxes_sent;      /* in maps */
    unsigned sent[FRAME_TYPES]; /* number of frames by type */
};

struct mail;

struct world {
    usec_t now;
    int count;
    struct host hosts[HOSTS_MAX];
    bool cut[HOSTS_MAX]; /* all links of this node lose their frames */
    bool (*lets_pass)(struct world *w, int from, int to); /* each frame; may be NULL */
    /* Whether the shard can answer the pings of h now. NULL: shards are heard all the time, without pings. */
    bool (*shard_answers)(const struct host *h, member_t member);
    struct mail *mails;
    size_t first, last;
};

/* Nodes n1, n2 and so on, all named in `initial` and none of them started. */
struct world *world_new(int count);
void world_free(struct world *w);
/* Starts the controller with the data on its disk and connects it to the others. */
void world_start(struct world *w, int host);
/* A controller that claims to be node `other` connects, with this member id. */
void world_link(struct world *w, int host, int other, member_t member);
/* The only shard of the node connects to all controllers, with this member id. */
void world_shard(struct world *w, int host, member_t member);
/* The controller fails: its links break, and new connections are refused. */
void world_kill(struct world *w, int host);
/* Runs until no frames are in flight, then for this time. */
void world_run(struct world *w, usec_t how_long);
/* Starts all nodes, with shards 1001, 1002 and so on, and waits until the cluster has formed. */
void world_form(struct world *w);
void world_confirm(struct controller_link *l); /* the gateway or shard has all that was sent to it */
struct host *world_leader(struct world *w);    /* NULL: none */
bool world_formed(const struct host *h);
/* An administration request from the gateway of h. The answer is added to h->answers. */
void world_request(struct host *h, uint64_t number, const struct command *command, usec_t deadline);

#endif
