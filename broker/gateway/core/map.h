// SPDX-License-Identifier: Apache-2.0
/*
 * The map of the cluster: mailboxes by name, their partitions and leaders, and the addresses of the
 * shards. It has two sources:
 *
 * - this node's controller sends the map of the metadata;
 * - shards report which partitions they lead (Led), and no longer lead (NotLeading). They are faster than
 *   the metadata.
 *
 * The higher epoch is right. Within an epoch, the leader never changes, and a shard's report about itself
 * counts more than the map. A leader gets no requests before it has sent Led (except for `mailbox show`),
 * because the map may name a leader that has not started to lead yet.
 *
 * Pure: no socket, no clock. Pointers to mailboxes and partitions stay valid until map_remove, map_end or
 * map_free.
 */
#ifndef MAILROOM_GATEWAY_CORE_MAP_H
#define MAILROOM_GATEWAY_CORE_MAP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "config/config.h"
#include "model/settings/declaration.h"
#include "base/err.h"
#include "model/settings/settings.h"
#include "base/units.h"

/* Shorter measured waits are ignored; the load that the leader reports is enough. */
#define MAP_SLOW_US (5 * USEC_MS)

enum {
    MAP_STATE_BYTES = 24,   /* "no-majority" */
    MAP_ADDRESS_BYTES = 280 /* host:port */
};

struct lookup;
struct map_mailbox;

struct map_partition {
    uint64_t id; /* in the cluster; never reused */
    uint32_t number;
    struct map_mailbox *mailbox; /* NULL: reported by a shard, but not yet in the controller's map */
    uint64_t epoch;              /* the highest that is known */
    uint64_t leader;             /* member; 0: unknown in this epoch */
    bool led;                    /* reported by the shard itself, on its current connection */
    char state[MAP_STATE_BYTES];
    uint64_t *replicas; /* members */
    size_t replica_count;
    uint32_t damaged, crashed, stopped; /* a bit for each of `replicas` */
    uint64_t wait_us;     /* expected wait of a new message, reported by the leader */
    uint64_t measured_us; /* wait for receipts, measured by this gateway; 0 below MAP_SLOW_US */
    bool measured;        /* since the last map_cool */
    int64_t at_limit_until; /* its leader has just refused a batch, because the virtual host is full */
    struct map_partition *next_slow, *prev_slow;
    UT_hash_handle hh;
};

struct map_subscription {
    char name[NAME_BYTES_MAX + 1];
};

struct map_mailbox {
    uint64_t id;
    char name[NAME_BYTES_MAX + 1];
    struct mailbox_settings settings;
    uint8_t *declaration; /* settings/declaration.h */
    size_t declaration_size;
    size_t partition_count;
    struct map_partition **partitions; /* by number; NULL: not in the map yet */
    size_t subscription_count;
    struct map_subscription *subscriptions;
    uint64_t loads_version; /* see map_loads_change */
    bool stale;             /* not yet in the complete map that is being received */
    struct lookup *followers;                        /* get its loads (gateway/publish/lookups.c) */
    struct map_mailbox *next_changed, *prev_changed; /* prev_changed NULL: not in map.changed */
    UT_hash_handle hh_id;
    UT_hash_handle hh_name;
};

/* A shard process. */
struct map_shard {
    uint64_t member; /* id of its journal */
    char node[CONFIG_NAME_BYTES_MAX + 1];
    uint32_t index;
    char address[MAP_ADDRESS_BYTES]; /* for other nodes */
    bool alive;             /* as this node sees it */
    bool reached_elsewhere; /* not alive for this node, but for another one */
    UT_hash_handle hh;
};

struct map_node {
    char name[CONFIG_NAME_BYTES_MAX + 1];
    char state[MAP_STATE_BYTES];
    char client_address[MAP_ADDRESS_BYTES];
    bool stands_by;
    UT_hash_handle hh;
};

struct map {
    bool known;     /* a complete map has been received */
    bool receiving; /* a complete map is being received */
    bool confirmed; /* a mailbox that is not in the map does not exist */
    bool superseded; /* this node has founded a second cluster, so nobody may publish */
    bool sick;       /* the other nodes have found this one sick */
    uint64_t version;
    unsigned level; /* release level of the cluster */
    usec_t consumer_timeout; /* from the configuration */
    struct map_mailbox *by_id;
    struct map_mailbox *by_name;
    struct map_partition *partitions;
    struct map_shard *shards;   /* by member */
    struct map_node *nodes;     /* by name */
    struct map_partition *slow; /* those with measured_us > 0 */
    struct map_mailbox *changed; /* those with followers that lack the current loads */
    /* Learns of each mailbox that is added, changed or removed, or whose partitions change; may be NULL. */
    void (*observer)(void *ctx, const struct map_mailbox *box);
    void *observer_ctx;
};

void map_free(struct map *m);

