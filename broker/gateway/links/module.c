// SPDX-License-Identifier: Apache-2.0
/* The start and end of the module, and what all links have in common. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "gateway/links/private.h"

void links_init(struct gateway *g) {
    g->links = xcalloc(1, sizeof *g->links);
}

void links_disconnect(struct gateway *g) {
    shards_close(g);
    controller_close(g);
}

void links_free(struct gateway *g) {
    CHECK(!g->links->by_member);
    CHECK(!g->links->controller_link);
    free(g->links);
}

size_t links_memory(const struct gateway *g) {
    return g->links->shard_shares.bytes;
}

void links_send_hello(const struct gateway *g, struct link *link, uint64_t shard) {
    struct hello ours = hello_of_nodes();
    Mr__Hello m = MR__HELLO__INIT;
    Mr__Identity identity;
    gateway_identity(g, &identity);
    identity.dials_shard = shard;
    m.identity = &identity;
    m.name = identity.node;
    hello_send(link, &ours, &m);
}
