// SPDX-License-Identifier: Apache-2.0
/*
 * A small cluster of replicas: a network that delivers each message only on request, and
 * for each node a journal that loses unsynced data in a crash. Nothing happens unless a
 * test (or the random walk) requests it.
 *
 * Each node has a state machine that folds every applied entry into a digest.
 * Each APPLY and LEADING is checked: the test fails if two nodes disagree, an epoch has
 * two leaders, or a committed entry changes.
 */
#ifndef TESTS_REPLICA_HARNESS_H
#define TESTS_REPLICA_HARNESS_H

#include "base/body.h"
#include "base/codec.h"
#include "base/rng.h"
#include "base/xalloc.h"
#include "replica/replica.h"
#include "tests/world/replicas.h"
#include "tests/world/story.h"

enum { NODES_MAX = 6, LIVE_ENTRIES = 4, READ_ENTRIES = 3, LOG_MAX = 8192 };

/* The journal's state after replaying its records. */
struct disk {
    uint64_t promise;
    member_t candidate;
    uint64_t base_index, base_epoch;
    struct body *checkpoint;
    struct entry *entries; /* above the base */
    size_t count, capacity;
    struct entry *live; /* batches at or below the base */
    size_t live_count, live_capacity;
    struct entry *staged;
    size_t staged_count, staged_capacity;
    bool damaged;
    bool promise_lost;
    bool tail_suspect;
};

enum record_type {
    R_WRITE,
    R_TRUNCATE,
    R_PROMISE,
    R_DAMAGED,
    R_WHOLE,
    R_STAGE,
    R_UNSTAGE,
    R_CHECKPOINT,
    R_INSTALL
};

struct record {
    enum record_type type;
    struct entry entry;
    uint64_t number; /* index, epoch, damage or base */
    uint64_t epoch;
    member_t candidate;
    struct body *state;
    uint64_t *live;
    size_t live_count;
    bool keeps_log;
    uint64_t mark;
};

void disk_free(struct disk *d);
struct disk disk_copy(const struct disk *d);
const struct entry *disk_find(const struct disk *d, uint64_t index);
void replay(struct disk *d, const struct record *r);
void record_free(struct record *r);

struct machine {
    uint64_t applied;
    uint64_t digest;
    uint64_t live[LIVE_ENTRIES]; /* indexes of the newest batches, 0: none */
};

struct fetch {
    uint64_t from, to;
    member_t reader;
};

/* The listed snapshot that a node receives. The node asks for all batches. */
struct arriving {
    struct encoder list, bytes;
    bool has_list;
};

struct node {
    member_t id;
    bool alive;
    uint64_t starts;
    struct replica *r; /* NULL when not alive */
    struct machine machine;
    struct record *journal;
    size_t count, capacity;
    size_t synced;     /* records that survive any crash */
    struct disk floor; /* the state before the first record */
    struct disk disk;  /* `floor` after all records */
    struct fetch *fetches;
    size_t fetches_count, fetches_capacity;
    member_t *snapshots; /* requested, but not answered */
    size_t snapshots_count, snapshots_capacity;
    struct arriving arriving;
    bool omits_list;           /* from its next snapshot, as a leader of release 0.7.0 may */
    uint64_t own_checkpoint;   /* reported when synced */
    uint64_t unreadable;       /* FETCH of this index fails */
    bool manual_sync;          /* only sync_node() syncs */
    bool skip_records;         /* reseal() sends it no records */
    bool manual_reads;         /* only read_node() answers FETCH and SNAPSHOT */
    unsigned effects_seen[64]; /* effects by type since it started */
    unsigned effects_total[64];
    uint64_t superseded;          /* epoch of the newest REPORT_SUPERSEDED */
    uint64_t activated;           /* epoch of the newest REPORT_ACTIVATED */
    struct replica_record record; /* newest record it received */
};

