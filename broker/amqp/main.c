// SPDX-License-Identifier: Apache-2.0
/* The process: its ports, its users, its event loop. */
#include "amqp/amqp.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "amqp/clients.h"
#include "amqp/server.h"
#include "amqp/vhosts.h"
#include "config/address.h"
#include "config/memory.h"
#include "base/counters.h"
#include "base/log.h"
#include "client/lib/proxy/proxy.h"
#include "front/keyfile.h"
#include "peering/security.h"
#include "supervisor/footprint.h"
#include "wire/turn_meter.h"

enum { ACCEPTS = 64 /* in one turn */, SWEPT = 256 /* likewise */, BACKLOG = 1024 };
#define SWEEP_USEC (10 * USEC_S)
#define SITE_USEC  (200 * USEC_MS)
#define PAUSE_USEC (100 * USEC_MS)
#define DEFER_USEC (1 * USEC_MS)
#define STOP_USEC  (2 * USEC_S)

struct port {
    struct loop_watch watch; /* fd -1: the node does not have this port */
    struct loop_timer timer; /* ends a pause in accepting */
    struct server *server;
    bool plain;
};
#define PORT_OF(member, field) ((struct port *)((char *)(member)-offsetof(struct port, field)))

struct amqp {
    struct server server;
    struct port ports[AMQP_PORTS];
    struct child *child;
    struct config config;                    /* with the current struct child_terms */
    char address[CONFIG_HOST_BYTES_MAX + 9]; /* of the gateway */
    struct keyfile credentials;              /* of server.anonymous */
    struct loop_watch child_watch;
    struct loop_timer beat_timer, sweep_timer, site_timer;
};
#define AMQP_OF(member, field) ((struct amqp *)((char *)(member)-offsetof(struct amqp, field)))

/* ---- the ports ---- */

static void on_accept_again(struct loop_timer *timer) {
    struct port *p = PORT_OF(timer, timer);
    loop_watch_change(p->server->loop, &p->watch, EPOLLIN);
}

static void pause_port(struct port *p, usec_t pause, void (*then)(struct loop_timer *timer)) {
    loop_watch_change(p->server->loop, &p->watch, 0);
    p->timer.fire = then;
    loop_timer_start(p->server->loop, &p->timer, loop_now(p->server->loop) + pause);
}

/* Close the waiting connections, so that their clients try another node. */
static void refuse_waiting(struct port *p) {
    struct server *s = p->server;
    char text[ERR_DETAIL_BYTES];
    const char *most = connection_limits_most(&s->connection_limits, text);
    if (s->spare >= 0)
        close(s->spare);
    for (int i = 0, fd; i < BACKLOG && (fd = accept4(p->watch.fd, NULL, NULL, SOCK_CLOEXEC)) >= 0; i++) {
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, "descriptors",
                  "refused an AMQP connection: " SERVER_NO_DESCRIPTOR "%s", most);
        close(fd);
    }
    s->spare = eventfd(0, EFD_CLOEXEC);
    pause_port(p, PAUSE_USEC, on_accept_again);
}

static bool accept_one(struct port *p) {
    int fd = accept4(p->watch.fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0)
        connection_accept(p->server, fd, p->plain);
    else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)
        refuse_waiting(p);
    return fd >= 0;
}

struct seat_counts server_seat_counts(const struct server *s) {
    struct seat_counts c = {s->connections_count, s->connections_count};
    unsigned position = 0;
    for (const struct child_peer *p; (p = child_next_peer(s->child, &position));) {
        if (!child_is_amqp(p->role))
            continue;
        size_t count = counters_find(child_counters_of(s->child, p->role, p->index), "amqp_connections");
        c.all += count;
        if (count < c.fewest && strcmp(p->role, "amqp") == 0)
            c.fewest = count;
    }
    return c;
}

/* The process with fewer connections may be busy, or hang. */
static void on_deferred_accept(struct loop_timer *timer) {
    on_accept_again(timer);
    accept_one(PORT_OF(timer, timer));
}

/* All amqp processes are woken. Those with more connections than another one let that go first. */
static void on_accept(struct loop_watch *watch, short ready) {
    struct port *p = PORT_OF(watch, watch);
    for (int i = 0; i < ACCEPTS; i++) {
        size_t fewest = server_seat_counts(p->server).fewest;
        if (p->server->connections_count > fewest + fewest / 16) {
            pause_port(p, DEFER_USEC, on_deferred_accept);
            return;
        }
        if (!accept_one(p))
            return;
    }
}

