// SPDX-License-Identifier: Apache-2.0
/*
 * The files of removed segments, until their space is freed or reused, oldest first. Freeing a whole file can
 * stop the disk for tens of milliseconds, so it is done in steps. Only the journal's thread calls this.
 *
 * A waiting file keeps its name, which no list of segments has. The file that is shrinking has the name
 * STORE_SCRATCH_NAME. Opening the journal finds both kinds, so a stop or crash needs no cleanup.
 */
#ifndef MAILROOM_JOURNAL_TRASH_H
#define MAILROOM_JOURNAL_TRASH_H

#include <stdbool.h>
#include <stdint.h>

#include "journal/disk.h"

enum { TRASH_STEP_BYTES = 1 << 20 };

struct store;

struct trash {
    struct trash_file *waiting;
    struct disk_file *shrinking; /* NULL: none */
    uint64_t shrinking_bytes;
    _Atomic uint64_t bytes; /* of all these files; any thread may read it */
};

static inline bool trash_empty(const struct trash *t) {
    return !t->waiting && !t->shrinking;
}

/* The segment's file must be closed. `bytes` as in struct store_file. */
void trash_add(struct store *s, uint32_t number, uint64_t bytes);
/* Rename the oldest waiting file to `path` and open it, if it was a segment of this size and writes
 * to it need no space. Otherwise NULL. */
struct disk_file *trash_reuse(struct store *s, uint64_t bytes, const char *path);
/* Free TRASH_STEP_BYTES. */
void trash_step(struct store *s);
/* Free a whole file. False: there is none. */
bool trash_free_file(struct store *s);
/* Free waiting files for a new file of this size, so that no rate of writing lets the trash pile up. */
void trash_make_room(struct store *s, uint64_t bytes);
/* Remove the file with the name STORE_SCRATCH_NAME, also one that a crash left. */
void trash_free_scratch(struct store *s);
/* The files stay. */
void trash_close(struct store *s);

#endif