struct harness {
    size_t padding_bytes; /* of each snapshot, so that it takes several chunks */
    struct node nodes[NODES_MAX];
    size_t count;
    struct replica_options options; /* for all replicas, apart from `self` */
    usec_t now;
    struct replica_effect *messages; /* in flight, oldest first */
    size_t messages_count, messages_capacity;
    bool cut[NODES_MAX][NODES_MAX];        /* [from][to]: dropped when sent */
    struct replica_seal_reply *seal_reply; /* replies that the controller received */
    size_t seal_reply_count, seal_reply_capacity;
    /* to check the results */
    uint64_t committed_epoch[LOG_MAX];
    uint64_t committed_digest[LOG_MAX];
    uint64_t committed;
    member_t leader_of[LOG_MAX];
    bool epoch_used[LOG_MAX]; /* an entry of this epoch was sent or committed */
};

struct harness *harness_new(size_t count, const struct replica_options *options);
void harness_free(struct harness *h);
#define STORY(suite, name, open) STORY_IN(struct harness, h, harness_free, suite, name, open)
struct node *node_of(struct harness *h, member_t id);

/* ---- events ---- */

void send_record(struct harness *h, member_t id, const struct replica_record *record);
enum err propose(struct harness *h, member_t id, const char *text);
void pump(struct harness *h, member_t id);
void tick(struct harness *h, member_t id);
void fail_read(struct harness *h, member_t id, uint64_t index); /* reading this entry fails */
void resend(struct harness *h, member_t id, uint64_t index);
void sync_node(struct harness *h, member_t id);
void sync_node_until(struct harness *h, member_t id, uint64_t mark); /* reports only that much as synced */
void read_node(struct harness *h, member_t id); /* answers the oldest FETCH, else SNAPSHOT */
/* Writes the replica's own checkpoint at the applied index. */
void checkpoint(struct harness *h, member_t id);
/* `keep` unsynced records survive the crash (at most all there are). */
void crash(struct harness *h, member_t id, size_t keep);
void restart(struct harness *h, member_t id);
/* Cuts the disk of a stopped node to `entries` readable entries after its checkpoint, or removes the
 * checkpoint too. */
void damage(struct harness *h, member_t id, size_t entries, bool checkpoint_lost);
/* The same, but promises above `promise` may be lost too. */
void lose_promise(struct harness *h, member_t id, size_t entries, uint64_t promise);
void restore_promise(struct harness *h, member_t id, uint64_t epoch, uint64_t damage);
/* The machine of a stopped node lost power: only `entries` of its log are left. */
void power_lost(struct harness *h, member_t id, size_t entries);
void seal(struct harness *h, member_t id, uint64_t epoch, member_t candidate);
void accept_loss(struct harness *h, member_t id, uint64_t epoch); /* an operator's seal */
bool longer(const struct replica_seal_reply *a, const struct replica_seal_reply *b);

/* Delivers message i; 0 is the oldest. keep: a duplicate stays in flight. */
void deliver(struct harness *h, size_t i, bool keep);
void lose(struct harness *h, size_t i);
/* First message of the type from and to (0: any); SIZE_MAX: none. */
size_t find_message(const struct harness *h, enum replica_effect_type type, member_t from, member_t to);
/* Delivers, syncs, reads and pumps until there is nothing left to do. */
void run_until_idle(struct harness *h);
/* The same for a time, with the timers that expire. */
void run_for(struct harness *h, usec_t span);
void isolate(struct harness *h, member_t id, bool cut);

/* ---- shorthands ---- */

/* Epoch 1, led by member 1: informs all members and runs until nothing is left to do. */
struct replica_record first_epoch(struct harness *h, struct replica_set set);
/* Acts as a controller: seals the live members of `among`, lets the one with the longest log lead,
 * and informs all live members. `record` must contain the new sets and the previous version and epoch;
 * the rest is filled in. False: no member can lead. */
bool reseal(struct harness *h, struct replica_record *record, struct replica_set among);
/* Proposes entries one by one, and runs until idle after each. */
void propose_some(struct harness *h, member_t leader, int count);
/* Every live node must have applied all committed entries, and have the same state. */
void expect_agreement(struct harness *h);
uint64_t last_of(struct harness *h, member_t id);
uint64_t commit_of(struct harness *h, member_t id);

#endif
