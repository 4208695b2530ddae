// SPDX-License-Identifier: Apache-2.0
/*
 * Restores a stream with its offsets and times. Under the backup's id, the stream remembers the offset that
 * the restore has reached. If its next offset is another one, it has had other messages. Scheduled messages
 * come last and under a second id, because they take offsets when they are due.
 */
#ifndef MAILROOM_CLI_BACKUP_STREAM_H
#define MAILROOM_CLI_BACKUP_STREAM_H

#include "client/cli/backup/saved.h"

#define STREAM_TAKEN_ADVICE                                                                                  \
    "stop its publishers and delete it first, or add the backup's file with 'mailroom mailbox import'"

uint64_t stream_next_offset(mr_client *client, const char *name, mr_error *error);

struct stream_restore { /* set the first five */
    struct saved *saved;
    const uint8_t *backup; /* its id */
    bool chosen;           /* as in struct missing */
    bool dry_run;
    struct progress *progress;

    uint64_t stored, known; /* messages: by this attempt; by an earlier one */
    bool survived;          /* it is the backup's own stream, and lacks nothing */
};

/* True: the stream exists, and has had messages that are not from this backup. Changes nothing. */
bool stream_is_taken(struct stream_restore *r, mr_error *error);
/* After saved_survey. MR_EEXISTS: the stream is taken. */
void stream_restore(struct stream_restore *r, int64_t retain_us, mr_error *error);

#endif
