// SPDX-License-Identifier: Apache-2.0
/* The sites of a cluster, as the metadata have them: one is active, and another may stand by. */
#ifndef MAILROOM_CLUSTER_SITES_H
#define MAILROOM_CLUSTER_SITES_H

#include "cluster/metadata.h"

struct metadata_sites {
    char active[NODE_NAME_BYTES_MAX + 1]; /* "": the cluster has no sites */
    char target[NODE_NAME_BYTES_MAX + 1]; /* of the switch in progress; "": none */
    uint64_t operation;                   /* of the latest switch */
    uint32_t generation;                  /* rises with each promotion */
};

const struct metadata_sites *metadata_sites(const struct metadata *m);
/* The node keeps copies, and serves no clients. During a switch, no node stands by. n may be NULL. */
bool metadata_stands_by(const struct metadata *m, const struct metadata_node *n);

#endif
