// SPDX-License-Identifier: Apache-2.0
/* The lists of the JSON API that may be long, filtered and cut as the request asks. NULL: see *error. */
#ifndef MAILROOM_ADMIN_LISTS_H
#define MAILROOM_ADMIN_LISTS_H

#include "admin/api/call.h"
#include "client/json/tally.h"

/* before: for the rates, as in tally_of. The result is a string with the text of the reply. */
json_t *lists_mailboxes(const struct call *c, const struct status_list *stats,
                        const struct tally_marks *before, double seconds, mr_error *error);
json_t *lists_vhosts(const struct call *c, mr_error *error);
/* The result is a string with the text of the reply. */
json_t *lists_connections(const struct call *c, mr_error *error);
json_t *lists_exchanges(const struct call *c, mr_error *error);

#endif
