// SPDX-License-Identifier: Apache-2.0
/* Counts the messages of exchanges (wire/traffic.h). */
#include <stdlib.h>

#include "base/xalloc.h"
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
    struct traffic_report *report = c->publishing->router ? &c->publishing->router->traffic : NULL;
    if (!report || !report->rows || !session_is_open(c))
        return;
    if (now < report->due)
        client_wake(c, report->due);
    else
        traffic_send(report, session_link(c));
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
    w->entry.round = c->publishing->completions.entry->round;
    client_lock(c);
    count_result(w, error ? error->code : MR_OK);
    client_unlock(c);
    entry_complete(c, &w->entry, receipt, error, c->publishing->completions.target);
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
