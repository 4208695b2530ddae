// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for the cluster, its nodes and its connections. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/errors.h"
#include "admin/management.h"
#include "base/states.h"
#include "client/json/json.h"
#include "supervisor/child.h"

/* ---- connections ---- */

static bool is_shown(const struct inquiry *q, bool observes, const mr_connection *c) {
    return c->vhost[0] && (observes || (!c->of_node && strcmp(c->user, q->by.user) == 0));
}

/* Only observers may list them, so the node does it, and is_shown leaves a user its own. */
static bool connections_get(struct inquiry *q, const mr_connection_list **list) {
    return mr_connections(q->all->client, NULL, MANAGEMENT_CALL_MS, list, &q->by.error) == MR_OK;
}

static json_t *describe_connection(const mr_connection *c) {
    const char *colon = strrchr(c->address, ':'), *host = c->address + (c->address[0] == '[');
    size_t size = host > c->address ? strcspn(host, "]") : strcspn(host, ":");
    char name[2 * ROUTE_NAME_BYTES];
    snprintf(name, sizeof name, "%s -> %s/%llu", c->address, c->node, (unsigned long long)c->id);
    return json_pack("{s:o, s:o, s:o, s:s, s:s, s:s, s:o, s:i, s:b, s:I, s:{s:o*}}", "name", json_name(name),
                     "vhost", json_name(c->vhost), "user", json_name(c->user), "node", c->node, "protocol",
                     strcmp(c->protocol, "amqp-1.0") == 0 ? "AMQP 1-0" : "AMQP 0-9-1", "state",
                     c->blocked[0] ? "blocked" : "running", "peer_host", json_text(host, size), "peer_port",
                     colon ? (int)strtol(colon + 1, NULL, 10) : 0, "ssl", c->tls, "connected_at",
                     (json_int_t)(c->since_us / USEC_MS), "client_properties", "connection_name",
                     c->name[0] ? json_name(c->name) : NULL);
}

bool connections_list(struct inquiry *q) {
    const mr_connection_list *list;
    bool observes = access_allows(q->by.client, MAY_OBSERVE, "");
    if (!connections_get(q, &list))
        return false;
    for (size_t i = 0; i < list->count; i++)
        if (is_shown(q, observes, list->connections[i]))
            listing_add(q, describe_connection(list->connections[i]));
    mr_info_free(list);
    return true;
}

/* ---- the whole ---- */

static void add_listener(json_t *list, const struct config *c, const char *protocol,
                         const struct config_address *at) {
    if (at->text[0])
        json_array_append_new(list, json_pack("{s:s, s:s, s:o, s:i}", "node", c->node, "protocol", protocol,
                                              "ip_address", json_name(at->host), "port", (int)at->port));
}

static json_t *listeners_of(const struct management *m) {
    const struct config *c = m->config;
    json_t *list = json_array();
    add_listener(list, c, m->logins ? "amqp/ssl" : "amqp", &c->listen_amqp);
    add_listener(list, c, m->logins ? "https" : "http", &c->listen_admin);
    add_listener(list, c, "amqp", &c->listen_amqp_plain);
    add_listener(list, c, "http", &c->listen_admin_plain);
    add_listener(list, c, "clustering", &c->listen_cluster);
    return list;
}

/* Strict clients insist on these fields, although mailroom does not count them. */
static json_t *churn_rates(void) {
    static const char *const names[] = {"connection_created", "connection_closed", "channel_created",
                                        "channel_closed",     "queue_declared",    "queue_created",
                                        "queue_deleted"};
    json_t *json = json_object();
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        json_object_set_new(json, names[i], json_integer(0));
    return json;
}

static json_t *describe_overview(const struct management *m, const struct totals *t, size_t exchanges,
                                 size_t connections) {
    const struct config *c = m->config;
    const char *version = c->rabbitmq_version[0] ? c->rabbitmq_version : mailroom_release;
    json_t *messages = json_object();
    totals_set_messages(messages, t);
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:b, s:i, s:o, s:o, s:o, s:o, s:{s:I, "
                     "s:I, s:I, s:I, s:i}}",
                     "cluster_name", c->cluster, "node", c->node, "product_name", "mailroom",
                     "product_version", mailroom_release, "rabbitmq_version", version, "management_version",
                     version, "erlang_version", "", "erlang_full_version", "", "rates_mode", "basic",
                     "disable_stats", false, "statistics_db_event_queue", 0, "churn_rates", churn_rates(),
                     "listeners", listeners_of(m), "message_stats", totals_message_stats(t), "queue_totals",
                     messages, "object_totals", "queues", (json_int_t)t->queues, "consumers",
                     (json_int_t)t->counts.consumers, "exchanges", (json_int_t)exchanges, "connections",
                     (json_int_t)connections, "channels", 0);
}

