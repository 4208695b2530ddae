// SPDX-License-Identifier: Apache-2.0
/*
 * Publishing, for both protocols, and holding publishers back. A message stays in the client library until it
 * is stored or refused for good. It is FLOWING at first, and HELD once the cluster keeps it waiting. A
 * connection with held messages is blocked.
 *
 * Flowing and held messages have separate accounts, so held ones slow down nobody else. A connection is not
 * read any more at a message that would be held, once its host's account for those is not ample. intake.c
 * limits the flowing ones.
 *
 * With amqp.publish_timeout, a message fails after that time, which includes the time that it was not read.
 */
#include <stdlib.h>

#include <utlist.h>

#include "amqp/server.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "model/vhosts.h"

#define LOOK_USEC   (250 * USEC_MS)
#define EXTEND_USEC (50 * USEC_MS) /* between two visits to all consumers of a connection */
#define PROBE_USEC  (1 * USEC_S)   /* between two frames to a client that is not read */
#define GRACE_USEC  (2 * USEC_S)   /* for a message that has used up its time before it was read */

enum { TRANSIT_BYTES = 256 }; /* what this process and the library keep about a message */

/* ---- flowing and held ---- */

/* Bring the accounts up to date. Messages keep their connection's struct after its end. */
static void recount(struct connection *c) {
    struct holding *h = &c->holding;
    struct server *s = c->server;
    size_t more = h->account.copied + (c->closing && h->unstored ? sizeof *c : 0);
    size_t all = h->unstored + more, held = h->held ? h->held + more : 0;
    s->unstored = s->unstored - h->counted + all;
    h->counted = all;
    account_set(&c->memory[USE_HELD], held);
    account_set(&c->memory[USE_FLOWING], all - held + h->incomplete);
}

static void hold(struct transit *t) {
    t->held = true;
    t->connection->holding.held += t->bytes;
    t->connection->server->held_unconfirmed += t->unconfirmed;
}

static void set_blocked(struct connection *c) {
    const char *before = c->blocked;
    int cause = c->holding.held || c->holding.parked ? mr_client_blocked(c->client) : -1;
    if (cause < 0)
        c->blocked = intake_is_stuck(c) ? "low on memory" : NULL;
    else if (cause != MR_OK)
        c->blocked = cause == MR_ENOMEMORY ? "low on memory" : "low on disk";
    else if (proxy_is_at_limit(c->client, c->host->prefix))
        c->blocked = "at a storage limit";
    else if (!before)
        c->blocked = "waiting for the cluster";
    if (c->blocked != before)
        connection_dirty(c);
}

/* The age at which a message counts as held. A failover or a busy cluster should block nobody. */
static usec_t patience(const struct connection *c) {
    if (mr_client_blocked(c->client) != MR_OK || proxy_is_at_limit(c->client, c->host->prefix))
        return USEC_S;
    return c->holding.account.unrouted || proxy_is_stalled(c->client) ? 2 * USEC_S : 10 * USEC_S;
}

static void on_look(struct loop_timer *timer) {
    struct connection *c = (struct connection *)((char *)timer - offsetof(struct connection, holding.timer));
    struct holding *h = &c->holding;
    usec_t now = loop_now(c->server->loop), before = now - patience(c);
    bool broadcast_advances = h->account.progress_at > before;
    while (!broadcast_advances && h->flowing && h->flowing->since <= before) {
        struct transit *t = h->flowing;
        DL_DELETE(h->flowing, t);
        hold(t);
    }
    recount(c);
    set_blocked(c);
    loop_timer_start(c->server->loop, timer, now + LOOK_USEC);
}

bool connection_published(const struct connection *c) {
    return !c->holding.flowing && !c->holding.account.unrouted;
}

static bool would_be_held(const struct connection *c, struct destination to) {
    return c->holding.account.unrouted ? c->holding.held : proxy_would_wait(c->client, to.exchange, to.name);
}

/* ---- the time limit ---- */

bool connection_is_overdue(const struct connection *c) {
    usec_t timeout = c->server->config->publish_timeout, since = c->holding.backlog_since;
    return timeout && since && loop_now(c->server->loop) - since >= timeout;
}

