// SPDX-License-Identifier: Apache-2.0
/*
 * The decisions of the leading controller: epoch, leader and replicas of each partition. This covers
 * failover, planned moves, changes of the replicas, rebuilding and balancing. Pure: events in, effects
 * out. Its state need not survive: a new leading controller starts from the applied records.
 *
 * Failover:
 *   control_member(gone)     a SEND_SEAL to each replica of each partition that the member led
 *   control_on_seal_reply    after a majority: PROPOSE one command with all new records of the turn
 *   control_applied          SEND_RECORD to every replica
 *   CONTROL_LED              the new leader reports that it is active
 *
 * A partition has one operation at a time. Every wait has a deadline: seals are resent, planned moves
 * are cancelled, failovers continue until they succeed.
 *
 * Decisions use only applied metadata. A reply counts only for the token, epoch and record version of
 * its request.
 *
 * Thread: one. Reads metadata and detector, which it does not own.
 */
#ifndef MAILROOM_CLUSTER_CONTROL_H
#define MAILROOM_CLUSTER_CONTROL_H

#include "base/err.h"
#include "base/events.h"
#include "cluster/liveness/detector.h"
#include "cluster/liveness/fitness.h"
#include "cluster/metadata/metadata.h"
#include "cluster/placement/placement.h"

enum {
    CONTROL_SEAL_RETRY_US = 100000,    /* after this, a seal without a reply is resent */
    CONTROL_SEAL_LINGER_US = 20000,    /* after a majority has replied: wait this long for the others */
    CONTROL_POWER_LINGER_US = 3000000, /* the same if a majority has lost power, because a replica that starts
                                          later may have more entries */
    CONTROL_PLANNED_US = 2000000,      /* a planned move that is not sealed by then is cancelled */
    CONTROL_HOLD_US = 50000,           /* limit for pausing publishes during a planned move */
    CONTROL_LED_US = 1000000,          /* the leader has not reported LED: resend its record */
    CONTROL_LED_TRIES_MAX = 3,         /* after so many times, seal the partition again */
    CONTROL_LED_SLOW_MAX = 8,          /* each such round takes longer, up to this factor */
    CONTROL_LEARN_US = 600000000,      /* a learner that has received no data for so long is abandoned */
    CONTROL_DROP_RETRY_US = 2000000,
    CONTROL_PLAN_US = 500000,     /* interval for checking the placement */
    CONTROL_COOL_US = 5000000,    /* a partition that was moved, or could not be, is not moved again before */
    CONTROL_SETTLE_US = 3000000,  /* a new leading controller does not balance before */
    CONTROL_PROPOSE_US = 2000000, /* a proposal without a result is considered lost */
    CONTROL_SEALS_MAX = 4096,     /* concurrent operations; others are queued */
    CONTROL_SWEEP_US = 200000,    /* interval for checking partitions without an operation */
    CONTROL_MOVES_MAX = 32,       /* concurrent planned moves of leaders, at first (control_pace.c) */
    CONTROL_CHANGES_MAX = 8,      /* concurrent changes of replicas in a lane; limits the load of copying */
    CONTROL_QUICK_CHANGES_MAX = 128, /* the same while they end quickly */
    CONTROL_RECOVER_US = 5000000,    /* if sealing has failed for so long, an operator may accept data loss */
    CONTROL_LEAVING_US = 400000,     /* a shard that no longer repeats LEAVING has stopped, or is back */
    CONTROL_STALL_US = 1000000,      /* a stall that is no longer reported is over */
    CONTROL_LEAVING_MAX = 256,       /* shards that leave at the same time; others follow later */
    CONTROL_CRASH_FORGET_US = 600000000 /* after so long without a crash, the crash count is reset */
};

/* Same values as enum ReportKind of proto/peer.proto. */
enum control_report_kind {
    CONTROL_ACTIVATED,
    CONTROL_SUPERSEDED,
    CONTROL_CANNOT,
    CONTROL_CAUGHT_UP,
    CONTROL_DAMAGED,
    CONTROL_MENDED,
    CONTROL_LED, /* peer: the leader itself if it has found saved messages of durability none */
    CONTROL_HELD,
    CONTROL_DROPPED,
    CONTROL_CRASHED,
    CONTROL_PROMISE_LOST, /* damaged, and a promise may be lost: see replica_on_restore_promise */
    CONTROL_LEAVING,      /* from a shard that is about to stop: move its leaderships. Its `partition` is 0.
                             Repeated every CONTROL_LEAVING_US / 4 */
    CONTROL_COPYING,      /* a learner receives data. Repeated every REPLICA_COPYING_US. Without `peer`: a new
                             leader's entries are on their way to a majority. Repeated often */
    CONTROL_USED,         /* auto-delete: the mailbox has its first consumer. Repeated */
    CONTROL_IDLE,         /* the mailbox's lifetime is over. Repeated */
    CONTROL_NO_COMMIT,    /* the leader gets nothing committed. Repeated */
    CONTROL_DISK_STALLED, /* the shard's disk completes nothing. Its `partition` is 0. Repeated */
    CONTROL_NO_ROOM,      /* the leader's disk is full, and a majority has room. Repeated */
    CONTROL_NO_ASIDE,     /* failed messages wait for the mailbox's aside. Repeated */
    CONTROL_LINGERING     /* the mailbox begins or ceases to linger; `peer` is the new number. Repeated */
};

