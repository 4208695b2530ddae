// SPDX-License-Identifier: Apache-2.0
/* Proposes a site's name and the end of a switch, and watches the standby. */
#include "base/counters.h"
#include "controller/core/duties/layer.h"
#include "controller/core/sites/sites.h"
#include "model/status/states.h"

enum { CHECK_US = 250000, GAUGES_US = 1000000 };

/* A site takes the name on which the configurations of its nodes agree. Nodes without `site` have no say. */
static void propose_name(struct controller *c, const char *site) {
    struct command command = {.type = COMMAND_SITE_NAME};
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (n->state == NODE_LEFT || strcmp(n->info.site, site) != 0)
            continue;
        const char *name = sites_configured(c, n);
        if (!name && site[0])
            return;
        if (!name || !name[0])
            continue;
        if (command.site.name[0] && strcmp(command.site.name, name) != 0)
            return;
        strcpy(command.site.name, name);
    }
    strcpy(command.site.former, site);
    if (name_valid(command.site.name) && !metadata_site_size(c->metadata, command.site.name).nodes)
        requests_own_change(c, &command);
}

static void propose_end(struct controller *c) {
    const struct metadata_sites *s = metadata_sites(c->metadata);
    if (control_all_at_home(c->control) && strcmp(sites_own(c), s->target) == 0 &&
        metadata_set_at_home(c->metadata, replica_voters(c->replica)) &&
        replica_config_index(c->replica) <= replica_commit(c->replica))
        requests_own_change(c,
                            &(struct command){.type = COMMAND_SITE_SWITCHED, .site.operation = s->operation});
}

static void watch_standby(struct controller *c) {
    struct standby_status s = safe_point_status(c);
    char text[ERR_DETAIL_BYTES];
    control_standby_follows(c->control, s.state == STANDBY_FOLLOWING);
    if (s.state == c->sites.reported || (s.state != STANDBY_FOLLOWING && sites_switch_is_new(c)))
        return;
    c->sites.reported = s.state;
    bool warns = sites_describe(c, &s, text, sizeof text) && s.state != STANDBY_COPYING;
    if (s.state != STANDBY_NONE)
        controller_event(c, warns ? LOG_WARN : LOG_INFO, EVENT_SITE, metadata_away_site(c->metadata), "%s",
                         text);
}

/* The amqp and admin processes learn the site's role from these gauges. */
static void set_gauges(struct controller *c) {
    const Mr__MapSite *site = sites_map(c);
    if (!site)
        return;
    bool superseded = site->role == MR__SITE_ROLE__SITE_SUPERSEDED;
    counters_set(COUNTER_site_standby, site->role == MR__SITE_ROLE__SITE_STANDS_BY);
    counters_set(COUNTER_site_superseded, superseded);
    counters_set(COUNTER_site_generation, site->generation);
    controller_sent(c);
    if (controller_now(c) < c->sites.gauges_at)
        return;
    c->sites.gauges_at = controller_now(c) + GAUGES_US;
    struct standby_status s = superseded ? (struct standby_status){0} : safe_point_status(c);
    counters_set(COUNTER_standby_state, s.state);
    counters_set(COUNTER_safe_point_age_seconds, s.age > 0 ? (uint64_t)s.age : 0);
    counters_set(COUNTER_standby_behind_bytes, s.behind_bytes);
    counters_set(COUNTER_partitions_incomplete, s.incomplete);
}

void sites_tick(struct controller *c) {
    set_gauges(c);
    if (!c->leads || c->superseded[0] || controller_now(c) < c->sites.check_at)
        return;
    c->sites.check_at = controller_now(c) + CHECK_US;
    propose_name(c, metadata_home_site(c->metadata));
    if (metadata_away_site(c->metadata)[0])
        propose_name(c, metadata_away_site(c->metadata));
    propose_end(c);
    watch_standby(c);
}
