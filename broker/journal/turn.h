// SPDX-License-Identifier: Apache-2.0
/*
 * Builds a turn. Records become pieces of memory that are written one after the other; bodies are
 * referenced. A turn has one chunk per segment that it writes to. A chunk starts with a FLUSH record;
 * at the start of a segment, with the segment's header and the list of older ones.
 */
#ifndef MAILROOM_JOURNAL_TURN_H
#define MAILROOM_JOURNAL_TURN_H

#include "journal/job.h"
#include "journal/state.h"

enum {
    TURN_COPY_BYTES_MAX = 512, /* smaller bodies are copied, which is cheaper than another piece */
    TURN_FIRST_BLOCK_BYTES = 1024, /* most turns are small, and hundreds can be in flight */
    TURN_BLOCK_BYTES = 16384
};

struct turn_block {
    struct turn_block *next;
    size_t used, size;
    uint8_t data[];
};

struct turn_chunk {
    uint32_t segment;
    uint32_t begin_bytes; /* not 0: creates the segment */
    uint32_t offset;
    size_t first_piece;
    uint8_t *flush; /* header of the FLUSH record, filled in when the turn is closed */
    uint32_t flush_offset;
    uint32_t seed;
    uint64_t summary;
};

struct turn_kept {
    struct position at;
    struct body *body;
};

struct turn {
    struct turn *next;
    uint64_t ticket;
    struct turn_block *blocks;
    struct iovec *pieces;
    size_t pieces_count, pieces_capacity;
    struct turn_chunk *chunks;
    size_t chunks_count, chunks_capacity;
    struct turn_kept *kept; /* ascending by position */
    size_t kept_count, kept_capacity;
    struct job_write *writes;
    struct journal_job *chores; /* run after the turn */
    struct position end;
    uint64_t bytes;
    enum urgency urgency;
    bool write_awaited; /* see journal_job */
    bool bare; /* it has only a FLUSH record */
    struct journal_job job;
};

static inline void turn_hurry(struct turn *t, enum urgency least) {
    if (t->urgency < least)
        t->urgency = least;
}

/* Where the next record is written. */
struct writer {
    struct store *store;
    struct state *state;
    const struct job_hooks *hooks;
    uint64_t identity;
    uint64_t start;
    uint64_t suspect;               /* copied to the headers of new segments */
    bool shares;                    /* the head and all later segments have version 2 */
    uint64_t flush;                 /* number of the last flush */
    struct position proven;         /* known to be synced */
    struct position proven_written; /* highest position that a flush has recorded as proven */
    uint32_t seed;                  /* of the head segment */
    struct encoder index;           /* of the head segment's records, for its seal */
    uint32_t index_count;
    struct turn *turn; /* the current one */
};

/* A new turn with this ticket. */
struct turn *turn_new(uint64_t ticket);
void turn_free(struct turn *t);
bool turn_empty(const struct turn *t);

/* Start a segment in the current turn; it becomes the head. */
void writer_begin(struct writer *w, uint32_t number, uint32_t bytes, uint8_t origin);
/* Write the SEGMENTS record: all segments except the head. */
void writer_list(struct writer *w);
/* Add a record and set r->bytes and r->body_crc. body may be NULL, and is referenced.
 * Starts a new segment if necessary. */
struct position writer_add(struct writer *w, struct record *r, struct body *body);
struct record_part {
    const void *data;
    size_t size;
    struct body *body;   /* that contains the data; NULL: they are copied */
    const uint32_t *crc; /* crc32c(0, data, size), if that is known */
};
/* The same for any parts. turn_find returns the body of the last one. */
struct position writer_add_parts(struct writer *w, struct record *r, const struct record_part *parts,
                                 size_t count);
/* Whether records of this record_space fit into the head. */
bool writer_fits(const struct writer *w, uint64_t space);
/* Starts a new segment, unless the head has this space and may contain SHARED records. */
void writer_prepare_sharing(struct writer *w, uint64_t space);
/* Starts a new segment, although the head has room. */
void writer_rotate(struct writer *w);
/* If the turn is empty, add a chunk with only a FLUSH record. */
void writer_touch(struct writer *w);
/* Writes the seal once the open turn is synced. That turn must not stay empty. */
void writer_seal(struct writer *w, uint32_t segment, uint32_t count, uint32_t end, const struct encoder *index);
/* Number the flushes and prepare the job. The caller owns the turn; w->turn is NULL afterwards. */
struct turn *writer_close_turn(struct writer *w);
/* The body of a record that is not completed yet; no reference. NULL: none. */
struct body *turn_find(const struct turn *t, struct position at);

#endif
