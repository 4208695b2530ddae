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
 *
 * A node that stops returns its lease if its shards have ended, and each gateway has said that no client has
 * a lease. The node may start again and get a new lease from a controller that leads later. So a return
 * counts only in one epoch, and only until the leader of that epoch meets another process of the node.
 */
#include <string.h>

#include "base/minmax.h"
#include "controller/core/host/pending_request.h"
#include "controller/core/status/layer.h"
#include "testing/mutation.h"

enum {
    LEASE_RENEWALS = 5, /* in the length of one lease */
    LEASE_MARGIN = 16   /* its holder gives up this part of it, for clocks of different speed */
};

static unsigned all_gateways(const struct controller *c) {
    return (1u << (c->config->gateways ? c->config->gateways : 1)) - 1;
}

static unsigned linked_gateways(const struct controller *c) {
    unsigned gateways = 0;
    LINKS_EACH(c, l) {
        gateways |= l->kind == LINK_GATEWAY ? 1u << l->index : 0;
    }
    return gateways;
}

/* ---- the return of the lease ---- */

void leases_gateway_gone(const struct controller_link *l) {
    struct controller *c = l->controller;
    if (l->returned_lease)
        c->returned_gateways |= 1u << l->index;
    else
        c->orphaned_until = c->lease_until;
}

static bool shards_have_ended(const struct controller *c) {
    unsigned ended = 0;
    SHARDS_EACH(c, s) {
        ended += s->has_ended;
    }
    return ended == c->config->shards;
}

bool leases_await_gateway(const struct controller *c) {
    return shards_have_ended(c) && linked_gateways(c);
}

static bool has_holders(const struct controller *c) {
    if (MUTATED(lease_returned_while_held))
        return false;
    if (!shards_have_ended(c) || linked_gateways(c) || controller_now(c) < c->orphaned_until)
        return true;
    return (all_gateways(c) & ~c->returned_gateways) != 0;
}

/* The return is repeated for a controller that is elected meanwhile. */
static void return_lease(struct controller *c) {
    if (!c->lease_returned && has_holders(c))
        return;
    const struct peer *leader = controllers_member(c, election_leader(c->election));
    uint64_t epoch = leader && leader->heartbeat ? leader->heartbeat->term : 0;
    c->beat_wanted |= !c->lease_returned || epoch > c->return_epoch;
    c->return_epoch = MAX(c->return_epoch, epoch);
    c->lease_returned = true;
    c->lease_until = 0;
}

void leases_add_return(struct controller *c, Mr__Heartbeat *m) {
    if (c->lease_returned)
        m->lease_return = PART(c, lease_return, .instance = c->instance, .starts = c->logs.starts,
                               .epoch = c->return_epoch);
}

static bool has_returned_lease(const struct controller *c, const struct peer *p) {
    const Mr__LeaseReturn *m = p->heartbeat->lease_return;
    if (!m || !c->leads || m->epoch != replica_epoch(c->replica))
        return false;
    return m->instance == p->instance && m->starts >= p->starts;
}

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

usec_t leases_turn(struct controller *c) {
    usec_t now = controller_now(c), length = config_times(c->config).routes_lease;
    if (c->stopping)
        return_lease(c);
    if (now < c->lease_renew_at || metadata_level(c->metadata) < LEVEL_OLDEST || c->stopping)
        return 0;
    if (!is_wanted(c)) {
        give_up_lease(c, now);
        return 0;
    }
    c->lease_renew_at = now + length / LEASE_RENEWALS;
    if (controller_rests(c)) /* the beat after that time may be far */
        c->lease_renew_at -= c->lease_renew_at % controller_beat_interval(c);
    return length;
}

void leases_renewed(struct controller *c, usec_t asked_at) {
    usec_t length = config_times(c->config).routes_lease, until = asked_at + length - length / LEASE_MARGIN;
    if (until <= c->lease_until || !c->caught_up || c->lease_returned || !is_wanted(c))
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
    SHARDS_EACH(c, s) {
        if (s->own && !s->link.link)
            return false;
    }
    return (all_gateways(c) & ~linked_gateways(c)) == 0;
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
static bool may_have_older(struct controller *c, const struct metadata_node *n,
                           const struct pending_request *r) {
    const struct peer *p = controllers_named(c, n->info.name);
    const Mr__Heartbeat *heard = p ? p->heartbeat : NULL;
    if (strcmp(n->info.name, c->config->node) == 0 || (heard && heard->leases_index >= r->leases_index))
        return false;
    if (heard && has_returned_lease(c, p))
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

bool leases_follow(struct controller *c, const struct pending_request *r) {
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
