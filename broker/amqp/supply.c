// SPDX-License-Identifier: Apache-2.0
/*
 * Decides how many messages the cluster sends for a host's consumers. The process learns only by writing
 * whether a client reads, so credit is not charged. The limits follow the host's account of deliveries:
 *
 *   ample   consumers have buffers, and readers fetch ahead of their clients' credit
 *   tight   buffers fit the room, readers do not fetch ahead, and lagging connections get nothing
 *
 * While several connections leave large messages unread, a message that is too large for the remaining room
 * waits in the cluster. A client that has been silent since its last large message is probably working on
 * that one, and would not read the next. So the last of the room is for the other clients.
 *
 * The terms tighten at once, but in steps, and loosen only at a timer: each change is sent for every
 * consumer. Silent clients get looser terms a few at a time: one message for each could fill all the room.
 */
#include "amqp/consumer_watch.h"
#include "amqp/server.h"
#include "base/minmax.h"

enum {
    BUFFERS_PART = 64, /* of the process's part of the limit, for the buffers of a few busy consumers */
    TIGHT_PART = 8,    /* of the room, for all buffers of a host while its supply is tight */
    BUFFER_SHARERS_MAX = 16,
    BUFFER_BYTES_MIN = 16 << 10,
    BUFFER_BYTES_MAX = 4 << 20
};

/* The largest message is a part of the room, because several may be on their way. */
enum {
    MESSAGE_PART = 2,        /* of the host's room */
    SILENT_MESSAGE_PART = 4, /* of the room for its deliveries */
    MODEST_MESSAGE_PART = 32 /* of the spare memory: such a message needs no room */
};

/* ---- one connection ---- */

/* A consumer's first delivery needs no room, so that the connection's other consumers cannot stop it. */
bool connection_may_deliver(struct connection *c, enum use use, size_t unacked) {
    if (c->leaves_at)
        return false;
    if (!unacked || connection_has_room(c, use, 1))
        return true;
    tenant_report_short(c->tenant);
    connection_wake(c, loop_now(c->server->loop) + MEMORY_LOOK_USEC);
    return false;
}

void connection_delivers(struct connection *c, size_t size) {
    if (size > CONNECTION_FRAME_BYTES)
        c->supply.has_large = c->supply.writes_large = true;
}

bool connection_fetches_ahead(const struct connection *c) {
    return !c->tenant || !c->tenant->supply.tight;
}

