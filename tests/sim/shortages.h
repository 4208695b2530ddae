// SPDX-License-Identifier: Apache-2.0
/* Shortages that must take no letter from an aside, and the invariant `housed`. */
#ifndef MAILROOM_SIM_SHORTAGES_H
#define MAILROOM_SIM_SHORTAGES_H

#include "mailbox/ledger/entries.h"
#include "sim.h"

struct box;

struct shortages {
    struct rng rng;
    bool limits, fills_disks; /* what the seed has drawn */
    bool had_small_disk, had_small_share;
    usec_t next_at;                  /* of the next lowering, or of the other program's files */
    uint64_t limit;                  /* max-messages, as last requested; 0: none was */
    uint64_t protected;              /* so many letters must survive that limit */
    uint64_t written, written_bytes; /* all letters that a leader of an aside has stored */
    uint64_t committed, removed;     /* removed: for any reason */
    uint64_t shed;
    unsigned asides; /* that have had a letter */
};

void shortages_start(struct sim *s);
/* Whether a consumer of this mailbox rejects its next job, so that the asides have much to lose. */
bool shortages_want_letter(struct sim *s, const struct box *b);
bool shortages_done(struct sim *s, char *reason, size_t size);
/* The first replica writes this entry of a partition. */
void shortages_written(struct process *p, uint64_t partition, const struct entry *e);
/* Before the first replica applies the entry. */
void shortages_check_entry(struct sim *s, const struct partition *at, const struct entry *e);
/* The aside drops letters, and its own size does not explain that. */
void shortages_check_shed(struct sim *s, const struct partition *at, uint64_t letters);

#endif
