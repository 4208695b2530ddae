// SPDX-License-Identifier: Apache-2.0
/*
 * Decides how many messages the cluster sends for a host's consumers. The process learns only by writing
 * whether a client reads, so credit is not charged. The limits follow the host's account of deliveries:
 *
 *   AMPLE        consumers have buffers, and readers fetch ahead of their clients' credit
 *   TIGHT        buffers fit the room, readers do not fetch ahead, and lagging connections get nothing
 *   SMALL_ONLY   unread large messages have overdrawn the account, so further large ones wait in the cluster
 *
 * The level rises at once, and falls only at a timer, because each change is sent for every consumer.
 */
#include "amqp/bell.h"
#include "amqp/server.h"
#include "base/log.h"
#include "base/minmax.h"

enum {
    BUFFERS_PART = 64, /* of the process's part of the limit, for the buffers of a few busy consumers */
    TIGHT_PART = 8,    /* of the room, for all buffers of a host while its supply is tight */
    BUFFER_SHARERS_MAX = 16,
    BUFFER_BYTES_MIN = 16 << 10,
    BUFFER_BYTES_MAX = 4 << 20
};

/* ---- one connection ---- */

/* A consumer's first delivery needs no room, so that the connection's other consumers cannot stop it. */
bool connection_may_deliver(struct connection *c, size_t unacked) {
    if (c->leaves_at)
        return false;
    if (!unacked || connection_has_room(c, USE_UNACKED, 1))
        return true;
    tenant_report_short(c->tenant);
    connection_wake(c, loop_now(c->server->loop) + MEMORY_LOOK_USEC);
    return false;
}

void connection_delivers(struct connection *c, size_t size) {
    c->supply.has_large |= size > CONNECTION_FRAME_BYTES;
}

bool connection_fetches_ahead(const struct connection *c) {
    return c->supply.level == SUPPLY_AMPLE;
}

bool connection_may_fetch(struct connection *c) {
    c->supply.awaits_fetch = c->supply.level == SUPPLY_SMALL_ONLY;
    return !c->supply.awaits_fetch;
}

static size_t tight_buffer_bytes(const struct tenant *t) {
    int64_t room = account_room(&t->host->uses[USE_DELIVERIES]);
    size_t bytes = room > 0 ? (size_t)room / TIGHT_PART / (1 + t->consumers_count) : 0;
    return MIN(bytes, BUFFER_BYTES_MAX);
}

/* A small buffer slows a fast consumer, and large ones let a few slow consumers end the ample supply. */
static size_t buffer_bytes(const struct connection *c) {
    size_t sharers = c->tenant->connections_count;
    if (sharers > BUFFER_SHARERS_MAX)
        sharers = BUFFER_SHARERS_MAX;
    size_t bytes = c->server->config->memory_bytes_max / BUFFERS_PART / (1 + sharers + c->consumers);
    size_t most = connection_fetches_ahead(c) ? BUFFER_BYTES_MAX : tight_buffer_bytes(c->tenant);
    if (bytes > most)
        bytes = most;
    return MAX(bytes, BUFFER_BYTES_MIN);
}

struct proxy_supply supply_limits(const struct connection *c) {
    bool small_only = c->supply.level == SUPPLY_SMALL_ONLY;
    return (struct proxy_supply){.withheld = c->supply.withheld,
                                 .buffer_bytes = buffer_bytes(c),
                                 .message_bytes = small_only ? CONNECTION_FRAME_BYTES : 0};
}

/* A stuck connection gets nothing more, so it counts for at most one message and cannot stop its host alone.
 */
static void set_stuck(struct connection *c, size_t bytes) {
    struct supply *own = &c->supply;
    if (bytes > c->server->config->message_bytes_max)
        bytes = c->server->config->message_bytes_max;
    if (!own->stuck_bytes || own->sent_bytes != c->stream.sent_bytes) {
        own->sent_bytes = c->stream.sent_bytes;
        own->sent_at = loop_now(c->server->loop);
    }
    c->tenant->stuck_bytes = c->tenant->stuck_bytes - own->stuck_bytes + bytes;
    own->stuck_bytes = bytes;
}

