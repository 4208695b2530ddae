// SPDX-License-Identifier: Apache-2.0
/*
 * A record is a whole message as a JSON object, from which it can be published again byte for byte.
 * docs/backup.md has the fields.
 */
#ifndef MAILROOM_JSON_RECORD_H
#define MAILROOM_JSON_RECORD_H

#include <stdbool.h>

#include "client/json/json.h"

enum { RECORD_DEATHS_MAX = 64, RECORD_SETTLED_MAX = 256 };

/* The result points into the message. */
mr_publication record_publication(const mr_peeked *message);
/* checks_place: for a backup; adds the replays, and a checksum of the partition, offset and time. */
json_t *record_write(const mr_peeked *message, bool checks_place);

struct record {
    mr_publication message; /* points into the JSON object and into this struct */
    bool changed;           /* it has a checksum that does not match */
    const char *unknown;    /* the first field that no record has; NULL: none */
    char error[160];
    uint32_t partition;
    bool has_offset; /* it had left the schedule */
    bool misplaced;  /* the checksum of its partition, offset and time does not match */
    uint64_t offset;
    int64_t time_us;
    int64_t mailbox_ttl_ms; /* of the mailbox that it was exported from; 0: none */
    bool passes_on;         /* that mailbox makes a dead letter of an expired message */
    size_t settled_count, replays_count;
    const char
        *settled[RECORD_SETTLED_MAX]; /* the settled names, then the labelled ones, as for mr_restore_add */
    mr_header headers[MR_HEADERS_MAX];
    mr_dead deaths[RECORD_DEATHS_MAX];
    json_t *decoded; /* owns what was base64 */
};

/* Also reads what json_message writes. False: see out->error. Call record_free in both cases. */
bool record_read(json_t *object, struct record *out);
void record_free(struct record *r);

#endif
