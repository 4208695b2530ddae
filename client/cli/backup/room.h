// SPDX-License-Identifier: Apache-2.0
/* Tells beforehand whether a limit or a time to live would drop messages during a restore. */
#ifndef MAILROOM_CLI_BACKUP_ROOM_H
#define MAILROOM_CLI_BACKUP_ROOM_H

#include "client/cli/backup/missing.h"
#include "client/definitions/definitions.h"

struct room { /* set the first two */
    mr_client *client;
    struct price *price; /* of the restored definitions */
    struct exchanges exchanges;
    bool has_exchanges;
    char obstacle[2 * MR_ERROR_TEXT_BYTES];
};

/* rest_ms: how long the restore may still take. False: see r->obstacle, or the error. */
bool room_suffices(struct room *r, struct missing *m, int64_t rest_ms, mr_error *error);
void room_free(struct room *r);

/* Of a message with this time to live of its own; 0: none. */
int64_t room_ttl_ms(const struct mailbox_settings *s, int64_t own_ms);

#endif
