// SPDX-License-Identifier: Apache-2.0
/*
 * Reads the records of a segment, from its bytes or from its seal.
 *
 * A scan continues after bad bytes: they form a gap up to the next valid header. Recovery decides
 * whether that is a torn tail or damage.
 */
#ifndef MAILROOM_JOURNAL_SCAN_H
#define MAILROOM_JOURNAL_SCAN_H

#include "journal/format.h"
#include "journal/store.h"

enum scan_what {
    SCAN_RECORD,   /* header and body are valid */
    SCAN_BAD_BODY, /* the header is valid, the body is bad or cut off by the end of the file */
    SCAN_GAP       /* no valid header between offset and end */
};

struct scan_item {
    struct record record;
    uint32_t offset;
    uint32_t end; /* where the next one starts */
    uint8_t what;
    bool counted;       /* recovery, for a SHARED record: the new segment has room for a copy */
    uint32_t copied_to; /* the offset of that copy; 0: none yet */
};

struct scan {
    struct scan_item *items;
    size_t count, capacity;
    uint32_t end; /* after the last item */
};

/* Pure: the records in data[from .. size), with their bodies checked. Bytes after the last valid
 * header are not reported. */
void scan_bytes(const uint8_t *data, size_t size, uint32_t seed, uint32_t from, struct scan *out);
/* The same for a file: its first `size` bytes. ERR_IO, ERR_STALE. */
enum err scan_segment(struct store *s, uint64_t identity, uint32_t number, uint32_t size, struct scan *out);
/* Read the seal at data_bytes, which must cover everything up to `end`. Does not check the bodies.
 * False: there is no valid seal. */
bool scan_seal(struct store *s, uint64_t identity, uint32_t number, uint32_t data_bytes, uint32_t end,
               struct scan *out);
/* The valid SHARED record that an item of this scan names, or NULL. */
struct scan_item *scan_tail_of(const struct scan *s, const struct scan_item *item);
void scan_free(struct scan *s);

/* The same as scan_seal, in parts. Always close the reader. */
struct seal_reader {
    uint8_t *index;
    struct decoder rest;
    uint32_t left; /* records */
    uint32_t at, end;
};
bool seal_open(struct store *s, uint64_t identity, uint32_t number, uint32_t data_bytes, uint32_t end,
               struct seal_reader *out);
bool seal_read(struct seal_reader *r, size_t most, struct scan *out); /* replaces the items */
void seal_close(struct seal_reader *r);

#endif
