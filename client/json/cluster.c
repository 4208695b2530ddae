// SPDX-License-Identifier: Apache-2.0
#include <string.h>

#include "client/json/json.h"
#include "model/settings/settings.h"

static json_t *node_json(const mr_node_info *n) {
    json_t *processes = json_array();
    for (size_t i = 0; i < n->processes_count; i++) {
        const mr_process_info *p = n->processes[i];
        json_array_append_new(processes, json_pack("{s:s, s:I, s:s, s:I, s:s, s:I}", "role", p->role, "pid",
                                                   (json_int_t)p->pid, "state", p->state, "restarts",
                                                   (json_int_t)p->restarts, "version", p->version,
                                                   "connections", (json_int_t)p->connections));
    }
    json_t *node =
        json_pack("{s:s, s:s, s:s, s:I, s:I, s:o, s:o, s:b}", "name", n->name, "state", n->state, "address",
                  n->address, "leaders", (json_int_t)n->leaders, "replicas", (json_int_t)n->replicas,
                  "processes", processes, "certificate_s",
                  n->certificate_s ? json_integer(n->certificate_s) : json_null(), "insecure", n->insecure);
    json_object_set_new(node, "zone", json_name(n->zone));
    json_object_set_new(node, "load", json_integer((json_int_t)n->load));
    json_object_set_new(node, "disk_free_bytes", json_integer((json_int_t)n->disk_free_bytes));
    json_object_set_new(node, "disk_used_bytes", json_integer((json_int_t)n->disk_used_bytes));
    json_object_set_new(node, "memory_bytes", json_integer((json_int_t)n->memory_bytes));
    json_object_set_new(node, "memory_limit_bytes", json_integer((json_int_t)n->memory_limit_bytes));
    json_object_set_new(node, "clock_offset_us", json_integer((json_int_t)n->clock_offset_us));
    json_object_set_new(node, "may_go", json_boolean(n->may_go));
    json_object_set_new(node, "why_not", json_name(n->why_not));
    json_object_set_new(node, "plain_ports", json_boolean(n->plain_ports));
    json_object_set_new(node, "site", json_name(n->site));
    json_object_set_new(node, "stands_by", json_boolean(n->stands_by));
    json_object_set_new(node, "certificate_file", json_name(n->certificate_file));
    json_object_set_new(node, "backlog_memory_bytes", json_integer((json_int_t)n->backlog_memory_bytes));
    json_object_set_new(node, "backlog_memory_limit_bytes", json_integer((json_int_t)n->backlog_memory_limit_bytes));
    return node;
}

static json_t *with_safe_point(json_t *object, int64_t at_us, int64_t age_us) {
    json_object_set_new(object, "safe_point", json_time(at_us));
    json_object_set_new(object, "safe_point_us", json_integer(at_us));
    json_object_set_new(object, "safe_age_s", at_us ? json_real((double)age_us / 1e6) : json_null());
    return object;
}

json_t *json_sites(const mr_site_info *s) {
    if (!s)
        return json_null();
    json_t *sites =
        json_pack("{s:s, s:s, s:s, s:s, s:I, s:I, s:I}", "own", s->own, "active", s->active, "standby",
                  s->standby, "state", s->state, "generation", (json_int_t)s->generation, "behind_bytes",
                  (json_int_t)s->behind_bytes, "incomplete", (json_int_t)s->incomplete);
    return with_safe_point(sites, s->safe_point_us, s->safe_age_us);
}

static json_t *names_json(const char *const *names, size_t count) {
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++)
        json_array_append_new(list, json_name(names[i]));
    return list;
}

json_t *json_promotion(const char *site, const mr_promotion *p) {
    json_t *promotion =
        json_pack("{s:s, s:b, s:I, s:I, s:o, s:o, s:o}", "site", site, "promoted", p->promoted, "generation",
                  (json_int_t)p->generation, "mailboxes", (json_int_t)p->mailboxes, "affected",
                  names_json(p->affected, p->affected_count), "empty", names_json(p->empty, p->empty_count),
                  "missing", names_json(p->missing, p->missing_count));
    json_object_set_new(promotion, "waiting", names_json(p->waiting, p->waiting_count));
    json_object_set_new(promotion, "unlisted", json_integer((json_int_t)p->unlisted));
    return with_safe_point(promotion, p->safe_point_us, p->safe_age_us);
}

