// SPDX-License-Identifier: Apache-2.0
/*
 * AMQP 1.0 on one connection. The engine is a state machine without sockets: bytes go in, events and
 * bytes come out.
 *
 * The engine gets one frame at a time, after the gate has checked it. The events of a frame are handled
 * before the next frame, so none refers to a link or session that has ended.
 */
#include "amqp/v10/engine.h"

#include <proton/condition.h>
#include <proton/connection.h>
#include <proton/event.h>
#include <proton/logger.h>
#include <proton/session.h>
#include <proton/transport.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/log.h"
#include "base/minmax.h"
#include "base/utf8.h"
#include "base/xalloc.h"

enum {
    OWED_BYTES_MAX = 16 << 20,   /* see gate.owed: a client that reads no replies is not read either */
    WRITE_BYTES = 48 << 10,      /* so much output is written without waiting for the end of the turn */
    WRITE_BYTES_TIGHT = 8 << 10, /* the same while memory is short */
    TURN_BATCHES = 64,           /* each leaves two events, whose memory libqpid-proton keeps */
    TURN_WRITE_BATCHES = 4,      /* a write counts as so many */
    IDLE_MS = 120000             /* the client receives half of this value */
};

const char *engine_condition(int code) {
    switch (code) {
    case MR_ENOTFOUND:
        return "amqp:not-found";
    case MR_EDENIED:
    case MR_ELOGIN:
        return "amqp:unauthorized-access";
    case MR_ETOOLARGE:
        return "amqp:link:message-size-exceeded";
    case MR_EINUSE:
        return "amqp:resource-locked";
    case MR_EVERSION:
        return "amqp:not-implemented";
    case MR_EINVALID:
        return "amqp:invalid-field";
    case MR_EFULL:
    case MR_ELIMIT:
    case MR_EDISKFULL:
    case MR_ENOMEMORY:
    case MR_EBUSY:
        return "amqp:resource-limit-exceeded";
    default:
        return "amqp:internal-error";
    }
}

void engine_explain(pn_condition_t *c, const char *condition, const char *text) {
    pn_condition_format(c, condition, "%.*s", (int)utf8_part(text, strlen(text)), text);
}

struct amqp_value engine_map(pn_data_t *data) {
    static uint8_t *bytes;
    static size_t capacity;
    struct amqp_value map;
    ssize_t size = data && pn_data_size(data) ? pn_data_encoded_size(data) : 0;
    if (size > 0) {
        xgrow(&bytes, &capacity, 2 * (size_t)size + 16, 1);
        size = pn_data_encode(data, (char *)bytes, capacity);
    }
    if (size > 0 && amqp_read(&(struct amqp_cursor){bytes, bytes + size}, &map))
        return map;
    return (struct amqp_value){.code = AMQP_NULL, .data = (const uint8_t *)""};
}

void engine_grant(struct engine *e, pn_link_t *link, const struct terminus *node) {
    pn_terminus_t *source = pn_link_source(link), *asked = pn_link_remote_source(link);
    pn_terminus_t *ours = pn_link_is_sender(link) ? source : pn_link_target(link);
    pn_terminus_copy(pn_link_target(link), pn_link_remote_target(link));
    if (pn_link_is_sender(link)) { /* only what holds: no durability, capabilities or default outcome */
        pn_terminus_set_type(source, PN_SOURCE);
        pn_terminus_set_address(source, pn_terminus_get_address(asked));
        pn_terminus_set_dynamic(source, pn_terminus_is_dynamic(asked));
        pn_link_set_rcv_settle_mode(link, pn_link_remote_rcv_settle_mode(link));
    } else {
        pn_terminus_copy(source, asked);
        pn_link_set_max_message_size(link, e->connection->server->config->message_bytes_max);
    }
    if (pn_terminus_is_dynamic(ours))
        node_set_address(ours, node->name + strlen(e->prefix));
    if (node->kind == TERMINUS_MANAGEMENT && pn_link_remote_properties(link)) /* "paired" */
        pn_data_copy(pn_link_properties(link), pn_link_remote_properties(link));
    pn_link_set_snd_settle_mode(link, pn_link_remote_snd_settle_mode(link));
    pn_link_open(link);
}

