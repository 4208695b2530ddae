// SPDX-License-Identifier: Apache-2.0
/*
 * Staged batches: those of a snapshot that is being received. They are not part of the log until a checkpoint
 * with `install` takes them, so losing one is no damage.
 *
 * Index and epoch identify a batch. A snapshot therefore reuses the records that the journal has already: in
 * the partition's own log, or from an earlier snapshot that was interrupted, also by a restart.
 *
 *     journal_stage_begin
 *     journal_stage          for each batch of the snapshot, ascending
 *     journal_write_staged   for each one that is missing
 *     journal_write_checkpoint with `install`, or journal_stage_pause
 *
 * A journal_location describes a batch here: by partition, index, epoch, type and bytes.
 */
#ifndef MAILROOM_JOURNAL_STAGING_H
#define MAILROOM_JOURNAL_STAGING_H

#include "journal/journal.h"

enum staged_source { STAGED_NOWHERE, STAGED_FROM_LOG, STAGED_EARLIER };

enum staged_state {
    STAGED_END,
    STAGED_MISSING,
    STAGED_UNCHECKED, /* the partition is damaged: read the batch, and call journal_staged_checked */
    STAGED_HELD
};

void journal_stage_begin(struct journal *j, uint64_t partition);
enum staged_source journal_stage(struct journal *j, const struct journal_location *batch);
/* The snapshot has no further batch: releases the rest of the earlier snapshot. */
void journal_stage_end(struct journal *j, uint64_t partition);
void journal_write_staged(struct journal *j, const struct journal_location *batch, struct body *body);
/* The snapshot is interrupted: keeps the batches that the log does not have, unless the disk stays full. */
void journal_stage_pause(struct journal *j, uint64_t partition);
/* Before a damaged log is cut or emptied: keeps its batches from this index on for the next snapshot. */
void journal_stage_log(struct journal *j, uint64_t partition, uint64_t from);
void journal_forget_staged(struct journal *j, uint64_t partition);

/* The first staged batch with this index or a higher one. */
enum staged_state journal_staged_from(const struct journal *j, uint64_t partition, uint64_t index,
                                      struct journal_location *out);
/* Like journal_locate. */
enum err journal_locate_staged(const struct journal *j, uint64_t partition, uint64_t index,
                               struct journal_location *out);
void journal_staged_checked(struct journal *j, const struct journal_location *at, bool readable);
bool journal_has_staged(const struct journal *j, uint64_t partition);
/* A staged batch is not written yet, or has become unreadable. */
bool journal_misses_staged(const struct journal *j, uint64_t partition);
/* The disk space of the partition's checkpoint, live batches and entries. Visits each of them. */
uint64_t journal_log_space(struct journal *j, uint64_t partition);

#endif
