// SPDX-License-Identifier: Apache-2.0
/*
 * The choice between the two sites of a cluster, and what a promotion means for a client.
 *
 * A client wants a node that serves, or one of mr_client_options.site. It declines the WELCOME of any other
 * node, unless it has no better choice. A session with a node that does not serve is a visit: requests get
 * the gateway's answer, and everything else fails at once.
 */
#ifndef MAILROOM_CLIENT_SITES_H
#define MAILROOM_CLIENT_SITES_H

#include "base/err.h"
#include "base/units.h"
#include "client/include/mailroom.h"
#include "wire/frames.h"

struct sites {
    char wanted[MR_NAME_BYTES_MAX + 1]; /* "": the site that serves */
    bool any;                           /* MR_CLIENT_ANY_SITE */
    bool found;                         /* some session was with a wanted node */
    bool makeshift;                     /* the latest session is not */
    uint32_t generation;                /* the highest of client_sessions.cluster_id */
    char refusal[ERR_DETAIL_BYTES];     /* why the latest session is a visit; "": it is none */
    /* since the latest session: */
    size_t declined;
    size_t declined_in_round;
    unsigned round; /* connector.rounds for that count */
    char declined_for[ERR_DETAIL_BYTES];
};

bool sites_want(const struct sites *s, const Mr__WelcomeSite *site);
/* The reason why the client does not use this gateway; NULL: it does. */
const char *sites_decline(mr_client *c, const Mr__Welcome *m);
/* The session is open, and everything without a reply is marked to be resent. Sets
 * client_sessions.cluster_id. */
void sites_enter(mr_client *c, const Mr__Welcome *m);
/* True during a visit: the client may send only requests. Fails the publishes and consumers. */
bool sites_refuse(mr_client *c);

#endif
