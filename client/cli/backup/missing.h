// SPDX-License-Identifier: Apache-2.0
/*
 * Which lines of a backup a mailbox lacks, and how to store each of them once.
 *
 * A partition remembers how many lines it has got under the backup's id, so a repeat usually goes on after
 * those. That count says too little once lines were skipped or messages were dropped. Then the lines are
 * compared with the messages that the partition holds, and the missing ones are stored under a second id.
 * So they are if the partition has got lines of another backup, which may have had the same messages, or
 * if it is the backup's own and still holds some lines.
 */
#ifndef MAILROOM_CLI_BACKUP_MISSING_H
#define MAILROOM_CLI_BACKUP_MISSING_H

#include "client/cli/backup/saved.h"

struct missing {
    struct saved *saved;
    const mr_mailbox_info *live; /* NULL: a dry run has not created the mailbox */
    bool chosen;                 /* also add to partitions that have survived */
    bool again;                  /* also add what consumers may have settled, for each subscription */
    const json_t *planned;       /* names of the subscriptions that a dry run has not created; may be NULL */

    /* from missing_find */
    uint64_t count;
    uint64_t known;    /* lines that an earlier attempt has stored */
    uint64_t doubtful; /* lines that were either consumed or lost since then */
    bool survived;     /* some partitions are left alone */
    struct missing_partition *partitions;
    mr_restore *in_order, *compared, *of_all;
};

/* True: the backup was made from this mailbox, in this cluster. */
bool missing_is_original(const struct saved *s, const mr_mailbox_info *live);

/* Changes nothing. Call missing_close in any case. */
void missing_find(struct missing *m, const uint8_t backup[MR_BACKUP_ID_BYTES], mr_error *error);
void missing_read(struct missing *m, saved_visit visit, void *ctx, mr_error *error);
/* For a line from missing_read. False: missing_close has the error. */
bool missing_store(struct missing *m, const struct record *line);
/* Sends the last lines without waiting for their receipts. False: there is no reason to delay missing_close.
 */
bool missing_send(struct missing *m);
/* Waits until all is stored. An earlier error stays. */
void missing_close(struct missing *m, mr_error *error);

#endif
