// SPDX-License-Identifier: Apache-2.0
/* The start and end of the module, its tick, and its use of the controller's link. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "gateway/session/private.h"

void sessions_init(struct gateway *g, size_t partial_bytes, size_t shared_bytes) {
    g->sessions = xcalloc(1, sizeof *g->sessions);
    g->sessions->gateway = g;
    g->sessions->partial_bytes = partial_bytes;
    g->sessions->client_shares.limit = shared_bytes;
    g->sessions->connection_limits.loop = g->loop;
}

void sessions_free(struct gateway *g) {
    struct sessions *t = g->sessions;
    CHECK(!t->all);
    CHECK(t->queued == 0);
    CHECK(!t->parked.all && t->parked.bytes == 0);
    loop_timer_stop(g->loop, &t->turn_timer);
    loop_timer_stop(g->loop, &t->rights_timer);
    passwords_free(g);
    connection_limits_free(&t->connection_limits);
    users_free(&t->users);
    free(t->administrators);
    free(t);
}

const char *sessions_url(const struct gateway *g) {
    return g->sessions->url;
}

size_t sessions_memory(const struct gateway *g) {
    enum { SESSION_BYTES = 9 << 10, TLS_SESSION_BYTES = 20 << 10 }; /* measured, with an idle link */
    const struct sessions *t = g->sessions;
    size_t each = g->config->tls_folder[0] ? TLS_SESSION_BYTES : SESSION_BYTES;
    return HASH_COUNT(t->all) * each + t->queued + t->partial + t->client_shares.bytes + t->parked.bytes;
}

enum tick_need sessions_tick_need(const struct gateway *g) {
    if (g->sessions->parked.all || g->sessions->site_changed)
        return TICK_SOON;
    return g->sessions->pacing || g->site.lingers_until ? TICK_AT_RETRY : TICK_AT_SCAN;
}

void sessions_tick(struct gateway *g, bool scans) {
    if (scans || g->sessions->pacing)
        sessions_scan(g);
}

/* ---- the controller ---- */

void sessions_controller_up(struct gateway *g) {
    connection_limits_connect(&g->sessions->connection_limits, controller_connected(g));
}

void sessions_controller_down(struct gateway *g) {
    connection_limits_connect(&g->sessions->connection_limits, NULL);
    g->sessions->parked.next_round_at = 0;
}

bool sessions_take_counts(struct gateway *g, struct link *link, const struct frame *frame) {
    return connection_limits_receive(&g->sessions->connection_limits, link, frame);
}

bool sessions_take_response(struct gateway *g, const Mr__Response *m) {
    return parked_caught_up(g, m) || passwords_answered(g, m);
}
