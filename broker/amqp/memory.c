// SPDX-License-Identifier: Apache-2.0
/* The life of the accounts of connections and hosts, and the measuring of their root. */
#include <stdlib.h>

#include <utlist.h>

#include "amqp/server.h"
#include "base/counters.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "supervisor/footprint.h"

#define IDLE_LOOK_USEC (500 * USEC_MS)

enum {
    HELD_RESERVES = 3,  /* times a host's least room */
    GROWTH_PART = 4,    /* of the room: after so much growth, the node is measured at once */
    NEGLIGIBLE_PART = 8 /* of a host's least room: below this, all accounts are ample on any node */
};

static void on_look(struct loop_timer *timer) {
    memory_look((struct server *)((char *)timer - offsetof(struct server, memory_timer)));
}

/* Other processes may grow while this one holds much and has nothing to do. */
static void plan_look(struct server *s, usec_t now) {
    s->memory_timer.fire = on_look;
    if (s->over_since)
        loop_timer_start(s->loop, &s->memory_timer, now + FOOTPRINT_USEC);
    else if ((int64_t)s->hosts.root.account.used > s->hosts.assured)
        loop_timer_start(s->loop, &s->memory_timer, now + IDLE_LOOK_USEC);
}

void memory_look(struct server *s) {
    usec_t now = loop_now(s->loop);
    size_t counted = s->hosts.root.account.used + s->input_bytes;
    counters_set(COUNTER_memory_counted_bytes, counted);
    bool negligible = (int64_t)counted < s->hosts.root.least_room / NEGLIGIBLE_PART;
    bool is_due = now - s->measured_at >= FOOTPRINT_USEC || counted > s->measure_above;
    if (!s->child || !is_due)
        return;
    if (negligible && s->measured_at && !s->over_since)
        return;
    s->measured_at = now;
    counters_set(COUNTER_memory_overshoot_bytes, backstop_overshoot(s));
    struct footprint node = footprint_for_accounts(s->child, counted, now);
    hosts_set_spare(&s->hosts, node.room + (int64_t)s->input_bytes, node.assured);
    s->measure_above = counted + (size_t)MAX(node.room, node.assured) / GROWTH_PART;
    backstop_check(s, &node);
    plan_look(s, now);
}

static void on_login_look(struct loop_timer *timer) {
    struct server *s = (struct server *)((char *)timer - offsetof(struct server, login_timer));
    memory_look_for_logins(s);
    if (!loop_timer_started(timer)) /* the measurement would be outdated at the next login */
        logins_set_spare(0);
}

void memory_look_for_logins(struct server *s) {
    if (!s->child || loop_timer_started(&s->login_timer) || !logins_are_checked(s->logins))
        return;
    logins_set_spare(footprint_measure(s->child).spare);
    s->login_timer.fire = on_login_look;
    loop_timer_start(s->loop, &s->login_timer, loop_now(s->loop) + FOOTPRINT_USEC);
}

void memory_open(struct connection *c) {
    for (enum use use = 0; use < USES; use++)
        c->memory[use].parent = &c->server->hosts.root.account;
    memory_review(c);
}

void memory_review(struct connection *c) {
    size_t bytes = c->closing ? 0 : sizeof *c + c->properties.len + stream_memory(&c->stream);
    account_recharge(&c->memory[USE_OBJECTS], &c->charged, bytes);
    intake_review(c);
}

void memory_enter(struct connection *c, const char *prefix) {
    if (c->host) /* the first opening was refused, and the connection is being closed */
        return;
    c->host = hosts_acquire(&c->server->hosts, prefix);
    if (!c->host->context) {
        struct tenant *t = xmalloc(sizeof *t);
        *t = (struct tenant){.server = c->server, .host = c->host};
        c->host->context = t;
    }
    c->tenant = c->host->context;
    DL_APPEND2(c->tenant->connections, c, prev_in_host, next_in_host);
    c->tenant->connections_count++;
    for (enum use use = 0; use < USES; use++)
        account_move(&c->memory[use], &c->host->uses[use]);
}

void memory_leave(struct connection *c) {
    memory_review(c);
    connection_count_input(c, 0);
    if (!c->tenant)
        return;
    supply_end(c);
    DL_DELETE2(c->tenant->connections, c, prev_in_host, next_in_host);
    c->tenant->connections_count--;
}

void memory_free(struct connection *c) {
    struct server *s = c->server;
    for (enum use use = 0; use < USES; use++)
        account_set(&c->memory[use], 0);
    if (!c->host)
        return;
    if (c->host->refs == 1) {
        loop_timer_stop(s->loop, &c->tenant->supply_timer);
        free(c->tenant);
    }
    hosts_release(&s->hosts, c->host);
}

/* A full backlog leaves little room. That is just when messages must be held, and when a host's waiting
 * publishers must not stop the workers that would end the wait. */
bool connection_has_reserve(const struct connection *c, enum use use, size_t bytes) {
    const struct server *s = c->server;
    if (s->over_since)
        return false;
    int64_t reserves = use == USE_HELD ? HELD_RESERVES : 1;
    if ((int64_t)(c->memory[use].parent->used + bytes) <= reserves * s->hosts.root.least_room)
        return true;
    size_t of_all_hosts = bytes; /* a host may use the parts that the others leave */
    for (const struct host *h = s->hosts.by_prefix; h; h = h->hh.next)
        of_all_hosts += h->uses[use].used;
    return (int64_t)of_all_hosts <= reserves * s->hosts.assured;
}

bool connection_has_room(const struct connection *c, enum use use, size_t bytes) {
    const struct account *a = &c->memory[use];
    if (a->used + bytes <= MEMORY_ASSURED_BYTES)
        return true;
    return account_fits(a, bytes) || connection_has_reserve(c, use, bytes);
}

void connection_count_input(struct connection *c, size_t bytes) {
    c->server->input_bytes = c->server->input_bytes - c->input_bytes + bytes;
    c->input_bytes = bytes;
}
