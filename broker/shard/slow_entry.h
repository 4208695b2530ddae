// SPDX-License-Identifier: Apache-2.0
/*
 * A slow entry is no crash. While an entry or a checkpoint makes progress (base/bulk.h), the shard gives the
 * watchdog signs of life. Ending the process would not help: its successor has to do the same work.
 *
 * An endless loop can show progress too. So a partition gets such signs for SLOW_ENTRY_US_MAX in one turn.
 * Then the watchdog ends the process, and that counts as a crash of the partition.
 */
#ifndef MAILROOM_SHARD_SLOW_ENTRY_H
#define MAILROOM_SHARD_SLOW_ENTRY_H

#include <stdint.h>

#include "base/units.h"

#define SLOW_ENTRY_US_MAX (60 * USEC_S)

struct slow_entry { /* all zero at the start of each turn */
    uint64_t partition;
    usec_t began;      /* the partition's first progress in this turn */
    usec_t next_beat;  /* USEC_NEVER: the time is used up */
    usec_t warn_after; /* since `began`; it doubles with each warning */
};

enum slow_entry_action {
    SLOW_ENTRY_NOTHING,
    SLOW_ENTRY_BEAT,
    SLOW_ENTRY_BEAT_AND_WARN,
    SLOW_ENTRY_GIVE_UP /* returned once; no beat follows */
};

/* The partition's work has made progress. watchdog: failure.watchdog. Pure. */
enum slow_entry_action slow_entry_progress(struct slow_entry *e, uint64_t partition, usec_t now,
                                           usec_t watchdog);

#endif
