// SPDX-License-Identifier: Apache-2.0
/*
 * A copy of the statistics of all mailboxes. Each use first fetches the mailboxes that have changed, so the
 * numbers are as current as those of a full request. The copy has no verdicts, because time changes these.
 */
#ifndef MAILROOM_ADMIN_MANAGEMENT_MIRROR_H
#define MAILROOM_ADMIN_MANAGEMENT_MIRROR_H

#include "client/lib/proxy/proxy.h"

/* A session can watch changes for only one caller, so the first use opens a client with these options. They
 * and the result last as long as the process. */
struct mirror *mirror_new(const mr_client_options *options, bool stays_home);
/* As internal_status, for a client that may see all mailboxes. While another thread has the copy, or if
 * memory is short, `client` fetches them all. */
int mirror_get(struct mirror *m, mr_client *client, int64_t timeout_ms, const struct status_list **stats,
               mr_error *error);
/* Also takes NULL, and a result of internal_status. */
void mirror_release(struct mirror *m, const struct status_list *stats);

#endif
