// SPDX-License-Identifier: Apache-2.0
/*
 * Files of messages, for exports and backups. Each line is one message (client/json/record.h). The lines of
 * an export are numbered and the last one is marked, so that a reader notices missing ones. A file may hold
 * several exports, one after the other.
 */
#ifndef MAILROOM_CLI_BACKUP_LINES_H
#define MAILROOM_CLI_BACKUP_LINES_H

#include <stdio.h>

#include "base/codec.h"
#include "client/cli/cli.h"
#include "client/cli/input.h"
#include "client/json/record.h"

enum progress_kind { PROGRESS_NONE, PROGRESS_TERMINAL, PROGRESS_LINES /* for a log: a line now and then */ };

struct progress {
    const char *verb;
    enum progress_kind kind;
    uint64_t messages, bytes;
    size_t mailbox, mailboxes; /* 0: the command has only one */
    int64_t printed_ms;
};

/* Prints to standard error if that is due. */
void progress_show(struct progress *p);
void progress_end(struct progress *p);

enum { COUNTED_BYTES = 48 };
/* "1 message", "2 mailboxes" */
const char *counted(int64_t count, const char *noun, char out[COUNTED_BYTES]);

enum { WRITER_BUFFER_BYTES = 65536 }; /* for setvbuf, whose default makes a write for every few lines */

struct writer { /* one export; set the first three */
    FILE *to;
    bool checks_place;
    struct progress *progress;
    uint64_t count;
    json_t *held; /* a line, until it is known whether it is the last one */
    int error;    /* errno */
    struct encoder line;

    /* for a backup, which checks places */
    uint32_t crc;                   /* of the file's bytes; set it if the file has some already */
    char flaw[MR_ERROR_TEXT_BYTES]; /* why a restore could not read the latest message; "": it could */
};

/* False: see w->error and w->flaw. */
bool writer_add(struct writer *w, const mr_peeked *message);
/* Writes the held line; if the export is complete, as its last one. */
void writer_end(struct writer *w, bool complete);

struct reader {         /* set the first four, or leave all 0 */
    bool offers_edited; /* the command has the option --edited */
    bool edited;        /* lines may have been changed or removed */
    bool allows_gaps;   /* lines may be missing or repeated */
    uint64_t skip;      /* lines to leave out */
    struct input input;
    struct record record; /* the latest */
    json_t *object;
    json_int_t previous; /* the number in the previous line; 0: it had none, or was the last of its export */
    bool any;            /* a line was read */
    bool after_gap;      /* lines are missing before the latest */
    bool ended;          /* false after an error: the next line can be read */
    mr_error error;      /* about input.line */
};

/* False: see input_error. Call reader_close in both cases. */
bool reader_open(struct reader *r, const char *file);
/* message_limit: from cli_message_limit. False: the end, or r->error. */
bool reader_next(struct reader *r, size_t message_limit);
void reader_close(struct reader *r);

#endif
