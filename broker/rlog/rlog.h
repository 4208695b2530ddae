// SPDX-License-Identifier: Apache-2.0
/*
 * A replicated log with its state machine: joins a replica (replica/replica.h), its part of a journal
 * (journal/journal.h), and a state machine. Partitions and the metadata group both are such logs.
 *
 * The owner passes each event to the replica, and then carries out the effects:
 *
 *     replica_on_append(log->replica, &m, now, log->effects);
 *     owner's run function: rlog_run(log, now), and the effects of its own parts, until there are none
 *
 * Once per turn it calls rlog_pump() for each log that had an event, and then rlogs_flush() once. When
 * the journal has synced the turn, rlogs_synced() informs the replicas, which then reply and commit.
 *
 * Pure: the journal and the time come from the owner. One thread, except rlog_read_execute().
 */
#ifndef MAILROOM_RLOG_RLOG_H
#define MAILROOM_RLOG_RLOG_H

#include <uthash.h>

#include "base/codec.h"
#include "journal/journal.h"
#include "model/room.h"
#include "replica/replica.h"
#include "rlog/history.h"
#include "rlog/holes.h"

enum {
    RLOG_FETCH_BYTES = 1048576, /* read at once for a follower that is behind, or to apply */
    RLOG_FETCH_ENTRIES = 1024,
    RLOG_DAMAGE_START_SHIFT = 24, /* damage is numbered within a start, so that the numbers only rise */
    /* A large checkpoint is due after one entry for so many of its bytes, so its cost per entry is constant.
     */
    RLOG_CHECKPOINT_BYTES_PER_ENTRY = 256,
    RLOG_REVIEW_WEIGHT = 64 << 20,  /* see restart.c */
    RLOG_LONG_STEP_BYTES = 1048576, /* of a checkpoint */
    RLOG_SLICE_US = 10000,          /* of processor time */
    RLOG_RECLAIM_SLICE_US = 2000,
    /* Calls of rlogs_reclaim, before the journal copies a log that the standby needs. */
    RLOG_STANDBY_PATIENCE = 20,
    RLOG_STEP_BATCHES = 32768, /* see rlogs_set_step */
    RLOG_RECLAIM_STEPS = 8     /* in one call, each of at most 1 MiB */
};

struct rlog_read;

enum rlog_problem {
    RLOG_NEWER,      /* a later release has written the checkpoint. The owner must end the process */
    RLOG_TOO_LARGE,  /* the checkpoint was not written because the state is too large */
    RLOG_NOT_COPIED, /* see machine.snapshot_fits */
    RLOG_UNREADABLE, /* the log has holes, and their repair begins */
    RLOG_NO_COPY,    /* no running member can supply the entry */
    RLOG_REPAIRED,   /* the log has no holes any more */
    RLOG_LOST,       /* an operator has accepted the loss of the entry */
};

/* A state machine. All functions get the owner of the log. */
struct machine {
    /* Apply the next committed entry. */
    void (*apply)(void *owner, const struct entry *entry, usec_t now);
    /* Append the state to `e`. Returns the indexes of the batches that it still needs, ascending
     * (malloc'ed; NULL: none). */
    uint64_t *(*checkpoint)(void *owner, struct encoder *e, size_t *live_count);
    /* The same in steps, between which entries are applied; may be NULL. `begin` fixes the state, or returns
     * false to ask for `checkpoint`. `step` appends a part, gives at most `most` indexes, and returns true
     * after the last part. `end` always follows. */
    bool (*begin)(void *owner, struct encoder *e, size_t most);
    bool (*step)(void *owner, struct encoder *e, size_t most, uint64_t *live, size_t *live_count);
    void (*end)(void *owner);
    /* Read `most` more batches of the state that the next `restore` gets. No state: forget it. May be NULL.
     */
    void (*prepare)(void *owner, const struct decoder *state, size_t most);
    /* Replace the state; no bytes: by the empty one. False: malformed; nothing changed. */
    bool (*restore)(void *owner, struct decoder *state);
    /* Each effect of the replica, before it is carried out here. The owner sends messages and reports,
     * and starts and stops to lead. */
    void (*effect)(void *owner, const struct replica_effect *e, usec_t now);
    /* Carry out all effects, of the log and of the owner's other parts. */
    void (*run)(void *owner, usec_t now);
    void (*problem)(void *owner, enum rlog_problem problem, uint64_t index);
    /* True: the owner still reads dead batches, so checkpoints should wait. May be NULL. */
    bool (*needs_log)(void *owner);
    /* Whether the next checkpoint would keep this applied entry. NULL: it keeps none. */
    bool (*needs_entry)(void *owner, uint64_t index);
    /* Whether a peer could take this snapshot, and store it with its runs (journal/runs.h). If not, no snapshot
     * is encoded until the owner clears rlog.withholds_snapshots. NULL: all fit. */
    bool (*snapshot_fits)(void *owner, uint64_t state_bytes, uint64_t runs_bytes);
};