/* -1: see *detail. */
static int open_port(const struct config_address *address, struct err_detail *detail) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE}, *found = NULL;
    char port[8];
    int on = 1;
    snprintf(port, sizeof port, "%u", address->port);
    int e = getaddrinfo(address->host, port, &hints, &found);
    if (e) {
        err_set(detail, ERR_INVALID, "cannot listen on %s: %s", address->text, gai_strerror(e));
        return -1;
    }
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    bool bound = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
                 bind(fd, found->ai_addr, found->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0;
    freeaddrinfo(found);
    if (!bound) {
        err_set(detail, errno == EADDRINUSE ? ERR_BUSY : ERR_IO, "cannot listen on %s: %s", address->text,
                strerror(errno));
        return -1;
    }
    return fd;
}

static bool open_ports(struct amqp *a, struct err_detail *detail) {
    for (unsigned i = 0; i < AMQP_PORTS; i++) {
        const struct config_address *address = config_amqp_port(&a->config, i);
        int fd = child_listener(a->child, i);
        if (address && fd < 0 && (fd = open_port(address, detail)) < 0)
            return false;
        a->ports[i] = (struct port){.watch = {.fd = fd, .events = EPOLLIN, .fire = on_accept},
                                    .server = &a->server,
                                    .plain = i == AMQP_PORT_PLAIN};
        if (address) {
            child_share_listener(a->child, i, fd);
            loop_watch_start(a->server.loop, &a->ports[i].watch);
        }
    }
    a->server.spare = eventfd(0, EFD_CLOEXEC);
    return true;
}

static void close_ports(struct amqp *a) {
    for (struct port *p = a->ports; p < a->ports + AMQP_PORTS; p++)
        if (p->watch.fd >= 0) {
            loop_watch_stop(a->server.loop, &p->watch);
            loop_timer_stop(a->server.loop, &p->timer);
            close(p->watch.fd);
        }
}

/* Whoever removes the plain port expects that nothing travels unencrypted afterwards. */
static void close_plain_connections(struct server *s) {
    for (struct connection *c = s->connections, *next; c; c = next) {
        next = c->next;
        if (c->plain)
            connection_dismiss(c, "the port without TLS was closed");
    }
}

/* ---- keys ---- */

/* False: the certificate cannot be used, or memory is full; the text is in *detail. */
static bool load_keys(struct amqp *a, struct err_detail *detail) {
    const struct key_texts *texts = child_keys(a->child);
    struct server *s = &a->server;
    if (!texts)
        return true;
    struct tls_keys *keys = security_amqp_keys(s->config, texts, detail);
    if (!keys)
        return false;
    tls_keys_drop(s->keys);
    s->keys = keys;
    if (s->logins)
        logins_trust(s->logins, texts->authorities);
    if (keyfile_write(&a->credentials, s->config->cluster, NULL, NULL, texts->authorities))
        return true;
    err_set(detail, ERR_IO, "cannot store credentials in memory: %s", strerror(errno));
    return false;
}

/* If the cluster does not know the user "anonymous", each request fails with the reason. */
mr_client *server_anonymous(struct server *s) {
    mr_error error;
    if (s->anonymous)
        return s->anonymous;
    if (mr_client_open(&s->options, &s->anonymous, &error) == MR_OK)
        clients_use(s, s->anonymous);
    else
        log_error("cannot connect to the gateway: %s", error.text);
    return s->anonymous;
}

/* ---- the loop ---- */

static void on_beat(struct loop_timer *timer) {
    struct amqp *a = AMQP_OF(timer, beat_timer);
    child_beat(a->child);
    bool is_over = footprint_is_over(a->child);
    memory_tick(is_over);
    if (is_over)
        a->server.measured_at = 0;
    memory_look(&a->server);
    shortages_show(&a->server);
    cut_off_look(&a->server); /* saves a wake-up of its own */
    loop_timer_start(a->server.loop, timer, loop_now(a->server.loop) + child_beat_interval(a->child));
}

static void on_sweep(struct loop_timer *timer) {
    struct amqp *a = AMQP_OF(timer, sweep_timer);
    struct server *s = &a->server;
    if (!s->swept && s->logins)
        logins_sweep(s->logins);
    if (!s->swept)
        s->swept = s->connections;
    for (int i = 0; i < SWEPT && s->swept; i++) {
        struct connection *c = s->swept;
        s->swept = c->next;
        bool expelled = c->own_client && proxy_is_expelled(c->client);
        if (expelled || (c->client && s->logins && !connection_address_fits(c)))
            connection_shut(c, CONNECTION_EXPELLED);
        else if (stream_vanished(&c->stream))
            connection_shut(c, "its host does not answer");
    }
    loop_timer_start(s->loop, timer, loop_now(s->loop) + (s->swept ? USEC_MS : SWEEP_USEC));
}

