// SPDX-License-Identifier: Apache-2.0
/* The health checks of the management API. Each judges the node that answers, by the cluster's status. */
#include <string.h>

#include "admin/management/inquiry.h"
#include "client/json/json.h"
#include "model/status/states.h"

enum { LISTENERS = 6, PORT_MAX = 65535, DAY_S = 86400 };

struct patient {
    struct inquiry *q;
    const mr_cluster_info *cluster;
    const mr_node_info *node;
    uint64_t number; /* from the path: a port, or seconds */
};

/* Returns why the check fails, or NULL. May add fields to q->object. */
typedef const char *health_check(const struct patient *p);

static const char *const not_in_cluster = "this node is not part of a working cluster";

static bool examine(struct inquiry *q, health_check *check, uint64_t number) {
    struct patient p = {.q = q, .number = number};
    mr_error error;
    bool known = mr_cluster_status(q->all->client, MANAGEMENT_CALL_MS, &p.cluster, &error) == MR_OK;
    for (size_t i = 0; known && i < p.cluster->nodes_count; i++) {
        const mr_node_info *n = p.cluster->nodes[i];
        if (strcmp(n->name, q->all->config->node) == 0 && !state_is(n->state, STATE_LEFT))
            p.node = n;
    }
    q->object = json_pack("{s:s}", "status", "ok");
    const char *reason = !known ? error.text : p.node && p.node->processes_count ? check(&p) : not_in_cluster;
    if (reason) {
        q->answer.status = 503;
        json_object_update_new(q->object,
                               json_pack("{s:s, s:o}", "status", "failed", "reason", json_name(reason)));
    }
    mr_info_free(p.cluster);
    return true;
}

/* The node's processes of this role that are ready, or those that are not. */
static size_t count_processes(const mr_node_info *n, const char *role, bool ready) {
    size_t count = 0;
    for (size_t i = 0; i < n->processes_count; i++) {
        const mr_process_info *p = n->processes[i];
        bool has_role = bytes_equal((amqp_bytes_t){strcspn(p->role, "/"), (void *)p->role}, role);
        count += has_role && state_is(p->state, STATE_READY) == ready;
    }
    return count;
}

/* ---- alarms ---- */

static const char *alarms_of(const struct patient *p, const mr_node_info *const *nodes, size_t count) {
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        if (!site_lists_node(p->cluster, nodes[i]))
            continue;
        if (nodes[i]->disk_full)
            json_array_append_new(list, json_pack("{s:s, s:s}", "node", nodes[i]->name, "resource", "disk"));
        if (nodes[i]->memory_full)
            json_array_append_new(list,
                                  json_pack("{s:s, s:s}", "node", nodes[i]->name, "resource", "memory"));
    }
    bool alarmed = json_array_size(list) > 0;
    if (alarmed)
        json_object_set(p->q->object, "alarms", list);
    json_decref(list);
    return alarmed ? "a node refuses publishes, because its disk or memory is full" : NULL;
}

static const char *check_alarms(const struct patient *p) {
    return alarms_of(p, p->cluster->nodes, p->cluster->nodes_count);
}

static const char *check_local_alarms(const struct patient *p) {
    return alarms_of(p, &p->node, 1);
}

bool health_alarms(struct inquiry *q) {
    return examine(q, check_alarms, 0);
}

bool health_local_alarms(struct inquiry *q) {
    return examine(q, check_local_alarms, 0);
}

/* ---- service ---- */

/* Virtual hosts have no processes of their own, so a node serves all of them or none. */
static const char *check_service(const struct patient *p) {
    if (!site_serves(p->cluster))
        return mr_error_text(MR_ESITE);
    if (p->cluster->cut_off || p->cluster->waiting_count)
        return not_in_cluster;
    if (count_processes(p->node, "shard", false))
        return "a shard of this node is not ready";
    if (!count_processes(p->node, "gateway", true))
        return "no gateway of this node is ready";
    bool lacks_amqp = count_processes(p->node, "amqp", false) && !count_processes(p->node, "amqp", true);
    return lacks_amqp ? "no amqp process of this node is ready" : NULL;
}

static const char *check_node(const struct patient *p) {
    const char *reason = check_service(p);
    return reason ? reason : check_local_alarms(p);
}