/* A log whose checkpoint is postponed for a peer or a backup (keep.c). */
struct kept_log {
    uint64_t bytes;   /* written since then */
    uint64_t allowed; /* for rlogs.kept_bytes */
    unsigned asked;   /* how often the journal has asked for the checkpoint */
    struct rlog *prev, *next;
};

/* The entries that a start would read, and those that this start has yet to read (restart.c). */
struct log_restart {
    uint64_t weight; /* applied since the last checkpoint began */
    bool is_heavy;   /* a checkpoint is due for that */
    uint64_t found_weight;
    uint64_t read_to; /* the end of this round; 0: the reading is over */
    uint64_t round_entries;
};

/* A snapshot that has no room on the disk (room.c). */
struct room_wait {
    uint64_t lacks_bytes; /* for this one and all others that wait on the node; 0: none waits */
    uint64_t takes_bytes;
    uint64_t frees_bytes; /* by so much, the snapshot is smaller than the log that it replaces */
};

/* The disk space of a journal's copies, which the shards of a node tell each other. */
struct copy_room {
    uint64_t promised_bytes; /* admitted, and not written yet */
    uint64_t outdated_bytes; /* the sum of frees_bytes */
    uint64_t waiting_bytes;  /* the sum of takes_bytes */
    uint64_t used_bytes;     /* by the journal; see rlogs_count_used */
};

struct copy_size {
    uint64_t missing_bytes, state_bytes;
    uint64_t reused_bytes; /* of the replica's own log */
};

struct rlog {
    uint64_t id; /* in the journal */
    struct rlogs *logs;
    const struct machine *machine;
    void *owner;
    struct replica *replica; /* NULL: closed, but a flush or a read still refers to it */
    struct replica_effects *effects;
    uint64_t applied;         /* by the state machine. The replica is ahead while effects are carried out */
    uint64_t checkpoint_base; /* of the last checkpoint written */
    uint64_t checkpoint_entries;
    size_t checkpoint_bytes;       /* of the last one */
    uint64_t dead;                 /* batches that have died since */
    uint64_t dead_shared_bytes;    /* of those with a shared tail */
    uint64_t checkpoint_due;       /* write one when this entry is applied; 0: none */
    uint64_t checkpoint_unflushed; /* base of a checkpoint written in this turn; 0: none */
    bool unflushed;                /* it wrote something in this turn */
    struct kept_log kept;
    struct log_restart restart;
    struct holes *holes;     /* NULL: none is known */
    struct log_survey survey;
    uint64_t lost_to;        /* the last entry that was applied as ENTRY_LOST */
    uint64_t end_at_loss;    /* the last entry of the log at that time */
    struct draft *draft;     /* a checkpoint or snapshot that is being encoded */
    struct arrival *arrival; /* a snapshot that is being received */
    struct gaps *gaps;       /* if that has a list */
    bool checks_staged;      /* a read is under way */
    bool may_have_staged;
    bool is_optional; /* the snapshot that is being received leaves working room; set by the owner */
    uint64_t promised_bytes;
    struct room_wait wait;
    member_t *askers;        /* peers that wait for the draft of their snapshot to begin */
    size_t askers_count, askers_capacity;
    bool withholds_snapshots; /* see machine.snapshot_fits */
    bool lists_snapshots;     /* see struct replica_chunk */
    bool check_boot;
    unsigned references;
    UT_hash_handle hh;
};

