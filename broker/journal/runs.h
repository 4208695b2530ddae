// SPDX-License-Identifier: Apache-2.0
/*
 * The live batches of a checkpoint, collected one by one as the runs that its record contains (format.h).
 */
#ifndef MAILROOM_JOURNAL_RUNS_H
#define MAILROOM_JOURNAL_RUNS_H

#include "journal/format.h"

struct live_runs { /* all zero: empty */
    struct encoder bytes;
    uint32_t crc; /* of `summed` bytes */
    size_t summed;
    size_t count;  /* of runs in the bytes */
    uint64_t last; /* the highest index in the bytes */
    struct checkpoint_run open;
    size_t batches;
    struct position since; /* the journal's end at the first journal_list_live */
};

void runs_add(struct live_runs *r, uint64_t index, uint64_t epoch); /* ascending */
struct body *runs_finish(struct live_runs *r); /* takes the bytes; completes count and crc */
void runs_free(struct live_runs *r);

struct runs_reader {
    struct decoder bytes;
    uint64_t first, last, epoch;
};

bool runs_next(struct runs_reader *r);

#endif
