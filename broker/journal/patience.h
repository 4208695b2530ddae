// SPDX-License-Identifier: Apache-2.0
/*
 * Tells a bad sector from storage that is away, for the reads of a process that starts. Bytes count as bad
 * only if the same ones fail for several seconds, while the device answers other reads all the time.
 */
#ifndef MAILROOM_JOURNAL_PATIENCE_H
#define MAILROOM_JOURNAL_PATIENCE_H

#include "journal/journal.h"

enum {
    PATIENCE_PAUSE_MS = 500, /* for journal_options.wait_for_reads */
    PATIENCE_BAD_ROUNDS = 10,
    PATIENCE_ROUNDS_MAX = 120
};

#define PATIENCE_AWAY UINT64_MAX

/* Returns 0 if everything was read, else a number that identifies what has failed. PATIENCE_AWAY: too much
 * for bad sectors. */
typedef uint64_t (*patient_attempt)(void *ctx);

/* Repeats the attempt until it succeeds. ERR_DAMAGED: what the last attempt could not read is bad. ERR_IO:
 * the storage is still away after PATIENCE_ROUNDS_MAX pauses. */
enum err patience_read(const struct journal_options *options, patient_attempt attempt, void *ctx);

#endif
