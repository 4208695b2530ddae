// SPDX-License-Identifier: Apache-2.0
/* The role of the answering node's site, from a cluster's status. */
#ifndef MAILROOM_CLIENT_SITE_STATUS_H
#define MAILROOM_CLIENT_SITE_STATUS_H

#include "client/include/mailroom.h"
#include "model/status/states.h"

static inline bool site_serves(const mr_cluster_info *c) {
    const mr_site_info *s = c->sites;
    return !s || state_is(s->state, STATE_SWITCHING) ||
           (!state_is(s->state, STATE_SUPERSEDED) && strcmp(s->own, s->active) == 0);
}

/* A list over all nodes leaves out those of the other site, which may be slow or gone. */
static inline bool site_lists_node(const mr_cluster_info *c, const mr_node_info *n) {
    const mr_site_info *s = c->sites;
    return !state_is(n->state, STATE_LEFT) &&
           (!s || state_is(s->state, STATE_SWITCHING) || strcmp(n->site, s->own) == 0);
}

#endif
