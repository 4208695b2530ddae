// SPDX-License-Identifier: Apache-2.0
/* struct journal, for journal.c, write.c and reclaim.c. */
#ifndef MAILROOM_JOURNAL_INTERNAL_H
#define MAILROOM_JOURNAL_INTERNAL_H

#include "base/events.h"
#include "journal/commit_thread.h"
#include "journal/recover.h"
#include "journal/sharing.h"
#include "journal/short_seal.h"

struct leaving { /* its REMOVED record is in the turn with this ticket */
    struct segment *segment;
    uint64_t ticket;
};

struct victim_tail { /* read once, and kept until its last joined record is copied */
    struct body *body;
    enum err error;
};

struct journal {
    struct store store;
    struct state state;
    struct writer writer;
    struct sharing sharing;
    struct job_hooks hooks;
    void (*execute)(void *executor, struct journal_job *job);
    void *executor;
    struct commit_thread *thread; /* NULL: the owner has its own executor */
    void (*wait_for_reads)(void *ctx);
    uint32_t journals; /* on the disk */
    uint64_t random;
    uint64_t made_since; /* partitions with this id or a higher one are new; UINT64_MAX: unknown */

    struct turn *in_flight, **in_flight_end; /* oldest first */
    size_t in_flight_count;
    size_t late_turns, late_bytes; /* of the turns since the last one that was not late */
    uint64_t in_flight_bytes;
    uint64_t synced; /* ticket */
    bool flush_wanted;
    bool prove_wanted;
    uint64_t reclaims; /* calls */
    bool space_is_prompt; /* see struct disk */
    unsigned futile_reclaims; /* in a row, on a full disk */
    bool compacting;
    bool copies_into_reserve; /* the disk was full, and there has been a victim ever since */
    bool reserve_wanted;
    uint64_t shared_by_others; /* see journal_set_shared_by_others */
    bool was_full;             /* at the last journal_flush */

    uint32_t victim;    /* the segment that is being reclaimed; 0: none */
    struct scan copies; /* its next records */
    struct seal_reader seal; /* the others */
    struct victim_tail *victim_tails; /* one for each of its tails */
    size_t victim_tails_count, victim_tails_bytes;
    uint64_t attempt;       /* rises with each victim */
    uint32_t readable_refs; /* of the victim, when it was chosen */
    unsigned refusals;      /* reads of the victim that the disk has refused */
    bool lacks_checkpoint;  /* one of the `covered` partitions could not get a checkpoint */
    bool copies_loaded;
    bool victim_is_cold; /* a prefetch has needed the disk */
    bool awaits_fetch;
    uint64_t fetched_at; /* `reclaims` when the last JOB_FETCH was found done */
    uint64_t cold_since; /* `reclaims` when reclaiming began to wait for a prefetch; 0: it does not wait */
    size_t copied;  /* number of records that are done */
    size_t covered; /* number of its partitions that are covered by synced checkpoints */
    size_t carried; /* number of its partitions that were checked for having no owner */
    struct carry *carry; /* a large checkpoint that is being repeated */
    struct short_seal short_seal;
    struct leaving *leaving;
    size_t leaving_count, leaving_capacity;
    struct scrub *scrub; /* NULL: journal_scrub was never called */
    bool folder_gone;
    uint64_t files_renewed;
    struct journal_statistics statistics;
};

/* Write a record about p that exists nowhere else. */
struct position journal_put(struct journal *j, struct partition *p, struct record *r, struct body *body);
/* Logs "journal FILE: TEXT", unless the owner has its own executor. Segment 0: the folder. */
void journal_say(const struct journal *j, enum log_level level, uint32_t segment, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
static inline bool segment_needs_renewal(const struct segment *g) {
    return g->bad || g->nameless;
}
/* The unit of what reclaiming counts as much, so that tests with small steps reach the same paths. */
static inline size_t reclaim_step(const struct journal *j) {
    enum { STEP_MAX = 32768 };
    return j->state.step < STEP_MAX ? j->state.step : STEP_MAX;
}
/* A slot of the log, or a staged one, that references this record; NULL: none. */
struct slot *reclaim_slot_at(struct partition *p, uint64_t index, struct position at);
/* Moves all slots of a record. Segment 0: its bytes are wrong, and only the log keeps its slot. */
void reclaim_move_slots(struct journal *j, struct partition *p, uint64_t index, struct position from,
                        struct slot to);
void reclaim_forget_tails(struct journal *j);
/* Whether to put a read off until a later call. cached: the result of store_prefetch. */
bool reclaim_awaits_disk(struct journal *j, bool cached);
enum { RECLAIM_STEP_CHECKS = 4096 }; /* records or partitions checked per step */
/* False: the segment cannot be read, or not without waiting. */
bool reclaim_copy_step(struct journal *j, struct segment *g);
void reclaim_pause_victim(struct journal *j, struct segment *g);
/* Sets at->in_flight. ERR_DAMAGED: the bytes are lost. */
enum err journal_prepare_read(const struct journal *j, struct journal_location *at);
/* Read a record's body; *header must have the expected header. Any thread. */
enum err journal_read_at(struct store *s, uint64_t identity, struct position at, uint32_t bytes,
                         struct record *header, struct body **out);
/* Write the records of a tombstone (and its damage); the state is unchanged. */
void journal_put_drop(struct journal *j, struct partition *p);
/* Write a checkpoint record for p with these live runs. repeated: the base and the live batches are
 * unchanged. */
enum err journal_put_checkpoint(struct journal *j, struct partition *p, const struct journal_checkpoint *c,
                                struct live_runs *runs, bool repeated);

/* staging.c: releases about so many bytes of interrupted snapshots */
void staging_give_way(struct state *s, uint64_t bytes);

void scrub_close(struct scrub *s);

/* carry.c */
bool carry_at_once(struct journal *j, struct partition *p); /* false: the checkpoint cannot be read */
/* This is the body of the partition's latest checkpoint; NULL: empty. */
void carry_remember(struct partition *p, struct body *body);
void carry_step(struct journal *j);
void carry_end(struct journal *j);

#endif