void engine_refuse(pn_link_t *link, const char *condition, const char *text) {
    pn_condition_t *c = pn_link_condition(link);
    if (pn_link_state(link) & PN_LOCAL_CLOSED)
        return;
    if (pn_link_state(link) & PN_LOCAL_UNINIT) {
        /* without our terminus, the client knows that the reason follows */
        pn_terminus_set_type(pn_link_is_sender(link) ? pn_link_source(link) : pn_link_target(link),
                             PN_UNSPECIFIED);
        pn_link_open(link);
    }
    engine_explain(c, condition, text);
    pn_link_close(link);
}

void engine_refuse_for(const struct engine *e, pn_link_t *link, const char *address, const mr_error *error) {
    char text[sizeof error->text + ROUTE_NAME_BYTES];
    terminus_show_names(e->prefix, address, error->text, text, sizeof text);
    engine_refuse(link, engine_condition(error->code), text);
}

void engine_settle(struct engine *e, pn_delivery_t *d) {
    struct pool_side *side = pn_link_is_sender(pn_delivery_link(d)) ? &e->pool.out : &e->pool.in;
    side->settled++;
    pn_delivery_settle(d);
}

/* Takes libqpid-proton's output. Only then does that library use settled deliveries again. */
static void collect(struct engine *e) {
    if (e->gate.waits && e->pool.in.settled)
        connection_dirty(e->connection);
    pool_reclaim(&e->pool);
    outlet_collect(&e->outlet);
}

static bool is_open(const struct engine *e) {
    return !e->broken && !(pn_connection_state(e->driver.connection) & PN_LOCAL_CLOSED);
}

static void close_connection(struct engine *e) {
    admission_end(e->connection);
    pn_connection_close(e->driver.connection);
}

/* End the connection and send the reason to the client. */
static void fail(struct engine *e, const char *condition, const char *text) {
    pn_condition_t *c = pn_connection_condition(e->driver.connection);
    if (pn_connection_state(e->driver.connection) & PN_LOCAL_CLOSED)
        return;
    log_info("closing the AMQP connection of %s: %s", e->connection->stream.peer, text);
    engine_explain(c, condition, text);
    close_connection(e);
    connection_cut_soon(e->connection);
}

static void engine_shut(struct connection *c, const char *reason) {
    fail(c->state, "amqp:connection:forced", reason);
}

/* ---- events ---- */

/* Its name and virtual host. False: that is too long. */
static bool identify(struct engine *e) {
    struct connection *own = e->connection;
    pn_connection_t *c = e->driver.connection;
    const char *container = pn_connection_remote_container(c), *host = pn_connection_remote_hostname(c);
    const char *vhost = host && strncmp(host, "vhost:", 6) == 0 ? host + 6 : "/";
    struct amqp_value properties = engine_map(pn_connection_remote_properties(c)), name;
    char given[sizeof own->name + 1]; /* utf8_copy looks at the byte after its cut */
    if (amqp_find(&properties, "connection_name", &name) && amqp_is_text(&name))
        snprintf(given, sizeof given, "%.*s", (int)name.size, (const char *)name.data);
    else
        snprintf(given, sizeof given, "%s", container ? container : "");
    utf8_copy(own->name, sizeof own->name, given);
    engine_keep_properties(own, &properties);
    snprintf(own->vhost, sizeof own->vhost, "%s", vhost);
    route_prefix(own->vhost, e->prefix);
    return strlen(vhost) < sizeof own->vhost;
}

/* Qpid JMS sends a message with a delay only to a broker that offers DELAYED_DELIVERY. */
static void offer_capabilities(pn_connection_t *c) {
    static const char *const names[] = {"ANONYMOUS-RELAY", "DELAYED_DELIVERY"};
    pn_data_t *offered = pn_connection_offered_capabilities(c);
    pn_data_put_array(offered, false, PN_SYMBOL);
    pn_data_enter(offered);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        pn_data_put_symbol(offered, pn_bytes(strlen(names[i]), names[i]));
    pn_data_exit(offered);
}

