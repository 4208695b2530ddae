// SPDX-License-Identifier: Apache-2.0
/*
 * connection.blocked. A connection is blocked when it publishes while the cluster refuses its user's messages
 * for lack of memory or disk space. A client that obeys publishes nothing that could show the end of that, so
 * the user's mailboxes are asked until none reports a lack.
 *
 * It is only a notice: the connection is still read, because its consumers make room.
 */
#include <stdlib.h>
#include <string.h>

#include "amqp/server.h"
#include "base/xalloc.h"

#define LOOK_USEC (500 * USEC_MS)

enum { PROBE_MS = 2000 };

/* For all connections that share the client of `connection`. */
struct probe {
    struct job job;
    struct connection *connection;
    bool lacks;
};

static void run_probe(struct job *job) {
    struct probe *p = (struct probe *)job;
    const mr_stats *stats;
    p->lacks = mr_stats_get(p->connection->client, NULL, PROBE_MS, &stats, NULL) != MR_OK;
    if (p->lacks)
        return;
    for (size_t i = 0; i < stats->count; i++) {
        const char *reason = stats->mailboxes[i]->reason;
        p->lacks |= strcmp(reason, "disk-full") == 0 || strcmp(reason, "memory-full") == 0;
    }
    mr_info_free(stats);
}

static void on_probed(struct loop_event *event) {
    struct probe *p = (struct probe *)event;
    struct server *s = p->connection->server;
    bool over = !p->lacks && mr_client_blocked(p->connection->client) == MR_OK;
    for (struct connection *c = s->connections; c && over; c = c->next)
        if (c->blocked && c->client == p->connection->client) {
            c->blocked = NULL;
            connection_dirty(c);
        }
    s->blocked_probes--;
    connection_drop(p->connection);
    free(p);
}

static void start_probe(struct connection *c) {
    for (const struct connection *other = c->server->connections; other != c; other = other->next)
        if (other->blocked && other->client == c->client)
            return;
    struct probe *p = xcalloc(1, sizeof *p);
    *p = (struct probe){.job = {.event.fire = on_probed, .run = run_probe}, .connection = c};
    if (!jobs_add(c->server->jobs, &p->job)) {
        free(p);
        return;
    }
    connection_keep(c);
    c->server->blocked_probes++;
}

static void on_look(struct loop_timer *timer) {
    struct server *s = (struct server *)((char *)timer - offsetof(struct server, blocked_timer));
    bool probes = s->blocked_probes == 0;
    for (struct connection *c = s->connections; c; c = c->next) {
        if (c->blocked && probes)
            start_probe(c);
        if (c->blocked || c->published || c->unstored)
            blocked_note(c, mr_client_blocked(c->client));
        c->published = false;
    }
}

void blocked_note(struct connection *c, int code) {
    struct server *s = c->server;
    c->published = true;
    if (!c->blocked && (code == MR_ENOMEMORY || code == MR_EDISKFULL)) {
        c->blocked = code == MR_ENOMEMORY ? "low on memory" : "low on disk";
        connection_dirty(c);
    }
    s->blocked_timer.fire = on_look;
    if (!loop_timer_started(&s->blocked_timer))
        loop_timer_start(s->loop, &s->blocked_timer, loop_now(s->loop) + LOOK_USEC);
}
