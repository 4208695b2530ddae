// SPDX-License-Identifier: Apache-2.0
#include "client/json/traffic.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/json/json.h"
#include "model/route.h"

static int has_name(const void *name, const void *item) {
    return strcmp(name, (*(const mr_traffic *const *)item)->exchange);
}

const mr_traffic *traffic_of(const mr_traffic_list *traffic, const char *exchange) {
    static const mr_traffic none = {.exchange = "", .unroutable_key = ""};
    if (!traffic || !traffic->count)
        return &none;
    const mr_traffic *const *found =
        bsearch(exchange, traffic->exchanges, traffic->count, sizeof(mr_traffic *), has_name);
    return found ? *found : &none;
}

void json_set_traffic(json_t *exchange, const mr_traffic *t) {
    uint64_t unroutable = t->returned + t->dropped;
    json_object_update_new(
        exchange, json_pack("{s:I, s:f, s:I, s:f, s:I, s:f, s:I, s:I, s:o, s:o}", "published",
                            (json_int_t)t->published, "published_per_s", t->published_per_s, "routed",
                            (json_int_t)t->routed, "routed_per_s", t->routed_per_s, "unroutable",
                            (json_int_t)unroutable, "unroutable_per_s", t->returned_per_s + t->dropped_per_s,
                            "returned", (json_int_t)t->returned, "dropped", (json_int_t)t->dropped,
                            "unroutable_key", unroutable ? json_name(t->unroutable_key) : json_null(),
                            "unroutable_at", json_time(t->unroutable_us)));
}

mr_exchange exchange_built_in(const char *stored) {
    enum exchange_type type = EXCHANGE_DIRECT;
    exchange_is_predeclared(stored, &type);
    return (mr_exchange){.name = stored,
                         .type = (int)type,
                         .alternate = "",
                         .policy_alternate = "",
                         .declared.name = route_is_default(stored) ? "" : stored + route_prefix_size(stored)};
}

mr_exchange_list *exchanges_with_built_in(const mr_exchange_list *stored, const mr_traffic_list *traffic,
                                          bool only_unroutable) {
    size_t used = traffic ? traffic->count : 0, count = stored ? stored->count : 0, next = 0;
    mr_exchange_list *all =
        xcalloc(1, sizeof *all + used * sizeof(mr_exchange) + (count + used) * sizeof(mr_exchange *));
    mr_exchange *added = (void *)(all + 1);
    const mr_exchange **items = (void *)(added + used);
    for (size_t i = 0; i < used; i++) {
        const char *name = traffic->exchanges[i]->exchange;
        while (next < count && strcmp(stored->exchanges[next]->name, name) < 0)
            items[all->count++] = stored->exchanges[next++];
        bool is_stored = next < count && strcmp(stored->exchanges[next]->name, name) == 0;
        bool is_wanted = !only_unroutable || traffic->exchanges[i]->unroutable_us;
        if (is_wanted && !is_stored && exchange_is_built_in(name)) {
            added[i] = exchange_built_in(name);
            items[all->count++] = &added[i];
        }
    }
    while (next < count)
        items[all->count++] = stored->exchanges[next++];
    all->exchanges = items;
    return all;
}