/* All logs in one journal. The owner sets the first block. */
struct rlogs {
    struct journal *journal;
    member_t self;
    uint64_t starts; /* of the journal */
    uint64_t boot;   /* of the machine; 0: unknown */
    void *host;
    /* From now on, a crash is blamed on this log's owner (NULL: on nobody). May be NULL. */
    void (*working_on)(void *host, void *owner);
    /* A large state is about to be written or read in one step, which takes time in proportion. May be NULL.
     */
    void (*long_step)(void *host);
    /* Run the job on another thread: see struct rlog_read. NULL: read at once. */
    void (*read)(void *host, struct rlog_read *job);
    /* The processor time of this turn so far, by which work on many logs is sliced. NULL: no slices. */
    usec_t (*spent)(void *host);
    uint64_t kept_memory_max; /* for dead batches that are kept for peers; 0: memory is not scarce */
    uint64_t review_weight;   /* 0: RLOG_REVIEW_WEIGHT */
    /* Asks a member for an entry; rlog_hole_answered follows. False: the member is down.
     * NULL: members cannot be asked. */
    bool (*ask)(void *owner, member_t member, struct hole_name name);
    void (*hand_over)(void *owner, member_t successor); /* needed with `ask` */
    struct copy_room siblings_room; /* of other journals on the same disk */
    uint64_t unmeasured_bytes; /* that copies of other shards have written, and journal_space may not show */

    struct copy_room room;
    size_t waiting_count; /* logs that wait for room */
    size_t step; /* 0: no steps */
    struct rlog *keeping;
    size_t keeping_count;
    uint64_t kept_bytes;
    uint64_t unreviewed_weight;
    uint64_t written, synced; /* tickets that the journal has completed */
    usec_t reclaim_until;     /* by `spent` */
    bool reclaim_unfinished;
    size_t reads;                  /* jobs that are not done yet */
    _Atomic uint64_t entries_read; /* by those jobs and all earlier ones */
    size_t repair_bytes;           /* of the holes that are being asked for */
    struct rlog *surveyed;         /* survey.c is reading this log; may be NULL */
    struct disk_history history;
    struct rlog *open; /* by id */
    struct rlog **unflushed;
    size_t unflushed_count, unflushed_capacity;
    struct rlog_flush *flushes, *flushes_last;
    uint64_t flushed;                /* the ticket of the last flush */
    uint64_t flushed_before;         /* the same at the last rlogs_reclaim */
    struct rlog_flush *written_next; /* the first flush that is not reported as written */
    _Atomic bool any_written;        /* a log has durability written: call rlogs_written */
};

struct rlog_options {
    uint64_t id;
    const struct machine *machine; /* with the empty state */
    void *owner;
    struct replica_effects *effects; /* the list that the owner passes to the replica */
    bool synced, config_in_log;      /* see replica_options */
    bool only_copy;  /* no other replica exists: use everything that can be read (replica_only_copy) */
    bool check_boot; /* durability written: notice what a power failure has cost (replica_suspect_tail) */
    size_t append_entries;
    uint64_t costly_types;       /* see replica_options */
    uint64_t checkpoint_entries; /* write a checkpoint after so many entries */
    struct replica_set founders; /* metadata group: the voters before the first CONFIG entry */
};

/* ---- open.c ---- */

/* Open a log from the journal, or create a new one. NULL: the state machine cannot read its checkpoint;
 * nothing is lost. */
