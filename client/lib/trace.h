// SPDX-License-Identifier: Apache-2.0
/* Where a message goes, for the admin process. Like proxy.h, it is not part of the installed library. */
#ifndef MAILROOM_CLIENT_LIB_TRACE_H
#define MAILROOM_CLIENT_LIB_TRACE_H

#include "base/codec.h"
#include "client/include/mailroom.h"

/* Routes a message that was just published once more, and returns the number of its targets (see
 * route_targets). Adds the names that the gateway has not hidden to `targets`, each with its NUL. */
MR_API size_t proxy_trace(mr_client *client, const char *exchange, const char *key,
                          const mr_publication *message, struct encoder *targets);

#endif
