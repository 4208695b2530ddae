// SPDX-License-Identifier: Apache-2.0
/*
 * Builds the state from the records, in two passes over the segments:
 *
 *   1. replay_survey finds the partitions and the latest checkpoint (or drop) of each.
 *      replay_checkpoints reads these checkpoints, which list everything that a partition
 *      consists of. If the body of one is bad, it is rejected, and the survey is repeated.
 *   2. replay_segment and replay_record: records before the latest checkpoint only tell where
 *      the bytes of a listed (index, epoch) are. Records after it are applied. So a segment may
 *      be missing if a newer checkpoint covers it.
 *
 * replay_finish: a listed entry that was not found is a hole. The input only has bytes before the
 * proven position, or copied ones, so each bad byte counts.
 */
#ifndef MAILROOM_JOURNAL_REPLAY_H
#define MAILROOM_JOURNAL_REPLAY_H

#include "journal/scan.h"
#include "journal/state.h"

/* If more entries are missing in the log, it starts after the gap instead of listing them as lost. */
enum { REPLAY_HOLE_MAX = 1 << 16 };

struct replay {
    struct state *state;
    struct store *store;
    uint64_t identity;
    uint64_t suspect; /* summary bits of all flushes with an unreadable header */
    bool damaged;     /* there were bad bytes */
    struct position good_tail; /* the SHARED record that was last read without an error */
};

/* Items in [from, end) of the segment. */
void replay_survey(struct replay *r, uint32_t segment, const struct scan *scan, uint32_t from, uint32_t end);
/* False: a checkpoint was rejected, and the survey's other results were discarded. Repeat it. */
bool replay_checkpoints(struct replay *r, enum err *error);

/* Apply the items in [from, end). Missing items before `end` are lost. */
void replay_segment(struct replay *r, uint32_t segment, const struct scan *scan, uint32_t from, uint32_t end);
/* Apply a record that was found at `from` and is now at `now` (another position if it was copied). */
void replay_record(struct replay *r, const struct record *record, uint8_t what, struct position from,
                   struct position now);
/* Records of partitions in this summary are lost at this point. */
void replay_lost(struct replay *r, uint64_t summary);
void replay_finish(struct replay *r);

#endif
