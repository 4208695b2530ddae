// SPDX-License-Identifier: Apache-2.0
/*
 * amqp.close_when_cut_off: clients of a node that cannot serve them are sent to their next address.
 *
 * This process has contact with the cluster while the node's controller has, or while one of its library
 * clients uses a gateway that has. That may be another node's gateway. After the configured time without
 * contact, all connections are closed, and new ones are refused until contact returns. Held messages outlive
 * their connections. Clients stay while the other nodes are known to be no majority.
 *
 * Only observed time counts: neither a pause of this process nor the time without a running controller.
 */
#include <stddef.h>

#include "amqp/clients.h"
#include "amqp/server.h"
#include "base/counters.h"
#include "base/log.h"

#define CALM_LOOK_USEC (1 * USEC_S)    /* between two looks while clients may stay */
#define LOOK_USEC      (250 * USEC_MS) /* otherwise */
#define REASON         "this node is cut off from the majority of its cluster: connect to another node"

static const void *controller_counters(const struct server *s) {
    return child_counters_of(s->child, "controller", 0);
}

/* Clients gain nothing from a close if no other node can serve them either. */
static bool clients_may_stay(const struct server *s) {
    const void *controller = controller_counters(s);
    return counters_read(controller, COUNTER_reaches_cluster) ||
           (controller && !counters_read(controller, COUNTER_others_may_serve));
}

static void serve(struct server *s) {
    struct cut_off *cut = &s->cut_off;
    if (cut->refuses)
        log_event(LOG_INFO, EVENT_CUT_OFF, s->config->node, "node %s accepts AMQP connections again",
                  s->config->node);
    cut->refuses = false;
    cut->lasted = 0;
    cut->looked_at = 0;
}

/* Clients take a close during the login for a wrong password, so such a connection waits for a later look. */
static void close_connections(struct server *s) {
    for (struct connection *c = s->connections, *next; c; c = next) {
        next = c->next;
        if (!c->client || loop_timer_started(&c->cut))
            continue;
        c->planned = true;
        connection_shut(c, REASON);
    }
}

static void note_no_contact(struct server *s) {
    struct cut_off *cut = &s->cut_off;
    usec_t now = loop_now(s->loop);
    if (cut->looked_at && controller_counters(s)) {
        usec_t passed = now - cut->looked_at;
        cut->lasted += passed < 2 * LOOK_USEC ? passed : LOOK_USEC;
    }
    cut->looked_at = now;
    if (!cut->refuses && cut->lasted >= cut->limit) {
        cut->refuses = true;
        log_event(LOG_WARN, EVENT_CUT_OFF, s->config->node,
                  "node %s has reached no majority for %.1f s: closing %zu AMQP connections and refusing "
                  "new ones (amqp.close_when_cut_off)",
                  s->config->node, (double)cut->lasted / USEC_S, s->connections_count);
    }
    if (cut->refuses)
        close_connections(s);
}

static void on_timer(struct loop_timer *timer) {
    cut_off_look((struct server *)((char *)timer - offsetof(struct server, cut_off.timer)));
}

void cut_off_look(struct server *s) {
    struct cut_off *cut = &s->cut_off;
    if (!cut->limit) {
        serve(s);
        return;
    }
    bool calm = clients_may_stay(s);
    if (calm || clients_probe_gateways(s))
        serve(s);
    else
        note_no_contact(s);
    cut->timer.fire = on_timer;
    loop_timer_start(s->loop, &cut->timer, loop_now(s->loop) + (calm ? CALM_LOOK_USEC : LOOK_USEC));
}

const char *cut_off_refusal(struct server *s) {
    if (s->cut_off.refuses && clients_may_stay(s))
        serve(s);
    return s->cut_off.refuses ? REASON : NULL;
}
