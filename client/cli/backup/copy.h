// SPDX-License-Identifier: Apache-2.0
/* Copies the messages of a running cluster into the files of a backup. README.md has the design. */
#ifndef MAILROOM_CLI_BACKUP_COPY_H
#define MAILROOM_CLI_BACKUP_COPY_H

#include <signal.h>

#include <uthash.h>

#include "client/cli/backup/folder.h"
#include "client/cli/backup/lines.h"
#include "client/lib/admin/admin.h"

struct source { /* a mailbox */
    char *name;
    uint64_t id;
    uint64_t messages;    /* in its file */
    uint32_t crc;         /* of that file */
    uint64_t next_offset; /* of a stream */
    const mr_held *held;  /* NULL: not held, or read already */
    uint64_t listed;      /* its id at the moment T of README.md; 0: it did not exist */
    size_t partitions;    /* 0: not known */
    struct gaps gaps;
    UT_hash_handle hh;

    /* for nodes that know no holds */
    uint64_t *offsets;          /* how far each partition is read */
    uint64_t dead_before, dead; /* its count of dead letters after the two latest reads */
};

struct backup {
    struct cli *cli;
    bool skips_unreachable;
    const volatile sig_atomic_t *interrupted;
    struct folder folder; /* has the error */
    struct progress progress;
    json_t *left_out; /* the names of mailboxes, as keys */

    /* of the latest attempt */
    struct source *sources;
    json_t *definitions;
    const mr_mailbox_list *exported; /* has the settings that were in force with `definitions` */
    bool may_lack_moved;             /* jobs that moved meanwhile; a warning has said why */
};

bool backup_goes_on(struct backup *b);
/* Sets `sources`, `definitions` and `exported`, and writes the files of messages. */
void copy_cluster(struct backup *b);
bool source_is_stream(const struct backup *b, const struct source *s); /* needs `definitions` */
void source_discard(struct backup *b, struct source *s);               /* removes its file */
void sources_free(struct backup *b);

#endif
