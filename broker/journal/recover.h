// SPDX-License-Identifier: Apache-2.0
/*
 * Opening a journal. Normally, the newest segment contains the proven position and the list of older
 * segments. Their seals and its own records are replayed. What follows the proven position is copied
 * to a new segment, which is synced and only then gets its list and becomes valid.
 *
 * recover_table.c has all other cases. Until the new segment is valid, nothing existing is changed or
 * removed, so after a crash, the same recovery runs again. recover_space.c has the way on a full disk.
 */
#ifndef MAILROOM_JOURNAL_RECOVER_H
#define MAILROOM_JOURNAL_RECOVER_H

#include "journal/journal.h"
#include "journal/recover_table.h"
#include "journal/replay.h"
#include "journal/turn.h"

/* A segment file that exists or is listed. */
struct recover_file {
    uint32_t number;
    uint64_t size;
    enum file_state state;
    bool header_right;
    struct segment_header header; /* only if header_right */
    uint32_t seal_at; /* 0: not known */
    enum file_place place;
    uint32_t end; /* end of its valid part: LISTED, HEAD, TAIL */
    bool scanned;
    struct scan scan; /* if scanned */
};

struct recover {
    struct writer *writer;
    struct store *store;
    const struct journal_options *options;
    struct journal_recovered *out;
    struct err_detail *detail;

    struct recover_file **files; /* ascending by number */
    size_t count, capacity;
    bool spare_there, identity_there;
    bool identity_known;
    uint64_t identity;
    enum folder_action action;
    struct position proven;
    uint64_t flush; /* highest number found */
    bool list_bad;  /* the list of the head is unreadable */
    bool end_lost;  /* the last segment is sealed, so the next one is missing */
    uint64_t unreadable_tail; /* summary of the partitions that a bad block after the proven position may hide */
    bool short_of_space;
    struct replay replay;
};

/* Recover the journal; afterwards, the writer can add records. ERR_IO, ERR_VERSION. */
enum err recover(struct writer *w, const struct journal_options *options, struct journal_recovered *out,
                 struct err_detail *detail);

/* recover_files.c: read the folder and classify each file; changes nothing. */
enum err recover_classify(struct recover *r);
/* Where the first bad bytes after `from` start. */
uint32_t recover_unbroken(const struct scan *s, uint32_t from);
struct recover_file *recover_find(const struct recover *r, uint32_t number);
/* Whether f has a valid seal that covers everything up to `end`. */
bool recover_is_sealed(struct recover *r, const struct recover_file *f, uint32_t end);
/* The records of a file: from its seal if possible, else by scanning. */
enum err recover_load(struct recover *r, struct recover_file *f, struct scan *out, bool *borrowed);

/* recover_space.c: frees the space past the ends of files, and sets r->short_of_space. If so, moves the proven
 * position to the end of the valid records, and removes the files of reclaimed segments. */
enum err recover_make_space(struct recover *r);
/* Reserves the file for the new segment, and returns its size, which is at least `least`. */
uint32_t recover_claim_space(struct recover *r, uint32_t least);

#endif
