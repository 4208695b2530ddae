// SPDX-License-Identifier: Apache-2.0
/* Host names, in place of wire/resolver.c. A name has one address, which may be stale. Lookups take no time.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "moves.h"
#include "wire/link.h"
#include "wire/resolver.h"

struct resolver {
    int number; /* in SIM_NAME; 0: the url has no name */
    unsigned port;
    bool has_next;
    char current[LINK_PEER_BYTES];
};

unsigned host_by_name(const struct sim *s, int node) {
    return s->now < s->nodes[node].name_follows_at ? s->nodes[node].stale_host : node_host(s, node);
}

struct resolver *resolver_new(struct loop *loop, const char *url, void (*ready)(void *ctx), void *ctx) {
    struct resolver *r = xcalloc(1, sizeof *r);
    if (sscanf(url, "tcp://" SIM_NAME ":%u", &r->number, &r->port) != 2)
        snprintf(r->current, sizeof r->current, "%s", url);
    return r;
}

void resolver_free(struct resolver *r) {
    free(r);
}

void resolver_rewind(struct resolver *r) {
    r->has_next = true;
}

bool resolver_waits(const struct resolver *r) {
    return false;
}

bool resolver_has_next(const struct resolver *r) {
    return r->has_next;
}

const char *resolver_next(struct resolver *r) {
    if (!r->has_next)
        return NULL;
    r->has_next = false;
    if (r->number)
        snprintf(r->current, sizeof r->current, "tcp://" SIM_HOST ":%u",
                 host_by_name(sim_world(), r->number - 1), r->port);
    return r->current;
}

const char *resolver_current(const struct resolver *r) {
    return r->current;
}

void resolver_prefer(struct resolver *r) {
}

bool resolver_at_preferred(const struct resolver *r) {
    return false;
}

const char *resolver_trouble(const struct resolver *r) {
    return "host name not found";
}
