// SPDX-License-Identifier: Apache-2.0
/* The links and heartbeats of other controllers, which concern every layer. */
#include <stdlib.h>

#include "base/counters.h"
#include "base/xalloc.h"
#include "controller/core/core.h"
#include "peering/replication.h"

void controllers_up(struct controller_link *l, const Mr__Identity *who) {
    struct controller *c = l->controller;
    struct peer *p = controllers_add(c, who->node);
    bool replaces = p->link && p->member != who->member;
    l->kind = LINK_CONTROLLER;
    l->peer = p;
    marks_ask(l->link, &c->logs, who->member);
    p->link = l;
    c->claimed |= who->cluster_id && (!who->nodes || who->dials[0]);
    if (p->instance != who->instance) {
        p->introduced &= !p->refusal_sent; /* its configuration may be corrected now */
        p->reaches_us = false;
        p->behind = true;
    }
    if (p->instance != who->instance) { /* its machine may have started again */
        p->clock = (struct remote_clock){0};
        sickness_peer_restarted(p);
    }
    p->instance = who->instance;
    p->starts = p->member == who->member ? MAX(p->starts, who->starts) : who->starts;
    p->introduced =
        p->introduced && p->member == who->member; /* with a new disk, it sends a new introduction */
    if (replaces) {
        /* close the links of the previous process with this name: it gets the reason when it connects
         * again */
        LINKS_EACH(c, old)
        if (old != l && old->peer == p)
            link_close(old->link, ERR_STALE, "the node returned with a new disk");
        group_peer_down(c, p->member, false);
    }
    p->member = who->member;
    controllers_heard(c, p);
    group_peer_up(c, p->member);
    forming_introduce(c, p);
}

void controllers_down(struct controller_link *closed) {
    struct controller *c = closed->controller;
    struct peer *p = closed->peer;
    if (!p || p->link != closed)
        return;
    p->link = NULL;
    LINKS_EACH(c, l)
    if (l->peer == p && !p->link)
        p->link = l;
    if (p->link) { /* frames in flight on the newest link are lost */
        group_peer_up(c, p->member);
        if (c->empty) /* nobody may dial that link again (fence_seeks) */
            forming_introduce(c, p);
    } else {
        p->introduction.level = 0; /* it may come back with another release */
        group_peer_down(c, p->member, false);
    }
}

void controllers_refused(struct peer *p, const char *address) {
    struct controller *c = p->controller;
    const struct metadata_node *n = metadata_node_named(c->metadata, p->name);
    p->refused_at = controller_now(c);
    if (!whereabouts_has_controller(p, address))
        return;
    if (p->link && (!n || n->info.controller == p->member))
        return;
    if (n) {
        detector_gone(c->detector, n->id, DETECTOR_CONTROLLER, controller_now(c), &c->detected);
        group_detected(c);
    }
    if (p->member && !p->link)
        group_peer_down(c, p->member, true);
}

void on_heartbeat(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Heartbeat *m = message;
    struct controller *c = l->controller;
    struct peer *p = l->peer;
    size_t size = mr__heartbeat__get_packed_size(m);
    uint8_t *packed = xmalloc(size + 1);
    mr__heartbeat__pack(m, packed);
    mr__heartbeat__free_unpacked(p->heartbeat, NULL);
    p->heartbeat = mr__heartbeat__unpack(NULL, size, packed); /* for `cluster status` */
    free(packed);
    /* a leader needs replies to know its majority; others measure round trip and clock, or wait to be reached
     */
    if (m->term || m->behind || controller_now(c) - p->replied_at >= USEC_S) {
        p->replied_at = controller_now(c);
        SEND(l->link, heartbeat_reply, .sequence = m->sequence, .sent_at = m->sent_at,
             .wall = c->calls->wall(c->host), .reached = readiness_reaches(c, p),
             .promise = replica_promise(c->replica));
    }
    p->applied = m->applied;
    p->behind = m->behind;
    if (m->no_lease_after > p->no_lease_after)
        p->no_lease_after = m->no_lease_after;
    remote_clock_set(&p->clock, m->sent_at, controller_now(c));
    if (m->term)
        election_heard(c->election, p->member, m->term, controller_now(c));
    pings_take_vouchers(c, p, m);
    whereabouts_take_hints(c, m);
    sickness_on_heartbeat(c, p, m);
    fence_heartbeat(l, m);
    requests_go(c);
    requests_tick(c);
}

/* A busy process also replies late, so the estimate falls at once and rises in steps. */
static void note_round_trip(struct controller *c, struct peer *from, usec_t took) {
    took = MIN(took, config_times(c->config).round_trip_max);
    from->round_trip = took < from->round_trip ? took : (from->round_trip + took) / 2;
    c->round_trip = 0;
    PEERS_EACH(c, p)
    if (p->link && p->round_trip > c->round_trip && !sites_stands_by(c, p->name))
        c->round_trip = p->round_trip;
    election_round_trip(c->election, c->round_trip);
    control_round_trip(c->control, c->round_trip);
}

/* The other clock was read at some time during the round trip. */
static void note_clock(struct controller *c, struct peer *p, usec_t theirs, usec_t took) {
    usec_t ahead = theirs - c->calls->wall(c->host);
    p->clock_offset = ahead > 0 ? ahead : ahead + took < 0 ? ahead + took : 0;
}

void on_heartbeat_reply(struct controller_link *l, const void *message, struct body *body) {
    const Mr__HeartbeatReply *m = message;
    struct controller *c = l->controller;
    if (m->sent_at < 0 || m->sent_at > controller_now(c))
        return;
    usec_t took = controller_now(c) - m->sent_at;
    counters_time(HISTOGRAM_heartbeat_seconds, took, 1);
    l->peer->reaches_us = m->reached;
    note_round_trip(c, l->peer, took);
    if (m->wall > 0)
        note_clock(c, l->peer, m->wall, took);
    election_seen(c->election, l->peer->member, m->promise, m->sent_at);
}

void on_appends(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Appends *m = message;
    struct controller *c = l->controller;
    size_t at = 0;
    for (size_t i = 0; i < m->n_appends; i++) {
        struct replica_append a;
        if (!replication_read_append(m->appends[i], body, &at, &a)) {
            link_refuse(l->link, ERR_PROTOCOL, TEXT_BAD_APPENDS);
        } else if (a.to == c->self) {
            election_heard(c->election, a.from, a.epoch, controller_now(c));
            replica_on_append(c->replica, &a, controller_now(c), &c->replica_effects);
        }
        replication_entries_free(&a);
    }
    requests_go(c);
}
