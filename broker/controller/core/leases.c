// SPDX-License-Identifier: Apache-2.0
/*
 * The lease on this node's table of exchanges. Its gateway, their clients and its shards route messages only
 * while it lasts.
 *
 * A node renews its lease by catching up: if it asked at time t, its table has every change that was
 * committed before t, and it may use that table until t plus the length of the lease. The leading controller
 * confirms a change only when each node uses it or cannot have an older lease any more. So no message that is
 * published after the confirmation is routed by an older table.
 *
 * A lease is longer than an election, so publishers do not notice a change of the controller. A node that
 * fails delays the confirmation of changes until its lease has ended.
 *
 * A node that stands by has no lease, so no change waits for it. After a switch, it keeps its lease until its
 * last client has left, and then says in its heartbeats that it will take none again.
 */
#include <string.h>

#include "base/minmax.h"
#include "controller/core/core.h"
#include "testing/mutation.h"

enum {
    LEASE_RENEWALS = 5, /* in the length of one lease */
    LEASE_MARGIN = 16   /* its holder gives up this part of it, for clocks of different speed */
};

/* ---- the own lease ---- */

static bool is_wanted(struct controller *c) {
    if (!sites_stands_by(c, c->config->node))
        return true;
    bool has_clients = false;
    LINKS_EACH(c, l) {
        has_clients |= controller_now(c) < l->serves_until;
    }
    return has_clients && c->no_lease_after < metadata_sites(c->metadata)->operation;
}

/* The gateways first get time to say that they have clients. */
static void give_up_lease(struct controller *c, usec_t now) {
    bool never_had_one = c->logs.starts <= 1 && !c->lease_until;
    if (never_had_one || (now >= c->lease_until && now >= c->inherited_until &&
                          now >= c->sites.switched_at + CONTROLLER_CONFIRM_US))
        c->no_lease_after = metadata_sites(c->metadata)->operation;
}

void leases_turn(struct controller *c) {
    usec_t now = controller_now(c), length = config_times(c->config).routes_lease;
    if (now < c->lease_renew_at || metadata_level(c->metadata) < LEVEL_SAFETY || c->stopping)
        return;
    if (!is_wanted(c)) {
        give_up_lease(c, now);
        return;
    }
    c->lease_renew_at = now + length / LEASE_RENEWALS;
    if (controller_rests(c)) /* the beat after that time may be far */
        c->lease_renew_at -= c->lease_renew_at % controller_beat_interval(c);
    requests_catch_up(c, &(struct request_terms){.from = FROM_SELF, .timeout = length, .renews = true});
}

void leases_renewed(struct controller *c, usec_t asked_at) {
    usec_t length = config_times(c->config).routes_lease, until = asked_at + length - length / LEASE_MARGIN;
    if (until <= c->lease_until || !c->caught_up || !is_wanted(c))
        return;
    c->lease_until = until;
    LINKS_EACH(c, l) {
        if (l->kind == LINK_GATEWAY)
            status_map_exchanges(l, 0);
    }
    SHARDS_EACH(c, s) {
        if (s->own && s->link.link)
            SEND(s->link.link, records, .lease_until = until);
    }
    controller_sent(c);
}

/* An earlier controller process may have given leases to processes that have not connected to this one. */
static bool all_connected(struct controller *c) {
    unsigned gateways = 0, all = (1u << (c->config->gateways ? c->config->gateways : 1)) - 1;
    LINKS_EACH(c, l) {
        gateways |= l->kind == LINK_GATEWAY ? 1u << l->index : 0;
    }
    SHARDS_EACH(c, s) {
        if (s->own && !s->link.link)
            return false;
    }
    return (gateways & all) == all;
}

static bool shard_unreached(struct controller *c) {
    SHARDS_EACH(c, s) {
        if (controller_now(c) < s->link.unreached_until)
            return true;
    }
    return false;
}

uint64_t leases_index(struct controller *c) {
    usec_t now = controller_now(c);
    if ((now >= c->inherited_until || all_connected(c)) && now >= c->orphaned_until && !shard_unreached(c))
        c->leases_index = exchanges_visible_index(c);
    return c->leases_index;
}

/* ---- the leases of all nodes, at the leading controller ---- */

/* A node that has left gets no further lease (on_propose). */
static bool may_have_older(struct controller *c, const struct metadata_node *n, const struct request *r) {
    const struct peer *p = controllers_named(c, n->info.name);
    const Mr__Heartbeat *heard = p ? p->heartbeat : NULL;
    if (strcmp(n->info.name, c->config->node) == 0 || (heard && heard->leases_index >= r->leases_index))
        return false;
    if (sites_apart(c, n) && (p ? p->no_lease_after : 0) >= metadata_sites(c->metadata)->operation)
        return false;
    usec_t length = config_times(c->config).routes_lease;
    if (heard && heard->lease_us > length)
        length = heard->lease_us;
    usec_t renewed = p && p->caught_up_at > c->led_since ? p->caught_up_at : c->led_since;
    if (n->state == NODE_LEFT)
        renewed = node_events_left_at(c, n);
    return controller_now(c) - MIN(renewed, r->applied_at) < length;
}

bool leases_follow(struct controller *c, const struct request *r) {
    if (MUTATED(route_leases_not_waited))
        return true;
    if (leases_index(c) < r->leases_index &&
        controller_now(c) - r->applied_at < config_times(c->config).routes_lease)
        return false;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        if (may_have_older(c, metadata_node_at(c->metadata, i), r))
            return false;
    }
    return true;
}
