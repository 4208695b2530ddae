// SPDX-License-Identifier: Apache-2.0
/*
 * The failure detector: which processes and nodes are alive.
 *
 * A process is
 *   UP       if its link is up and something was received within the failure timeout
 *   SUSPECT  if it was silent for longer. It may still be alive
 *   DEAD     if it was silent for one and a half failure timeouts
 *   GONE     as soon as its link was reset and its port refuses, or its supervisor reports it
 *
 * A node is
 *   ALIVE    if its controller is up, or was within the last DETECTOR_CONTROLLER_GRACE_US while
 *            a shard is up
 *   SUSPECT  if its controller is away for longer while shards are up, or it was silent for the
 *            failure timeout
 *   DEAD     if all its processes are gone or dead
 *
 * If this process itself was suspended, all deadlines are extended by the lost time, because it has
 * not read what the others sent.
 *
 * Pure; one thread; `now` is CLOCK_BOOTTIME. The functions return changes as a list, in the order in
 * which they happened.
 */
#ifndef MAILROOM_CLUSTER_DETECTOR_H
#define MAILROOM_CLUSTER_DETECTOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/units.h"
#include "replica/replica.h"

enum {
    DETECTOR_CONTROLLER = -1,               /* process index of a node's controller */
    DETECTOR_CONTROLLER_GRACE_US = 1000000, /* how long a controller may be away */
    DETECTOR_PROCESSES_MAX = 128 * 65
};

enum detector_health { DETECTOR_UNKNOWN, DETECTOR_UP, DETECTOR_SUSPECT, DETECTOR_DEAD, DETECTOR_GONE };
/* "up"; nodes: "alive", "suspect", "dead". */
const char *detector_health_name(enum detector_health h);
const char *detector_node_word(enum detector_health h);

struct detector_change {
    bool is_node;
    uint32_t node;
    int index;       /* process: shard index, or DETECTOR_CONTROLLER */
    member_t member; /* process */
    enum detector_health from, to;
    usec_t silent; /* how long nothing was received from it */
};

struct detector_changes {
    struct detector_change *items;
    size_t count, capacity;
};
void detector_changes_clear(struct detector_changes *c);
void detector_changes_free(struct detector_changes *c);

struct detector;

/* timeout: the failure timeout; heartbeat: how often something is received from each process. */
struct detector *detector_new(usec_t timeout, usec_t heartbeat, usec_t now);
void detector_free(struct detector *d);

/* Watch a process; call it again if its member changes. It starts as UNKNOWN and becomes DEAD if
 * nothing is received for one and a half timeouts. True: this member is new there and nothing has
 * been received from it yet, so its health is still that of its predecessor. */
bool detector_watch(struct detector *d, uint32_t node, int index, member_t member, usec_t now);
/* Whether the watched node is at another site. */
void detector_set_distant(struct detector *d, uint32_t node, bool distant);
void detector_forget_node(struct detector *d, uint32_t node);

/* A frame was received from the process. */
void detector_heard(struct detector *d, uint32_t node, int index, usec_t now, struct detector_changes *out);
/* Another controller has heard from the member at that time; 0 withdraws such evidence. Evidence keeps a
 * process up, but does not bring it back. */
void detector_vouch(struct detector *d, member_t member, usec_t at);
/* Its link was reset and its port refuses, or its supervisor reports that it is gone. */
void detector_gone(struct detector *d, uint32_t node, int index, usec_t now, struct detector_changes *out);
/* The same for a refused attempt to connect. The next attempt must not begin before this call. */
void detector_refused(struct detector *d, uint32_t node, int index, usec_t now, struct detector_changes *out);
/* Call this at detector_deadline: after a heartbeat, or when the time of a silent process is up. */
void detector_tick(struct detector *d, usec_t now, struct detector_changes *out);
usec_t detector_deadline(const struct detector *d);
/* The next tick may come so long after the last one, although this process is not suspended. */
void detector_plan_tick(struct detector *d, usec_t pause);

enum detector_health detector_node(const struct detector *d, uint32_t node);
enum detector_health detector_process(const struct detector *d, uint32_t node, int index);
/* By member; UNKNOWN: no process has it. */
enum detector_health detector_member(const struct detector *d, member_t member);
/* Whether the member has refused an attempt that began after that time. GONE alone may be old news: a
 * process that has started since, and cannot be reached from here, stays GONE. */
bool detector_refused_since(const struct detector *d, member_t member, usec_t since);
/* Whether a majority of the set is usable. */
bool detector_majority(const struct detector *d, const struct replica_set *set);
/* Frames have arrived from all shards of the node since that time; 0: not all of them are up. */
usec_t detector_shards_heard_at(const struct detector *d, uint32_t node);
/* When the node became DEAD; USEC_NEVER: it is not. */
usec_t detector_dead_since(const struct detector *d, uint32_t node);

/* Can lead and take part in seals: up, or only suspected. */
static inline bool detector_usable(enum detector_health h) {
    return h == DETECTOR_UP || h == DETECTOR_SUSPECT;
}

#endif
