// SPDX-License-Identifier: Apache-2.0
/* Tells beforehand whether a restore or an import would lose messages: its own, or live ones that they push
 * out. */
#ifndef MAILROOM_CLI_BACKUP_RESTORE_GUARD_H
#define MAILROOM_CLI_BACKUP_RESTORE_GUARD_H

#include "client/cli/backup/folder.h"
#include "client/cli/backup/missing.h"
#include "client/definitions/definitions.h"
#include "client/lib/tools/tools.h"

/* The lines that one mailbox is to get. */
struct incoming {
    const char *mailbox;
    const mr_mailbox_info *live; /* NULL: a dry run has not created the mailbox */
    int64_t ttl_ms;              /* these two as in struct saved */
    size_t settled_most;
    /* Called at most once, and only if the mailbox may lose messages. */
    void (*read)(void *source, saved_visit visit, void *ctx, mr_error *error);
    void *source;
};

struct restore_guard { /* the caller sets the first six fields */
    bool
        imports; /* the lines may never have fitted the mailbox, and the user may lack the right to read it */
    struct cluster_view view;
    struct price *price;           /* of the restored definitions */
    json_t *untargeted;            /* see scope_check_policies; NULL: all policies and routes are restored */
    json_t *planned;               /* by mailbox, see struct missing; may be NULL */
    json_t *subscriptions;         /* by mailbox: those that the backup names, as keys; for a dry run */
    struct mailbox_usage *usages;  /* a list of all mailboxes that were met */
    struct mailbox_usage *touched; /* a list of those that the latest check has added to */

    /* The results of the latest check. */
    char obstacle[2 * MR_ERROR_TEXT_BYTES];
    const char *remedy;                    /* NULL: a change of the mailbox's settings */
    char warning[2 * MR_ERROR_TEXT_BYTES]; /* "": none */
};

/* Estimates before the file is read whether these limits would drop messages. */
bool restore_guard_may_drop(const struct folder *f, const struct saved *s, const mr_mailbox_info *live,
                            const struct mailbox_settings *limits);
/* Reserves capacity for the dead letters of a mailbox that an earlier attempt has filled. */
void restore_guard_reserve(struct restore_guard *g, const struct missing *m, int64_t rest_ms,
                           mr_error *error);
/* Returns false if there is an obstacle or an error. The restore may still take rest_ms. */
bool restore_guard_check(struct restore_guard *g, const struct incoming *in, int64_t rest_ms,
                         mr_error *error);
/* Ends each check. If the messages are stored, later mailboxes find less capacity. */
void restore_guard_settle(struct restore_guard *g, bool is_stored);
void restore_guard_free(struct restore_guard *g);

/* Returns the shorter of the mailbox's and the message's time to live, or 0 if neither has one. */
int64_t restore_ttl_ms(const struct mailbox_settings *s, int64_t own_ms);

#endif
