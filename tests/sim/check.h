// SPDX-License-Identifier: Apache-2.0
/* The record of the checker (check.c), shared by the files that check invariants. */
#ifndef MAILROOM_SIM_CHECK_H
#define MAILROOM_SIM_CHECK_H

#include "jobs.h"

enum { STATE_EVERY = 64, DROP_REASON_PURGED = 3 /* value in the mailbox's log entries */ };

struct written { /* an entry that a replica has stored */
    uint64_t epoch;
    uint32_t crc;
};

struct slot { /* one log index of a partition */
    struct written *written;
    size_t written_count, written_capacity;
    bool committed;
    bool is_published; /* a batch that a client has sent, without a delay */
    bool given_up;     /* it was destroyed, and an operator has accepted that */
    uint64_t epoch;
    uint32_t crc, state;
    uint64_t settles_first, settles_end; /* a SETTLE: its offsets lie within these */
};

struct origin { /* where the message at an offset comes from */
    uint32_t publisher, generation, number;
    uint64_t sequence, index;
    bool is_dead_letter;
    bool is_directed; /* of the subscriptions at that time, only "default" gets it */
    uint8_t key; /* first byte of its key */
    uint8_t priority;
    usec_t committed_at;
    int64_t stamp, expires; /* expires: by its own ttl; 0: never */
    usec_t ttl_checked_at;  /* by jobs_before_settings */
    uint64_t epoch;
};

struct history { /* of one message in one subscription */
    bool sent, delivered, acked;
    bool held_back; /* its first delivery had to wait for a commit, and has not arrived */
    bool left;      /* a leader has passed a delivery to the network */
    bool seen;      /* by the program of a consumer, */
    uint32_t seen_number; /* first with this delivery number */
    uint32_t sends;       /* how often leaders have sent it */
    usec_t sent_at; /* when its leader last sent it */
    uint64_t sent_epoch;
    uint32_t sent_number;
    uint32_t failures;       /* retries.c: nacks that the leader .. */
    uint64_t failures_epoch; /* .. of this epoch has confirmed */
    int acked_by;
    uint32_t acked_number, number;
    uint64_t epoch; /* of the newest delivery that a consumer received */
    int consumer;
    uint64_t reported_epoch; /* the leader of this epoch got a report that the consumer holds the message */
    uint32_t reported_number;
    usec_t reported_until; /* that leader must not redeliver the message until then, by its clock */
};

struct turns { /* of one subscription, under the leader of this epoch */
    uint64_t epoch;
    uint8_t passed_by[SIM_KEYS][SIM_KEYS]; /* how many jobs of the second key have passed the waiting first one */
};

struct sequences {         /* of one producer in one partition: offset + 1, by sequence */
    uint64_t *base, *ever; /* ever: including lost messages (losses.c) */
    size_t capacity, ever_capacity;
    uint64_t last;
};

struct epoch_leader {
    uint64_t epoch;
    int process;
    bool has_sent;
    struct replica_set relays; /* standby copies that it has asked to feed learners */
    uint64_t relay_commit;
};

struct stored_letter {
    struct producer_id producer;
    uint64_t sequence, offset, epoch;
};

struct subscription_start { /* where the log ended when a subscription was created */
    char name[SIM_NAME_BYTES];
    uint64_t offset, created;
    bool purged; /* since its creation */
};

struct loss { /* a majority lost power, and `epoch` began without the entries after `index` */
    uint64_t index, epoch, offset;
};

