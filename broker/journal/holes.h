// SPDX-License-Identifier: Apache-2.0
/*
 * A hole is an entry whose index and epoch are known, but whose body cannot be read: the bytes are wrong or
 * missing, or the disk has refused the read. A hole is no damage to its log, and nothing is deleted for it.
 * It closes when the disk reads again, when another copy is written, or when the entry leaves the log.
 *
 * No record lists the holes, so they are found again after a restart. journal_locate returns ERR_DAMAGED for
 * a hole. The size and type of a hole that was found at the start may be wrong. In a damaged log, its epoch
 * may be lost too, and is then 0.
 */
#ifndef MAILROOM_JOURNAL_HOLES_H
#define MAILROOM_JOURNAL_HOLES_H

#include "journal/journal.h"

/* A read has failed. Needs partition, index, segment and offset. False: the hole is known, or the log does
 * not use this record. */
bool journal_note_hole(struct journal *j, const struct journal_location *at);
/* Names each partition once after it has got new holes. False: there is no further one. */
bool journal_next_with_holes(struct journal *j, uint64_t *partition);

bool journal_is_hole(const struct journal *j, uint64_t partition, uint64_t index);
/* The first hole with this index or a higher one; 0: none. Cheap for a partition without holes. */
uint64_t journal_hole_from(struct journal *j, uint64_t partition, uint64_t index);
/* The same for any live batch or entry. */
uint64_t journal_entry_from(struct journal *j, uint64_t partition, uint64_t index);

/* Like journal_locate, to read a hole's own record again. ERR_NOT_FOUND: the entry is no hole. */
enum err journal_locate_hole(const struct journal *j, uint64_t partition, uint64_t index,
                             struct journal_location *out);
/* That read has succeeded. False: that closes no hole. */
bool journal_hole_was_read(struct journal *j, const struct journal_location *at);
/* Writes another copy of an entry. Needs partition, index, epoch and type. False: the log lacks that entry.
 */
bool journal_write_again(struct journal *j, const struct journal_location *entry, struct body *body);

#endif
