// SPDX-License-Identifier: Apache-2.0
/*
 * One partition on one shard: a replicated log (rlog/rlog.h) with a mailbox
 * (mailbox/mailbox.h) as its state machine. Pure like both: the shard's process and
 * the simulator run the same code.
 *
 * An event is passed directly to the replica or the mailbox, with the partition's
 * effect list. Then partition_run() carries out the effects of both until there are no more:
 *
 *     replica_on_append(p->replica, &m, now, &p->replica_effects);
 *     partition_run(p, now);
 *
 * Effects that concern both parts are carried out here: proposals are appended, and the mailbox follows the
 * replica's leadership. All others go to the host, in order, by its two effect calls.
 */
#ifndef MAILROOM_SHARD_PARTITION_H
#define MAILROOM_SHARD_PARTITION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "mailbox/leader/clock.h"
#include "mailbox/mailbox.h"
#include "rlog/rlog.h"
#include "shard/core/partition/saving.h"
#include "shard/core/partition/state_limit.h"

struct partition;

enum {
    PARTITION_HOLD_US_MAX = 2000000,     /* how long a planned move refuses publishes, at most */
    PARTITION_CHECKPOINT_ENTRIES = 65536 /* log entries from one checkpoint to the next */
};

/* Calls that a host must provide. `host` is the partition's host_context. */
struct partition_host {
    /* Called before each effect is carried out. The host must handle LEADING (report peers whose links are
     * down with replica_peer_down), SEND_* and REPORT_*. */
    void (*replica_effect)(void *host, struct partition *p, const struct replica_effect *e);
    /* All but PROPOSE and DEAD_BATCHES. */
    void (*mailbox_effect)(void *host, struct partition *p, const struct mailbox_effect *e);
    /* The partition leads, and its state is current: announce it to the gateways (LED). Fills in the
     * connected gateways, at most max, and returns how many. */
    size_t (*led)(void *host, struct partition *p, uint64_t epoch, uint64_t *gateways, size_t max);
    void (*not_leading)(void *host, struct partition *p);
    /* The next log entry, or the checkpoint (index 0), has a release level that this process cannot read. It
     * must not be skipped: end the process. */
    void (*too_old)(void *host, struct partition *p, uint64_t index, uint32_t level);
    void (*problem)(void *host, struct partition *p, enum rlog_problem problem, uint64_t index);
    /* The target of a planned move has all entries (see partition_hold). */
    void (*held)(void *host, struct partition *p);
    /* Fills in the steady clock of each replica, and returns how many. NULL: the wall clock is all there is. */
    size_t (*clocks)(void *host, struct partition *p, struct replica_clock out[CLOCKS_MAX]);
    /* For tests, otherwise NULL: see mailbox_options. */
    void (*applies)(void *host, struct partition *p, const struct entry *entry);
};

struct partition_options {
    uint64_t id;
    uint32_t number;     /* within its mailbox */
    const char *mailbox; /* copied */
    struct mailbox_settings settings;
    struct rlogs *logs;
    uint32_t level; /* highest release level that can be read */
    usec_t failure_timeout;
    const struct cluster_contact *contact; /* mailbox_options */
    const struct host_delays *delays;      /* the same */
    size_t append_entries; /* replica_options */
    bool only_copy;        /* rlog_options */
    const struct partition_host *host;
    void *host_context;
    void *user;
};

struct partition {
    uint64_t id;
    uint32_t number;
    char name[NAME_BYTES_MAX + 1];
    struct mailbox_settings settings;
    struct rlog *log;
    struct replica *replica; /* of the log */
    struct mailbox *arriving; /* of a snapshot that is being received; or NULL */
    size_t step;              /* see rlogs_set_step */
    bool untidy;
    struct mailbox *mailbox;
    struct replica_effects replica_effects;
    struct mailbox_effects mailbox_effects;
    const struct partition_host *host;
    void *host_context;
    uint32_t level; /* as in partition_options */
    usec_t failure_timeout;
    const struct cluster_contact *contact; /* mailbox_options */
    const struct host_delays *delays;      /* the same */
    usec_t wall_offset; /* wall clock minus boottime, as of the last partition_time */
    usec_t allowed_until;
    uint64_t epoch; /* in which the replica last became the active leader */
    struct saving saving;
    struct state_limit state_limit;
    struct { /* the latest promotion of a site */
        uint64_t epoch,
            safe; /* set by the host: settlements of lower epochs count only up to the index `safe` */
        uint32_t generation; /* set by the host */
        bool waits;          /* the active leader serves when a checkpoint has the promoted state */
    } promotion;
    member_t hold_target; /* target of a planned move; 0: none */
    usec_t hold_until;
    bool hold_reported;
    bool preserved; /* set by the host, for the rest of an epoch: the mailbox neither acts nor writes */
    /* set by the host: see mailbox_publish and mailbox_surroundings */
    struct mailbox_refusal refusal;
    struct mailbox_pressure pressure;
    const struct exchanges *exchanges;
    uint64_t *dead; /* batches that the host has not been told about: dead[dead_told .. dead_count) */
    size_t dead_told, dead_count, dead_capacity;
    usec_t pumped_at;
    bool running;   /* inside partition_run */
    void *user;     /* owned by the host */
};

/* Opens a partition with its data in the journal. NULL: its checkpoint cannot be read. */
struct partition *partition_new(const struct partition_options *options);
void partition_free(struct partition *p);

/* Sets the wall clock time. */
void partition_time(struct partition *p, usec_t now, usec_t wall);

/* Carry out the effects of the last event. */
void partition_run(struct partition *p, usec_t now);
/* Once a turn for a partition that had an event: packs settlements, emits appends. */
void partition_pump(struct partition *p, usec_t now);
/* Timers of the replica and the mailbox. */
usec_t partition_deadline(const struct partition *p);
void partition_tick(struct partition *p, usec_t now);

/* A publish from a gateway. body has passed batch_check and has no other reference; takes one. Refused during
 * a planned move: the gateway sends it to the next leader. */
void partition_publish(struct partition *p, struct mailbox_origin origin, struct body *body, usec_t now);
/* Planned move: refuse publishes until `until`, and report when `target` has all entries. */
void partition_hold(struct partition *p, member_t target, usec_t until, usec_t now);

void partition_serve(struct partition *p, usec_t now); /* for saving.c: the mailbox starts to lead */

/* from_gateways.c: passes on what the shard knows about a partition. Call it before each pump. */
struct hosted_partition;
void deliver_waiting(struct hosted_partition *h); /* deliver.c: sends the runs that need not wait any longer */
/* Before each pump: see partition.promotion. */
void partition_finish_promotion(struct partition *p, usec_t now);

#endif