static const char *check_quorum(const struct patient *p) {
    size_t members = 0;
    for (size_t i = 0; i < p->cluster->nodes_count; i++)
        members += !state_is(p->cluster->nodes[i]->state, STATE_LEFT);
    if (members == 1) /* as in RabbitMQ: nothing could make its stop safer */
        json_object_set_new(p->q->object, "reason", json_string("single node cluster"));
    if (members == 1 || p->node->may_go)
        return NULL;
    bool may_learn_names = access_allows(p->q->by.client, MAY_SEE_ALL, "");
    return may_learn_names ? p->node->why_not
                           : "without this node, a queue or the cluster would have no majority";
}

bool health_service(struct inquiry *q) {
    return examine(q, check_service, 0);
}

bool health_node(struct inquiry *q) {
    return examine(q, check_node, 0);
}

bool health_quorum(struct inquiry *q) {
    return examine(q, check_quorum, 0);
}

/* ---- listeners ---- */

json_t *listeners_of(const struct management *m, const mr_node_info *node) {
    const struct config *c = m->config;
    const struct {
        const char *protocol, *role;
        const struct config_address *at;
    } all[LISTENERS] = {{m->logins ? "amqp/ssl" : "amqp", "amqp", &c->listen_amqp},
                        {m->logins ? "https" : "http", "admin", &c->listen_admin},
                        {"amqp", "amqp", &c->listen_amqp_plain},
                        {"http", "admin", &c->listen_admin_plain},
                        {"clustering", "controller", &c->listen_cluster},
                        {"mailroom", "gateway", &c->listen_client}};
    json_t *list = json_array();
    for (size_t i = 0; i < LISTENERS; i++)
        if (all[i].at->text[0] && (!node || count_processes(node, all[i].role, true)))
            json_array_append_new(list, json_pack("{s:s, s:s, s:o, s:i}", "node", c->node, "protocol",
                                                  all[i].protocol, "ip_address", json_name(all[i].at->host),
                                                  "port", (int)all[i].at->port));
    return list;
}

/* Takes ownership of `wanted`, a value of the field. */
static const char *find_listener(const struct patient *p, const char *field, const char *plural,
                                 json_t *wanted) {
    json_t *listeners = listeners_of(p->q->all, p->node), *values = json_array();
    bool found = false;
    for (size_t i = 0; i < json_array_size(listeners); i++) {
        json_t *value = json_object_get(json_array_get(listeners, i), field);
        found |= json_equal(value, wanted);
        json_array_append(values, value);
    }
    json_object_set_new(p->q->object, found ? field : "missing", wanted);
    if (!found || json_is_string(wanted))
        json_object_set(p->q->object, plural, values);
    json_decref(values);
    json_decref(listeners);
    return found ? NULL : "No active listener";
}

static const char *check_port(const struct patient *p) {
    return find_listener(p, "port", "ports", json_integer((json_int_t)p->number));
}

static const char *check_protocol(const struct patient *p) {
    static const char *const names[][2] = {{"amqp091", "amqp"}, {"amqp10", "amqp"}, {"amqps", "amqp/ssl"}};
    const char *name = p->q->path.parts[3];
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (strcmp(name, names[i][0]) == 0)
            name = names[i][1];
    return find_listener(p, "protocol", "protocols", json_name(name));
}

bool health_port(struct inquiry *q) {
    uint64_t port;
    if (!number_parse(q->path.parts[3], &port) || port > PORT_MAX)
        return declare_fail(&q->by, AMQP_PRECONDITION_FAILED, "wrong port, expected a number up to %d",
                            PORT_MAX);
    return examine(q, check_port, port);
}

bool health_protocol(struct inquiry *q) {
    return examine(q, check_protocol, 0);
}

/* ---- certificates ---- */

static const char *check_certificates(const struct patient *p) {
    uint64_t left_s = (uint64_t)p->node->certificate_s; /* 1 also after the end */
    if (!left_s || left_s > p->number + 1)
        return NULL;
    json_object_set_new(p->q->object, "file", json_name(p->node->certificate_file));
    return "a certificate of this node expires within that time";
}

bool health_certificates(struct inquiry *q) {
    static const struct {
        const char *name;
        uint64_t days;
    } units[] = {{"days", 1}, {"weeks", 7}, {"months", 30}, {"years", 365}};
    uint64_t count;
    bool is_count = number_parse(q->path.parts[3], &count) && count <= UINT32_MAX;
    for (size_t i = 0; is_count && i < sizeof units / sizeof *units; i++)
        if (strcmp(q->path.parts[4], units[i].name) == 0)
            return examine(q, check_certificates, count * units[i].days * DAY_S);
    return declare_fail(&q->by, AMQP_PRECONDITION_FAILED,
                        "wrong time, expected a number, and days, weeks, months or years");
}
