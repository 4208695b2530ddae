// SPDX-License-Identifier: Apache-2.0
/*
 * Closes connections while the measured memory of the node stays above its limit. That happens if memory is
 * in no account, or if stored messages have grown into the room that clients had taken earlier.
 *
 * Published messages outlive their connections, so they are no reason to close one.
 */
#include "amqp/server.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/minmax.h"
#include "config/memory.h"
#include "supervisor/footprint.h"

#define PATIENCE_USEC (2 * USEC_S) /* other processes may return freed memory meanwhile */

enum { IDLE_HEAP_BYTES = 4 << 20, DIRECTIONS = 2 };

size_t backstop_overshoot(const struct server *s) {
    size_t sum = s->input_bytes, most_of_all = 0;
    for (const struct host *h = s->hosts.by_prefix; h; h = h->hh.next) {
        const struct tenant *t = h->context;
        size_t most = t->connections_count * MEMORY_ASSURED_BYTES + DIRECTIONS * s->config->message_bytes_max;
        sum += MIN(h->account.used, most);
        most_of_all += most;
    }
    return MIN(sum, most_of_all);
}

static size_t freed_by_closing(const struct connection *c) {
    size_t sum = 0;
    for (enum use use = 0; use < USES; use++)
        sum += c->memory[use].used;
    return sum - c->holding.counted;
}

/* The largest connection of the largest host; NULL: there is none. */
static struct connection *largest_connection(const struct server *s) {
    struct connection *chosen = NULL;
    size_t most = 0;
    for (const struct host *h = s->hosts.by_prefix; h; h = h->hh.next) {
        const struct tenant *t = h->context;
        struct connection *largest = t->connections;
        size_t sum = 0;
        for (struct connection *c = t->connections; c; c = c->next_in_host) {
            sum += freed_by_closing(c);
            if (freed_by_closing(c) > freed_by_closing(largest))
                largest = c;
        }
        if (sum > most) {
            most = sum;
            chosen = largest;
        }
    }
    return chosen;
}

/* Do the connections take more than they may have on the fullest node? */
static bool connections_take_too_much(const struct server *s) {
    size_t allowed = IDLE_HEAP_BYTES + (size_t)s->hosts.assured + backstop_overshoot(s);
    return memory_heap_bytes() > allowed + s->unstored;
}

void backstop_check(struct server *s, const struct footprint *node) {
    char holdings[HOST_TEXT_BYTES];
    usec_t now = loop_now(s->loop);
    counters_set(COUNTER_memory_excess_bytes, node->excess > 0 ? (uint64_t)node->excess : 0);
    if (node->excess <= 0) {
        s->over_since = 0;
        return;
    }
    if (!s->over_since)
        s->over_since = now;
    if (now - s->over_since < PATIENCE_USEC)
        return;
    struct connection *c = connections_take_too_much(s) ? largest_connection(s) : NULL;
    if (!c) {
        s->over_since = now;
        return;
    }
    counters_add(COUNTER_memory_backstops, 1);
    log_event(LOG_WARN, EVENT_MEMORY_EXCEEDED, c->vhost,
              "closed the AMQP connection of %s, because the node exceeds limits.memory: virtual host '%s' "
              "holds the most, with %s",
              c->stream.peer, c->vhost, host_holdings(c->host, holdings));
    connection_dismiss(c, "the node exceeds limits.memory, and this connection holds the most");
    memory_trim();
}
