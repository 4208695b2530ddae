// SPDX-License-Identifier: Apache-2.0
/* The process: its event loop and its pages. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "admin/admin.h"
#include "admin/api/api.h"
#include "admin/collector/collector.h"
#include "admin/http/http.h"
#include "admin/management/management.h"
#include "admin/metrics/metrics.h"
#include "admin/page.h"
#include "admin/router/router.h"
#include "admin/workers.h"
#include "config/address.h"
#include "base/certificate.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/xalloc.h"
#include "config/first_end.h"
#include "config/memory.h"
#include "model/users.h"
#include "client/json/json.h"
#include "client/lib/proxy/proxy.h"
#include "front/access.h"
#include "front/keyfile.h"
#include "supervisor/child.h"
#include "supervisor/footprint.h"
#include "supervisor/process_block.h"
#include "wire/loop.h"
#include "wire/turn_meter.h"

enum { ADMIN_USERS_MAX = 256 /* concurrent ones */, ADMIN_CLOCK_NOTE_US = 1000000 };
enum { ADMIN_RETAINED_BYTES = 4 << 20 }; /* of freed memory, after the last request */

struct port {
    struct admin *admin;
    struct http *http; /* NULL: the node does not have this port */
    struct loop *loop;
    struct loop_watch watch;
    struct loop_timer timer;
};
#define PORT_OF(member, field) ((struct port *)((char *)(member)-offsetof(struct port, field)))

struct admin {
    struct child *child;
    struct loop *loop;
    struct port port, plain_port;
    struct logins *logins; /* NULL: nobody has to log in */
    struct services services;
    struct workers *workers;
    struct keyfile credentials; /* for the api's connection to the gateway */
    struct first_ends first_ends; /* of the certificates; zeroed without TLS */
    struct processes *processes;
    struct loop_watch child_watch;
    struct loop_timer beat_timer, latency_timer, memory_timer;
    int64_t trimmed_bytes; /* the least memory of this process since it last returned freed memory */
};
#define ADMIN_OF(member, field) ((struct admin *)((char *)(member)-offsetof(struct admin, field)))

/* Gauges that make a node not ready. Some can be set on all nodes at once while consuming works, and only
 * consumers can end a lack of space: a load balancer must keep such nodes. */
static const struct {
    const char *gauge, *text;
    bool serves;
} troubles[] = {{"disk_full", "refuses publishes: the disk is nearly full", true},
                {"memory_full", "refuses publishes: the node has reached limits.memory", true},
                {"partitions_stuck", "leads partitions that cannot commit", true},
                {"disk_stalled", "waits for a disk that has stalled", false},
                {"data_folder_gone", "stores nothing: its data folder is gone or emptied", false},
                {"node_removed", "belongs to a node that was removed from the cluster", false},
                {"site_superseded", "belongs to a site that a promotion has superseded", false},
                {"node_superseded",
                 "belongs to a node that has founded a second cluster, or to a superseded site", false}};

/* Gauges that are only reported: clients would be no better off at another node. */
static const char *const notes[][2] = {{"partitions_rebuilding", "replicas are still being rebuilt"},
                                       {"nodes_foreign", "a node has the data folder of another cluster"}};

static void add_notes(const struct admin *a, struct text *out) {
    const void *controller = child_counters_of(a->child, "controller", 0);
    for (size_t i = 0; i < sizeof notes / sizeof *notes; i++)
        if (counters_find(controller, notes[i][0]))
            text_add(out, "note: %s\n", notes[i][1]);
    if (counters_find(controller, "clock_offset_seconds") > ADMIN_CLOCK_NOTE_US)
        text_add(out, "note: the clocks of the nodes differ\n");
}

enum probe {
    PROBE_SERVING = 0,
    PROBE_RESTORED = 1, /* and the node has caught up and has its copies, so that the next one may stop */
    PROBE_UNHINDERED = 2 /* and it has none of the troubles with which it still serves */
};

