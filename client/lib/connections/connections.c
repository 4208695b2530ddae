// SPDX-License-Identifier: Apache-2.0
/* The connections of the nodes. Each node sends its native and its AMQP connections page by page. */
#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/admin/admin.h"
#include "client/lib/connections/connections.h"
#include "client/lib/session/session.h"
#include "model/status/states.h"

enum { NODE_MS = 3000 }; /* for a page, when all nodes are asked */

struct collected {
    struct info *info;
    const char *node; /* that is being read */
    const mr_connection **items;
    size_t count, capacity;
};

static bool collect(void *ctx, const Mr__Connection *m) {
    struct collected *all = ctx;
    struct info *info = all->info;
    struct listed_connection *listed = info_piece(info, sizeof *listed);
    *listed = (struct listed_connection){.counted_at = m->counted_at,
                                         .published = m->published,
                                         .published_bytes = m->published_bytes,
                                         .delivered = m->delivered,
                                         .target = info_text(info, m->target),
                                         .target_is_exchange = m->target_is_exchange};
    mr_connection *k = &listed->connection;
    *k = (mr_connection){.id = m->id,
                         .node = all->node,
                         .protocol = info_text(info, m->protocol),
                         .address = info_text(info, m->address),
                         .name = info_text(info, m->name),
                         .user = info_text(info, m->user),
                         .vhost = info_text(info, m->vhost),
                         .blocked = info_text(info, m->blocked),
                         .since_us = m->since,
                         .consumers = m->consumers,
                         .tls = m->tls,
                         .internal = m->internal,
                         .of_node = m->of_node};
    xgrow(&all->items, &all->capacity, all->count + 1, sizeof(mr_connection *));
    all->items[all->count++] = k;
    return true;
}

int connections_visit(mr_client *c, Mr__ConnectionsGet *what, connection_visit visit, void *ctx,
                      usec_t deadline, int64_t page_ms, mr_error *error) {
    for (bool more = true; more;) {
        Mr__Response *response;
        int64_t left = (deadline - clock_now()) / USEC_MS;
        int code = call_run(c, MR__REQUEST__WHAT_CONNECTION_LIST, what, left < 0 ? 0 : MIN(left, page_ms),
                            &response, error);
        if (code != MR_OK)
            return code;
        const Mr__Connections *page =
            response->what_case == MR__RESPONSE__WHAT_CONNECTIONS ? response->connections : NULL;
        more = page != NULL;
        for (size_t i = 0; more && i < page->n_items; i++)
            more = visit(ctx, page->items[i]);
        more = more && (page->next == what->from ? page->next_part > what->from_part
                                                 : page->next > what->from && !what->only);
        what->from = more ? page->next : 0;
        what->from_part = more ? page->next_part : 0;
        mr__response__free_unpacked(response, NULL);
    }
    return MR_OK;
}

static int read_node(mr_client *c, const char *name, usec_t deadline, int64_t page_ms, struct collected *all,
                     mr_error *error) {
    int code = MR_OK;
    all->node = info_text(all->info, name);
    for (uint64_t kind = 0; kind < 2 && code == MR_OK; kind++)
        code = connections_visit(c, NEW(connections_get, .node = (char *)name, .from = kind), collect, all,
                                 deadline, page_ms, error);
    return code;
}

static int read_cluster(mr_client *c, int64_t timeout_ms, usec_t deadline, struct collected *all,
                        int *complete, mr_error *error) {
    const mr_cluster_info *cluster;
    int code = mr_cluster_status(c, timeout_ms, &cluster, error);
    if (code != MR_OK)
        return code;
    for (size_t i = 0; i < cluster->nodes_count; i++) {
        const mr_node_info *n = cluster->nodes[i];
        if (site_lists_node(cluster, n) &&
            (state_is(n->state, STATE_DEAD) || read_node(c, n->name, deadline, NODE_MS, all, NULL) != MR_OK))
            *complete = 0;
    }
    mr_info_free(cluster);
    return MR_OK;
}

int mr_connections(mr_client *client, const char *node, int64_t timeout_ms, const mr_connection_list **list,
                   mr_error *error) {
    usec_t deadline = 0;
    error_clear(error);
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    *list = NULL;
    int code = client_check(client, error);
    if (code == MR_OK && node)
        code = name_check("node", node, error);
    if (code == MR_OK)
        code = deadline_of(client, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    struct collected all = {.info = info_new(NULL, sizeof **list)};
    mr_connection_list *out = info_public(all.info);
    out->complete = 1;
    code = node ? read_node(client, node, deadline, INT64_MAX, &all, error)
                : read_cluster(client, timeout_ms, deadline, &all, &out->complete, error);
    const mr_connection **items = info_piece(all.info, all.count * sizeof(mr_connection *));
    for (out->count = 0; out->count < all.count; out->count++)
        items[out->count] = all.items[out->count];
    out->connections = items;
    free(all.items);
    if (code == MR_OK)
        *list = out;
    else
        mr_info_free(out);
    return code;
}

int mr_connection_close(mr_client *client, const char *node, uint64_t id, int64_t timeout_ms,
                        mr_error *error) {
    error_clear(error);
    int code = client_check(client, error);
    if (code == MR_OK)
        code = name_check("node", node, error);
    if (code == MR_OK)
        code = call_run(client, MR__REQUEST__WHAT_CONNECTION_CLOSE,
                        NEW(connection_close, .node = (char *)node, .id = id), timeout_ms, NULL, error);
    return code;
}

int mr_connection_counts(mr_client *c, const char *user, const char *vhost, int64_t timeout_ms,
                         const mr_connection_count_list **list, mr_error *error) {
    char keys[3][1 + ROUTE_NAME_BYTES];
    Mr__CensusAsk *what = NEW(census_ask, .keys = (char *[]){keys[0], keys[1], keys[2]});
    Mr__Response *response;
    error_clear(error);
    if (argument_check(list, "list", error) != MR_OK)
        return MR_EINVALID;
    *list = NULL;
    if (user) {
        snprintf(keys[what->n_keys++], sizeof *keys, "%c%s", MR_COUNT_USER_CONNECTIONS, user);
        snprintf(keys[what->n_keys++], sizeof *keys, "%c%s", MR_COUNT_USER_CHANNELS, user);
    }
    if (vhost)
        snprintf(keys[what->n_keys++], sizeof *keys, "%c%s", MR_COUNT_VHOST_CONNECTIONS, vhost);
    int code = call_run(c, MR__REQUEST__WHAT_CONNECTION_COUNT, what, timeout_ms, &response, error);
    if (code != MR_OK)
        return code;
    size_t count = response->census ? response->census->n_items : 0;
    struct info *info = info_new(response, sizeof **list);
    mr_connection_count **counts = info_list(info, count, sizeof **counts);
    for (size_t i = 0; i < count; i++) {
        const Mr__CensusItem *m = response->census->items[i];
        *counts[i] = (mr_connection_count){m->key[0], m->key + (m->key[0] != 0), m->held,
                                           m->limited ? (int64_t)m->limit : -1};
    }
    mr_connection_count_list *out = info_public(info);
    *out = (mr_connection_count_list){count, (const mr_connection_count *const *)counts};
    *list = out;
    return MR_OK;
}