struct rlog *rlog_open(struct rlogs *s, const struct rlog_options *options);
void rlog_close(struct rlog *l); /* may be NULL */
void rlogs_free(struct rlogs *s);

/* For tests, after the effects of an event: aborts if the state breaks the contract in verify.c. */
void rlog_verify(const struct rlog *l);

/* ---- rlog.c ---- */

/* Carry out the effects so far, but not those that this adds. False: there were none. */
bool rlog_run(struct rlog *l, usec_t now);
/* Once per turn: send new entries to the peers, and write a checkpoint if it is due. */
void rlog_pump(struct rlog *l, usec_t now);
/* After that, pass what all logs wrote in this turn to the journal's thread. */
void rlogs_flush(struct rlogs *s);
/* A flush had nothing to write, so no completion follows: call rlogs_continue. */
bool rlogs_unreported(const struct rlogs *s);
/* All flushes up to this ticket are written, or synced. */
void rlogs_written(struct rlogs *s, uint64_t ticket, usec_t now);
void rlogs_synced(struct rlogs *s, uint64_t ticket, usec_t now);
/* With rlogs.spent, once per turn: continues what rlogs_written, rlogs_synced and rlogs_reclaim had no time for. True:
 * it needs another turn. */
bool rlogs_continue(struct rlogs *s, usec_t now);
/* Work that grows with the backlog visits only so many batches in a turn. The owner must then call
 * rlogs_continue in every turn while journal_unfinished, and rlog_pump while rlog_busy. */
void rlogs_set_step(struct rlogs *s, size_t batches);
bool rlog_busy(const struct rlog *l);
/* Begin a checkpoint; a small one is written at once. False: there is nothing new, or the replica is
 * incomplete. */
bool rlog_checkpoint(struct rlog *l);
bool rlog_checkpoint_again(struct rlog *l); /* even if there is nothing new */
/* The state machine no longer needs this batch. */
void rlog_batch_dead(struct rlog *l, uint64_t index);
/* From time to time: free space in the journal. False: the journal is at rest. */
bool rlogs_reclaim(struct rlogs *s);

/* ---- restart.c ---- */

/* The log is still applying what it has found at its start, so it could not serve at once. Never true again
 * after that, nor while the log waits for an entry that no member can supply. */
bool rlog_reads(const struct rlog *l);
bool rlog_reads_long(const struct rlog *l); /* and it has found more than a moment's work */

/* ---- room.c, install.c ---- */

/* The disk space that is missing to copy so many bytes; 0: they fit. */
uint64_t rlogs_lack(const struct rlogs *s, uint64_t bytes, enum room_claim claim);
/* Updates room.used_bytes. Visits each segment. */
void rlogs_count_used(struct rlogs *s);
/* Releases the batches that are kept for the next snapshot. */
void rlog_forget_staged(struct rlog *l);

/* ---- read.c ---- */

/* Entries to be read from disk. rlogs.read passes the job to any thread, which calls
 * rlog_read_execute(). Then the owner's thread calls rlog_read_done(), or only rlog_read_free() if it
 * is about to end. */
struct rlog_read {
    struct rlog *log;
    uint64_t from, to;
    member_t reader; /* as in FETCH */
    void (*done)(struct rlog_read *job, usec_t now);
    void *ctx;    /* of rlog_read_list */
    size_t count; /* entries that the journal has, from `from` on */
    struct journal_location *at;
    struct body **bodies;
    enum err *errs;
    bool met_hole;          /* at `from` */
    bool has_waited;        /* see rlog_await_repair */
    bool disk_works;
    struct rlog_read *next; /* for the owner */
};
/* Read entries and call `done`, unless the log was closed meanwhile. */
void rlog_read(struct rlog *l, uint64_t from, uint64_t to, member_t reader,
               void (*done)(struct rlog_read *job, usec_t now), usec_t now);
/* The same for these entries. The job ends before the first one that the journal cannot locate, or with the
 * one that reaches bytes_max. */