/* A node without the setting may still belong to a site, which the other nodes have named. */
static void on_site(struct loop_timer *timer) {
    struct server *s = &AMQP_OF(timer, site_timer)->server;
    retire_check_site(s);
    loop_timer_start(s->loop, timer, loop_now(s->loop) + (s->config->site[0] ? SITE_USEC : SWEEP_USEC));
}

static void take_terms(struct amqp *a, const struct child_terms *terms) {
    struct server *s = &a->server;
    a->config.memory_bytes_max = terms->memory_bytes;
    a->config.message_bytes_max = terms->message_bytes;
    a->config.upgrade_grace = terms->grace;
    s->cut_off.limit = (usec_t)terms->cut_off_ms * USEC_MS;
    s->measured_at = 0;
    on_beat(&a->beat_timer); /* the watchdog's time may be shorter now */
    if (terms->old && !s->retirement.since) {
        close_ports(a);
        s->retirement.since = loop_now(s->loop);
    }
    if (terms->old && terms->lacks_plain)
        close_plain_connections(s);
    retire_check(s);
}

static void on_child(struct loop_watch *watch, short ready) {
    struct amqp *a = AMQP_OF(watch, child_watch);
    struct child_event e;
    struct err_detail detail;
    (void)ready;
    while (child_next(a->child, &e))
        if (e.kind == CHILD_EVENT_STOP)
            loop_stop(a->server.loop);
        else if (e.kind == CHILD_EVENT_PEER_UP)
            listing_peer_up(&a->server, &e.peer);
        else if (e.kind == CHILD_EVENT_TERMS)
            take_terms(a, &e.terms);
        else if (e.kind == CHILD_EVENT_KEYS && !load_keys(a, &detail))
            log_error("the new certificate is not used: %s", detail.text);
}

static bool open_all(struct amqp *a, struct err_detail *detail) {
    struct server *s = &a->server;
    bool tls = s->config->tls_folder[0], secure = tls && s->config->tls_mode == TLS_REQUIRE;
    s->connection_limits = (struct connection_limits){.loop = s->loop, .lacks_limits = true};
    address_local(&s->config->listen_client, 0, a->address, sizeof a->address);
    if (secure)
        s->logins = logins_new(&(struct logins_options){.server = a->address,
                                                        .cluster = s->config->cluster,
                                                        .name = "amqp",
                                                        .port = "AMQP",
                                                        .users_max = SERVER_USERS_MAX});
    if (tls && !keyfile_open(&a->credentials)) {
        err_set(detail, ERR_IO, "cannot store credentials in memory: %s", strerror(errno));
        return false;
    }
    if (!load_keys(a, detail))
        return false;
    s->options = (mr_client_options){.struct_size = sizeof s->options,
                                     .servers = a->address,
                                     .name = "amqp",
                                     .credentials = tls ? a->credentials.path : NULL};
    return open_ports(a, detail);
}

int amqp_main(struct child *child) {
    static struct amqp a;
    struct err_detail detail = {0};
    loop_block_signals();
    proxy_set_token(child_token());
    proxy_set_node(child_config(child)->node);
    proxy_route_annotations();
    a.child = a.server.child = child;
    a.config = *child_config(child);
    a.server.config = &a.config;
    a.server.loop = loop_new(NULL);
    a.server.jobs = jobs_new(a.server.loop);
    vhosts_watch(&a.server);
    if (!open_all(&a, &detail)) {
        log_error("amqp cannot start: %s", detail.text);
        return detail.code == ERR_BUSY ? CHILD_EXIT_PORT : 1;
    }
    a.child_watch = (struct loop_watch){.fd = child_fd(child), .events = POLLIN, .fire = on_child};
    loop_watch_start(a.server.loop, &a.child_watch);
    a.beat_timer.fire = on_beat;
    a.sweep_timer.fire = on_sweep;
    a.site_timer.fire = on_site;
    on_site(&a.site_timer);
    on_beat(&a.beat_timer);
    on_sweep(&a.sweep_timer);
    child_ready(child);
    child_settled(child);
    turn_meter_start(a.server.loop);
    loop_run(a.server.loop);
    holding_report_stop(&a.server);
    clients_return_all(&a.server);
    while (a.server.connections)
        connection_dismiss(a.server.connections, "the node is stopping or restarting");
    jobs_finish(a.server.jobs, STOP_USEC); /* temporary mailboxes are deleted */
    mr_client_close(a.server.anonymous, 1000, NULL);
    if (a.server.logins)
        logins_close(a.server.logins, 1000);
    return 0;
}