void connection_review_supply(struct connection *c, size_t output_bytes, bool full, bool behind) {
    struct supply *own = &c->supply;
    struct account *unsent = &c->memory[USE_DELIVERIES];
    if (!c->tenant)
        return;
    account_recharge(unsent, &own->output_bytes, output_bytes);
    if (!unsent->used)
        own->has_large = false;
    bool lags = full || (own->withheld && behind);
    set_stuck(c, lags && own->has_large ? unsent->used : 0);
    supply_check(c->tenant);
    bool withheld = lags && !connection_fetches_ahead(c);
    if (withheld == own->withheld)
        return;
    own->withheld = withheld;
    bells_limit(c);
}

void supply_end(struct connection *c) {
    account_recharge(&c->memory[USE_DELIVERIES], &c->supply.output_bytes, 0);
    set_stuck(c, 0);
}

/* ---- the host ---- */

/* Only bytes that a client could read may stop large messages: the others might wait for ever. */
static enum supply_level level_of(const struct tenant *t) {
    const struct account *unsent = &t->host->uses[USE_DELIVERIES];
    if (account_is_ample(unsent))
        return SUPPLY_AMPLE;
    bool overdrawn = account_room(unsent) <= 0 && t->stuck_bytes > t->server->config->message_bytes_max;
    return overdrawn ? SUPPLY_SMALL_ONLY : SUPPLY_TIGHT;
}

static void set_level(struct tenant *t, enum supply_level level) {
    t->supply = level;
    for (struct connection *c = t->connections; c; c = c->next_in_host) {
        c->supply.level = level;
        bells_limit(c);
        bells_ring(c);
        if (c->supply.awaits_fetch)
            connection_dirty(c);
    }
}

/* Closes the largest connection whose client has stopped reading, if another one could use the memory. */
static void close_stalled(struct tenant *t, usec_t now) {
    struct connection *largest = NULL;
    bool wanted = false;
    for (struct connection *c = t->connections; c; c = c->next_in_host) {
        const struct supply *own = &c->supply;
        wanted |= own->awaits_fetch || (c->consumers && !own->withheld);
        if (!own->stuck_bytes || now - own->sent_at < MEMORY_STALL_USEC)
            continue;
        if (!largest || c->memory[USE_DELIVERIES].used > largest->memory[USE_DELIVERIES].used)
            largest = c;
    }
    if (!largest || !wanted)
        return;
    log_event(LOG_WARN, EVENT_LIMIT_REACHED, "memory",
              "closed the AMQP connection of %s: it has read nothing for 30 s, and left no memory for large "
              "messages to the other consumers of virtual host '%s'; set a prefetch limit",
              largest->stream.peer, largest->vhost);
    connection_dismiss(largest, "the client has read nothing for 30 s, and other consumers lack its memory");
}

/* A connection's part of a shared body grows when the other connections have written it. */
static void recount(const struct tenant *t) {
    for (struct connection *c = t->connections; c; c = c->next_in_host) {
        if (c->memory[USE_DELIVERIES].used)
            bells_recount(c);
        if (c->supply.stuck_bytes)
            connection_dirty(c);
    }
}

static void on_timer(struct loop_timer *timer) {
    struct tenant *t = (struct tenant *)((char *)timer - offsetof(struct tenant, supply_timer));
    usec_t now = loop_now(t->server->loop);
    recount(t);
    enum supply_level level = level_of(t);
    if (level != t->supply)
        set_level(t, level);
    if (level != SUPPLY_AMPLE)
        loop_timer_start(t->server->loop, timer, now + MEMORY_LOOK_USEC);
    if (level != SUPPLY_SMALL_ONLY)
        return;
    tenant_report_short(t);
    close_stalled(t, now);
}

void supply_check(struct tenant *t) {
    enum supply_level level = level_of(t);
    if (level <= t->supply)
        return;
    set_level(t, level);
    t->supply_timer.fire = on_timer;
    loop_timer_start(t->server->loop, &t->supply_timer, loop_now(t->server->loop) + MEMORY_LOOK_USEC);
}
