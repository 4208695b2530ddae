// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/pings.h"

#include "base/minmax.h"
#include "controller/core/nodes/layer.h"

static bool is_apart(const struct controller *c, const struct shard_peer *s) {
    return sites_apart(c, metadata_node(c->metadata, s->node));
}

static bool is_late(const struct controller *c, const struct shard_pings *pings) {
    return pings->awaited_since &&
           controller_now(c) - pings->awaited_since >= config_times(c->config).late_answer;
}

/* ---- pings ---- */

static void send_ping(struct controller *c, struct shard_peer *s) {
    s->pings.sent_at = controller_now(c);
    if (!s->pings.awaited_since)
        s->pings.awaited_since = s->pings.sent_at;
    SEND(s->link.link, ping, .sent_at = s->pings.sent_at);
}

static bool is_vouched_for(const struct controller *c, const struct shard_pings *pings) {
    usec_t now = controller_now(c);
    if (election_leading(c->election) || !pings->vouched_at || now < pings->doubted_until)
        return false;
    return now - pings->vouched_at <= config_times(c->config).fresh_voucher;
}

/* Rounds down, but not to 0. */
static usec_t whole_steps(usec_t time, usec_t step) {
    return time < step ? step : time - time % step;
}

/* Pings are due at multiples of their period, so that they and their answers share wake-ups. */
static bool is_due(const struct controller *c, const struct shard_peer *s, usec_t beat) {
    const struct failure_times times = config_times(c->config);
    usec_t period = is_apart(c, s) ? times.distant_ping : times.ping;
    period = whole_steps(period + beat / 2, beat);
    if (is_vouched_for(c, &s->pings)) {
        if (s->own)
            return false;
        period = whole_steps(times.vouched_ping, period);
    }
    return controller_now(c) / period != s->pings.sent_at / period;
}

void pings_send_due(struct controller *c) {
    usec_t beat = controller_beat_interval(c);
    SHARDS_EACH(c, s) {
        if (!s->link.link)
            continue;
        if (is_late(c, &s->pings))
            s->pings.doubted_until = controller_now(c) + config_times(c->config).doubt;
        if (is_due(c, s, beat))
            send_ping(c, s);
    }
}

void pings_send_to_own_site(struct controller *c) {
    SHARDS_EACH(c, s) {
        if (s->link.link && !is_apart(c, s))
            send_ping(c, s);
    }
}

void pings_answered(struct shard_pings *pings, usec_t sent_at) {
    pings->answered = sent_at;
    pings->awaited_since = 0;
}

/* ---- vouching ---- */

void pings_vouch(struct controller *c, Mr__Heartbeat *m) {
    if (!c->leads)
        return;
    size_t count = metadata_nodes_count(c->metadata);
    m->vouchers = controller_part(c, count * sizeof *m->vouchers);
    for (size_t i = 0; i < count; i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        usec_t heard_at = detector_shards_heard_at(c->detector, n->id);
        if (heard_at && !sites_distant(c, n))
            m->vouchers[m->n_vouchers++] = PART(c, voucher, .node = n->id, .age_us = m->sent_at - heard_at);
    }
}

/* Returns when all shards of the node were alive, or 0 if that is not known. The leader's word does not hide
 * that the node is cut off from this one. */
static usec_t vouched_time(const struct controller *c, const Mr__Heartbeat *m, uint32_t node, bool own) {
    usec_t at = 0;
    for (size_t i = 0; i < m->n_vouchers; i++) {
        const Mr__Voucher *v = m->vouchers[i];
        if (v->node == node && v->age_us >= 0 && v->age_us < controller_now(c))
            at = controller_now(c) - v->age_us;
    }
    if (own)
        return at;
    const struct metadata_node *n = metadata_node(c->metadata, node);
    const struct peer *p = n ? controllers_member(c, n->info.controller) : NULL;
    if (!p)
        return 0;
    return MIN(at, p->heard_at);
}

void pings_take_vouchers(struct controller *c, const struct peer *from, const Mr__Heartbeat *m) {
    if (!m->n_vouchers || from->member != election_leader(c->election))
        return;
    if (sites_distant(c, metadata_node_of(c->metadata, from->member, NULL)))
        return;
    uint32_t node = 0;
    usec_t at = 0;
    SHARDS_EACH(c, s) {
        if (node != shards_node(c, s)) {
            node = shards_node(c, s);
            at = vouched_time(c, m, node, s->own);
        }
        if (!at || !s->link.link)
            continue;
        bool answers_only_the_leader = is_late(c, &s->pings) && at > s->pings.awaited_since;
        s->pings.vouched_at = answers_only_the_leader ? 0 : at;
        detector_vouch(c->detector, s->member, s->pings.vouched_at);
    }
}
