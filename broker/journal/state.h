// SPDX-License-Identifier: Apache-2.0
/*
 * The journal's state in memory: where each entry of each partition is, and what each segment
 * contains. Pure: no file, no lock. Owner's thread.
 *
 * A slot references a segment. The segment's `refs`, `live` and `held` are the sums over its slots,
 * in which a tail that several slots share counts once.
 * Two tickets concern durability: a segment's `release` (the turn in which its last reference ended)
 * and a partition's `ticket` (the turn of its latest checkpoint or drop).
 */
#ifndef MAILROOM_JOURNAL_STATE_H
#define MAILROOM_JOURNAL_STATE_H

#include <uthash.h>

#include "base/body.h"
#include "journal/format.h"
#include "journal/journal.h"
#include "journal/live.h"
#include "journal/runs.h"

struct entry_slot {
    struct slot slot;
    uint64_t epoch;
};

/* See staging.h. While a snapshot is open, one record can have a slot here and another in the log. */
struct staging {
    bool open;
    struct live_list batches;
    size_t missing;           /* of those, with segment 0 */
    struct live_list earlier; /* of an interrupted snapshot; those up to `listed_to` are released */
    uint64_t listed_to;
};

/* Replay: a batch that the log does not need, which may have been staged. */
struct stray {
    uint64_t index, epoch;
    struct slot slot;
};

/* All holes of a partition lie in this range of indexes. */
struct hole_range {
    uint64_t first, last; /* first 0: there is none */
    bool announced;       /* the partition is in state.with_holes */
};

struct partition {
    uint64_t id;
    uint64_t promise;
    uint64_t candidate; /* of the promise; 0: none */
    uint64_t boot;
    uint64_t base_index;
    uint64_t base_epoch;
    struct entry_slot *entries; /* base+1 .. last */
    size_t count, capacity;
    struct live_list live;
    struct staging staging;
    struct hole_range holes;
    struct stray *strays;
    size_t strays_count, strays_capacity;
    struct pruning *pruning; /* not NULL: `live` is not complete yet */
    struct slot checkpoint; /* its record; segment 0: none */
    struct body *kept;      /* the checkpoint's body, if its base is 0: no log could write that one again */
    uint64_t unreadable_in; /* the attempt of reclaiming in which the checkpoint could not be read; 0: none */
    struct position reset;  /* position of the latest checkpoint or drop; 0: none */
    struct position listed; /* the journal's end when that record's live batches were chosen */
    uint64_t ticket;        /* of the turn with that record; 0: before the start */
    struct position reject; /* replay: a checkpoint at this position or later is bad */
    bool reached;           /* replay: `reset` was passed */
    bool dropped, damaged, promise_lost, aside, forgotten;
    uint64_t damaged_from;
    uint32_t noted;   /* the last segment whose `partitions` contains this one */
    uint32_t noted_death; /* the last segment that segment_note_death has checked */
    uint64_t listed_in; /* the last attempt at a short seal that has listed one of its entries */
    uint32_t holders; /* how many segments' `partitions` contain it */
    UT_hash_handle hh;
};

struct tail { /* a SHARED record */
    uint32_t offset, bytes;
    uint32_t refs;  /* slots */
    uint32_t users; /* those that are neither dead nor lent */
};

struct segment {
    uint32_t number;
    uint32_t bytes;       /* data_bytes of its header */
    uint32_t end;         /* end of its valid part */
    uint64_t live;        /* bytes of batches that are not dead */
    uint64_t held;        /* bytes of everything that is referenced */
    uint64_t checkpoints; /* space of the partitions' latest checkpoints; no slots reference them */
    uint32_t framing;     /* space of its header, FLUSH and SEGMENTS records; 0: written before the start */
    uint32_t records;     /* in its seal, except those that a short seal has to keep without a reference */
    uint32_t refs;
    uint32_t live_refs;          /* those of `refs` that count in `live` */
    uint32_t holes;              /* those of `refs` that cannot be read */
    uint64_t release;            /* ticket of the turn in which the last reference ended */
    struct position wants_after; /* newer checkpoints than this are requested; 0: none */
    uint64_t live_when_wanted;   /* `live` when reclaiming last requested them */
    bool not_worthwhile;         /* they released too little, so `held` decides until more batches die */
    uint64_t copies;             /* space of its MOVED and STAGED records */
    bool bad;                    /* the file has damage, so reclaiming renews it whatever it holds */
    bool nameless;               /* the same while the folder lacks the file */
    bool failed_look, scrubbed;  /* scrub.c: in the last look, and in this tour */
    bool awaits_holes;           /* its pause ends with its last hole */
    uint8_t setbacks;            /* attempts of reclaiming in a row that achieved nothing */
    uint64_t paused_until;       /* by journal.reclaims */
    uint64_t *partitions;        /* those with a record that exists nowhere else, or with a dead copy */
    size_t partitions_count, partitions_capacity;
    struct tail *tails; /* ascending by offset */
    size_t tails_count, tails_capacity;
};

