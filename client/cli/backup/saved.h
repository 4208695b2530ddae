// SPDX-License-Identifier: Apache-2.0
/* One mailbox of a backup, as a restore reads it: first to check and count its lines, then to use them. */
#ifndef MAILROOM_CLI_BACKUP_SAVED_H
#define MAILROOM_CLI_BACKUP_SAVED_H

#include "client/cli/backup/lines.h"
#include "client/lib/core/details.h"

struct saved_partition {
    uint64_t lines;       /* that are sound */
    uint64_t early_lines; /* of these, before the file's first damage */
    uint64_t end;         /* the offset after its last message */
    int64_t last_time_us; /* when that message was stored */
};

struct saved {
    struct cli *cli;
    const char *name;
    char *path;
    uint64_t id, cluster, messages; /* as the index has them */
    bool is_stream;
    uint64_t next_offset; /* of a stream */
    uint32_t partitions_count;
    bool skips_damage;

    /* from saved_survey */
    struct saved_partition *partitions;
    uint64_t lines, scheduled_lines;
    int damage;          /* the code of the latest; 0: none */
    int64_t ttl_ms;      /* the shortest that a message has; 0: none */
    size_t settled_most; /* the most subscriptions that have settled one message */
    bool has_long_line;
    int64_t read_ms;
    struct encoder parsed; /* all lines (parsed.h); empty if they were not kept */
};

/* False: stop reading. */
typedef bool (*saved_visit)(void *ctx, const struct record *line);

/* Prints each damage. Keeps the lines in memory if none is long and they fit into *room bytes, and subtracts
 * their size. */
void saved_survey(struct saved *s, size_t *room, struct progress *progress);
/* Visits the lines that the survey has counted. False: not all of them. */
bool saved_read(struct saved *s, saved_visit visit, void *ctx);
void saved_free(struct saved *s);

#endif