/* A partition's state: "ok", "electing", "activating", "no-majority", "damaged" or "quarantined". It depends on which
 * shards are alive now, because the controller sends a partition only when its record changes. */
const char *map_state(const struct map *m, const struct map_partition *p);
bool map_has_bit(uint32_t bits, size_t replica);
bool map_quarantined(const struct map_partition *p);

/* ---- from the controller ---- */

struct map_partition_news {
    uint64_t id;
    uint32_t number;
    uint64_t leader;
    uint64_t epoch;
    const char *state;
    const uint64_t *replicas;
    size_t replica_count;
    uint32_t damaged, crashed, stopped;
};

/* A complete map begins. map_end removes the mailboxes that are not in it. */
void map_begin(struct map *m);
/* Calls `removed` before it removes a mailbox. */
void map_end(struct map *m, void (*removed)(void *ctx, struct map_mailbox *box), void *ctx);
/* State "left": the node was removed from the cluster, and its shards with it. */
void map_node_put(struct map *m, const char *name, const char *state, const char *client_address,
                  bool stands_by);
/* Adds or updates a shard. Removes a member that had the same node and index before. NULL: member is 0. */
struct map_shard *map_shard_put(struct map *m, uint64_t member, const char *node, uint32_t index,
                                const char *address, bool alive);
/* Adds or updates a mailbox; its partitions and subscriptions follow. NULL: invalid name or number of
 * partitions; nothing has changed. */
struct map_mailbox *map_mailbox_put(struct map *m, uint64_t id, const char *name,
                                    const struct mailbox_settings *settings);
/* True: the leader or the epoch has changed. False also for an invalid partition number. */
bool map_partition_put(struct map *m, struct map_mailbox *box, const struct map_partition_news *news);
void map_declaration_put(struct map_mailbox *box, const void *bytes, size_t size);
void map_subscription_put(struct map_mailbox *box, const char *name);
void map_remove(struct map *m, struct map_mailbox *box);

/* ---- from the shards ---- */

/* A shard reports that it leads the partition. NULL: the epoch is outdated. */
struct map_partition *map_led(struct map *m, uint64_t partition, uint64_t epoch, uint64_t member);
/* A shard reports that it no longer leads the partition. True: it was the known leader. */
bool map_not_leading(struct map *m, uint64_t partition, uint64_t member);
void map_load(struct map *m, uint64_t partition, uint64_t wait_us);

/* ---- from this gateway's own publishes ---- */

/* A leader that hangs reports no load. So the gateway measures how long publishes wait, or have waited,
 * for their receipts. The longest wait counts. */
void map_measure(struct map *m, uint64_t partition, usec_t wait);
/* Call every 20 ms. Reduces waits that were not measured again, by half in about half a second, so that
 * publishers try the partition again. */
void map_cool(struct map *m);
/* The reported or the measured wait, whichever is longer. */
uint64_t map_partition_load(const struct map_partition *p);
/* Something that the frame Loads tells of this mailbox may have changed. box may be NULL. */
void map_loads_change(struct map *m, struct map_mailbox *box);
/* All followers have the current loads: takes the mailbox out of map.changed. */
void map_loads_sent(struct map *m, struct map_mailbox *box);

/* ---- lookups ---- */

struct map_mailbox *map_find(const struct map *m, const char *name);
struct map_mailbox *map_find_id(const struct map *m, uint64_t id);
struct map_partition *map_find_partition(const struct map *m, uint64_t id);
const struct map_shard *map_find_shard(const struct map *m, uint64_t member);
/* Whether all partitions of the mailbox are in the map. */
bool map_mailbox_whole(const struct map_mailbox *box);
bool map_has_subscription(const struct map_mailbox *box, const char *name);
/* ERR_OK: the mailbox exists, and so does the subscription (NULL: any). Otherwise ERR_NOT_FOUND, or
 * ERR_UNAVAILABLE while this node cannot know; text has the reason. */
enum err map_missing(const struct map *m, const char *mailbox, const char *subscription,
                     char text[ERR_DETAIL_BYTES]);
/* The error for something that is not in the map: ERR_NOT_FOUND, or ERR_UNAVAILABLE until it is confirmed. */
enum err map_lacks(const struct map *m);
/* The cluster's data are still below LEVEL_OLDEST. Until they have risen, clients get none of its mailboxes. */
bool map_awaits_migration(const struct map *m);

/* ---- resolve.c ---- */

struct map_resolved {
    char mailbox[NAME_BYTES_MAX + 1];      /* if it is missing: the name for a new one */
    char subscription[NAME_BYTES_MAX + 1]; /* "": the address names none */
};

/* The mailbox of a name or a queue address (model/queue_names.h). NULL: it is not in the map. */
struct map_mailbox *map_resolve(const struct map *m, const char *address, struct map_resolved *out);

#endif
