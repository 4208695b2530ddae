// SPDX-License-Identifier: Apache-2.0
#include "admin/management/exchange_figures.h"

#include "base/expression.h"
#include "client/json/json.h"
#include "client/json/traffic.h"

/* The node reads the policies, because whoever sees an exchange may learn the one that applies. */
struct exchange_figures exchange_figures_read(struct inquiry *q, const char *only) {
    struct exchange_figures f = {.by_host = json_object()};
    mr_exchange_traffic(q->by.client, only, MANAGEMENT_CALL_MS, &f.traffic, NULL);
    internal_policies(q->all->client, q->vhost, MANAGEMENT_CALL_MS, &f.policies, NULL);
    for (size_t i = 0; f.policies && i < f.policies->count; i++) {
        const struct policy *p = f.policies->policies[i];
        if (!policy_aims_at_exchanges(p))
            continue;
        if (!json_object_get(f.by_host, p->prefix))
            json_object_set_new(f.by_host, p->prefix, json_array());
        json_array_append_new(json_object_get(f.by_host, p->prefix), json_integer((json_int_t)i));
    }
    return f;
}

/* The cluster stores only the effect of its choice (cluster/control/control_policies.c). The list has the
 * policy that wins first. */
static const struct policy *policy_of(const struct exchange_figures *f, const char *stored,
                                      const char *declared) {
    const json_t *positions = json_object_getn(f->by_host, stored, route_prefix_size(stored));
    for (size_t i = 0; i < json_array_size(positions); i++) {
        const struct policy *p = f->policies->policies[json_integer_value(json_array_get(positions, i))];
        if (expression_match(p->pattern, declared) == EXPRESSION_YES)
            return p;
    }
    return NULL;
}

void exchange_figures_set(const struct exchange_figures *f, const char *stored, const char *declared,
                          json_t *exchange) {
    const mr_traffic *t = traffic_of(f->traffic, stored);
    const struct policy *policy = route_is_default(stored) ? NULL : policy_of(f, stored, declared);
    if (policy)
        json_object_set_new(exchange, "policy", json_name(policy->name));
    if (!t->published)
        return;
    json_t *stats = json_object();
    set_count_and_rate(stats, "publish_in", t->published, t->published_per_s);
    set_count_and_rate(stats, "publish_out", t->routed, t->routed_per_s);
    json_object_set_new(exchange, "message_stats", stats);
}

void exchange_figures_free(struct exchange_figures *f) {
    mr_info_free(f->traffic);
    mr_info_free(f->policies);
    json_decref(f->by_host);
}

void exchange_figures_set_unroutable(struct inquiry *q, json_t *message_stats) {
    const mr_traffic_list *traffic;
    mr_traffic sum = {0};
    if (mr_exchange_traffic(q->by.client, NULL, MANAGEMENT_CALL_MS, &traffic, NULL) != MR_OK)
        return;
    for (size_t i = 0; i < traffic->count; i++) {
        const mr_traffic *t = traffic->exchanges[i];
        sum.returned += t->returned;
        sum.returned_per_s += t->returned_per_s;
        sum.dropped += t->dropped;
        sum.dropped_per_s += t->dropped_per_s;
    }
    set_count_and_rate(message_stats, "return_unroutable", sum.returned, sum.returned_per_s);
    set_count_and_rate(message_stats, "drop_unroutable", sum.dropped, sum.dropped_per_s);
    mr_info_free(traffic);
}
