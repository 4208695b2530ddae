// SPDX-License-Identifier: Apache-2.0
/*
 * A start visits every record of every seal. A segment that stays for a few large batches may list hundreds
 * of thousands of dead records, such as the sources of merged batches. Such a segment gets a short seal, in
 * which one FLUSH record stands for each run of records that a start does not need.
 *
 * A record is left out under the conditions under which reclaiming would delete it. The records themselves
 * stay. So if a crash tears the seal, the next start finds them by a scan.
 */
#ifndef MAILROOM_JOURNAL_SHORT_SEAL_H
#define MAILROOM_JOURNAL_SHORT_SEAL_H

#include "journal/journal.h"
#include "journal/scan.h"

struct short_seal {
    uint32_t segment; /* 0: none is being made */
    uint64_t attempt; /* rises with each segment */
    unsigned misses;  /* of the page cache */
    struct seal_reader old;
    uint32_t old_count;
    struct encoder index;
    uint32_t count, referenced;
    uint32_t skipped_bytes;     /* since the last record in `index` */
    struct position decided_at; /* the journal's end when `index` became complete; 0: it is not complete */
};

/* One step of journal_reclaim. */
enum journal_progress short_seal_step(struct journal *j);
void short_seal_end(struct short_seal *s);

#endif
