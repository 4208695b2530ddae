// SPDX-License-Identifier: Apache-2.0
/*
 * The sites of a cluster, as the metadata have them: one is active, and another may stand by.
 *
 * Replicas and votes belong at the *home* site: the target of a switch, or else the active site. The other
 * site is *away*. A cancelled switch has the active site as its target. Without sites, all nodes are at home.
 */
#ifndef MAILROOM_CLUSTER_SITES_H
#define MAILROOM_CLUSTER_SITES_H

#include "cluster/metadata/metadata.h"

#define SITE_UNNAMED "main" /* of nodes without `site`, once a second site has joined */

struct metadata_sites {
    char active[NODE_NAME_BYTES_MAX + 1]; /* "": the cluster has no sites */
    char target[NODE_NAME_BYTES_MAX + 1]; /* of the switch in progress; "": none */
    uint64_t operation;                   /* of the latest switch */
    uint32_t generation;                  /* rises with each promotion */
    bool uneven;                          /* a standby node is new, and lacks its share of the copies */
};

const struct metadata_sites *metadata_sites(const struct metadata *m);
/* The node keeps copies, and serves no clients. During a switch, no node stands by. n may be NULL. */
bool metadata_stands_by(const struct metadata *m, const struct metadata_node *n);
const char *metadata_home_site(const struct metadata *m);
const char *metadata_away_site(const struct metadata *m);                       /* "": none */
bool metadata_is_away(const struct metadata *m, const struct metadata_node *n); /* n may be NULL */

struct site_size {
    size_t nodes;  /* that are not LEFT */
    size_t usable; /* that are ALIVE */
};
struct site_size metadata_site_size(const struct metadata *m, const char *site);

/* No member is away. For a record: none but the standby copy. */
bool metadata_set_at_home(const struct metadata *m, const struct replica_set *set);
bool metadata_at_home(const struct metadata *m, const struct replica_record *r);
size_t metadata_partitions_away(const struct metadata *m);

/* Whether the site in this introduction lets the node join, or return with a new disk. */
enum err metadata_site_admits(const struct metadata *m, const struct node_info *info,
                              struct err_detail *detail);

#endif
