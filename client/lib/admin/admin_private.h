// SPDX-License-Identifier: Apache-2.0
/* Requests: session/calls.c sends them, requests.c builds them, show.c reads the responses. */
#ifndef MAILROOM_CLIENT_ADMIN_PRIVATE_H
#define MAILROOM_CLIENT_ADMIN_PRIVATE_H

#include <stdio.h>
#include <string.h>

#include "client/lib/admin/admin.h"
#include "client/lib/session/session.h"
#include "model/mistakes.h"

static inline int64_t left_ms(usec_t deadline) {
    usec_t left = deadline - clock_now();
    return left > 0 ? left / USEC_MS : 0;
}

/* Convert the response to a request of this case into its public struct. *out, a pointer to that struct, is
 * for mr_info_free. Takes ownership of the response. MR_EPROTOCOL: it is of another kind. */
int info_read(Mr__Request__WhatCase what_case, Mr__Response *response, void *out, mr_error *error);

/* declared.c: converts a reply about a mailbox, which `info` must own. `declaration` is as in
 * settings/declaration.h. Never returns NULL. */
const mr_declared *declared_read(struct info *info, const Mr__Settings *settings,
                                 ProtobufCBinaryData declaration, const mr_settings **in_force);
const mr_settings *info_settings(struct info *info, const struct mailbox_settings *settings);
/* Returns the table as JSON, or "" if it is malformed. */
const char *info_json(struct info *info, struct arguments table);

/* temporary.c: mr_temporary_open that keeps the arguments. `settings` may be NULL. */
int temporary_open(mr_client *client, const char *name, const struct settings_request *settings,
                   const char *arguments, int64_t timeout_ms, mr_temporary **temporary, mr_error *error);

/* Visits all messages of the hold that `what` names. */
int peek_held(mr_client *c, Mr__MailboxPeek what, const Mr__HoldState *held, mr_visit visit, void *ctx,
              struct gaps *gaps, int64_t timeout_ms, mr_error *error);
/* snapshot.c: an error unless both are the same hold. `now` may be NULL. */
int held_check(const Mr__HoldState *begun, const Mr__HoldState *now, mr_error *error);
void peeked_attributes(struct info *info, const Mr__PeekedMessage *in, mr_peeked *out);

/* guards.c: returns MR_EINVALID for a refusal, and gives a warning. `kind` and `name` are as in warning_give. */
int guard_apply(mr_client *c, const char *kind, const char *name, struct mistake m, mr_error *error);
/* Warns of the messages that the deletion has removed or stranded. */
void guard_subscription_deleted(mr_client *c, const mr_mailbox_info *before, const char *name);
/* requests.c: an update with all its guards. */
int mailbox_update_guarded(mr_client *c, const char *mailbox, const struct settings_request *update,
                           int64_t timeout_ms, mr_error *error);

/* ensure.c: with NULL for `request`, a new mailbox gets the defaults, and any kind of mailbox will do. */
int mailbox_ensure(mr_client *c, const char *mailbox, const struct settings_request *request,
                   int64_t timeout_ms, mr_error *error);

#endif