struct state {
    struct partition *partitions; /* uthash by id */
    struct segment **segments;    /* ascending by number; the last is the head */
    size_t segments_count, segments_capacity;
    struct segment *recent; /* last result of segment_find */
    uint64_t ticket;        /* of the current turn */
    size_t step;            /* see journal_set_step */
    struct pruning *prunings;
    uint64_t shared_bytes; /* see journal_shared */
    uint64_t *with_holes;  /* see journal_next_with_holes */
    size_t with_holes_count, with_holes_capacity;
    uint64_t holes_found;
    uint8_t batch_type, saved_type;
};

static inline bool state_keeps(const struct state *s, uint8_t type) { /* until it is marked dead */
    return type == s->batch_type || type == s->saved_type;
}

void state_free(struct state *s);

/* ---- segments ---- */

struct segment *segment_add(struct state *s, uint32_t number, uint32_t bytes, uint32_t end);
struct segment *segment_find(struct state *s, uint32_t number);
struct segment *segment_head(const struct state *s);
/* Remove it from the list; it must be empty. Free it with segment_free. */
struct segment *segment_take(struct state *s, uint32_t number);
void segment_free(struct segment *g);
void segment_add_tail(struct segment *g, uint32_t offset, uint32_t bytes);
void segment_add_holder(struct segment *g, struct partition *p); /* which g->partitions lacks */
void segment_note(struct segment *g, struct partition *p);
/* A batch in this segment has died. Only a checkpoint releases the batch, so reclaiming must ask the partition for
 * one, even if the segment has nothing but copies of the partition's batches. */
void segment_note_death(struct state *s, uint32_t number, struct partition *p);

/* ---- partitions ---- */

struct partition *partition_find(const struct state *s, uint64_t id);
/* Created if it does not exist. */
struct partition *partition_get(struct state *s, uint64_t id);
void partition_delete(struct state *s, struct partition *p);
/* Reset it to unknown, except `reject`. It must have no slots. */
void partition_clear(struct partition *p);
uint64_t partition_last(const struct partition *p);
uint64_t partition_last_epoch(const struct partition *p);
/* After the base, or live up to it; NULL: none. epoch may be NULL. */
struct slot *partition_slot(const struct partition *p, uint64_t index, uint64_t *epoch);

/* The slot for a record at this position. If the tail of a joined record is unknown, the slot lacks SLOT_JOINED, and
 * a read finds damage. */
struct slot slot_of(struct state *s, struct position at, const struct record *r);
const struct tail *slot_tail(const struct state *s, const struct slot *slot); /* NULL: not joined */
/* The size of the whole entry, with its tail. */
uint32_t slot_bytes(const struct state *s, const struct slot *slot);
/* Sets a slot's record without counting. */
void slot_place(struct slot *slot, struct slot place);

/* Count a reference, change its position, mark it as dead. */
void slot_hold(struct state *s, const struct slot *slot);
void slot_release(struct state *s, const struct slot *slot);
void slot_move(struct state *s, struct slot *slot, struct slot place); /* segment 0: the bytes are lost */
void slot_lend(struct state *s, struct slot *slot, bool lent);
void slot_kill(struct state *s, struct slot *slot);
struct journal_location slot_location(const struct state *s, uint64_t partition, uint64_t index, uint64_t epoch,
                                      const struct slot *slot);

/* Count the partition's checkpoint in its segment (by = 1), or no longer (-1). */
void checkpoint_count(struct state *s, const struct partition *p, int by);

void partition_append(struct state *s, struct partition *p, uint64_t epoch, struct slot slot);
void partition_truncate(struct state *s, struct partition *p, uint64_t after_index);
void partition_forget_staged(struct state *s, struct partition *p);
/* Promise this epoch, if it is new. False: nothing has changed. */
bool partition_promise(struct partition *p, uint64_t epoch, uint64_t candidate);
/* Delete all data; the promise stays. */
void partition_drop(struct state *s, struct partition *p, uint64_t promise);
void partition_damage(struct partition *p, uint64_t from_index, bool promise_lost);
void partition_mend(struct partition *p);
/* holes.c: the slot with this index has become a hole. */
void partition_note_hole(struct state *s, struct partition *p, uint64_t index);

/* Adds the live batches of a checkpoint to `out`. False: one is missing. */
bool partition_resolve(const struct partition *p, const struct journal_checkpoint *c, struct live_runs *out);
/* The live batches above the new base become entries, and those between them are missing. */
void partition_lower_base(struct partition *p, uint64_t base);
/* Apply a checkpoint with these encoded runs. */
void partition_rebase(struct state *s, struct partition *p, const struct journal_checkpoint *c,
                      struct body *runs);

/* ---- pruning.c: releases the slots that a checkpoint or a drop has ended, in steps ---- */

/* Moves the base. Of the slots up to there, those in the runs form the new live list. */
void prune_to(struct state *s, struct partition *p, uint64_t base, struct body *runs);
void prune_all(struct state *s, struct partition *p, uint64_t to); /* its live batches, and entries up to there */
void prune_list(struct state *s, struct live_list *l);
void prune_step(struct state *s);
void prune_finish(struct state *s, struct partition *p);
/* A slot that still waits for its step; NULL: none. */
struct slot *pruning_slot(const struct pruning *g, uint64_t index, uint64_t *epoch);
size_t pruning_memory(const struct pruning *g);

#endif
