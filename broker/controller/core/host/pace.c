// SPDX-License-Identifier: Apache-2.0
/* How often a controller sends heartbeats, and how long it trusts those of its leader. */
#include "controller/core/host/layer.h"
#include "controller/core/host/pending_request.h"

enum {
    REST_AFTER_US = 3 * USAGE_REPORT_US,
    /* Every second beat shares its wake-ups with the checks of the links (wire/silence.c). */
    REST_BEAT_US_MAX = 400000
};

usec_t controller_trust_time(const struct controller *c) {
    const struct metadata_node *leader = metadata_node_of(c->metadata, election_leader(c->election), NULL);
    const struct failure_times times = config_times(c->config);
    return sites_distant(c, leader) ? times.distant_lost_touch : times.lost_touch;
}

bool controller_rests(const struct controller *c) {
    if (c->peers || !c->leads || c->readiness.state != READINESS_READY)
        return false;
    for (const struct pending_request *r = c->requests; r; r = r->next)
        if (!r->terms.renews)
            return false;
    return controller_now(c) - c->worked_at >= REST_AFTER_US && control_idle(c->control);
}

usec_t controller_beat_interval(const struct controller *c) {
    usec_t at_rest = config_times(c->config).resting_beat;
    if (controller_rests(c))
        return at_rest < REST_BEAT_US_MAX ? at_rest : REST_BEAT_US_MAX;
    usec_t half = c->config->heartbeat / 2;
    /* A third of the election timeout, but no longer than nodes with the default timeout expect. */
    if (config_times(c->config).election >= 6 * ELECTION_HEARTBEAT_US_MAX)
        return 2 * (half < ELECTION_HEARTBEAT_US_MAX ? half : ELECTION_HEARTBEAT_US_MAX);
    return half < ELECTION_HEARTBEAT_US_MAX ? half : ELECTION_HEARTBEAT_US_MAX;
}
