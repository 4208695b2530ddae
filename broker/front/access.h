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
#include "model/rights.h"

/* The identity of a login. A name is not enough: a node's administrator may have the name of a user. */
struct access {
    uint64_t rights; /* a digest; logins with equal names and digests get equal answers */
    bool of_node;    /* an administrator of the node, not a user of the cluster */
    bool imported;
    bool stored; /* the rights may be outdated, and count only for /metrics */
};

struct access access_of(mr_client *client);
/* route_name_tag for the login of this client, which has the name `user`. */
void access_tag_name(mr_client *client, const char *user, char *name, size_t size);
/* An action on the cluster, or on the virtual host with this prefix. */
bool access_allows(mr_client *client, enum user_action action, const char *prefix);
bool access_sees(mr_client *client, const char *mailbox);
enum user_answer access_on(mr_client *client, enum user_action action, struct user_object object);
/* See user_may_somewhere. */
bool access_somewhere(mr_client *client, enum user_action action, const char *prefix);
/* See OBJECT_DECLARED. The default exchange is "amq.default". */
enum user_answer access_on_name(mr_client *client, enum user_action action, const char *prefix,
                                const char *declared_name);

#endif