json_t *json_cluster(const mr_cluster_info *c) {
    json_t *nodes = json_array();
    for (size_t i = 0; i < c->nodes_count; i++)
        json_array_append_new(nodes, node_json(c->nodes[i]));
    json_t *operations = json_array();
    for (size_t i = 0; i < c->operations_count; i++) {
        const mr_operation_info *o = c->operations[i];
        json_array_append_new(operations, json_pack("{s:I, s:s, s:s}", "operation", (json_int_t)o->id,
                                                    "state", o->state, "text", o->text));
    }
    json_t *waiting = json_array();
    for (size_t i = 0; i < c->waiting_count; i++)
        json_array_append_new(
            waiting, json_pack("{s:s, s:s}", "name", c->waiting[i]->name, "reason", c->waiting[i]->reason));
    json_t *warnings = json_array();
    for (size_t i = 0; i < c->warnings_count; i++) {
        const mr_warning *w = c->warnings[i];
        json_array_append_new(warnings, json_pack("{s:s, s:o, s:o}", "kind", w->kind, "subject",
                                                  json_name(w->subject), "text", json_name(w->text)));
    }
    json_t *trial = c->trial[0] ? json_pack("{s:I, s:o}", "ends_us", (json_int_t)c->trial_ends_us, "text",
                                            json_name(c->trial))
                                : json_null();
    return json_pack("{s:s, s:s, s:o, s:{s:I, s:I, s:I, s:I, s:I}, s:o, s:o, s:s, s:b, s:b, s:o, s:o, s:o}",
                     "cluster", c->cluster, "controller", c->controller, "nodes", nodes, "partitions",
                     "total", (json_int_t)c->partitions, "without_leader", (json_int_t)c->without_leader,
                     "under_replicated", (json_int_t)c->under_replicated, "quarantined",
                     (json_int_t)c->quarantined, "rebuilding", (json_int_t)c->rebuilding, "operations",
                     operations, "waiting_for", waiting, "node", c->node, "cut_off", c->cut_off,
                     "balancing_paused", c->balancing_paused, "warnings", warnings, "trial", trial, "sites",
                     json_sites(c->sites));
}

/* The id is text, because JavaScript rounds large numbers. */
json_t *json_connections(const mr_connection_list *list) {
    json_t *all = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const mr_connection *c = list->connections[i];
        json_array_append_new(
            all, json_pack("{s:o, s:s, s:s, s:s, s:o, s:o, s:o, s:o, s:I, s:b, s:s, s:b}", "id",
                           json_sprintf("%s/%llu", c->node, (unsigned long long)c->id), "node", c->node,
                           "protocol", c->protocol, "address", c->address, "name", json_name(c->name), "user",
                           json_name(c->user), "vhost", json_name(c->vhost), "since", json_time(c->since_us),
                           "consumers", (json_int_t)c->consumers, "tls", c->tls, "blocked", c->blocked,
                           "internal", c->internal));
    }
    return json_pack("{s:o, s:b}", "connections", all, "complete", list->complete);
}

bool connection_id_parse(const char *text, char node[MR_NAME_BYTES_MAX + 1], uint64_t *id) {
    int size = (int)strcspn(text, "/");
    snprintf(node, MR_NAME_BYTES_MAX + 1, "%.*s", size, text);
    return text[size] && name_valid(node) && number_parse(text + size + 1, id);
}

json_t *json_deaths(const char *node, const mr_death_list *list) {
    json_t *deaths = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const mr_death *d = list->deaths[i];
        char at[TIME_TEXT_BYTES];
        json_t *death =
            json_pack("{s:s, s:I, s:s, s:s, s:f, s:s, s:s}", "role", d->role, "pid", (json_int_t)d->pid,
                      "version", d->version, "time", time_text(d->at_us, 3, at), "uptime_s",
                      (double)d->uptime_us / 1e6, "how", d->how, "cause", d->cause);
        json_object_set_new(death, d->signal ? "signal" : "exit_code",
                            json_integer(d->signal ? d->signal : d->exit_code));
        json_object_set_new(death, "partition", json_string(d->partition));
        json_object_set_new(death, "crashes", json_integer(d->crashes));
        json_set_bytes(death, "last_words", d->last_words,
                       strlen(d->last_words)); /* may be cut in the middle of a character */
        json_object_set_new(death, "stack", json_string(d->stack));
        json_array_append_new(deaths, death);
    }
    return json_pack("{s:s, s:o}", "node", node, "deaths", deaths);
}