struct control_report {
    uint64_t partition;
    enum control_report_kind kind;
    member_t from;
    uint64_t epoch; /* or a promise; PROMISE_LOST: number of the damage */
    member_t peer;  /* CAUGHT_UP, COPYING: the learner; HELD: the target */
    uint32_t crashes;
};

#define CONTROL_EFFECTS(X)                                                                                   \
    X(SEND_SEAL)            /* send the seal to member */                                                    \
    X(SEND_RECORD)          /* send the partition's applied record to member */                              \
    X(SEND_HOLD)            /* ask member, the leader, to pause publishes until target has the whole log */  \
    X(SEND_DROP)            /* ask member to delete its data up to this epoch */                             \
    X(SEND_RESTORE_PROMISE) /* confirm to member that no decision relies on promises it gave before this     \
                               damage */                                                                     \
    X(DIAL)                 /* dial member now; after a refusal, call control_member again */                \
    X(PROPOSE)              /* append the command to the metadata log; reply with control_proposed */        \
    X(SAY)                  /* write note to the log and the events */

enum control_effect_type {
#define X(name) CONTROL_##name,
    CONTROL_EFFECTS(X)
#undef X
};

/* As struct log_entry. */
struct control_note {
    enum log_level level;
    enum event_kind event;
    const char *cause;
    char subject[NAME_BYTES_MAX + 16];
    char text[256];
};

struct control_effect {
    enum control_effect_type type;
    member_t member;
    uint64_t partition;
    bool save;     /* SEND_SEAL: a leader with messages in memory saves them in the log, if it can */
    bool if_empty; /* SEND_SEAL: otherwise it refuses */
    union {
        struct replica_seal seal;
        struct {
            member_t target;
            usec_t at_most;
        } hold;
        struct {
            uint64_t epoch;
            bool removed;
            uint64_t version; /* of the record that does not name the member; 0: there is none */
        } drop;
        struct {
            uint64_t epoch, damage;
        } restore_promise;
        struct {
            struct body *command; /* holds a reference; control_effects_clear drops it */
            uint64_t tag;
        } propose;
        struct control_note *note; /* control_effects_clear frees it */
    };
};

struct control_effects {
    struct control_effect *items;
    size_t count, capacity;
};
void control_effects_clear(struct control_effects *fx);
void control_effects_free(struct control_effects *fx);

struct control_options {
    usec_t rebuild_grace; /* after this time, the replicas of a dead node are rebuilt elsewhere */
    usec_t cool;          /* 0: CONTROL_COOL_US */
    usec_t settle;        /* 0: CONTROL_SETTLE_US */
    uint64_t seed;        /* breaks ties in placement */
};

struct control;

struct control *control_new(const struct control_options *o, const struct metadata *m,
                            const struct detector *d);
void control_free(struct control *c);

/* ---- leadership of the metadata group ---- */

/* This controller leads `term`, and its metadata are current (replica ACTIVE). The owner sends Lead to
 * all shards, and they repeat their reports: LED for each active epoch, CANNOT, SUPERSEDED, ACTIVATED,
 * DAMAGED, CAUGHT_UP. */
void control_start(struct control *c, uint64_t term, usec_t now, struct control_effects *fx);
/* It no longer leads: cancel everything. */
void control_stop(struct control *c);

/* ---- events; ignored while not running ---- */

void control_applied(struct control *c, const struct metadata_changes *changes, usec_t now,
                     struct control_effects *fx);
/* The result of a PROPOSE: applied with this code (after control_applied() with its changes), or not
 * proposed (ERR_BUSY, ERR_NOT_LEADER). */
void control_proposed(struct control *c, uint64_t tag, enum err code, usec_t now, struct control_effects *fx);
/* The detector changed the state of a node: check the placement and what to rebuild. */
void control_node_changed(struct control *c);
/* The detector changed the state of a member, or its link is up again and earlier frames may be lost. */
void control_member(struct control *c, member_t member, enum detector_health health, usec_t now,
                    struct control_effects *fx);
/* unknown: the shard has no record of this partition. */
void control_on_seal_reply(struct control *c, uint64_t partition, const struct replica_seal_reply *m,
                           bool unknown, usec_t now, struct control_effects *fx);
void control_on_report(struct control *c, const struct control_report *r, usec_t now,
                       struct control_effects *fx);