static void on_admitted(struct connection *own, const char *refusal) {
    struct engine *e = own->state;
    pn_connection_t *c = e->driver.connection;
    if (refusal) {
        pn_connection_open(c);
        fail(e, "amqp:resource-limit-exceeded", refusal);
        return;
    }
    pn_transport_set_max_frame(e->driver.transport, CONNECTION_FRAME_BYTES);
    pn_connection_set_container(c, own->server->config->node);
    offer_capabilities(c);
    const char *reported = own->server->config->rabbitmq_version; /* RabbitMQ's clients check both */
    const char *product = reported[0] ? "RabbitMQ" : "mailroom",
               *version = reported[0] ? reported : mailroom_release;
    pn_data_t *properties = pn_connection_properties(c);
    pn_data_put_map(properties);
    pn_data_enter(properties);
    pn_data_put_symbol(properties, pn_bytes(7, "product"));
    pn_data_put_string(properties, pn_bytes(strlen(product), product));
    pn_data_put_symbol(properties, pn_bytes(7, "version"));
    pn_data_put_string(properties, pn_bytes(strlen(version), version));
    pn_data_exit(properties);
    pn_connection_open(c);
    e->opened = true;
}

static void on_session_admitted(struct connection *own, const char *refusal) {
    struct engine *e = own->state;
    uint64_t capacity = (uint64_t)ENGINE_SESSION_FRAMES * CONNECTION_FRAME_BYTES;
    pn_session_set_incoming_capacity(e->beginning, (size_t)MIN(capacity, SIZE_MAX / 2));
    if (refusal) {
        fail(e, "amqp:resource-limit-exceeded", refusal);
        return;
    }
    pn_session_open(e->beginning);
    if (charges_object_fits(e))
        return;
    char text[ERR_DETAIL_BYTES];
    connection_refusal_for_memory(own, "another session", text);
    engine_explain(pn_session_condition(e->beginning), "amqp:resource-limit-exceeded", text);
    pn_session_close(e->beginning);
}

static void on_open(struct engine *e) {
    pn_connection_t *c = e->driver.connection;
    struct connection *own = e->connection;
    if (e->opened)
        return;
    if (!own->server->logins)
        own->client = server_anonymous(own->server); /* clients that skip SASL are anonymous too */
    else if (!pn_transport_is_authenticated(e->driver.transport))
        own->client = NULL;
    if (!own->client) {
        pn_connection_open(c);
        fail(e, "amqp:unauthorized-access", own->server->logins ? "log in first" : SERVER_NO_DESCRIPTOR);
        return;
    }
    if (!identify(e)) {
        pn_connection_open(c);
        fail(e, "amqp:invalid-field", "the name of the virtual host is too long, expected at most 255 bytes");
        return;
    }
    char denial[ERR_DETAIL_BYTES];
    if (!connection_may_enter(own, e->prefix, denial)) {
        /* RabbitMQ only ends the socket. Its client for Python answers a close frame by dialling again. */
        pn_connection_driver_close(&e->driver);
        return;
    }
    admit_connection(own, e->prefix, on_admitted);
}

static void refuse_for_memory(struct engine *e, pn_link_t *link) {
    char text[ERR_DETAIL_BYTES];
    if (!charges_refusals_fit(e)) {
        connection_refusal_for_memory(e->connection, "more undetached, refused links", text);
        fail(e, "amqp:resource-limit-exceeded", text);
        e->gate.phase = GATE_CLOSED; /* further frames would take more memory */
        return;
    }
    gate_mark_refused(&e->gate);
    connection_refusal_for_memory(e->connection, "another link", text);
    engine_refuse(link, "amqp:resource-limit-exceeded", text);
}

