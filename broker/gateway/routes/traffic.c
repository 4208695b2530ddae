// SPDX-License-Identifier: Apache-2.0
/* The counts of exchanges (wire/traffic.h): clients report them, and the controller gets their sums. */
#include "gateway/routes/private.h"
#include "model/permissions.h"

/* A user with rules for mailboxes needs no right on an exchange to publish through it. */
static bool may_have_published(const struct session *s, const char *exchange) {
    char prefix[ROUTE_PREFIX_BYTES];
    if (rights_on_exchange(s, MAY_PUBLISH, exchange, NULL))
        return true;
    *(char *)mempcpy(prefix, exchange, route_prefix_size(exchange)) = 0;
    return s->rights.user && permission_rules_reach(s->rights.user, RIGHT_PUBLISH, prefix);
}

void on_traffic(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    const Mr__Traffic *m = header;
    if (!traffic_valid(m)) {
        session_end(s, ERR_PROTOCOL, "TRAFFIC: too many exchanges, or a malformed one");
        return;
    }
    for (size_t i = 0; i < m->n_exchanges; i++) {
        const Mr__ExchangeTraffic *x = m->exchanges[i];
        bool exists =
            exchanges_find(&s->gateway->routes->exchanges, x->name) || exchange_is_built_in(x->name);
        if (exists && may_have_published(s, x->name))
            traffic_add(&s->gateway->routes->traffic, x->name, x->counts, x->key);
    }
}

void routes_send_traffic(struct gateway *g) {
    traffic_send(&g->routes->traffic, controller_connected(g));
}
