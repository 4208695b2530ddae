// SPDX-License-Identifier: Apache-2.0
/* A real gateway in one loop, with real links to a controller, shards and clients that the test controls. */
#ifndef MAILROOM_TESTS_UNIT_GATEWAY_WORLD_H
#define MAILROOM_TESTS_UNIT_GATEWAY_WORLD_H

#include <criterion/criterion.h>

#include "base/body.h"
#include "gateway/gateway.h"
#include "tests/world/messages.h"
#include "tests/world/story.h"
#include "wire/frames.h"
#include "wire/listener.h"
#include "wire/loop.h"
#include "peering/security.h"

enum { WORLD_SHARDS = 2, WORLD_PATH_BYTES = 96, WORLD_MAILBOX = 5, WORLD_P0 = 50, WORLD_P1 = 51 };
enum { WORLD_CLIENTS = 24 };

struct arrived {
    uint16_t type;
    void *message; /* unpacked */
    struct body *body;
    struct arrived *next;
};

/* The other end of one link of the gateway. */
struct end {
    bool catches_up; /* a controller answers such requests by itself */
    struct world *world;
    struct link *link;            /* NULL: not connected */
    unsigned connected;           /* number of connections so far */
    unsigned loads;               /* LOADS frames, which are only counted */
    struct arrived *first, *last; /* received, but not read by the test yet */
    void *current;                /* the last message that end_expect returned */
    struct body *current_body;
    uint16_t current_type;
    /* only if it listens */
    struct listener *listener;
    char path[WORLD_PATH_BYTES];
    const char *role;
    unsigned index;
    uint64_t member;
    bool closed;
};

struct world {
    struct loop *loop;
    struct config config;
    struct gateway *gateway;
    struct end controller;
    struct end shards[WORLD_SHARDS]; /* members 11 (this node) and 12 (n2, over TCP) */
    struct end clients[WORLD_CLIENTS];
    const char *second_shard;                     /* its URL in the map; NULL: that of shards[1] */
    const struct link_security *clients_security; /* NULL: without TLS */
    bool stopped;
};

struct world *world_new(void);
/* Clients use TLS with the keys in `security`; NULL: no TLS. */
struct world *world_secured(struct security *security, enum tls_mode mode);
void world_free(struct world *w);
#define STORY(suite, name, open) STORY_IN(struct world, w, world_free, suite, name, open)
/* Controller and shards are connected, and the map is sent: mailbox "orders" with two partitions, both led
 * by shard 0 in epoch 1. */
struct world *world_ready(void);
void world_connect(struct world *w); /* the same for a world from world_new() */

void end_listen(struct end *e, const char *url);
/* Answer the gateway's hello. */
void world_greet(struct link *link, const struct frame *frame, Mr__Identity *own);
/* The process fails: closes its listener and its link. */
void end_die(struct end *e);
struct end *client(struct world *w, unsigned n); /* connects and waits for WELCOME */
struct end *client_dial(struct world *w, unsigned n);
struct end *client_connect(struct world *w, unsigned n); /* without HELLO */

/* Waits for the next frame of this type and drops earlier ones. The message is valid until the next call. */
void *end_expect(struct end *e, uint16_t type);
/* Returns the types of all received frames in order, "SHARD_PUBLISH ATTACH", and drops the frames. */
const char *end_received(struct end *e);
void run_until_idle(struct world *w); /* until no frames arrive any more */

void send_led(struct end *shard, uint64_t partition, uint64_t epoch);
void send_not_leading(struct end *shard, uint64_t partition);
void send_map(struct world *w, bool complete, uint64_t epoch, uint64_t leader);
struct body *batch_of(unsigned producer, uint64_t sequence, const char *text);

#endif