/* Lists the reasons why the probe fails. */
static void ready_page(struct admin *a, unsigned probe, struct http_answer *out) {
    struct metrics_process processes[TREE_CHILDREN_MAX];
    char reason[PROCESS_REASON_BYTES];
    size_t count = processes_list(a->processes, processes);
    enum node_readiness node = process_readiness(child_counters_of(a->child, "controller", 0), reason);
    if (probe & PROBE_RESTORED && node != READINESS_READY && node != READINESS_UNKNOWN)
        text_add(&out->body, "%s\n", reason);
    if (probe == PROBE_SERVING && counters_find(child_counters_of(a->child, "controller", 0), "site_standby"))
        text_add(&out->body, "this node's site stands by\n");
    if (probe != PROBE_RESTORED && counters_find(child_counters_of(a->child, "controller", 0), "node_sick"))
        text_add(&out->body, "the other nodes find this node sick\n");
    for (size_t i = 0; i < count; i++) {
        const struct metrics_process *p = &processes[i];
        /* only the controller knows which partitions have no majority to catch up with */
        bool settled = p->settled || (node == READINESS_READY && strcmp(p->role, "shard") == 0);
        if (strcmp(p->role, CHILD_ROLE_OLD) == 0) /* it takes no new clients */
            continue;
        if (!p->ready)
            text_add(&out->body, "%s/%u is %s\n", p->role, p->index, p->state);
        else if (!settled)
            text_add(&out->body, "%s/%u is still catching up\n", p->role, p->index);
        else if (strcmp(p->role, "controller") == 0 && !counters_find(p->segment, "reaches_cluster"))
            text_add(&out->body,
                     "cut off: this node has no contact with a majority of the cluster's controllers\n");
        for (size_t k = 0; k < sizeof troubles / sizeof *troubles; k++)
            if ((probe & PROBE_UNHINDERED || !troubles[k].serves) && counters_find(p->segment, troubles[k].gauge))
                text_add(&out->body, "%s/%u %s\n", p->role, p->index, troubles[k].text);
    }
    out->status = out->body.size ? 503 : 200;
    if (out->status == 200 || a->logins) { /* with logins, strangers do not see the reasons */
        text_free(&out->body);
        text_add(&out->body, out->status == 200 ? "ready\n" : "not ready\n");
    }
    if (!a->logins)
        add_notes(a, &out->body);
}

static void metrics_page(struct admin *a, struct http_request *request, struct http_answer *out) {
    struct caller caller;
    if (!caller_begin(&caller, request, out))
        return;
    struct metrics_process processes[TREE_CHILDREN_MAX];
    size_t count = processes_list(a->processes, processes);
    out->type = "text/plain; version=0.0.4; charset=utf-8";
    metrics_processes(&out->body, processes, count);
    metrics_counters(&out->body, processes, count);
    if (a->first_ends.own.until)
        metrics_certificates(&out->body, &a->first_ends);
    /* only one node reports these, so that sums over nodes are right */
    const void *controller = child_counters_of(a->child, "controller", 0);
    if (counters_find(controller, "leads_cluster") && !counters_find(controller, "site_superseded"))
        collector_metrics(a->services.collector, caller.client, &out->body);
    caller_end(&caller);
}

/* From shared memory, so that it works even if the rest of the API does not. */
static void node_page(struct admin *a, struct http_answer *out) {
    struct metrics_process processes[TREE_CHILDREN_MAX];
    size_t count = processes_list(a->processes, processes);
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        const struct metrics_process *p = &processes[i];
        char role[CHILD_NAME_BYTES];
        child_name(p->role, p->index, role);
        json_array_append_new(list, json_pack("{s:s, s:i, s:s, s:I, s:s, s:f, s:I}", "role", role, "pid",
                                              p->pid, "state", p->state, "restarts", (json_int_t)p->restarts,
                                              "version", p->version, "cpu_s", p->cpu_seconds, "memory_bytes",
                                              (json_int_t)p->memory_bytes));
    }
    char *line = json_line(json_pack("{s:s, s:s, s:o, s:b}", "node", child_config(a->child)->node, "version",
                                     mailroom_release, "processes", list, "logins", a->logins != NULL));
    out->type = "application/json";
    text_add(&out->body, "%s", line);
    free(line);
}

static bool on_open_page(void *ctx, const char *path, struct http_answer *out) {
    if (strcmp(path, "/healthz") == 0)
        text_add(&out->body, "ok\n");
    else if (strcmp(path, "/readyz") == 0)
        ready_page(ctx, PROBE_RESTORED | PROBE_UNHINDERED, out);
    else if (strcmp(path, "/readyz/started") == 0)
        ready_page(ctx, PROBE_RESTORED, out);
    else if (strcmp(path, "/readyz/serving") == 0)
        ready_page(ctx, PROBE_SERVING, out);
    else
        return false;
    return true;
}

static bool on_page(void *ctx, struct http_request *request, struct http_answer *out) {
    const char *path = http_path(request);
    struct admin *a = ctx;
    if (strcmp(path, "/metrics") == 0) {
        metrics_page(a, request, out);
    } else if (strcmp(path, API_PREFIX "node") == 0) {
        node_page(a, out);
    } else {
        return page_answer(path, out);
    }
    return true;
}

