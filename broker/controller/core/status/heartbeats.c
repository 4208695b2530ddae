// SPDX-License-Identifier: Apache-2.0
/* Writes and sends this node's heartbeats. */
#include "base/counters.h"
#include "controller/core/status/layer.h"

Mr__Heartbeat *heartbeat_new(struct controller *c) {
    Mr__Heartbeat *m = PART(c, heartbeat, .node = (char *)c->config->node, .sequence = ++c->heartbeats,
                            .sent_at = controller_now(c), .applied = exchanges_visible_index(c),
                            .leases_index = leases_index(c), .lease_us = config_times(c->config).routes_lease,
                            .client_address = (char *)c->config->advertise_client.text,
                            .admin_address = (char *)c->config->advertise_admin.text,
                            .term = election_leading(c->election) ? replica_epoch(c->replica) : 0,
                            .certificate_s = counters_get(COUNTER_certificate_expires_seconds));
    m->behind = !c->readiness.counts;
    m->standby = safe_point_progress(c);
    m->no_lease_after = c->no_lease_after;
    leases_add_return(c, m);
    m->initial = (uint32_t)c->config->initial_count;
    pings_vouch(c, m);
    reach_add_missed(c, m);
    node_runs_add(c, m);
    sickness_add(c, m);
    whereabouts_add_hints(c, m);
    fence_add(c, m);
    promotion_add(c, m);
    c->calls->processes(c->host, m);
    return m;
}

void heartbeat_send(struct controller *c) {
    Mr__Heartbeat *m = heartbeat_new(c);
    c->applied_sent = m->applied;
    c->beat_wanted = false;
    c->beat_due = m->sent_at + heartbeat_pause(c);
    bool to_both_sites = m->sent_at >= c->sites.beat_due;
    if (to_both_sites)
        c->sites.beat_due = m->sent_at + MIN(2 * config_times(c->config).heartbeat_max, SITES_BEAT_US);
    PEERS_EACH(c, p) {
        if (!p->link || (!to_both_sites && sites_apart(c, metadata_node_of(c->metadata, p->member, NULL))))
            continue;
        sickness_address(p, m);
        frame_send_heartbeat(p->link->link, m, NULL, 0);
    }
    controller_sent(c);
}

void heartbeat_applied(struct controller *c) {
    const struct peer *leader = controllers_member(c, election_leader(c->election));
    c->applied_sent = exchanges_visible_index(c);
    if (leader && leader->link &&
        (!sites_stands_by(c, c->config->node) || controller_now(c) < c->lease_until))
        frame_send_heartbeat(leader->link->link, heartbeat_new(c), NULL, 0);
    controller_sent(c);
}
