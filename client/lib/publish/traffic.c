// SPDX-License-Identifier: Apache-2.0
/* Counts the messages of exchanges (wire/traffic.h), and asks for the cluster's sums. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/publish/router.h"

void router_count(mr_client *c, const char *exchange, const char *key, const struct entry *e, size_t copies) {
    struct traffic_report *report = &router_of(c)->traffic;
    uint64_t counts[TRAFFIC_KINDS] = {[TRAFFIC_PUBLISHED] = 1, [TRAFFIC_ROUTED] = copies};
    counts[e->drops_unroutable ? TRAFFIC_DROPPED : TRAFFIC_RETURNED] = !copies;
    if (!report->rows)
        client_kick(c);
    traffic_add(report, exchange, counts, key);
}

void router_report(mr_client *c, usec_t now) {
    struct traffic_report *report = c->router ? &c->router->traffic : NULL;
    if (!report || !report->rows || !session_is_open(c))
        return;
    if (now < report->due)
        client_wake(c, report->due);
    else
        traffic_send(report, c->session->link);
}

/* --- default exchanges ----------------------------------------------------------- */

struct watched {
    mr_client *client;
    struct entry entry;
    char exchange[ROUTE_PREFIX_BYTES + sizeof "amq.default"];
    char key[];
};

static void count_result(const struct watched *w, int code) {
    bool unroutable = code == MR_ENOROUTE || code == MR_ENOTFOUND;
    if (unroutable || code == MR_OK || code == MR_EFULL)
        router_count(w->client, w->exchange, w->key, &w->entry, !unroutable);
}

static void on_result(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct watched *w = ctx;
    mr_client *c = w->client;
    w->entry.round = c->completions.entry->round;
    client_lock(c);
    count_result(w, error ? error->code : MR_OK);
    client_unlock(c);
    entry_complete(c, &w->entry, receipt, error, c->completions.target);
    free(w);
}

void router_watch(mr_client *c, const char *exchange, const char *name, struct entry *e) {
    const char *in_host = exchange ? exchange : name;
    size_t prefix = route_prefix_size(in_host);
    const char *key = exchange ? name : name + prefix + (name[prefix] == ':');
    size_t key_size = strlen(key) + 1;
    struct watched *w = xmalloc(sizeof *w + key_size);
    w->client = c;
    w->entry = *e;
    memcpy(mempcpy(w->exchange, in_host, prefix), "amq.default", sizeof "amq.default");
    memcpy(w->key, key, key_size);
    e->inner = true;
    e->published = on_result;
    e->ctx = w;
}

void router_unwatch(struct entry *e, int code) {
    struct watched *w = e->ctx;
    count_result(w, code);
    w->entry.round = e->round;
    *e = w->entry;
    free(w);
}

/* --- the sums -------------------------------------------------------------------- */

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