static bool names_host(const char *certificate, const char *host) {
    gnutls_x509_crt_t crt = certificate && certificate[0] ? certificate_of_text(certificate) : NULL;
    bool named = crt && gnutls_x509_crt_check_hostname(crt, host);
    if (crt)
        gnutls_x509_crt_deinit(crt);
    return named;
}

/* The names of this node in the configuration or its certificate. */
static bool is_ours(void *ctx, const char *host) {
    const struct admin *a = ctx;
    const struct config *c = child_config(a->child);
    const struct config_address *ours[] = {&c->listen_admin,     &c->advertise_admin, &c->listen_client,
                                           &c->advertise_client, &c->listen_cluster,  &c->advertise_cluster,
                                           &c->listen_admin_plain};
    for (size_t i = 0; i < sizeof ours / sizeof *ours; i++)
        if (host[0] && strcasecmp(host, ours[i]->host) == 0)
            return true;
    for (size_t i = 0; i < c->admin_names_count; i++)
        if (address_name_matches(c->admin_names[i], host))
            return true;
    const struct key_texts *keys = child_keys(a->child);
    return keys && (names_host(keys->certificate, host) || names_host(keys->clients_certificate, host));
}

static bool has_left(void *request) {
    return http_abandoned(request);
}

/* ---- the loop ---- */

/* With TLS: renew the certificate, and the credentials of the connection to the gateway. While the
 * cluster moves to TLS, users without a login may see everything. */
static bool renew_keys(struct admin *a) {
    const struct key_texts *keys = child_keys(a->child);
    if (!keys)
        return true;
    http_tls_renew(keys);
    a->first_ends = first_ends_of("admin", keys);
    if (a->logins)
        logins_trust(a->logins, keys->authorities);
    return keyfile_write(&a->credentials, child_config(a->child)->cluster, a->logins ? USER_NODE : NULL,
                         keys->node_secret, keys->authorities);
}

/* Gives the accounts their room. Returns whether there are requests. */
static bool measure_memory(struct admin *a) {
    struct charges now = charges_now();
    counters_set(COUNTER_memory_overshoot_bytes, now.overshoot);
    struct footprint node = footprint_for_accounts(a->child, now.counted, loop_now(a->loop));
    logins_set_spare(node.spare);
    charges_set_spare(now.counted, node.spare, node.assured);
    if (node.own < a->trimmed_bytes)
        a->trimmed_bytes = node.own;
    if (!now.has_requests && node.own - a->trimmed_bytes > ADMIN_RETAINED_BYTES) { /* no measurement follows */
        memory_trim();
        a->trimmed_bytes = footprint_measure(a->child).own;
    }
    return now.has_requests;
}

static void on_memory(struct loop_timer *timer) {
    struct admin *a = ADMIN_OF(timer, memory_timer);
    if (measure_memory(a) || logins_are_checked(a->logins))
        loop_timer_start(a->loop, timer, loop_now(a->loop) + FOOTPRINT_USEC);
}

static void serve(struct port *p) {
    if (!loop_timer_started(&p->admin->memory_timer)) { /* an idle process does not measure */
        measure_memory(p->admin);
        loop_timer_start(p->loop, &p->admin->memory_timer, loop_now(p->loop) + FOOTPRINT_USEC);
    }
    turn_doing(p->loop, "HTTP requests", NULL);
    http_turn(p->http);
    usec_t wait = http_wait(p->http);
    if (wait == USEC_NEVER)
        loop_timer_stop(p->loop, &p->timer);
    else
        loop_timer_start(p->loop, &p->timer, loop_now(p->loop) + wait);
}

static void on_http(struct loop_watch *watch, short ready) {
    serve(PORT_OF(watch, watch));
}

static void on_http_timer(struct loop_timer *timer) {
    serve(PORT_OF(timer, timer));
}

static void start_port(struct admin *a, struct port *p) {
    http_defer(p->http, MANAGEMENT_PREFIX, workers_handle, a->workers);
    p->admin = a;
    p->loop = a->loop;
    p->watch = (struct loop_watch){.fd = http_fd(p->http), .events = POLLIN, .fire = on_http};
    p->timer.fire = on_http_timer;
    loop_watch_start(a->loop, &p->watch);
}

static void on_latency(struct loop_timer *timer) {
    struct admin *a = ADMIN_OF(timer, latency_timer);
    struct latencies l = processes_latencies(a->processes);
    collector_set_latencies(a->services.collector, &l);
    loop_timer_start(a->loop, timer, loop_now(a->loop) + COLLECTOR_STEP_S * USEC_S);
}