static void on_attach(struct engine *e, pn_link_t *link) {
    if (!charges_object_fits(e))
        refuse_for_memory(e, link);
    else if (!(pn_session_state(pn_link_session(link)) & PN_LOCAL_ACTIVE)) /* the session was refused */
        return;
    else if (pn_link_is_sender(link))
        consumer_open(e, link);
    else
        publisher_open(e, link);
}

static void on_detach(struct engine *e, pn_link_t *link, bool closed) {
    void *context = pn_link_get_context(link);
    pn_link_set_context(link, NULL);
    if (context) /* on_leaving has closed a consumer */
        publisher_close(context);
    if (closed)
        pn_link_close(link);
    else
        pn_link_detach(link);
    owned_release(e, link);
    if (pn_link_is_receiver(link))
        e->pool.in.settled += (size_t)pn_link_unsettled(link);
    pn_link_free(link);
}

static void on_session_end(struct engine *e, pn_session_t *session) {
    pn_link_t *link = pn_link_head(e->driver.connection, 0), *next;
    for (; link; link = next) {
        next = pn_link_next(link, 0);
        if (pn_link_session(link) == session)
            on_detach(e, link, true);
    }
    claim_less(&e->connection->channels);
    pn_session_close(session);
    pn_session_free(session);
}

static void confirm_leaving(struct engine *e) {
    pn_event_type_t type = e->leaving.type;
    if (type == PN_EVENT_NONE || e->leaving.consumers)
        return;
    e->leaving.type = PN_EVENT_NONE;
    if (!e->leaving.session) {
        close_connection(e);
        return;
    }
    if (e->leaving.link)
        on_detach(e, e->leaving.link, type == PN_LINK_REMOTE_CLOSE);
    else
        on_session_end(e, e->leaving.session);
    collect(e); /* frees what is no longer charged */
}

/* The client ends a link, a session or the connection. No frame is read until that is confirmed. */
static void on_leaving(struct engine *e, pn_event_t *event) {
    pn_link_t *link = e->leaving.link = pn_event_link(event);
    pn_session_t *session = e->leaving.session = pn_event_session(event);
    e->leaving.type = pn_event_type(event);
    if (link && pn_link_is_sender(link) && pn_link_get_context(link))
        consumer_close(pn_link_get_context(link), true);
    for (struct consumer *k = link ? NULL : e->consumers, *next; k; k = next) {
        next = k->next;
        if (!session || pn_link_session(k->link) == session)
            consumer_close(k, true);
    }
    confirm_leaving(e);
}

/* Messages on a link that was refused. */
static void discard(struct engine *e, pn_link_t *link) {
    pn_delivery_t *d;
    while ((d = pn_link_current(link)) && !pn_delivery_partial(d))
        engine_settle(e, d);
}

static void on_delivery(struct engine *e, pn_delivery_t *d) {
    pn_link_t *link = pn_delivery_link(d);
    void *context = pn_link_get_context(link);
    if (context && pn_link_is_sender(link))
        consumer_settle(context, d);
    else if (context && !(pn_link_state(link) & PN_LOCAL_CLOSED))
        publisher_read(context);
    else if (pn_link_is_receiver(link))
        discard(e, link);
}

static void on_flow(pn_link_t *link) {
    void *context = pn_link_get_context(link);
    if (context && pn_link_is_sender(link))
        consumer_wake(context);
    else if (context)
        publisher_wake(context);
}

static void handle_events(struct engine *e) {
    pn_event_t *event;
    while ((event = pn_connection_driver_next_event(&e->driver))) {
        pn_event_type_t type = pn_event_type(event);
        if (type == PN_CONNECTION_REMOTE_OPEN)
            on_open(e);
        else if (type == PN_TRANSPORT_ERROR)
            e->broken = true;
        else if (type == PN_CONNECTION_REMOTE_CLOSE)
            on_leaving(e, event);
        if (!e->opened)
            continue;
        switch (type) {
        case PN_SESSION_REMOTE_OPEN:
            e->beginning = pn_event_session(event);
            admit_channel(e->connection, on_session_admitted);
            break;
        case PN_LINK_REMOTE_OPEN:
            on_attach(e, pn_event_link(event));
            break;
        case PN_SESSION_REMOTE_CLOSE:
        case PN_LINK_REMOTE_CLOSE:
        case PN_LINK_REMOTE_DETACH:
            on_leaving(e, event);
            break;
        case PN_LINK_FLOW:
            on_flow(pn_event_link(event));
            break;
        case PN_DELIVERY:
            on_delivery(e, pn_event_delivery(event));
            break;
        default:
            break;
        }
    }
}