/* For a message that is read now. */
static usec_t publish_deadline(const struct connection *c) {
    usec_t timeout = c->server->config->publish_timeout, now = loop_now(c->server->loop);
    if (!timeout || timeout > USEC_NEVER / 2)
        return USEC_NEVER;
    if (!c->holding.backlog_since || timeout <= GRACE_USEC)
        return now + timeout;
    usec_t deadline = c->holding.backlog_since + timeout;
    return MAX(deadline, now + GRACE_USEC);
}

static void note_timeout(struct connection *c) {
    struct holding *h = &c->holding;
    h->timed_out_at = loop_now(c->server->loop);
    if (!h->backlog_since)
        h->backlog_since = h->unread_since;
}

/* A backlog ends when all of it is read. A fast publisher's socket is never empty, so a backlog also ends
 * when its messages have stopped timing out. */
static void review_backlog(struct connection *c, bool unread) {
    struct holding *h = &c->holding;
    usec_t timeout = c->server->config->publish_timeout, now = loop_now(c->server->loop);
    bool all_read = c->stream.emptied && !c->yielded && !h->incomplete;
    bool flows = !h->held && now - h->timed_out_at > 2 * GRACE_USEC;
    if (!unread && (all_read || flows))
        h->backlog_since = 0;
    else if (unread && timeout && h->unread_since && now - h->unread_since >= timeout)
        note_timeout(c);
}

/* ---- a message ---- */

static void report_drop(const struct connection *c, const mr_error *error) {
    counters_add(COUNTER_amqp_dropped, 1);
    log_event(LOG_WARN, EVENT_MESSAGE_DROPPED, c->user,
              "dropped a message of user '%s' from %s, who publishes without confirms: %s", c->user,
              c->stream.peer, error->text);
}

/* Neither a nack nor a publish without confirms can tell the client why. */
static void report_absent_host(const struct connection *c, const mr_error *error) {
    if (error && vhost_is_said_absent(error->code, error->text))
        log_event(LOG_WARN, EVENT_NAME_MISMATCH, c->host->prefix,
                  "refused a message of user '%s' from %s: %s", c->user, c->stream.peer, error->text);
}

void connection_report_unread(const struct connection *c, size_t messages) {
    if (!messages)
        return;
    counters_add(COUNTER_amqp_dropped, messages);
    log_event(
        LOG_WARN, EVENT_MESSAGE_DROPPED, c->user,
        "dropped %zu message%s of user '%s' from %s, who publishes without confirms: the connection ended "
        "while virtual host '%s' had no room to hold more",
        messages, messages == 1 ? "" : "s", c->user, c->stream.peer, c->vhost);
}

void holding_report_stop(const struct server *s) {
    size_t bytes = 0;
    for (const struct host *h = s->hosts.by_prefix; h; h = h->hh.next)
        bytes += h->uses[USE_HELD].used;
    if (bytes)
        log_warn("stopping with %zu bytes of AMQP messages that the cluster could not store yet", bytes);
    counters_add(COUNTER_amqp_dropped, s->held_unconfirmed);
    if (s->held_unconfirmed)
        log_event(LOG_WARN, EVENT_MESSAGE_DROPPED, "amqp",
                  "dropped %zu held messages without confirms: the amqp process stops", s->held_unconfirmed);
}

/* For example, the queue or the user was deleted meanwhile. */
static bool is_lost_after_waiting(const struct transit *t) {
    return t->held && t->unconfirmed && t->error && t->error->code != MR_ENOROUTE;
}

static void on_decided(struct loop_event *event) {
    struct transit *t = (struct transit *)event;
    struct connection *c = t->connection;
    struct holding *h = &c->holding;
    h->unstored -= t->bytes;
    if (t->held)
        h->held -= t->bytes;
    else
        DL_DELETE(h->flowing, t);
    c->server->held_unconfirmed -= t->held && t->unconfirmed;
    intake_decided(t);
    if (!h->unstored)
        loop_timer_stop(c->server->loop, &h->timer);
    recount(c);
    if (t->held && !h->held)
        set_blocked(c);
    bool timed_out = t->error && (t->error->code == MR_ETIMEOUT || t->error->code == MR_EUNKNOWN) &&
                     c->server->config->publish_timeout;
    if (timed_out)
        note_timeout(c);
    if (transit_dropped(t) || (timed_out && t->unconfirmed) || is_lost_after_waiting(t))
        report_drop(c, t->error);
    report_absent_host(c, t->error);
    t->decided(t);
    connection_dirty(c);
    connection_drop(c);
}