bool overview_get(struct inquiry *q) {
    const mr_stats *stats = NULL;
    const mr_connection_list *list = NULL;
    json_t *vhosts = vhosts_known(q);
    size_t exchanges = 0, connections = 0;
    struct totals t = {0};
    if (vhosts && exchanges_count(q, vhosts, &exchanges) && stats_get(q, &stats) &&
        connections_get(q, &list)) {
        bool observes = access_allows(q->by.client, MAY_OBSERVE, "");
        for (size_t i = 0; i < stats->count; i++)
            if (is_listed_queue(stats->mailboxes[i]->name, stats->mailboxes[i]->declared_name))
                totals_add(&t, q->all, stats->mailboxes[i]);
        for (size_t i = 0; i < list->count; i++)
            connections += is_shown(q, observes, list->connections[i]);
        q->object = describe_overview(q->all, &t, exchanges, connections);
    }
    json_decref(vhosts);
    mr_info_free(stats);
    mr_info_free(list);
    return q->object;
}

bool aliveness_get(struct inquiry *q) {
    const mr_cluster_info *cluster;
    if (mr_cluster_status(q->all->client, MANAGEMENT_CALL_MS, &cluster, &q->by.error) != MR_OK)
        return false;
    if (cluster->cut_off || cluster->waiting_count)
        error_of(&q->by.error, MR_EUNAVAILABLE, "this node is not part of a working cluster");
    else
        q->object = json_pack("{s:s}", "status", "ok");
    mr_info_free(cluster);
    return q->object;
}

/* ---- nodes ---- */

static json_t *describe_node(const mr_node_info *n) {
    bool drains = state_is(n->state, STATE_DRAINING) || state_is(n->state, STATE_DRAINED);
    bool running = !state_is(n->state, STATE_DEAD) && n->processes_count;
    json_t *json = json_pack("{s:s, s:s, s:b, s:b, s:[]}", "name", n->name, "type", "disc", "running",
                             running, "being_drained", drains, "partitions");
    if (running)
        json_object_update_new(
            json, json_pack("{s:I, s:I, s:b, s:I, s:I, s:b, s:I, s:I, s:I}", "mem_used",
                            (json_int_t)n->memory_bytes, "mem_limit", (json_int_t)n->memory_limit_bytes,
                            "mem_alarm", n->memory_full, "disk_free", (json_int_t)n->disk_free_bytes,
                            "disk_free_limit", (json_int_t)n->disk_reserve_bytes, "disk_free_alarm",
                            n->disk_full, "fd_used", (json_int_t)n->descriptors, "fd_total",
                            (json_int_t)n->descriptors_limit, "uptime", (json_int_t)n->uptime_ms));
    return json;
}

/* name NULL: all of them, as a list. */
static bool describe_nodes(struct inquiry *q, const char *name, json_t *(*describe)(const mr_node_info *n)) {
    const mr_cluster_info *cluster;
    if (mr_cluster_status(q->by.client, MANAGEMENT_CALL_MS, &cluster, &q->by.error) != MR_OK)
        return false;
    for (size_t i = 0; i < cluster->nodes_count; i++) {
        const mr_node_info *n = cluster->nodes[i];
        if (state_is(n->state, STATE_LEFT))
            continue;
        if (!name)
            listing_add(q, describe(n));
        else if (!q->object && strcmp(n->name, name) == 0)
            q->object = describe(n);
    }
    mr_info_free(cluster);
    return !name || q->object || inquiry_not_found(q);
}

static json_t *describe_memory(const mr_node_info *n) {
    json_int_t bytes = (json_int_t)n->memory_bytes;
    return json_pack("{s:{s:I, s:{s:I, s:I}}}", "memory", "other_system", bytes, "total", "rss", bytes,
                     "allocated", bytes);
}

bool nodes_list(struct inquiry *q) {
    return describe_nodes(q, NULL, describe_node);
}

bool node_get(struct inquiry *q) {
    return describe_nodes(q, q->path.parts[1], describe_node);
}

bool node_memory(struct inquiry *q) {
    return describe_nodes(q, q->path.parts[1], describe_memory);
}