/* ---- turns ---- */

/* Limits the memory for messages without a receipt, and for replies that the client does not read. */
static bool is_paused(const struct engine *e) {
    bool ahead_of_login = e->checking && e->passed < e->in.size;
    bool waits = e->gate.waits || e->leaving.type != PN_EVENT_NONE || admission_waits(e->connection);
    if (waits || ahead_of_login || e->gate.owed > OWED_BYTES_MAX)
        return true;
    for (const struct publisher *p = e->due_publishers; p; p = p->next_due)
        if (p->stuck)
            return true;
    return false;
}

static bool ignores_input(struct engine *e) {
    bool denied = e->gate.phase == GATE_OPENED && !e->opened;
    return denied || e->gate.phase == GATE_CLOSED || pn_connection_driver_read_closed(&e->driver);
}

/* False: the next frame is incomplete. */
static bool pass_frame(struct engine *e) {
    if (ignores_input(e))
        e->passed = e->in.size;
    if (e->passed == e->in.size)
        return false;
    size_t size = gate_pass(&e->gate, e->in.data + e->passed, e->in.size - e->passed);
    if (e->gate.refusal) {
        log_info("closing the AMQP connection of %s: %s", e->connection->stream.peer, e->gate.refusal);
        engine_explain(pn_transport_condition(e->driver.transport), e->gate.condition, e->gate.refusal);
        pn_connection_driver_read_close(&e->driver);
    } else if (size) {
        size_t pushed = size - e->gate.payload_size;
        if (pushed > e->largest_push)
            e->largest_push = pushed;
        charges_count_objects(e);
        pn_connection_driver_read_buffer_sized(&e->driver, pushed);
        pn_transport_push(e->driver.transport, (const char *)e->in.data + e->passed, pushed);
        e->passed += size;
    }
    handle_events(e);
    e->gate.payload_size = 0;
    if (e->pool.in.settled >= ENGINE_SETTLED_MAX && is_open(e))
        collect(e);
    return size > 0 || e->gate.waits || e->gate.refusal;
}

/* Fills the input, whose first frame is incomplete, up to the size of the largest frame. False: nothing has
 * arrived. */
static bool read_more(struct engine *e) {
    size_t most = e->opened ? CONNECTION_FRAME_BYTES : GATE_FRAME_BYTES_AT_FIRST;
    e->in.size -= e->passed;
    if (e->passed)
        memmove(e->in.data, e->in.data + e->passed, e->in.size);
    e->passed = 0;
    most -= e->in.size;
    encoder_reserve(&e->in, most);
    size_t n = stream_read(&e->connection->stream, e->in.data + e->in.size, most);
    e->in.size += n;
    return n > 0;
}

/* True: it has stopped because the connection is paused. */
static bool read_all(struct engine *e) {
    handle_events(e);
    confirm_leaving(e);
    e->gate.waits = false;
    while (!is_paused(e)) {
        if (connection_yields(e->connection))
            return false;
        if (pass_frame(e) || read_more(e))
            continue;
        if (e->connection->stream.ended) {
            pn_connection_driver_read_close(&e->driver);
            handle_events(e);
        }
        return false;
    }
    return true;
}

bool engine_can_send(const struct engine *e) {
    return !e->congested && !e->connection->stream.failed && is_open(e);
}

bool engine_turn_lasts(const struct engine *e) {
    return e->batches < TURN_BATCHES;
}

