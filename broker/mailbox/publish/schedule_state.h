// SPDX-License-Identifier: Apache-2.0
/* The leader's state of the schedule. schedule.c has the rules. */
#ifndef MAILROOM_MAILBOX_SCHEDULE_STATE_H
#define MAILROOM_MAILBOX_SCHEDULE_STATE_H

#include "mailbox/leader/state.h"
#include "mailbox/ledger/schedule_index.h"

enum {
    LAST_GENERATION = 5, /* only a compaction merges it, together with all others */
    GENERATIONS = LAST_GENERATION + 1,
    ALL_GENERATIONS = 2 * GENERATIONS
};

struct item {
    struct due due;
    uint32_t at; /* in the batch's bytes */
};

struct source {
    struct scheduled_batch batch; /* after the moves in flight; index 0: not committed yet */
    struct heap_node due, merging;
    UT_hash_handle hh;
    struct source *prev, *next; /* in scheduler.proposed or generation.waiting */
    struct source *cache_prev, *cache_next;
    uint64_t serial; /* see struct proposal */
    struct body *body;
    struct item *items;  /* with the body: its messages in order */
    size_t slot;         /* in the move that took from it last */
    uint32_t indexed_by; /* the version of the index that has its messages */
    uint8_t generation;  /* in which it waits or merges */
    bool waiting, reading;
    bool is_needed; /* a move has reached it, and it merges or is due soon */
    bool is_spare;  /* it has a body that is not needed */
};

struct move {
    struct batch_builder built;
    struct entry_move *sources;
    size_t count, capacity;
};

struct generation {
    struct source *waiting; /* in log order, so the batches of a chain follow each other */
    uint64_t chains, bytes; /* of those */
    struct heap merging;
    struct move move;
    struct source unproposed; /* stands for the messages of `move` in the heap of due times */
    uint64_t chain;
};

struct scheduler {
    struct heap due;
    struct source *by_index, *proposed, *cached;
    size_t cached_bytes, reading_bytes;
    size_t spare_bytes; /* the part of cached_bytes that is a cache (leader/caches.h) */
    int64_t soon;       /* log time up to which promotion reads ahead */
    struct generation generations[ALL_GENERATIONS]; /* those in log time, then those in wall time */
    usec_t skew;                                    /* with which `due` was ordered */
    usec_t promote_at, read_at;
    struct ranges cancelled;  /* as in the ledger, after the entries in flight */
    uint64_t newly_cancelled; /* since the last compaction began */
    struct schedule_index index;
};

/* The memory of a source's body and items. */
static inline size_t source_cost(const struct source *s) {
    return s->batch.bytes + s->batch.count * sizeof *s->items;
}

#endif
