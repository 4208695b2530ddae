// SPDX-License-Identifier: Apache-2.0
/*
 * A small cluster in virtual time: members with real replicas of partitions, messages that take
 * WORLD_TRIP_US, and syncs that take WORLD_SYNC_US. Killing a member loses none of its written data, as with
 * kill -9.
 */
#ifndef MAILROOM_TESTS_CLUSTER_WORLD_H
#define MAILROOM_TESTS_CLUSTER_WORLD_H

#include "base/rng.h"
#include "replica/replica.h"

enum { WORLD_TRIP_US = 200, WORLD_SYNC_US = 300, WORLD_GRAIN_US = 1000, WORLD_MEMBERS_MAX = 32 };

struct world;

struct copy {
    uint64_t partition;
    struct replica *r;
    struct entry *entries; /* with references to their bodies */
    size_t entries_count, entries_capacity;
    uint64_t promise;
    member_t candidate;
    uint64_t applied;
    bool tail_suspect; /* it lost power and has not been repaired since */
    struct host *host;
    struct copy *next;
};

struct host {
    member_t member;
    bool alive;
    uint64_t incarnation; /* events from earlier incarnations are discarded */
    bool same_boot;       /* its suspect tails come from a missing cache mark */
    struct copy *copies;
    struct world *world;
};

struct world_hooks {
    /* Effects that the test has to handle: SEND_SEAL_REPLY, LEADING, ACTIVE, STOPPED, REPORT_*, APPLY. */
    void (*effect)(void *ctx, struct copy *c, const struct replica_effect *e);
    void (*append)(void *ctx, struct copy *c,
                   const struct replica_append *m); /* before the replica receives it */
    void (*tick)(void *ctx);                        /* every WORLD_GRAIN_US */
};

typedef void world_call(void *ctx, void *argument);

struct world *world_new(const struct world_hooks *hooks, void *ctx, bool config_in_log, uint64_t seed);
void world_free(struct world *w);
usec_t world_now(const struct world *w);
struct rng *world_rng(struct world *w);

struct host *world_host(struct world *w, member_t m); /* created on first use */
struct copy *world_copy(struct host *h, uint64_t partition);
struct copy *world_copy_make(struct host *h, uint64_t partition);
void world_drop(struct copy *c); /* deletes the data, but not the promise */
void world_kill(struct world *w, member_t m);
/* After world_kill: the machine lost power. Its logs lose at most `entries` entries in total. */
void world_power_lost(struct world *w, member_t m, uint64_t entries);
void world_start(struct world *w, member_t m); /* replicas recover from the written data */
void world_cut(struct world *w, member_t a, member_t b, bool cut);
bool world_cut_off(const struct world *w, member_t a, member_t b);

/* Handles the effects of a call to the replica of c, and clears them. */
void world_handle(struct copy *c, struct replica_effects *fx);
/* Calls `call` after `delay`, unless member `to` has died in the meantime (0: no member). Copies `size`
 * bytes of the argument. */
void world_later(struct world *w, usec_t delay, member_t to, world_call *call, const void *argument,
                 size_t size);
void world_run(struct world *w, usec_t span);

#endif