struct log {
    bool inherited;            /* from an earlier generation, so it starts at any index */
    struct replica_set voters; /* of the metadata group, as last committed */
    bool memory_saved;     /* they are complete in the log, and not taken yet */
    uint64_t memory_epoch; /* durability none: the epoch of the current messages */
    struct loss *losses;
    size_t losses_count, losses_capacity;
    struct subscription_start *starts;
    size_t starts_count, starts_capacity;
    struct slot *slots; /* by log index */
    size_t slots_capacity;
    uint64_t applied;      /* highest index that a replica has applied */
    /* An entry since the last batch that was lost before its commit, and may have used offsets; 0: none. */
    uint64_t lost_uncommitted;
    uint64_t first_settings; /* the index of the first SETTINGS entry; 0: there is none yet */
    bool has_lost_offsets; /* a later batch has shown that such an entry did */
    uint64_t active_epoch; /* highest epoch that had an active leader */
    struct origin *offsets;
    size_t offsets_capacity;
    uint64_t next_offset;
    uint64_t unseen_below;       /* sent before the clients knew the mailbox: their order is not checked */
    uint64_t purged_below;       /* purged messages may be missing */
    struct sequences *sequences; /* [SIM_PUBLISHERS_MAX][GENERATIONS_MAX]; NULL: none yet */
    struct history *histories[SIM_SUBSCRIPTIONS_MAX];
    size_t histories_capacity[SIM_SUBSCRIPTIONS_MAX];
    struct epoch_leader *leaders;
    size_t leaders_count, leaders_capacity;
    uint64_t delivering_epoch;                        /* highest epoch whose leader has delivered */
    struct consumer_id active[SIM_SUBSCRIPTIONS_MAX]; /* active consumer, if exclusive */
    usec_t active_since[SIM_SUBSCRIPTIONS_MAX];
    struct replica_record record; /* newest one that a controller has applied */
    bool recovered;               /* an operator has run `mailbox recover` for it */
    struct replica_set recovered_from; /* the replicas when the operator last asked for that */
    bool deleted;                 /* a controller has applied the deletion of its mailbox */
    struct stored_letter *dead_letters;
    size_t dead_letters_count, dead_letters_capacity;
    uint64_t dead_messages; /* in these batches */
    uint64_t letters_shed;  /* of an aside: dropped to make room */
    uint32_t *letter_sizes; /* of an aside, by offset: what each letter counted in its source */
    size_t letter_sizes_capacity;
    uint64_t keeps_from;    /* the first index at which the new level keeps failed jobs */
    struct job_log jobs;
    /* The subscription was deleted and recreated under the same name, because requests were reordered. Until
     * the operator (life.c) notices, messages of the two cannot be distinguished. */
    bool recreated[SIM_SUBSCRIPTIONS_MAX];
    uint64_t sent_below[SIM_SUBSCRIPTIONS_MAX][UINT8_MAX + 1]; /* by key: highest offset sent, plus 1 */
    uint64_t latest_left[SIM_SUBSCRIPTIONS_MAX][UINT8_MAX + 1]; /* ordered keys: highest offset that left */
    struct turns turns[SIM_SUBSCRIPTIONS_MAX];
};

struct checker {
    struct lineage *lineages; /* in place of `logs` in the theme `sites` */
    struct sim *sim;
    struct log *logs; /* by partition id */
};

struct log *check_log(struct sim *s, uint64_t partition);
/* The same, in the generation that this process has for the partition. */
struct log *check_log_at(struct process *p, uint64_t partition);
/* The partition's log in each generation, for i from 0 on; NULL after the last one, or without sites. */
struct log *check_lineage(struct sim *s, uint64_t partition, size_t i);
/* True if the leader of its epoch has written these bytes, committed or not. */
bool check_was_written(const struct log *l, const struct entry *e);
/* True if this entry is the committed one at its index, or was inherited from an earlier generation. */
bool check_is_committed(struct process *p, uint64_t partition, const struct entry *e);
/* An entry of a partition was committed, or applied with durability none (memory.c). */
void check_commit(struct sim *s, uint64_t partition, const struct entry *e);
/* An entry whose epoch was lost completely. Receipts for it may still arrive. */
void check_lost(struct log *l, const struct entry *e);
struct history *check_history(struct log *l, int subscription, uint64_t offset);
bool check_is_for_another(struct log *l, const char *subscription, uint64_t offset);
/* NULL: the subscription does not exist. */
struct subscription_start *check_subscription_start(struct log *l, const char *name);

/* ---- check_keys.c: ordered keys ---- */
/* A leader passes this message to the network. */
void check_key_limit(struct process *p, uint64_t partition, int subscription, uint64_t offset);
void check_key_order(struct process *p, uint64_t partition, int subscription, uint64_t offset);

/* ---- memory.c: durability none ---- */
void memory_saves(struct sim *s, struct log *l, const struct entry *e); /* a committed SAVED entry */
void memory_applies(struct process *p, uint64_t partition, const struct entry *entry);

/* ---- losses.c ---- */

/* True for entries after the lost position, and for entries that a replica appended before it learned of the
 * loss. */
bool losses_entry(const struct log *l, uint64_t index, uint64_t epoch);
bool losses_offset(const struct log *l, uint64_t offset, uint64_t epoch);
/* Committed entries after `index` were lost; `epoch` begins without them. */
void losses_cut(struct sim *s, struct log *l, uint64_t partition, uint64_t index, uint64_t epoch);
bool losses_given_up(const struct log *l, uint64_t offset);
/* After a recovery: if the last batches were destroyed, nothing shows which offsets they had. */
void losses_reuse_offsets(struct sim *s, struct log *l, uint64_t next_offset, uint64_t epoch);
/* With durability none, a new epoch begins without messages. */
void losses_all(struct sim *s, struct log *l, uint64_t epoch);

#endif
