// SPDX-License-Identifier: Apache-2.0
/*
 * Decides whether the next frame of a message is read. That depends on the host's account of flowing
 * messages:
 *
 *   ample      connections publish ahead of their receipts
 *   has room   each publishes one message at a time
 *   full       large messages stand in a line for the host's overdraft, which lets one of them finish
 *
 * A connection may always have a little on its way.
 */
#include <utlist.h>

#include "amqp/server.h"

#define STUCK_USEC   (2 * USEC_S)
#define STALL_USEC   (30 * USEC_S)
#define TEXT_STALLED "a message has stopped arriving for 30 s, while others wait for its memory"

enum { MODEST_PART = 4 };   /* of the host's room */
enum { UNROUTED_MAX = 32 }; /* the library looks at all that wait in each pass */

static void wake_line(const struct overdraft *o) {
    if (o->line && !o->holder && !o->message)
        connection_dirty(o->line);
}

static void leave_line(struct connection *c) {
    struct overdraft *o = &c->tenant->overdraft;
    if (!c->prev_in_line)
        return;
    DL_DELETE2(o->line, c, prev_in_line, next_in_line);
    c->prev_in_line = NULL;
    wake_line(o);
}

static void return_overdraft(struct overdraft *o) {
    o->holder = NULL;
    o->message = NULL;
    wake_line(o);
}

/* Closes the connections whose unfinished messages keep the line waiting. */
static void close_stalled(const struct tenant *t, usec_t now) {
    for (struct connection *c = t->connections; c; c = c->next_in_host) {
        const struct holding *h = &c->holding;
        bool is_awaited = h->incomplete > CONNECTION_FRAME_BYTES && !h->unread_since && !c->prev_in_line;
        if (c != t->overdraft.holder && !is_awaited)
            continue;
        if (c->planned || now - h->arrived_at < STALL_USEC)
            continue;
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, "memory",
                  "closed the AMQP connection of %s in virtual host '%s': " TEXT_STALLED, c->stream.peer,
                  c->vhost);
        c->planned = true;
        connection_shut(c, TEXT_STALLED);
    }
}

/* For the first connection in the line. A held message keeps the overdraft until the host has room for it. */
static bool overdraft_is_free(struct tenant *t, usec_t now) {
    struct overdraft *o = &t->overdraft;
    if (o->message && o->message->held && account_room(&t->host->account) > 0)
        o->message = NULL;
    if (now - o->granted_at >= STUCK_USEC)
        close_stalled(t, now);
    return !o->holder && !o->message;
}

static bool gets_overdraft(struct connection *c) {
    struct overdraft *o = &c->tenant->overdraft;
    usec_t now = loop_now(c->server->loop);
    if (!c->prev_in_line)
        DL_APPEND2(o->line, c, prev_in_line, next_in_line);
    c->holding.lined_up = true;
    if (o->line != c || !overdraft_is_free(c->tenant, now))
        return false;
    o->holder = c;
    o->completed = false;
    o->granted_at = now;
    leave_line(c);
    return true;
}

bool intake_can_hold(const struct connection *c) {
    return account_room(&c->host->uses[USE_HELD]) > 0 || connection_has_reserve(c, USE_HELD, 0);
}

bool intake_takes_the_rest(const struct connection *c) {
    return c->stream.left && c->blocked && intake_can_hold(c);
}

/* Flowing messages become held ones, so this must end when there is no room for those. */
static bool is_little(const struct connection *c, size_t bytes) {
    size_t own = c->memory[USE_FLOWING].used + bytes;
    if (account_room(&c->host->account) <= 0)
        own += c->memory[USE_HELD].used;
    return own <= CONNECTION_FRAME_BYTES;
}

/* Slow uploads can fill the account of flowing messages for minutes. Smaller messages pass them. */
static bool is_modest(const struct connection *c, size_t bytes) {
    return (int64_t)(c->memory[USE_FLOWING].used + bytes) <= account_room(&c->host->account) / MODEST_PART;
}

static bool has_memory(struct connection *c, size_t bytes) {
    const struct account *flowing = &c->host->uses[USE_FLOWING];
    if (!bytes || account_is_ample(flowing) || is_little(c, bytes))
        return true;
    if (c->holding.flowing)
        return false;
    /* the overdraft, and the copy that publishing makes of it, must not take the room of modest messages */
    bool fits = account_fits(flowing, bytes + 2 * c->server->config->message_bytes_max);
    return fits || is_modest(c, bytes) || gets_overdraft(c);
}

static bool may_receive(struct connection *c, size_t bytes) {
    const struct holding *h = &c->holding;
    if (!c->tenant || intake_takes_the_rest(c))
        return true;
    struct overdraft *o = &c->tenant->overdraft;
    if (o->holder == c && o->completed)
        return_overdraft(o);
    if (o->holder == c)
        return true;
    if (h->counted >= CONNECTION_UNSTORED_BYTES)
        return false;
    if (!h->held && h->account.unrouted >= UNROUTED_MAX)
        return false;
    return has_memory(c, bytes);
}

bool connection_may_receive(struct connection *c, size_t bytes) {
    if (!may_receive(c, bytes))
        return false;
    c->holding.arrived_at = loop_now(c->server->loop);
    return true;
}

bool intake_is_stuck(const struct connection *c) {
    return c->prev_in_line && loop_now(c->server->loop) - c->tenant->overdraft.granted_at >= STUCK_USEC;
}

void intake_published(struct transit *t) {
    struct overdraft *o = &t->connection->tenant->overdraft;
    if (o->holder != t->connection)
        return;
    o->holder = NULL;
    o->message = t;
}

void intake_decided(const struct transit *t) {
    struct overdraft *o = &t->connection->tenant->overdraft;
    if (o->message == t)
        return_overdraft(o);
}

void intake_review(struct connection *c) {
    if (!c->tenant)
        return;
    struct overdraft *o = &c->tenant->overdraft;
    if (!c->holding.lined_up || c->closing)
        leave_line(c);
    c->holding.lined_up = false;
    if (o->holder == c && (o->completed || !c->holding.incomplete))
        return_overdraft(o);
}
