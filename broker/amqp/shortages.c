// SPDX-License-Identifier: Apache-2.0
/* Reports the virtual hosts that lack memory: to their clients, as an event, and through the node's
 * controller to `cluster status` and `explain`. */
#include "amqp/server.h"
#include "base/log.h"

#define REPORT_USEC (1 * USEC_S) /* between two reports of a host */

_Static_assert((int)ROUTE_PREFIX_BYTES <= CHILD_PREFIX_BYTES, "a prefix fits");
_Static_assert((int)HOST_TEXT_BYTES <= CHILD_HOLDINGS_BYTES, "the text fits");

static bool has_recovered(const struct host *h) {
    for (enum use use = 0; use < USES; use++)
        if (!account_is_ample(&h->uses[use]))
            return false;
    return true;
}

void shortages_show(struct server *s) {
    struct child_shortage shown[CHILD_SHORTAGES_MAX] = {0};
    size_t count = 0;
    for (const struct host *h = s->hosts.by_prefix; h; h = h->hh.next) {
        struct tenant *t = h->context;
        if (t->short_at && has_recovered(h))
            t->short_at = 0;
        if (!t->short_at || count == CHILD_SHORTAGES_MAX)
            continue;
        snprintf(shown[count].prefix, sizeof shown->prefix, "%s", h->prefix);
        host_holdings(h, shown[count++].holdings);
    }
    if (s->child)
        child_shortages(s->child, shown);
}

void tenant_report_short(struct tenant *t) {
    char name[ROUTE_NAME_BYTES], holdings[HOST_TEXT_BYTES];
    usec_t now = loop_now(t->server->loop);
    if (t->short_at && now - t->short_at < REPORT_USEC)
        return;
    t->short_at = now;
    shortages_show(t->server);
    route_vhost(t->host->prefix, name);
    log_event(LOG_WARN, EVENT_MEMORY_SHORT, name,
              "the AMQP clients of virtual host '%s' have used up their share of limits.memory, with %s",
              name, host_holdings(t->host, holdings));
}

const char *connection_refusal_for_memory(struct connection *c, const char *what,
                                          char text[ERR_DETAIL_BYTES]) {
    char holdings[HOST_TEXT_BYTES] = "nothing";
    if (c->tenant) {
        tenant_report_short(c->tenant);
        host_holdings(c->host, holdings);
    }
    snprintf(text, ERR_DETAIL_BYTES, "vhost '%.48s' has no room in limits.memory for %.30s: it holds %.120s",
             c->vhost[0] ? c->vhost : "/", what, holdings);
    return text;
}