static void on_beat(struct loop_timer *timer) {
    struct admin *a = ADMIN_OF(timer, beat_timer);
    child_beat(a->child);
    memory_tick(footprint_is_over(a->child));
    loop_timer_start(a->loop, timer, loop_now(a->loop) + child_beat_interval(a->child));
}

static void on_child(struct loop_watch *watch, short ready) {
    struct admin *a = ADMIN_OF(watch, child_watch);
    struct child_event e;
    while (child_next(a->child, &e)) /* the board has the changes */
        if (e.kind == CHILD_EVENT_STOP)
            loop_stop(a->loop);
        else if (e.kind == CHILD_EVENT_KEYS && !renew_keys(a))
            log_error("cannot store credentials in memory: %s", strerror(errno));
}

static const struct router_handlers handlers = {.api_action = api_action_of,
                                                .management_refusal = management_refusal,
                                                .management_prefix = management_prefix_of,
                                                .page = page_answer};

/* server: the gateway's "host:port". */
static bool open_services(struct admin *a, const char *server, struct err_detail *detail) {
    struct services *s = &a->services;
    *s = (struct services){.config = child_config(a->child), .logins = a->logins};
    mr_error error;
    static mr_client_options options; /* the mirror keeps them */
    options = (mr_client_options){
        .struct_size = sizeof options, .servers = xstrdup(server), .name = "dashboard", .credentials = a->credentials.path};
    if (mr_client_open(&options, &s->client, &error) != MR_OK) {
        err_set(detail, ERR_IO, "%s", error.text);
        return false;
    }
    if (s->logins) /* only this node knows its own key */
        proxy_stay_home(s->client);
    s->collector = collector_new(s->client);
    s->management = management_new(s->config, s->client, &options, s->logins, collector_rates(s->collector));
    s->api = api_new(s->client, s->logins, s->collector);
    router_start(&(struct router_options){&handlers, s->logins, s->client, s->config->open_start_page});
    return true;
}

static bool open_all(struct admin *a, struct err_detail *detail) {
    const struct config *config = child_config(a->child);
    char server[sizeof config->listen_client.text];
    bool tls = config->tls_folder[0], secure = tls && config->tls_mode == TLS_REQUIRE;
    struct http_options options = {.address = config->listen_admin,
                                   .open = on_open_page,
                                   .page = on_page,
                                   .is_ours = is_ours,
                                   .guard = secure ? router_admit : NULL,
                                   .ctx = a,
                                   .tls = secure};
    address_local(&config->listen_client, 0, server, sizeof server);
    if (secure)
        a->logins = logins_new(&(struct logins_options){.server = server,
                                                        .cluster = config->cluster,
                                                        .name = "dashboard",
                                                        .port = "admin",
                                                        .users_max = ADMIN_USERS_MAX,
                                                        .clients_max = http_room_size(),
                                                        .has_left = has_left});
    if (tls && !(keyfile_open(&a->credentials) && renew_keys(a))) {
        err_set(detail, ERR_IO, "cannot store credentials in memory: %s", strerror(errno));
        return false;
    }
    http_tls_configure(config->tls_allow_1_2, config->tls_always);
    if (!(a->port.http = http_open(&options, detail)))
        return false;
    options.address = config->listen_admin_plain;
    options.tls = false;
    if (options.address.text[0] && !(a->plain_port.http = http_open(&options, detail)))
        return false;
    if (!open_services(a, server, detail))
        return false;
    a->workers = workers_start(&a->services, detail);
    return a->workers;
}

int admin_main(struct child *child) {
    static struct admin a; /* threads use it until the process ends */
    struct err_detail detail = {0};
    loop_block_signals();
    list_budget_start();
    proxy_set_token(child_token());
    proxy_keep_to_site();
    a.child = child;
    a.processes = processes_new(child);
    if (!open_all(&a, &detail)) {
        log_error("admin cannot start: %s", detail.text);
        return 1;
    }
    a.loop = loop_new(NULL);
    a.child_watch = (struct loop_watch){.fd = child_fd(child), .events = POLLIN, .fire = on_child};
    a.beat_timer.fire = on_beat;
    a.memory_timer.fire = on_memory;
    a.latency_timer.fire = on_latency;
    loop_watch_start(a.loop, &a.child_watch);
    start_port(&a, &a.port);
    if (a.plain_port.http)
        start_port(&a, &a.plain_port);
    on_beat(&a.beat_timer);
    on_latency(&a.latency_timer);
    child_ready(child);
    child_settled(child);
    turn_meter_start(a.loop);
    loop_run(a.loop);
    return 0; /* the server stays open, because requests may still wait for the gateway */
}
