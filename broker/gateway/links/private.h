// SPDX-License-Identifier: Apache-2.0
/* The state of the links. */
#ifndef MAILROOM_GATEWAY_LINKS_PRIVATE_H
#define MAILROOM_GATEWAY_LINKS_PRIVATE_H

#include "base/patience.h"
#include "gateway/links/links.h"
#include "peering/security.h"
#include "wire/dialer.h"
#include "wire/shares.h"

#define GATEWAY_UNREACHABLE_US (500 * USEC_MS) /* a leader without a link for longer is unreachable */

struct shard_link_private {
    struct dialer *dialer;
    uint64_t meant;    /* the member in the map; 0: a shard of this node */
    usec_t down_since; /* since when the shard has no link */
    usec_t up_since;   /* of the latest WELCOME */
    uint64_t instance; /* of the process that sent that WELCOME */
    uint32_t generation;
    usec_t runs_since; /* since when any node reaches the shard; USEC_NEVER: none does */
    unsigned silences; /* links in a row that have ended by silence, all but the first after a short time */
    usec_t gave_up_at; /* when shards_give_up last returned true */
    struct patience patience;
};

struct gateway_links {
    struct shard_link *shards;
    struct shard_link *by_member;
    struct share_room shard_shares; /* the shared messages that links to shards keep */

    struct dialer *controller;
    struct link *controller_link; /* NULL: no WELCOME yet */
    usec_t controller_hello_at;
};

/* shard: the member that is meant; 0: a process of this node. */
void links_send_hello(const struct gateway *g, struct link *link, uint64_t shard);
void shards_close(struct gateway *g);
void controller_close(struct gateway *g);

#endif