/* A fetch brings a message of any size. Its client waits for the answer, and so nearly always reads it. */
bool connection_may_fetch(struct connection *c) {
    struct supply *own = &c->supply;
    struct tenant *t = c->tenant;
    if (!own->fetches)
        t->stuck_fetched_bytes += own->stuck_bytes;
    own->fetches = true;
    own->awaits_fetch = t->supply.halvings && t->stuck_fetched_bytes > t->server->config->message_bytes_max;
    return !own->awaits_fetch;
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

/* 0: no limit. */
static uint32_t message_bytes(const struct connection *c) {
    const struct supply_terms *terms = &c->tenant->supply;
    unsigned halvings = c->supply.silent ? terms->halvings_if_silent : terms->halvings;
    if (c->supply.silent && c->supply.ticket > c->tenant->line.called)
        halvings = MAX(halvings, c->tenant->line.halvings);
    size_t bytes = MAX(c->server->config->message_bytes_max >> halvings, CONNECTION_FRAME_BYTES);
    return halvings ? (uint32_t)bytes : 0;
}

struct proxy_supply supply_limits(const struct connection *c) {
    return (struct proxy_supply){
        .withheld = c->supply.withheld, .buffer_bytes = buffer_bytes(c), .message_bytes = message_bytes(c)};
}

/* A stuck connection gets nothing more, so it counts for at most one message and cannot stop its host alone.
 */
static void set_stuck(struct connection *c, size_t bytes) {
    struct supply *own = &c->supply;
    if (bytes > c->server->config->message_bytes_max)
        bytes = c->server->config->message_bytes_max;
    if (own->fetches)
        c->tenant->stuck_fetched_bytes = c->tenant->stuck_fetched_bytes - own->stuck_bytes + bytes;
    c->tenant->stuck_bytes = c->tenant->stuck_bytes - own->stuck_bytes + bytes;
    own->stuck_bytes = bytes;
}

static void review_silence(struct connection *c) {
    struct supply *own = &c->supply;
    if (own->writes_large)
        own->received_bytes = c->stream.received_bytes;
    if (!own->output_bytes)
        own->writes_large = false;
    own->silent = own->received_bytes == c->stream.received_bytes;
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
    uint32_t message_bytes_before = message_bytes(c);
    review_silence(c);
    if (withheld == own->withheld && message_bytes(c) == message_bytes_before)
        return;
    own->withheld = withheld;
    consumer_watches_limit(c);
}

void supply_end(struct connection *c) {
    account_recharge(&c->memory[USE_DELIVERIES], &c->supply.output_bytes, 0);
    set_stuck(c, 0);
}

/* ---- the host ---- */

static unsigned halvings_to_fit(const struct tenant *t, int64_t bytes) {
    int64_t modest = MAX(account_spare(&t->server->hosts.root) / MODEST_MESSAGE_PART, CONNECTION_FRAME_BYTES);
    size_t fitting = (size_t)MAX(bytes, modest);
    unsigned halvings = 0;
    while (t->server->config->message_bytes_max >> halvings > fitting)
        halvings++;
    return halvings;
}

/* Only bytes that a client could read may stop large messages: the others might wait for ever. */
static struct supply_terms terms_of(const struct tenant *t) {
    const struct account *unsent = &t->host->uses[USE_DELIVERIES];
    struct supply_terms terms = {.tight = !account_is_ample(unsent)};
    if (terms.tight && t->stuck_bytes > t->server->config->message_bytes_max) {
        terms.halvings = halvings_to_fit(t, account_room(&t->host->account) / MESSAGE_PART);
        terms.halvings_if_silent = halvings_to_fit(t, account_room(unsent) / SILENT_MESSAGE_PART);
    }
    return terms;
}

static bool is_stricter(struct supply_terms a, struct supply_terms b) {
    return a.tight > b.tight || a.halvings > b.halvings || a.halvings_if_silent > b.halvings_if_silent;
}

static bool has_line(const struct tenant *t) {
    return t->line.called < t->line.issued;
}

/* The silent connections keep the current terms until their tickets are called. */
static void line_up(struct tenant *t) {
    struct supply_line *line = &t->line;
    line->halvings = MAX(has_line(t) ? line->halvings : 0, t->supply.halvings_if_silent);
    for (struct connection *c = t->connections; c; c = c->next_in_host)
        if (c->supply.silent && c->supply.ticket <= line->called)
            c->supply.ticket = ++line->issued;
}

/* False: no ticket was called. */
static bool call_next(struct tenant *t, struct supply_terms terms) {
    struct supply_line *line = &t->line;
    if (!has_line(t) || terms.halvings_if_silent >= line->halvings)
        return false;
    line->stride = MIN(MAX(2 * line->stride, 1), line->issued - line->called);
    line->called += line->stride;
    return true;
}

static void set_terms(struct tenant *t, struct supply_terms terms) {
    if (terms.halvings_if_silent > t->supply.halvings_if_silent)
        t->line.stride = 0;
    t->supply = terms;
    for (struct connection *c = t->connections; c; c = c->next_in_host) {
        consumer_watches_limit(c);
        consumer_watches_notify(c);
    }
}

/* A connection's part of a shared body grows when the other connections have written it. */
static void recount(const struct tenant *t) {
    for (struct connection *c = t->connections; c; c = c->next_in_host) {
        if (c->memory[USE_DELIVERIES].used)
            consumer_watches_recount(c);
        if (c->supply.stuck_bytes || c->supply.awaits_fetch)
            connection_dirty(c);
    }
}

static void on_timer(struct loop_timer *timer) {
    struct tenant *t = (struct tenant *)((char *)timer - offsetof(struct tenant, supply_timer));
    recount(t);
    struct supply_terms terms = terms_of(t);
    if (terms.halvings_if_silent < t->supply.halvings_if_silent)
        line_up(t);
    bool has_called = call_next(t, terms);
    if (has_called || is_stricter(terms, t->supply) || is_stricter(t->supply, terms))
        set_terms(t, terms);
    if (terms.tight || has_line(t))
        loop_timer_start(t->server->loop, timer, loop_now(t->server->loop) + MEMORY_LOOK_USEC);
    if (terms.halvings_if_silent)
        tenant_report_short(t);
}

void supply_check(struct tenant *t) {
    struct supply_terms terms = terms_of(t);
    if (!is_stricter(terms, t->supply))
        return;
    set_terms(t, terms);
    t->supply_timer.fire = on_timer;
    loop_timer_start(t->server->loop, &t->supply_timer, loop_now(t->server->loop) + MEMORY_LOOK_USEC);
}
