// SPDX-License-Identifier: Apache-2.0
/*
 * The gateway: client sessions, their limits, and connections to the shards that lead partitions.
 * README.md describes the life of a publish and of a delivery.
 */
#ifndef MAILROOM_GATEWAY_GATEWAY_H
#define MAILROOM_GATEWAY_GATEWAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/config.h"
#include "base/err.h"
#include "base/units.h"

struct child;
struct key_texts;
struct gateway;
struct gateway_process;
struct loop;
struct security;

/* Runs the process. Returns its exit code. */
int gateway_main(struct child *child);

/* The parts of gateway_main before and after its loop; the simulator calls them too. NULL: the gateway
 * cannot start, and the process ends with *exit_code. */
struct gateway_process *gateway_process_open(struct child *child, int *exit_code);
void gateway_process_close(struct gateway_process *p);
const struct gateway *gateway_of_process(const struct gateway_process *p);

/* ---- the gateway without its process, also for tests ---- */

struct gateway_options {
    struct loop *loop;           /* not owned; its `turn` must call gateway_turn */
    const struct config *config; /* must outlive the gateway */
    unsigned index; /* among the gateways of the node */
    uint32_t instance;           /* increases with each start */
    uint64_t token;              /* child_token; 0: none */
    struct security *security;   /* peering/security.h; must outlive the links. NULL: no TLS */
    const char *client_url;      /* where to listen; NULL: from the configuration */
    const char *local_path;      /* the socket for the amqp and admin processes; NULL: none */
    void (*stopped)(void *ctx);  /* called when gateway_stop is done */
    void *ctx;
};

/* Copies the options. NULL: cannot listen; *detail has the reason. */
struct gateway *gateway_new(const struct gateway_options *options, struct err_detail *detail);
/* Closes everything. Connections end in the next turns of the loop (loop_drain). */
void gateway_free(struct gateway *g);
/* The URL with the actual port. */
const char *gateway_url(const struct gateway *g);
/* The end of the loop's turn: sends publishes, credit and results, once for the whole turn. */
void gateway_turn(struct gateway *g);
/* Whether the gateway has a map, so that it can serve clients. */
bool gateway_settled(const struct gateway *g);
/* The keys of the node and its administrators. Call it again when their files have changed. */
void gateway_keys(struct gateway *g, const struct key_texts *texts);
/* A process of this node ("controller", "shard") has started or ended. */
void gateway_peer_up(struct gateway *g, const char *role, unsigned index, const char *path);
void gateway_peer_down(struct gateway *g, const char *role, unsigned index, const char *path);
/* Refuses new sessions and asks clients to connect to other nodes. Calls `stopped` when all sessions have
 * ended, or after a time limit. */
void gateway_stop(struct gateway *g);

#endif