void engine_send(struct engine *e) {
    collect(e);
    e->batches++;
    if (e->outlet.frames.size < (connection_fetches_ahead(e->connection) ? WRITE_BYTES : WRITE_BYTES_TIGHT))
        return;
    e->congested = outlet_write(&e->outlet, &e->connection->stream);
    e->batches += TURN_WRITE_BATCHES;
}

/* Returns true if the stream accepts no more now. */
static bool write_all(struct engine *e) {
    struct stream *s = &e->connection->stream;
    handle_events(e);
    if (e->congested && outlet_write(&e->outlet, s))
        return true;
    collect(e);
    if (is_open(e))
        echo_answer(&e->gate.echo, &e->outlet.frames);
    bool congested = outlet_write(&e->outlet, s);
    if (s->failed)
        pn_connection_driver_write_close(&e->driver);
    handle_events(e);
    return congested;
}

/* The last link that has sent goes to the end, so that the links share a narrow window or stream. */
static void serve_consumers(struct engine *e) {
    struct consumer *last = NULL;
    e->batches = 0;
    if (e->pool.out.settled && is_open(e))
        collect(e);
    for (struct consumer *k = e->due_consumers; k; k = k->next_due) {
        unsigned before = e->batches;
        consumer_turn(k);
        if (e->batches != before)
            last = k;
    }
    if (!last)
        return;
    DUE_REMOVE(e->due_consumers, last, due);
    DUE_ADD(e->due_consumers, last, due);
}

static void serve_unread(struct engine *e) {
    struct unread duties = connection_unread(e->connection, is_paused(e) && !e->connection->yielded);
    static const char empty_frame[GATE_HEADER_BYTES] = {0, 0, 0, GATE_HEADER_BYTES, 2};
    if (duties.probe && engine_can_send(e))
        encode_raw(&e->outlet.frames, empty_frame, sizeof empty_frame);
    for (const struct consumer *k = e->consumers; k && duties.extend; k = k->next)
        if (k->consumer)
            proxy_extend(k->consumer);
}

static void engine_turn(struct connection *c) {
    struct engine *e = c->state;
    bool paused = read_all(e);
    pn_transport_set_idle_timeout(e->driver.transport, paused && e->opened && c->blocked ? 0 : IDLE_MS);
    /* The engine sends heartbeats and ends connections that are silent. Until the login, the timer is the
     * login's deadline. */
    int64_t next =
        e->opened ? pn_transport_tick(e->driver.transport, loop_now(c->server->loop) / USEC_MS) : 0;
    if (next)
        connection_wake(c, next * USEC_MS);
    struct publisher *p, *next_publisher;
    DL_FOREACH_SAFE2(e->due_publishers, p, next_publisher, next_due)
    publisher_turn(p);
    serve_consumers(e);
    if (e->opened)
        serve_unread(e);
    bool blocked = e->congested = write_all(e);
    if (!blocked)
        e->gate.owed = 0;
    struct consumer *k, *next_consumer;
    DL_FOREACH_SAFE2(e->due_consumers, k, next_consumer, next_due)
    consumer_wait(k);
    charges_review(e);
    /* TLS may hold input that the socket no longer shows */
    if (paused && !is_paused(e))
        connection_dirty(c);
    bool finished = e->broken || pn_connection_driver_finished(&e->driver);
    if (finished || c->stream.ended) /* a frozen client never reads the last frames */
        connection_cut_soon(c);
    bool abandoned = c->stream.left && c->blocked && is_paused(e);
    bool over = (finished && !blocked) || c->stream.failed || abandoned;
    if (over && !c->yielded)
        connection_end(c);
    else
        stream_wait(&c->stream, !is_paused(e), blocked);
}

/* Otherwise the engine writes about a client's mistakes to stderr, without a limit. */
static void on_log(intptr_t ctx, pn_log_subsystem_t subsystem, pn_log_level_t level, const char *text) {
    log_debug("libqpid-proton: %s", text);
}

