// SPDX-License-Identifier: Apache-2.0
#include "controller/core/sites/sites.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/counters.h"
#include "base/minmax.h"
#include "controller/core/sites/layer.h"
#include "model/status/states.h"

enum {
    FIRST_ROUNDS_US = 5000000
}; /* after a switch or an election, the standby may need so long to follow */

bool sites_will_spread(const struct controller *c) {
    bool will = metadata_sites(c->metadata)->uneven && !metadata_balancing_paused(c->metadata);
    for (size_t i = 0; will && i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        will = !metadata_is_away(c->metadata, n) || detector_node(c->detector, n->id) != DETECTOR_DEAD;
    }
    return will;
}

/* ---- names ---- */

const char *sites_configured(struct controller *c, const struct metadata_node *n) {
    const struct peer *p = controllers_member(c, n->info.controller);
    if (n->info.controller == c->self)
        return c->config->site;
    return p && p->introduced ? p->introduction.node.site : NULL;
}

/* ---- a switch ---- */

bool sites_switch_is_new(const struct controller *c) {
    usec_t since = MAX(c->sites.switched_at, c->led_since);
    return controller_now(c) - since < FIRST_ROUNDS_US;
}

enum err sites_check_switch(struct controller *c, const char *site, bool *wait, struct err_detail *detail) {
    if (strcmp(site, metadata_away_site(c->metadata)) != 0)
        return ERR_OK;
    enum standby_state state = safe_point_status(c).state;
    if (state == STANDBY_NONE || state == STANDBY_FOLLOWING)
        return ERR_OK;
    *wait = sites_switch_is_new(c);
    return err_set(detail, ERR_UNSAFE, "site %s is %s: wait until 'mailroom site status' shows 'following'",
                   site, standby_state_name(state));
}

void sites_changed(struct controller *c) {
    const struct metadata_sites *s = metadata_sites(c->metadata), was = c->sites.seen;
    bool is_new = s->operation != was.operation;
    c->sites.seen = *s;
    c->map_changed = true;
    if (!s->target[0] && (was.target[0] || is_new))
        c->sites.switched_at = controller_now(c);
    if (!c->leads)
        return;
    if (s->target[0] && is_new)
        controller_event(c, LOG_INFO, EVENT_SITE, s->target, "switching %sto site %s",
                         strcmp(s->target, s->active) == 0 ? "back " : "", s->target);
    else if (!s->target[0] && (was.target[0] || strcmp(s->active, was.active) != 0))
        controller_event(c, LOG_INFO, EVENT_SITE, s->active, "site %s is active", s->active);
}

/* ---- for operators ---- */

const char *standby_state_name(enum standby_state state) {
    static const char *const names[] = {[STANDBY_NONE] = "none",
                                        [STANDBY_COPYING] = "copying",
                                        [STANDBY_FOLLOWING] = "following",
                                        [STANDBY_BEHIND] = "behind",
                                        [STANDBY_INCOMPLETE] = "incomplete"};
    return names[state];
}

bool sites_describe(const struct controller *c, const struct standby_status *s, char *text, size_t size) {
    static const char *const meanings[] = {
        [STANDBY_NONE] = "",
        [STANDBY_COPYING] = ": its nodes do not have all their copies yet",
        [STANDBY_FOLLOWING] = "",
        [STANDBY_BEHIND] = ": a promotion may lose what was confirmed after its safe point",
        [STANDBY_INCOMPLETE] = ": a promotion may also lose messages from before its safe point"};
    snprintf(text, size, "standby site %s is %s%s", metadata_away_site(c->metadata),
             standby_state_name(s->state), meanings[s->state]);
    return meanings[s->state][0];
}

/* The metadata of a superseded node do not know of the promotion. */
static const char *active_site(const struct controller *c) {
    for (size_t i = 0; fence_superseded(c) && i < metadata_nodes_count(c->metadata); i++) {
        const struct node_info *n = &metadata_node_at(c->metadata, i)->info;
        if (node_set_has(&c->fence.record.nodes, n->controller))
            return n->site;
    }
    return metadata_sites(c->metadata)->active;
}

/* A node that is joining the standby, or was removed from it, serves no clients either. */
Mr__MapSite *sites_map(struct controller *c) {
    const struct metadata_sites *s = metadata_sites(c->metadata);
    if (!s->active[0] && !s->generation && !fence_superseded(c))
        return NULL;
    bool serves = s->target[0] || !s->active[0] || strcmp(sites_own(c), s->active) == 0;
    Mr__SiteRole role =
        serves && !fence_frozen(c) ? MR__SITE_ROLE__SITE_SERVES : MR__SITE_ROLE__SITE_STANDS_BY;
    return PART(c, map_site, .role = fence_superseded(c) ? MR__SITE_ROLE__SITE_SUPERSEDED : role,
                .own = (char *)sites_own(c), .active = (char *)active_site(c), .generation = s->generation,
                .switching = s->target[0] != 0);
}

Mr__SiteStatus *sites_status(struct controller *c) {
    const struct metadata_sites *s = metadata_sites(c->metadata);
    if (!s->active[0])
        return NULL;
    if (fence_superseded(c))
        return PART(c, site_status, .own = (char *)sites_own(c), .active = (char *)active_site(c),
                    .state = (char *)state_word(STATE_SUPERSEDED), .generation = s->generation);
    struct standby_status standby = safe_point_status(c);
    const char *away = metadata_away_site(c->metadata);
    return PART(c, site_status, .own = (char *)sites_own(c), .active = (char *)s->active,
                .standby = (char *)(strcmp(away, s->active) == 0 ? s->target : away),
                .state =
                    (char *)(s->target[0] ? state_word(STATE_SWITCHING) : standby_state_name(standby.state)),
                .generation = s->generation, .safe_point_us = standby.safe_point, .safe_age_us = standby.age,
                .behind_bytes = standby.behind_bytes, .incomplete = standby.incomplete);
}
