// SPDX-License-Identifier: Apache-2.0
/*
 * What every module of the gateway knows: the loop, this gateway's identity and limits, the map, and the
 * site.
 *
 * Invariants:
 * - One thread runs all modules.
 * - The limits and the handlers do not change after gateway_new.
 * - gateway_next_number never returns 0, and no number twice.
 * - A module reaches higher modules only through `handlers`.
 */
#ifndef MAILROOM_GATEWAY_CONTEXT_CONTEXT_H
#define MAILROOM_GATEWAY_CONTEXT_CONTEXT_H

#include "base/check.h"
#include "base/level.h"
#include "gateway/core/map.h"
#include "model/vhosts.h"
#include "wire/frames.h"
#include "wire/hello.h"
#include "wire/link.h"
#include "wire/loop.h"

enum { GATEWAY_FRAME_SLACK_BYTES = 131072 }; /* what a frame may have in addition to its largest message */

#define GATEWAY_TICK_US  (20 * USEC_MS)
#define GATEWAY_RETRY_US (200 * USEC_MS) /* between retries of Attach and settlements */
#define GATEWAY_SCAN_US  (1 * USEC_S)    /* between searches for silent sessions and links */

/* The struct in which `pointer` is this member. */
#define ENCLOSING(pointer, type, member) ((type *)((char *)(pointer)-offsetof(type, member)))

struct gateway;
struct session;
struct shard_link;

/* When a module needs its next tick. Needs are combined as bits. */
enum tick_need {
    TICK_AT_SCAN = 0,  /* within GATEWAY_SCAN_US */
    TICK_AT_RETRY = 1, /* within GATEWAY_RETRY_US */
    TICK_SOON = 2      /* within GATEWAY_TICK_US */
};

/* All upward calls. gateway/handlers.c has the one table. */
struct gateway_handlers {
    /* Frames after the WELCOME. */
    frame_handler from_client[FRAME_TYPES];     /* ctx: the session */
    frame_handler from_visitor[FRAME_TYPES];    /* ctx: the session, at a site that is not active */
    frame_handler from_shard[FRAME_TYPES];      /* ctx: the shard_link */
    frame_handler from_controller[FRAME_TYPES]; /* ctx: the gateway */

    /* Called by the links. */
    void (*shard_up)(struct shard_link *l);
    void (*shard_down)(struct shard_link *l);
    void (*shard_often_silent)(const struct shard_link *l);
    void (*controller_up)(struct gateway *g);
    void (*controller_closing)(struct gateway *g); /* the last chance to send */
    void (*controller_down)(struct gateway *g);
    /* Sees each frame of the controller first. True: the frame was about counts of connections. */
    bool (*take_counts)(struct gateway *g, struct link *link, const struct frame *frame);

    /* Called by the sessions. */
    void (*session_opened)(struct session *s);
    void (*session_paused)(struct session *s, bool paused); /* a paused session gets no deliveries */
    void (*rights_changed)(struct session *s);
    void (*rights_due)(struct session *s);          /* after rights_check_later */
    void (*login_revoked)(const struct session *s); /* just before the link is closed */
    void (*session_ended)(struct session *s);
    void (*last_session_ended)(struct gateway *g);
    bool (*has_consumers)(const struct session *s);
    bool (*lacks_leader)(const struct session *s);
    bool (*has_requests)(const struct session *s);
};

struct site {
    Mr__SiteRole role;
    uint32_t generation;
    bool switching;
    char name[CONFIG_NAME_BYTES_MAX + 1]; /* "": the cluster has no sites */
    char refusal[ERR_DETAIL_BYTES];       /* "": the site serves clients */
    usec_t lingers_until;                 /* not 0: sessions from before a switch are still served */
};

struct gateway {
    const struct gateway_handlers *handlers;
    struct loop *loop;
    const struct config *config;
    struct security *security;
    unsigned index, count; /* of the node's gateways, which share its limits equally */
    uint32_t instance;     /* rises with each start */
    uint64_t token;        /* identifies the node's own processes; 0: none */
    uint64_t last_number;
    bool stopping;

    /* Limits. */
    size_t message_bytes_max, batch_bytes_max;
    size_t publish_bytes; /* bodies without a receipt, and parked ones */
    size_t window_bytes;  /* one session's share of publish_bytes */
    size_t queue_bytes;   /* frames to be sent to clients */

    /* The cluster, as gateway/map_updates.c has learned it. */
    struct map map;
    struct vhosts vhosts;
    struct site site;
    uint64_t cluster_id; /* 0: unknown */
    usec_t lease_until;  /* of this node's metadata */

    /* Each of these structs is defined only within its owner. */
    struct gateway_links *links;
    struct sessions *sessions;
    struct routing *routes;
    struct publishing *publish;
    struct consuming *consume;
    struct requests *requests;
    struct gateway_timers *timers;
};

/* Numbers sessions, links to shards, requests and queries. */
uint64_t gateway_next_number(struct gateway *g);
/* For Hello and Welcome. The strings point into the configuration. */
void gateway_identity(const struct gateway *g, Mr__Identity *out);
/* The time until which this node's metadata count as current. */
usec_t gateway_lease(const struct gateway *g);
bool gateway_has_lease(const struct gateway *g); /* now, and for a confirmed map */

void site_set(struct gateway *g, const Mr__MapSite *m);
void site_linger(struct gateway *g, usec_t until);
/* False: the gateway keeps no links to the shards of this node, so neither site waits for the other. */
bool site_uses_node(const struct gateway *g, const char *node);

/* Replies to a Ping on any link. */
void on_ping(void *ctx, struct link *link, const void *header, struct body *body);

/* The virtual host of this mailbox or exchange exists, and is not being deleted. */
bool gateway_has_host(const struct gateway *g, const char *stored_name);

#endif
