// SPDX-License-Identifier: Apache-2.0
/*
 * Checks of a user's permissions (model/users.h). Their expressions are matched against the names that AMQP
 * clients declare. A match that reaches a limit allows nothing.
 */
#ifndef MAILROOM_MODEL_PERMISSIONS_H
#define MAILROOM_MODEL_PERMISSIONS_H

#include "base/matcher.h"
#include "model/users.h"

#define PERMISSION_DEFAULT_EXCHANGE "amq.default"
#define PERMISSION_TEXT_LIMIT       "a permission reaches the match limit: " /* first, because texts are cut */
#define PERMISSION_TEXT_PENDING     "a slow expression of the user's permissions is still being matched"

/* The size of the longest name that is matched: MAILBOX/SUBSCRIPTION. */
enum { PERMISSION_NAME_BYTES = ROUTE_NAME_BYTES + 1 + NAME_BYTES_MAX };

/* For the virtual host of a mailbox, an exchange or a prefix; NULL: the user has none. */
const struct user_permission *permission_find(const struct user *u, const char *stored_name);
/* Whether one of these expressions (enum permission_kind) matches. declared NULL: the name is not known, so
 * only an expression for all names does. It does not block, so the result may be EXPRESSION_PENDING. */
enum expression_result permission_match(const struct user_permission *p, unsigned permits,
                                        const char *declared);
bool permission_is_for_all(const char *expression);
/* True: a rule with one of these rights can match a name in the virtual host with this prefix. */
bool permission_rules_reach(const struct user *u, unsigned rights, const char *prefix);

#endif
