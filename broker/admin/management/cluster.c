// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for the cluster and its nodes. */
#include <string.h>

#include "admin/management/exchange_figures.h"
#include "admin/management/inquiry.h"
#include "client/lib/admin/admin.h"
#include "model/exchange_arguments.h"
#include "model/status/states.h"
#include "supervisor/child.h"

#define NODE_PREFIX "rabbit@" /* tools put it before a host's name */

enum { PROCESSES_MAX = 1048576 }; /* Erlang's limit, by which tools divide */

/* ---- the whole ---- */

static json_t *describe_exchange_types(void) {
    json_t *list = json_array();
    for (const char *const *type = exchange_types; *type; type++)
        json_array_append_new(list, json_pack("{s:s, s:s+, s:b}", "name", *type, "description", *type,
                                              " exchange", "enabled", true));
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
                                 size_t connections, size_t channels) {
    const struct config *c = m->config;
    const char *version = c->rabbitmq_version[0] ? c->rabbitmq_version : mailroom_release;
    json_t *messages = json_object();
    totals_set_messages(messages, t);
    return json_pack(
        "{s:[], s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:b, s:i, s:o, s:o, s:o, s:o, s:{s:I, "
        "s:I, s:I, s:I, s:I}, s:o}",
        "contexts", "cluster_name", c->cluster, "node", c->node, "product_name", "mailroom",
        "product_version", mailroom_release, "rabbitmq_version", version, "management_version", version,
        "erlang_version", "", "erlang_full_version", "", "rates_mode", "basic", "disable_stats", false,
        "statistics_db_event_queue", 0, "churn_rates", churn_rates(), "listeners", listeners_of(m, NULL),
        "message_stats", totals_message_stats(t), "queue_totals", messages, "object_totals", "queues",
        (json_int_t)t->queues, "consumers", (json_int_t)t->counts.consumers, "exchanges",
        (json_int_t)exchanges, "connections", (json_int_t)connections, "channels", (json_int_t)channels,
        "exchange_types", describe_exchange_types());
}

bool overview_get(struct inquiry *q) {
    const struct status_list *stats = NULL;
    json_t *vhosts = vhosts_known(q);
    size_t exchanges = 0, connections = 0, channels = 0;
    struct totals t = {0};
    if (vhosts && exchanges_count(q, vhosts, &exchanges) && stats_get(q, &stats) &&
        connections_count(q, &connections, &channels)) {
        for (size_t i = 0; i < stats->count; i++)
            if (is_listed_queue(stats->mailboxes[i]->name, stats->mailboxes[i]->declared_name))
                totals_add(&t, q->all, stats->mailboxes[i]);
        q->object = describe_overview(q->all, &t, exchanges, connections, channels);
        exchange_figures_set_unroutable(q, json_object_get(q->object, "message_stats"));
    }
    json_decref(vhosts);
    stats_free(q, stats);
    return q->object;
}

/* Unlike the other health checks, this route also has the field "error" when it fails. */
bool aliveness_get(struct inquiry *q) {
    health_node(q);
    if (q->answer.status == 503)
        json_object_set_new(q->object, "error", json_string("unavailable"));
    return true;
}

bool cluster_name_get(struct inquiry *q) {
    q->object = json_pack("{s:s}", "name", q->all->config->cluster);
    return true;
}

/* Tools do not start without these. */
static const char *const feature_flags[][2] = {{"detailed_queues_endpoint", "The route queues/detailed"},
                                               {"quorum_queue", "Queues of the type quorum"},
                                               {"stream_queue", "Streams over AMQP"}};

bool feature_flags_list(struct inquiry *q) {
    for (size_t i = 0; i < sizeof feature_flags / sizeof *feature_flags; i++)
        listing_add(q, json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "name", feature_flags[i][0], "desc",
                                 feature_flags[i][1], "doc_url", "", "state", "enabled", "stability",
                                 "required", "provided_by", "mailroom"));
    return true;
}

