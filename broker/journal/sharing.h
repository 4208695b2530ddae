// SPDX-License-Identifier: Apache-2.0
/*
 * Writes and reads joined bodies (base/shared.h). A tail is written once in each segment, as a SHARED record.
 * Each copy is a small joined record that names an earlier SHARED record of its own segment.
 */
#ifndef MAILROOM_JOURNAL_SHARING_H
#define MAILROOM_JOURNAL_SHARING_H

#include <pthread.h>

#include "journal/format.h"
#include "journal/journal.h"

enum {
    SHARING_BYTES_MIN = 1024, /* a smaller tail is not worth the memory for its record */
    SHARING_WRITTEN_TAILS = 4096,
    SHARING_CACHED_TAILS = 256,
    SHARING_CACHE_BYTES = 2 << 20 /* in addition to the tail that was read last */
};

struct written_tail {
    uint64_t id;
    struct position at;
};

struct cached_tail {
    struct position at;
    struct body *body;
};

struct sharing {
    bool allowed;                 /* see journal_allow_sharing */
    struct written_tail *written; /* by id modulo SHARING_WRITTEN_TAILS; NULL: none */

    pthread_mutex_t mutex;                          /* for the cache of tails that were read */
    struct cached_tail cache[SHARING_CACHED_TAILS]; /* a ring */
    size_t oldest, count;
    _Atomic size_t cached_bytes;
    _Atomic bool used; /* since the last sharing_expire */
};

void sharing_open(struct sharing *s);
void sharing_close(struct sharing *s);
/* Empties the cache if no read has used the cache since the last call. */
void sharing_expire(struct sharing *s);
/* After damage: no later write or read relies on a SHARED record that was good before. */
void sharing_distrust(struct sharing *s);

/* Like writer_add, for a joined body. Writes the whole body if the tail may not be shared. */
struct position sharing_write(struct journal *j, struct record *r, struct body *body);

/* Any thread may read. The errors are those of journal_read. */
enum err sharing_read_tail(struct journal *j, const struct journal_location *entry, struct body **out);
enum err sharing_read_cached_tail(struct journal *j, const struct journal_location *entry, struct body **out);
/* Reads an entry's own record. `tail` is NULL unless the entry is joined. */
enum err sharing_read_entry(struct journal *j, const struct journal_location *entry, struct body *tail,
                            struct body **out);

#endif
