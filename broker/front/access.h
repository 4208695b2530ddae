// SPDX-License-Identifier: Apache-2.0
/*
 * The rights of a client's user, as its gateway last sent them. The gateway enforces the rights on
 * mailboxes and exchanges. These answers are for what only a front process sees: virtual hosts, user ids, its
 * own pages, and requests that change nothing. Any thread.
 */
#ifndef MAILROOM_FRONT_ACCESS_H
#define MAILROOM_FRONT_ACCESS_H

#include "client/include/mailroom.h"
#include "model/permissions.h"

/* Without logins, the first four are true. */
struct access {
    bool admin, observe;
    bool enters;     /* it has some right in the virtual host */
    bool management; /* it may use the management API */
    bool impersonate, imported, local;
    bool confined; /* see user_is_confined */
    bool stored;   /* all this may be outdated, and counts only for /metrics */
};

struct access access_of(mr_client *client, const char *prefix);
/* EXPRESSION_YES if more than permissions could allow this; otherwise the result of permission_match. The
 * default exchange is "amq.default". */
enum expression_result access_permits(mr_client *client, const char *prefix, unsigned permits,
                                      const char *declared_name);

#endif