bool feature_flag_enable(struct inquiry *q) {
    q->answer.status = 204;
    for (size_t i = 0; i < sizeof feature_flags / sizeof *feature_flags; i++)
        if (strcmp(feature_flags[i][0], q->path.parts[1]) == 0)
            return true;
    return declare_fail(&q->by, AMQP_PRECONDITION_FAILED, "unsupported");
}

/* ---- nodes ---- */

/* Whether the answering node has lost contact with this node of its site. */
static bool is_unreachable(const mr_cluster_info *cluster, const mr_node_info *n) {
    return site_lists_node(cluster, n) && state_is(n->state, STATE_DEAD);
}

/* Network partitions: the names of the nodes from which `n` is separated. The answering node knows only its
 * own links, so each broken link is listed at both of its ends. */
static json_t *describe_partitions(const mr_cluster_info *cluster, const mr_node_info *n) {
    if (is_unreachable(cluster, n))
        return json_pack("[s]", cluster->node);
    json_t *names = json_array();
    if (strcmp(n->name, cluster->node) != 0)
        return names;
    for (size_t i = 0; i < cluster->nodes_count; i++)
        if (is_unreachable(cluster, cluster->nodes[i]))
            json_array_append_new(names, json_string(cluster->nodes[i]->name));
    return names;
}

static json_t *describe_node(const mr_cluster_info *cluster, const mr_node_info *n) {
    bool drains = state_is(n->state, STATE_DRAINING) || state_is(n->state, STATE_DRAINED);
    bool running = !state_is(n->state, STATE_DEAD) && n->processes_count;
    json_t *json = json_pack("{s:s, s:s, s:b, s:b, s:o}", "name", n->name, "type", "disc", "running", running,
                             "being_drained", drains, "partitions", describe_partitions(cluster, n));
    if (running)
        json_object_update_new(
            json, json_pack("{s:I, s:I, s:b, s:I, s:I, s:b, s:I, s:I, s:I}", "mem_used",
                            (json_int_t)n->memory_bytes, "mem_limit", (json_int_t)n->memory_limit_bytes,
                            "mem_alarm", n->memory_full, "disk_free", (json_int_t)n->disk_free_bytes,
                            "disk_free_limit", (json_int_t)n->disk_reserve_bytes, "disk_free_alarm",
                            n->disk_full, "fd_used", (json_int_t)n->descriptors, "fd_total",
                            (json_int_t)n->descriptors_limit, "uptime", (json_int_t)n->uptime_ms));
    if (running)
        json_object_update_new(
            json, json_pack("{s:o, s:I, s:I, s:i, s:i, s:s, s:[s], s:[], s:I, s:I}", "os_pid",
                            json_sprintf("%d", (int)n->pid), "processors", (json_int_t)n->processors,
                            "proc_used", (json_int_t)n->processes_count, "proc_total", PROCESSES_MAX,
                            "run_queue", 0, "rates_mode", "basic", "enabled_plugins", "rabbitmq_management",
                            "applications", "sockets_used", (json_int_t)n->descriptors, "sockets_total",
                            (json_int_t)n->descriptors_limit));
    return json;
}

/* name NULL: all of them, as a list. */
static bool describe_nodes(struct inquiry *q, const char *name,
                           json_t *(*describe)(const mr_cluster_info *cluster, const mr_node_info *n)) {
    const mr_cluster_info *cluster;
    if (name && bytes_start_with(bytes_text(name), NODE_PREFIX))
        name += strlen(NODE_PREFIX);
    if (internal_nodes(q->by.client, MANAGEMENT_CALL_MS, &cluster, &q->by.error) != MR_OK)
        return false;
    for (size_t i = 0; i < cluster->nodes_count; i++) {
        const mr_node_info *n = cluster->nodes[i];
        if (state_is(n->state, STATE_LEFT))
            continue;
        if (!name)
            listing_add(q, describe(cluster, n));
        else if (!q->object && strcmp(n->name, name) == 0)
            q->object = describe(cluster, n);
    }
    mr_info_free(cluster);
    return !name || q->object || inquiry_not_found(q);
}

static json_t *describe_memory(const mr_cluster_info *cluster, const mr_node_info *n) {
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
