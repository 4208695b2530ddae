// SPDX-License-Identifier: Apache-2.0
/* Requests: admin.c sends them, requests.c builds them, show.c reads the responses. */
#ifndef MAILROOM_CLIENT_ADMIN_H
#define MAILROOM_CLIENT_ADMIN_H

#include <stdio.h>
#include <string.h>

#include "client/lib/admin/admin.h"
#include "client/lib/client.h"
#include "client/lib/proxy/proxy.h"

/* Send a request and wait for its response. `what` is the message of that case. *response: free it with
 * mr__response__free_unpacked. Pass NULL if only the code matters. */
int call_run(mr_client *c, Mr__Request__WhatCase what_case, void *what, int64_t timeout_ms,
             Mr__Response **response, mr_error *error);

/* The same without waiting. `done` gets `ctx` in its waiter; if this fails, it is not called. */
int call_async(mr_client *c, Mr__Request__WhatCase what_case, void *what, usec_t deadline, call_done done,
               void *ctx, mr_error *error);
/* A request whose response has only a code. It waits if `later` is NULL; otherwise later->done gets the result. */
int call_change(mr_client *c, Mr__Request__WhatCase what_case, void *what, int64_t timeout_ms,
                struct callback *later, mr_error *error);

/* The same for the library itself: with the lock, without waiting, also while the client closes. */
void call_background(mr_client *c, Mr__Request__WhatCase what_case, void *what, call_done done);

/* A block of memory that mr_info_free frees: a public struct of `size` bytes, the response that its
 * strings point into (may be NULL), and zeroed pieces. */
struct info;
struct info *info_new(Mr__Response *response, size_t size);
void *info_public(struct info *info);
const Mr__Response *info_response(const void *public);

void *info_piece(struct info *info, size_t size);
static inline const char *info_text(struct info *info, const char *text) {
    size_t size = strlen(text) + 1;
    return memcpy(info_piece(info, size), text, size);
}
/* An array of pointers to `count` zeroed structs of `each` bytes. */
void *info_list(struct info *info, size_t count, size_t each);

/* Convert the response to a request of this case into its public struct. *out, a pointer to that struct, is
 * for mr_info_free. Takes ownership of the response. MR_EPROTOCOL: it is of another kind. */
int info_read(Mr__Request__WhatCase what_case, Mr__Response *response, void *out, mr_error *error);

/* declared.c: converts a reply about a mailbox, which `info` must own. `declaration` is as in
 * model/declaration.h. Never returns NULL. */
const mr_declared *declared_read(struct info *info, const Mr__Settings *settings,
                                 ProtobufCBinaryData declaration, const mr_settings **in_force);
const mr_settings *info_settings(struct info *info, const struct mailbox_settings *settings);
/* Returns the table as JSON, or "" if it is malformed. */
const char *info_json(struct info *info, struct arguments table);

/* temporary.c: mr_temporary_open that keeps the arguments. `settings` may be NULL. */
int temporary_open(mr_client *client, const char *name, const struct mailbox_settings *settings,
                   const char *arguments, int64_t timeout_ms, mr_temporary **temporary, mr_error *error);

/* peek.c: see proxy_peek. */
int peek_from(mr_client *c, const char *mailbox, const char *subscription, bool scheduled, struct proxy_place from,
              uint32_t count, uint32_t payload_bytes, struct gaps *gaps, int64_t timeout_ms,
              const mr_peeked_list **list, mr_error *error);
/* Visits all messages of the hold that `what` names. */
int peek_held(mr_client *c, Mr__MailboxPeek what, const Mr__HoldState *held, mr_visit visit, void *ctx,
              struct gaps *gaps, int64_t timeout_ms, mr_error *error);
/* snapshot.c: an error unless both are the same hold. `now` may be NULL. */
int held_check(const Mr__HoldState *begun, const Mr__HoldState *now, mr_error *error);
void peeked_attributes(struct info *info, const Mr__PeekedMessage *in, mr_peeked *out);

struct exchanges;
/* Replaces *table, which may be zeroed, unless it has the version of the cluster's exchanges. */
int exchanges_update(mr_client *c, int64_t timeout_ms, struct exchanges *table, mr_error *error);

/* ensure.c: with NULL for `settings`, a new mailbox gets the defaults, and any kind of mailbox will do. */
int mailbox_ensure(mr_client *c, const char *mailbox, const struct mailbox_settings *settings,
                   int64_t timeout_ms, mr_error *error);

#endif
