// SPDX-License-Identifier: Apache-2.0
/*
 * A session that asks for statistics again and again gets only the mailboxes that may have changed. Its watch
 * collects their names from the map, and from the shards (shard/core/host/changes.h). The gateway keeps no
 * counters: stats.c surveys these mailboxes just as it surveys all.
 *
 * In any doubt, the reply has all mailboxes: after a failed or incomplete reply, when a link to a shard has
 * begun or ended, and when a shard does not name its changes in time.
 */
#ifndef MAILROOM_GATEWAY_STATS_WATCH_H
#define MAILROOM_GATEWAY_STATS_WATCH_H

#include "gateway/requests/dead_letter_roles.h"
#include "gateway/requests/private.h"

struct changed_name {
    UT_hash_handle hh;
    char text[];
};

struct changed_names {
    struct changed_name *first;
    bool overflowed; /* some are missing */
};

struct stats_watch {
    struct gateway *gateway;
    uint64_t session;
    bool in_use;                   /* by a request */
    bool in_step;                  /* the latest request has got its complete reply */
    struct changed_names selected; /* for the request in progress */
    struct changed_names pending;  /* for the next one */
    struct shard_mark *marks;      /* by link */
    struct roles roles;
    uint64_t map_version, exchanges_version; /* at the latest request */
    struct stats_watch *next;
};

/* Returns the session's watch for this request, or NULL if the request goes without. *only_changes: the
 * reply may leave out mailboxes. */
struct stats_watch *watch_begin(struct session *s, const Mr__StatsGet *what, bool *only_changes);
void watch_end(struct stats_watch *w, bool complete);
/* Call before all mailboxes are surveyed. */
void watch_reset(struct stats_watch *w);
void watch_forget_session(const struct session *s);

uint64_t watch_mark_of(const struct stats_watch *w, const struct shard_link *l);
/* Takes the mark and the changes of a shard's reply. */
void watch_take_reply(struct stats_watch *w, const struct shard_link *l, const Mr__ShowLedReply *m);
/* True if exactly the connected shards have given a mark, and no selected name is missing. */
bool watch_knows_changes(const struct stats_watch *w);

/* Returns true if the name is new in the set. */
bool changed_names_add(struct changed_names *set, const char *name);
/* The ids of the selected mailboxes that exist, and those of their partitions. The caller frees them. */
uint64_t *watch_mailboxes(const struct stats_watch *w, size_t *count);
uint64_t *watch_partitions(const struct stats_watch *w, size_t *count);

#endif
