// SPDX-License-Identifier: Apache-2.0
/* A controller's part in two sites (cluster/metadata/sites.h): their names, the votes in a switch, and their
 * status.
 */
#ifndef MAILROOM_CONTROLLER_SITES_H
#define MAILROOM_CONTROLLER_SITES_H

#include "cluster/metadata/sites.h"
#include "controller/core/sites/safe_point.h"
#include "wire/frames.h"

struct controller;

enum { SITES_BEAT_US = 250000 }; /* between heartbeats to the other site */

#define SITES_SWEEP UINT64_MAX /* InventoryAsk.request, for shards_sweep */

struct sites_state {
    struct metadata_sites seen; /* before the latest change */
    usec_t switched_at;         /* when this process learned that a switch had ended; 0: never */
    usec_t check_at, gauges_at;
    usec_t beat_due; /* to the other site */
    enum standby_state reported;
};

/* A new standby node is about to get its share of the copies. */
bool sites_will_spread(const struct controller *c);
/* The site in the node's configuration; NULL: not known. */
const char *sites_configured(struct controller *c, const struct metadata_node *n);

/* Whether the standby's state allows a switch to this site. *wait: ask again at a later tick. */
enum err sites_check_switch(struct controller *c, const char *site, bool *wait, struct err_detail *detail);
void sites_changed(struct controller *c);

const char *standby_state_name(enum standby_state state);
/* For people. False: the state needs no attention. */
bool sites_describe(const struct controller *c, const struct standby_status *s, char *text, size_t size);
/* These are message parts; NULL: the cluster has no sites. */
Mr__MapSite *sites_map(struct controller *c);
Mr__SiteStatus *sites_status(struct controller *c);

#endif
