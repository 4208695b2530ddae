// SPDX-License-Identifier: Apache-2.0
/*
 * The folder of a backup (docs/backup.md). Its index, backup.json, names a folder inside it, which
 * has all other files. A new backup is written into another such folder, and counts from the moment when the
 * index is replaced.
 */
#ifndef MAILROOM_CLI_BACKUP_FOLDER_H
#define MAILROOM_CLI_BACKUP_FOLDER_H

#include <limits.h>
#include <stdio.h>

#include "client/cli/cli.h"

#define FOLDER_INDEX       "backup.json"
#define FOLDER_DEFINITIONS "definitions.yaml"

enum { FOLDER_FORMAT = 1, FOLDER_NAME_BYTES = NAME_BYTES_MAX + 32 };

struct folder { /* set `path`; the rest starts as 0 */
    const char *path;
    int lock; /* a descriptor; 0: none */
    uint8_t id[MR_BACKUP_ID_BYTES];
    uint64_t cluster;     /* set it for folder_create; 0: not known */
    uint32_t generation;  /* the same; of its sites */
    char aside[PATH_MAX]; /* where folder_commit has put the previous backup; "": nowhere */
    bool unfinished;      /* folder_close removes its files */
    mr_error error;       /* the first */
};

/* The functions return false or NULL after an error. */

/* Starts a new backup, unless the folder has one of another cluster. */
bool folder_create(struct folder *f);
/* Adds the format and the id to the index, makes the new backup durable, and removes the previous one. That
 * moves aside instead if its cluster is not known, if it is from before a promotion, if it has a mailbox
 * that the new one has left out, or if only the new one may lack moved jobs. */
bool folder_commit(struct folder *f, json_t *index);
/* Opens a backup for reading, and returns its index. */
json_t *folder_read(struct folder *f);
bool folder_check_index(struct folder *f, json_t *index);
/* Describes the unreadable messages of a mailbox whose other messages are saved; NULL: there were none. */
const json_t *folder_gaps(const json_t *index, const char *mailbox);
void folder_close(struct folder *f);

const char *folder_path(const struct folder *f, const char *name, char out[PATH_MAX]);
const char *folder_messages_name(uint64_t mailbox_id, const char *mailbox, char out[FOLDER_NAME_BYTES]);
/* Creates a private file, or appends to it. */
FILE *folder_append(struct folder *f, const char *name);
/* Closes such a file. error: the errno of a write, or 0. */
bool folder_finish(struct folder *f, const char *name, FILE *file, int error);
bool folder_checksum(struct folder *f, const char *name, uint32_t *crc);
bool folder_fail(struct folder *f, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));

#endif
