// SPDX-License-Identifier: Apache-2.0
/* The control module with real replicas in virtual time. The metadata group is replaced by a delay. */
#ifndef MAILROOM_TESTS_CLUSTER_CONTROL_STORY_H
#define MAILROOM_TESTS_CLUSTER_CONTROL_STORY_H

#include "cluster/control/control.h"
#include "tests/world/story.h"
#include "world.h"

#define MS(n) ((usec_t)(n)*USEC_MS)

enum {
    PROPOSE_US = 600,
    NODES_MAX = 6,
    PARTITIONS_MAX = 200,
    EPOCHS_MAX = 200,
    INDEX_MAX = 4000,
    GRACE_MS = 2000
};

struct oracle {
    member_t leader_of[EPOCHS_MAX];
    uint16_t committed[INDEX_MAX]; /* epoch of each applied index */
    uint64_t furthest;  /* highest index applied by a leader, so its publisher may have a receipt */
    uint64_t led_epoch; /* epoch of the newest ACTIVE */
};

struct story {
    struct world *world;
    struct metadata *m;
    struct detector *d;
    struct control *control;
    unsigned nodes, shards;
    unsigned disk[NODES_MAX + 1]; /* how often the node's disk was replaced */
    bool isolated;                /* all messages of the controller are lost */
    struct oracle oracle[PARTITIONS_MAX];
    bool turn_due, turn_has_event;
    uint64_t in_memory[PARTITIONS_MAX]; /* messages with durability none */
    bool can_save;                      /* them in the log */
    char events[4096];                  /* their texts, as far as they fit */
    member_t lacks_partitions; /* this shard reports every partition as unknown */
    member_t out_of_reach;     /* this shard does not even refuse connections */
    member_t slow;             /* this shard gets orders late */
    bool copy_lasts[PARTITIONS_MAX]; /* no learner of these partitions catches up */
    bool dialling;
    unsigned record_proposals, seals;
    struct control_effect restored_promise; /* the last SEND_RESTORE_PROMISE */
    uint64_t metadata_epoch;                /* epoch of the last control_start */
};

void report(struct story *s, struct control_report r);
void deliver_seal(struct story *s, struct host *h, const struct control_effect *e);
void send_heartbeats(struct story *s);
void node_joins(struct story *s);
void lead_metadata(struct story *s);
struct story *story_new(unsigned nodes, uint64_t seed);
struct story *story_with_shards(unsigned nodes, unsigned shards, uint64_t seed);
void story_free(struct story *s);
#define STORY(suite, name, open) STORY_IN(struct story, s, story_free, suite, name, open)
void propose_command(struct story *s, const struct command *c);
void create(struct story *s, const char *name, uint32_t partitions, uint32_t replicas);
void publish_all(struct story *s);
const struct replica_record *record(const struct story *s, uint64_t partition);
bool has_leader(const struct story *s, uint64_t partition);
void expect_all_led(const struct story *s, const char *when);
void kill_node(struct story *s, unsigned n, bool seen);
void start_node(struct story *s, unsigned n);
/* The node dies unnoticed and returns at once with an empty disk, so with new member ids. */
void wipe_node(struct story *s, unsigned n);
member_t member_on(const struct story *s, unsigned n, unsigned shard); /* with the current disk */
/* The node loses power. The logs of each shard lose at most `entries` entries in total. */
void power_off(struct story *s, unsigned n, uint64_t entries);
unsigned leader_node(const struct story *s, uint64_t partition);
unsigned leaders_on(const struct story *s, unsigned n);
unsigned replicas_on(const struct story *s, unsigned n);
void create_many(struct story *s, unsigned count);
void create_on_first_nodes(struct story *s, unsigned replicas);     /* one partition, which n1 leads */
void expect_commit(struct story *s);                                /* of a new message in partition 1 */
void control_call_end(struct story *s, struct control_effects *fx); /* handles the effects of a call */

#endif