void rlog_read_list(struct rlog *l, const uint64_t *indexes, size_t count, size_t bytes_max,
                    void (*done)(struct rlog_read *job, usec_t now), void *ctx, usec_t now);
/* The same for staged batches (journal/staging.h). */
void rlog_read_staged(struct rlog *l, uint64_t from, uint64_t to, member_t reader,
                      void (*done)(struct rlog_read *job, usec_t now), usec_t now);
/* The result of rlog_read for the entry `from`. ERR_DAMAGED: it is a hole. ERR_STALE: read it again.
 * ERR_NOT_FOUND. */
enum err rlog_read_error(const struct rlog_read *job);
struct entry rlog_read_result(const struct rlog_read *job, size_t i); /* takes no reference */
void rlog_read_execute(struct rlog_read *job);
void rlog_read_done(struct rlog_read *job, usec_t now); /* frees it */
void rlog_read_free(struct rlog_read *job);
/* At the start: read one entry at once; the caller gets a reference to the body. */
enum err rlog_read_entry(struct rlog *l, uint64_t index, struct entry *out);

/* for the files of this folder */
bool keep_log(struct rlog *l); /* a checkpoint is wanted. True: postpone it */
void keep_count(struct rlog *l, const struct entry *entry);
void keep_end(struct rlog *l);
void restart_found(struct rlog *l, const struct journal_location *entry);
void restart_applied(struct rlog *l, const struct body *body);
void restart_review(struct rlogs *s);
void restart_checkpointed(struct rlog *l);
void draft_snapshot(struct rlog *l, member_t peer, usec_t now);
void draft_pump(struct rlog *l, usec_t now);
uint64_t
draft_awaits_standby(const struct rlog *l); /* the bytes of the checkpoint that waits; 0: none does */
void draft_cancel(struct rlog *l); /* with the snapshots that wait */
enum room_claim room_claim_of(const struct rlog *l, const struct copy_size *size, bool needed);
bool room_admit(struct rlog *l, const struct copy_size *size, bool needed); /* false: the snapshot is refused */
uint64_t room_cost(const struct rlog *l, uint64_t bytes); /* with the working room that they add */
void room_refuse(struct rlog *l, uint64_t takes_bytes, uint64_t lacks_bytes);
void room_promise(struct rlog *l, uint64_t bytes);
void room_end_wait(struct rlog *l);
void gaps_list(struct rlog *l, const struct replica_effect *e);
void gaps_fill(struct rlog *l, struct body *bytes);
void gaps_pump(struct rlog *l, usec_t now);
bool gaps_busy(const struct rlog *l);
void gaps_forget(struct rlog *l);
struct rlog_read *rlog_read_new(struct rlog *l, uint64_t from, uint64_t to, member_t reader,
                                void (*done)(struct rlog_read *job, usec_t now));
void rlog_read_hole(struct rlog *l, uint64_t index, void (*done)(struct rlog_read *job, usec_t now), usec_t now);
enum { INSTALL_LEAD = 4 }; /* the decoding of a state visits so many batches for each one that is counted */
void install_begin(struct rlog *l);
void install_count(struct rlog *l, const struct journal_location *batch); /* the next one is staged */
void install_keep_batches(struct rlog *l, uint64_t from); /* before they leave the log */
void install_empty(struct rlog *l, const struct replica_effect *e);
void install_pause(struct rlog *l);
void install_write(struct rlog *l, const struct replica_effect *e);
void install_restore(struct rlog *l, const struct replica_effect *e);
void install_forget(struct rlog *l);
void rlog_mark_unflushed(struct rlog *l);
void rlog_fetch(struct rlog *l, uint64_t from, uint64_t to, member_t reader, usec_t now);
void rlog_announce(struct rlog *l, size_t bytes); /* of a state: see rlogs.long_step */
void rlog_drop(struct rlog *l);                     /* a reference */
void rlog_working_on(struct rlogs *s, void *owner); /* see struct rlogs */

#endif
