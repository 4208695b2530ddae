// SPDX-License-Identifier: Apache-2.0
/* The roles of this node's site, and of the sites of other nodes. */
#include "controller/core/host/layer.h"

const char *sites_own(const struct controller *c) {
    const struct metadata_node *own = metadata_node_named(c->metadata, c->config->node);
    return own ? own->info.site : c->config->site;
}

bool sites_stands_by(const struct controller *c, const char *node) {
    return metadata_sites(c->metadata)->active[0] &&
           metadata_stands_by(c->metadata, metadata_node_named(c->metadata, node));
}

bool sites_distant(const struct controller *c, const struct metadata_node *n) {
    return n && n->info.site[0] && strcmp(n->info.site, sites_own(c)) != 0;
}

bool sites_apart(const struct controller *c, const struct metadata_node *n) {
    return sites_distant(c, n) && !metadata_sites(c->metadata)->target[0];
}

const char *sites_voting(const struct controller *c) {
    bool stay = metadata_sites(c->metadata)->target[0] && !control_all_at_home(c->control) &&
                metadata_site_size(c->metadata, sites_own(c)).usable;
    return stay ? sites_own(c) : metadata_home_site(c->metadata);
}
