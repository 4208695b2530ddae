// SPDX-License-Identifier: Apache-2.0
/* Tells beforehand whether a limit or a time to live would drop messages during a restore. */
#ifndef MAILROOM_CLI_BACKUP_ROOM_H
#define MAILROOM_CLI_BACKUP_ROOM_H

#include "client/cli/backup/folder.h"
#include "client/cli/backup/missing.h"
#include "client/definitions/definitions.h"

struct room { /* set the first four */
    mr_client *client;
    struct price *price; /* of the restored definitions */
    json_t *untargeted;  /* see scope_check_policies; NULL: all policies and routes are restored */
    json_t *planned;     /* by mailbox, see struct missing; may be NULL */
    struct tally *tallies, *touched; /* by name; those that the latest check has added to */
    struct exchanges exchanges;
    bool has_exchanges;
    char obstacle[2 * MR_ERROR_TEXT_BYTES];
    const char *remedy; /* NULL: a change of the mailbox's settings */
};

/* An estimate before the file is read: its size stands for the bytes of its messages. */
bool room_may_lack(const struct folder *f, const struct saved *s, const mr_mailbox_info *live,
                   const struct mailbox_settings *limits);
/* Keeps room for the dead letters of a mailbox that an earlier attempt has filled. */
void room_reserve(struct room *r, const struct missing *m, int64_t rest_ms, mr_error *error);
/* rest_ms: how long the restore may still take. False: see r->obstacle, or the error. */
bool room_suffices(struct room *r, struct missing *m, int64_t rest_ms, mr_error *error);
/* Call it after each room_suffices. taken: the messages are stored, so later mailboxes find less room. */
void room_settle(struct room *r, bool taken);
void room_free(struct room *r);

/* Of a message with this time to live of its own; 0: none. */
int64_t room_ttl_ms(const struct mailbox_settings *s, int64_t own_ms);

#endif