static void *engine_open(struct connection *c) {
    struct engine *e = xcalloc(1, sizeof *e);
    e->pool.account = &c->memory[USE_POOLS];
    e->gate.admits = charges_admit_transfer;
    e->gate.context = e;
    e->gate.phase = c->protocol == &protocol_1_sasl ? GATE_SASL : GATE_OPEN;
    e->gate.frame_bytes_max = CONNECTION_FRAME_BYTES;
    e->connection = c;
    e->outlet = (struct outlet){.driver = &e->driver, .echo = &e->gate.echo};
    pn_connection_driver_init(&e->driver, NULL, NULL);
    pn_transport_t *t = e->driver.transport;
    pn_transport_set_server(t);
    pn_logger_set_log_sink(pn_transport_logger(t), on_log, 0);
    pn_transport_require_auth(t, c->server->logins);
    pn_transport_set_max_frame(t, GATE_FRAME_BYTES_AT_FIRST);
    pn_transport_set_channel_max(t, GATE_SESSIONS_MAX - 1);
    pn_transport_set_idle_timeout(t, IDLE_MS);
    sasl_open(e);
    handle_events(e);
    pn_rwbytes_t to = pn_connection_driver_read_buffer_sized(&e->driver, CONNECTION_FRAME_BYTES);
    memcpy(to.start, c->greeting, sizeof c->greeting);
    pn_connection_driver_read_done(&e->driver, sizeof c->greeting);
    return e;
}

static bool count_presettled(void *count, const struct gate_transfer *transfer) {
    *(size_t *)count += transfer->presettles;
    return true;
}

/* Counts the presettled messages that are lost with a connection that was not read. Only the gate sees the
 * remaining frames: an outcome must not count if a message before it is dropped. */
static void report_unread(struct engine *e) {
    struct connection *c = e->connection;
    size_t messages = 0;
    for (const struct publisher *p = e->publishers; p; p = p->next)
        messages += p->size && pn_link_current(p->link) && pn_delivery_settled(pn_link_current(p->link));
    e->gate.admits = count_presettled;
    e->gate.context = &messages;
    size_t read = 0;
    while (read < CONNECTION_UNSTORED_BYTES && e->gate.phase == GATE_OPENED) {
        size_t left = e->in.size - e->passed;
        size_t size = left ? gate_pass(&e->gate, e->in.data + e->passed, left) : 0;
        if (e->gate.refusal || (!size && !read_more(e)))
            break;
        e->passed += size;
        read += size;
    }
    e->gate.context = NULL;
    connection_report_unread(c, messages);
}

static void engine_close(struct connection *c) {
    struct engine *e = c->state;
    bool clean = pn_connection_state(e->driver.connection) & PN_REMOTE_CLOSED;
    if (c->blocked)
        report_unread(e);
    while (e->publishers)
        publisher_close(e->publishers);
    while (e->consumers)
        consumer_close(e->consumers, clean);
    owned_release(e, NULL);
    pn_connection_driver_destroy(&e->driver);
    charges_end(e);
    gate_free(&e->gate);
    encoder_free(&e->in);
    encoder_free(&e->head);
    encoder_free(&e->outlet.frames);
    incoming_free(&e->incoming);
    free(e);
}

static bool engine_busy(const struct connection *c) {
    const struct engine *e = c->state;
    for (const struct consumer *k = e->consumers; k; k = k->next)
        if (k->sending || pn_link_unsettled(k->link))
            return true;
    return e->passed < e->in.size || e->incomplete || e->managing || e->congested;
}

const struct protocol protocol_1 = {.greeting = {'A', 'M', 'Q', 'P', 0, 1, 0, 0},
                                    .compared = 6,
                                    .open = engine_open,
                                    .turn = engine_turn,
                                    .describe = engine_describe,
                                    .shut = engine_shut,
                                    .busy = engine_busy,
                                    .close = engine_close};
const struct protocol protocol_1_sasl = {.greeting = {'A', 'M', 'Q', 'P', 3, 1, 0, 0},
                                         .compared = 6,
                                         .open = engine_open,
                                         .turn = engine_turn,
                                         .describe = engine_describe,
                                         .shut = engine_shut,
                                         .busy = engine_busy,
                                         .close = engine_close};