/* On any thread. */
static void post_decided(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct transit *t = ctx;
    (void)receipt;
    if (error) {
        t->error = xmalloc(sizeof *error);
        *t->error = *error;
    }
    loop_post(t->connection->server->loop, &t->event);
}

bool transit_dropped(const struct transit *t) {
    return t->unconfirmed && t->error && t->error->code == MR_EFULL;
}

int transit_publish(struct connection *c, struct transit *t, struct destination to,
                    const mr_publication *message, size_t bytes, mr_error *error) {
    struct holding *h = &c->holding;
    struct loop *loop = c->server->loop;
    t->event.fire = on_decided;
    t->connection = c;
    if (connection_is_overdue(c) && would_be_held(c, to)) {
        *error = (mr_error){.code = MR_ETIMEOUT,
                            .advice = MR_RETRYABLE,
                            .text = "the message was not stored within amqp.publish_timeout"};
        note_timeout(c);
        if (t->unconfirmed)
            report_drop(c, error);
        return error->code;
    }
    h->account.is_unconfirmed = t->unconfirmed;
    int code = proxy_publish(c->client, &h->account, to.exchange, to.name, message, publish_deadline(c),
                             post_decided, t, &t->held, error);
    if (code != MR_OK) {
        report_absent_host(c, error);
        return code;
    }
    listing_count_publish(c, to, message->payload_size);
    connection_keep(c);
    t->bytes = bytes + TRANSIT_BYTES;
    t->since = loop_now(loop);
    h->unstored += t->bytes;
    if (t->held)
        hold(t);
    else
        DL_APPEND(h->flowing, t);
    intake_published(t);
    recount(c);
    if (t->held && !c->blocked)
        set_blocked(c);
    h->timer.fire = on_look;
    if (!loop_timer_started(&h->timer))
        loop_timer_start(loop, &h->timer, t->since + LOOK_USEC);
    return MR_OK;
}

/* ---- when a connection is not read ---- */

/* The rest of the room is for connections that hold little, and for clients that have gone. */
static bool may_hold(const struct connection *c, size_t bytes) {
    const struct account *held = &c->host->uses[USE_HELD];
    if (!held->used || account_is_ample(held))
        return true;
    if (c->tenant->overdraft.holder == c || intake_takes_the_rest(c))
        return true;
    bool little = c->memory[USE_HELD].used + bytes < CONNECTION_FRAME_BYTES;
    return little && intake_can_hold(c);
}

bool connection_must_wait(struct connection *c, struct destination to, size_t bytes) {
    bool waits = !may_hold(c, bytes) && !connection_is_overdue(c) && would_be_held(c, to);
    c->holding.parked |= waits;
    return waits;
}

void connection_incomplete(struct connection *c, size_t bytes) {
    if (bytes < c->holding.incomplete && c->tenant->overdraft.holder == c)
        c->tenant->overdraft.completed = true;
    c->holding.incomplete = bytes;
    recount(c);
}

struct unread connection_unread(struct connection *c, bool unread) {
    struct holding *h = &c->holding;
    usec_t now = loop_now(c->server->loop);
    bool lacks_room = h->parked || intake_is_stuck(c);
    if (lacks_room)
        tenant_report_short(c->tenant);
    if (lacks_room || c->blocked)
        set_blocked(c);
    h->parked = false;
    review_backlog(c, unread);
    if (!unread) {
        h->unread_since = 0;
        return (struct unread){0};
    }
    if (!h->unread_since)
        h->unread_since = h->probed_at = now;
    connection_wake(c, now + LOOK_USEC);
    struct unread duties = {.extend = (c->blocked || now - h->unread_since >= LOOK_USEC) &&
                                      now - h->extended_at >= EXTEND_USEC,
                            .probe = c->blocked && !c->stream.left && now - h->probed_at >= PROBE_USEC};
    if (duties.extend)
        h->extended_at = now;
    if (duties.probe)
        h->probed_at = now;
    return duties;
}
