// SPDX-License-Identifier: Apache-2.0
/* Reads the cluster's counts of the messages of exchanges. */
#include <stdlib.h>

#include "client/lib/admin/admin_private.h"
#include "wire/traffic.h"

static mr_traffic show(const Mr__ExchangeTraffic *m) {
    return (mr_traffic){.exchange = m->name,
                        .published = m->counts[TRAFFIC_PUBLISHED],
                        .routed = m->counts[TRAFFIC_ROUTED],
                        .returned = m->counts[TRAFFIC_RETURNED],
                        .dropped = m->counts[TRAFFIC_DROPPED],
                        .published_per_s = m->per_s[TRAFFIC_PUBLISHED],
                        .routed_per_s = m->per_s[TRAFFIC_ROUTED],
                        .returned_per_s = m->per_s[TRAFFIC_RETURNED],
                        .dropped_per_s = m->per_s[TRAFFIC_DROPPED],
                        .unroutable_key = m->key,
                        .unroutable_us = m->key_at};
}

static int by_name(const void *one, const void *other) {
    const mr_traffic *const *a = one, *const *b = other;
    return strcmp((*a)->exchange, (*b)->exchange);
}

int mr_exchange_traffic(mr_client *c, const char *exchange, int64_t timeout_ms, const mr_traffic_list **list,
                        mr_error *error) {
    Mr__Response *response;
    error_clear(error);
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    *list = NULL;
    int code = exchange ? name_check("exchange", exchange, error) : MR_OK;
    if (code == MR_OK)
        code = call_run(c, MR__REQUEST__WHAT_EXCHANGE_TRAFFIC, NEW(traffic_get, .exchange = (char *)exchange),
                        timeout_ms, &response, error);
    if (code != MR_OK)
        return code;
    size_t count = response->traffic ? response->traffic->n_exchanges : 0;
    struct info *info = info_new(response, sizeof **list);
    mr_traffic **items = info_list(info, count, sizeof **items);
    mr_traffic_list *out = info_public(info);
    for (size_t i = 0; i < count; i++) {
        const Mr__ExchangeTraffic *m = response->traffic->exchanges[i];
        if (m->n_counts >= TRAFFIC_KINDS && m->n_per_s >= TRAFFIC_KINDS)
            *items[out->count++] = show(m);
    }
    if (out->count)
        qsort(items, out->count, sizeof(mr_traffic *), by_name);
    out->exchanges = (const mr_traffic *const *)items;
    *list = out;
    return MR_OK;
}
