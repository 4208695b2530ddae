// SPDX-License-Identifier: Apache-2.0
/*
 * The rules of a gateway whose site is not the active one.
 *
 * Such a gateway welcomes clients only for a visit, in which they may send some requests and nothing else.
 * Libraries that know no visits are refused, and try their next address.
 *
 *   the site becomes   sessions that were served                       visits
 *   the standby        get GOAWAY, and are served until they leave     get GOAWAY when they have
 *   superseded         end at once                                     their replies
 *   active             stay
 */
#ifndef MAILROOM_GATEWAY_SITE_H
#define MAILROOM_GATEWAY_SITE_H

#include "base/err.h"
#include "base/units.h"
#include "config/config.h"
#include "wire/frames.h"

struct gateway;
struct session;

struct site {
    Mr__SiteRole role;
    uint32_t generation;
    bool switching;
    char name[CONFIG_NAME_BYTES_MAX + 1]; /* "": the cluster has no sites */
    char refusal[ERR_DETAIL_BYTES];       /* "": it serves */
    usec_t lingers_until;                 /* not 0: sessions from before a switch are still served */
    bool changed;                         /* some visits may be from before the latest change of the role */
};

/* m may be NULL. */
void site_follow_map(struct gateway *g, const Mr__MapSite *m);
void site_tick(struct gateway *g);
/* Fills in the addresses, for which m has room, and the site. */
void site_welcome(const struct session *s, Mr__Welcome *m, Mr__WelcomeSite *room);
/* True: the session may not make this request, and has got the reply. */
bool site_refuses(const struct session *s, const Mr__Request *m);
/* False: the gateway keeps no connections to the shards of this node, so neither site waits for the other. */
bool site_uses_node(const struct gateway *g, const char *node);

#endif
