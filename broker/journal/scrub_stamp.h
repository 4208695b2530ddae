// SPDX-License-Identifier: Apache-2.0
/*
 * The file `scrubbed` in a journal's folder, which says when the last tour ended. Only a metric depends on
 * this file, so it may be missing or wrong. A folder of a release up to 0.6.0 has none.
 *
 * Its bytes: u64 start, u64 wall, u32 crc over these, seeded with the journal's identity.
 */
#ifndef MAILROOM_JOURNAL_SCRUB_STAMP_H
#define MAILROOM_JOURNAL_SCRUB_STAMP_H

#include "base/units.h"
#include "journal/store.h"

struct scrub_stamp {
    uint64_t start; /* the journal's start counter in the run that wrote the stamp */
    usec_t wall;
};

/* False: this journal has no readable stamp. */
bool scrub_stamp_read(const struct store *s, uint64_t identity, struct scrub_stamp *out);
/* False: try again later. A full disk gets no new file, but an existing one is overwritten. */
bool scrub_stamp_write(const struct store *s, uint64_t identity, struct scrub_stamp stamp);

#endif