/* Durability none: a seal found the leader of `epoch` with so many messages. sealed: it has given them up;
 * otherwise it has refused, because of `if_empty`. */
void control_on_count(struct control *c, uint64_t partition, uint64_t epoch, uint64_t messages, bool sealed,
                      usec_t now, struct control_effects *fx);
void control_on_saving(struct control *c, uint64_t partition, usec_t now); /* the leader needs more time */
/* Call this once per turn after the events: emits the turn's proposals and starts queued operations. */
void control_pump(struct control *c, usec_t now, struct control_effects *fx);
usec_t control_deadline(const struct control *c);
bool control_idle(const struct control *c); /* no partition needs anything: control_tick may come late */
void control_tick(struct control *c, usec_t now, struct control_effects *fx);

/* ---- measurements; also while not running, as is the report DISK_STALLED ---- */

struct usage *control_usage(struct control *c);      /* the owner adds the reports of the shards */
void control_measure(struct control *c, usec_t now); /* call several times a second */
void control_round_trip(struct control *c, usec_t longest);
/* The node with this id gets no leaders unless a failover needs it; 0: no node is sick. */
void control_set_sick(struct control *c, uint32_t node);
/* Hands over the sick node's leaders. Repeat the call, because some partitions may have to wait. */
void control_relieve_sick(struct control *c, usec_t now, struct control_effects *fx);
void control_standby_follows(struct control *c, bool follows); /* all copies are complete */

/* ---- requests ---- */

/* After a large slice of mailboxes has got its policies, the next one waits until the shards have read the
 * records. Otherwise, the records of other tenants' new mailboxes would queue up behind all slices. */
usec_t control_slice_applied_at(const struct control *c);       /* the latest such slice; 0: no walk waits */
void control_shards_have_read(struct control *c, usec_t until); /* all that was sent until then */

/* How far the choice of one mailbox's policies has come. It starts zeroed. */
struct policy_search {
    uint64_t version; /* of the policies */
    size_t next;      /* the policy to match next */
    struct policy_choice choice;
};

/* Before control_prepare: fill in the policies of a new mailbox or exchange. False: the patterns need more
 * time; call again at control_deadline. */
bool control_choose_policies(struct control *c, struct command *create, struct policy_search *search, usec_t now,
                             struct control_effects *fx);

/* Turn a request into a command to propose: fill in what only the leading controller may decide, the
 * placement. ERR_UNAVAILABLE: no node for it; ERR_INVALID. Changes the command in place. */
enum err control_prepare(struct control *c, struct command *request, struct err_detail *detail);
/* After control_prepare, for a drain or a removal with accepts_loss: the partitions that wait for that dead
 * node alone continue with their other copy, or start empty. */
void control_give_up_node(struct control *c, const struct command *request, usec_t now,
                          struct control_effects *fx);
/* Whether the partition gets no leader before an operator accepts a loss, or nodes return. */
bool control_cannot_elect(struct control *c, const struct metadata_partition *p, usec_t now);
/* mailbox recover: continue the partition with this running replica alone. */
void control_recover(struct control *c, const struct metadata_partition *p, member_t copy, usec_t now,
                     struct control_effects *fx);
/* Move the leadership of all the member's partitions to others, for example before a shard restarts.
 * Returns how many it still leads. */
size_t control_vacate(struct control *c, member_t member, usec_t now, struct control_effects *fx);

/* ---- questions ---- */

enum partition_state {
    PARTITION_OK,
    PARTITION_ELECTING,
    PARTITION_ACTIVATING,
    PARTITION_NO_MAJORITY,
    PARTITION_QUARANTINED,
    PARTITION_DAMAGED
};
/* "ok", "electing", "activating", "no-majority", "quarantined", "damaged". */
const char *partition_state_name(enum partition_state s);
/* Works on any controller, because followers also have the records and a failure detector. */
enum partition_state partition_state(const struct metadata_partition *p, const struct detector *d);

/* The conditions of a shard, of its node, and of its copy of the partition, unless that is 0. Only the
 * leading controller knows LEAVING, COPY_IN_REPAIR and COPY_CRASHED. */
conditions_t control_conditions(const struct control *c, member_t member, uint64_t partition, usec_t now);
/* The conditions of a node and of all its shards. Only this call looks for NODE_WAITS, which takes a search.
 * The owner adds NODE_BEHIND, because it has the links. */
conditions_t control_node_conditions(const struct control *c, const struct metadata_node *node, usec_t now);

/* A switch of sites is in progress, and all partitions have reached its target. */
bool control_all_at_home(const struct control *c);

/* Operations in progress, for status and tests. */
struct control_counts {
    size_t seals, moves, changes, waiting;
};
struct control_counts control_counts(const struct control *c);

/* Aborts if the state breaks an invariant. Only the simulator and tests call it, between events. */
void control_verify(const struct control *c);

#endif
