// SPDX-License-Identifier: Apache-2.0
/*
 * The connections of proto/wire (link.h, listener.h) in virtual time. They connect the real gateways, shards
 * and controllers, and the simulated clients.
 *
 * Frames arrive complete and in order, as over TCP. Between replicas, frames may also be lost, duplicated or
 * delayed. TCP does not do this, but the replication protocol must tolerate it. If the network is cut, frames
 * wait until it is repaired or the connection is reset. The two ends notice a closed connection at different
 * times.
 *
 * The path between two nodes can be slow, long, or lose large packets: struct sim_path.
 */
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/body.h"
#include "base/check.h"
#include "base/xalloc.h"
#include "loops.h"
#include "sim.h"
#include "watch.h"
#include "wire/frames.h"
#include "wire/listener.h"
#include "wire/loop_private.h"
#include "wire/timers.h"

enum {
    DOWN_US_MAX = 4000,       /* until the other end notices a closed connection */
    CUT_TIMEOUT_US = 3000000, /* a cut connection is reset after at most this time */
    PACKET_BYTES = 1500,
    TWICE_US_MAX = 50000,
    LATE_US_MAX = 100000
};

struct packet {
    struct packet *next;
    struct body *body; /* may be NULL */
    size_t header_size;
    uint16_t type;
    bool lost; /* a script wants to drop it */
    uint8_t header[];
};

/* A connection, with a reference count. */
struct stream {
    struct stream *prev, *next;
    struct sim *sim;
    uint64_t id;
    int refs;
    bool broken;
    char url[LINK_PEER_BYTES];
    int process[2];      /* ids of the connecting and the accepting process, or CLIENT, NOBODY */
    struct link *end[2]; /* NULL: not connected yet, or closed */
    usec_t last[2];      /* arrival time of the last frames at this end */
    struct arrival *waiting[2];
    bool blocked[2];    /* a frame for this end is too large for the path */
    usec_t progress[2]; /* of the last ARRIVAL_PROGRESS */
    usec_t late_until;  /* arrival of the last frame that a cut or a slow path has held up */
};

enum { CLIENT = -1, NOBODY = -2 };

enum arrival_type { ARRIVAL_FRAMES, ARRIVAL_PROGRESS, ARRIVAL_ACCEPTED, ARRIVAL_OPENED, ARRIVAL_CLOSED };

/* An event at one end of a connection. */
struct arrival {
    struct loop_event event; /* in the inbox of its loop */
    struct arrival *prev, *next;
    enum arrival_type type;
    struct stream *stream;
    int side;
    struct packet *packets;
    enum link_cause cause;
};

enum link_state { LINK_DIALING, LINK_OPEN, LINK_CLOSING };

struct link {
    struct link *prev, *next; /* in the list of its loop */
    struct sim_loop *loop;
    struct link_options options;
    enum link_state state;
    struct stream *stream; /* NULL: the process has ended */
    int side;
    size_t send_bytes;
    uint32_t level;
    usec_t since, heard;
    size_t partial;
    struct packet *out, *out_last;
    size_t queued;
    struct loop_deferred deferred;
    enum link_cause cause;
    struct err_detail end;
    char peer[LINK_PEER_BYTES];
};

struct listener {
    struct listener *prev, *next;
    struct sim_loop *loop;
    struct listener_options options;
    char url[LINK_PEER_BYTES];
};

static const struct link_handlers no_handlers;

/* ---- connections ---- */

static struct stream *stream_keep(struct stream *st) {
    st->refs++;
    return st;
}

static void packets_free(struct packet *p) {
    while (p) {
        struct packet *next = p->next;
        body_drop(p->body);
        free(p);
        p = next;
    }
}

static void stream_drop(struct stream *st);

static void arrival_free(struct arrival *a) {
    packets_free(a->packets);
    stream_drop(a->stream);
    free(a);
}

static void waiting_free(struct stream *st) {
    for (int side = 0; side < 2; side++) {
        struct arrival *all = st->waiting[side], *a, *next;
        st->waiting[side] = NULL;
        DL_FOREACH_SAFE(all, a, next) {
            arrival_free(a);
        }
    }
}

static void stream_drop(struct stream *st) {
    if (--st->refs)
        return;
    DL_DELETE(st->sim->streams, st);
    free(st);
}

static int node_of(const struct sim *s, int process) {
    return process >= 0 ? s->processes[process].node : CLIENT;
}

static bool is_cut(const struct stream *st, int to) {
    const struct sim *s = st->sim;
    if (st->process[0] < 0 || st->process[1] < 0)
        return false;
    const struct process *a = &s->processes[st->process[!to]], *b = &s->processes[st->process[to]];
    bool shards = a->kind == PROCESS_SHARD && b->kind == PROCESS_SHARD;
    bool clients = (a->kind == PROCESS_GATEWAY) != (b->kind == PROCESS_GATEWAY);
    bool orders = a->kind != b->kind && !clients;
    return st->blocked[to] || s->cut[CUT_ALL][a->node][b->node] ||
           (shards && s->cut[CUT_SHARDS][a->node][b->node]) ||
           (orders && s->cut[CUT_ORDERS][a->node][b->node]) ||
           (clients && s->cut[CUT_CLIENTS][a->node][b->node]);
}

static usec_t delay(struct sim *s, int from_node, int to_node) {
    struct swarm *w = &s->swarm;
    if (from_node == to_node)
        return sim_between(&s->rng, 20, 60);
    usec_t d = sim_between(&s->rng, w->delay_min, w->delay_max);
    if (!s->faults_over && w->slow_percent && sim_chance(&s->rng, w->slow_percent * 100))
        d += sim_between(&s->rng, 0, w->slow_max);
    return from_node >= 0 && to_node >= 0 ? d + s->paths[from_node][to_node].latency : d;
}

static usec_t trip_time(const struct stream *st, int to) {
    return delay(st->sim, node_of(st->sim, st->process[!to]), node_of(st->sim, st->process[to]));
}

/* ---- arrivals ---- */

static void handle_arrival(struct loop_event *event);

static void on_arrival(struct sim *s, struct event *e) {
    struct arrival *a = e->ptr;
    struct loop *loop = e->process ? e->process->loop : s->clients_loop;
    a->event.fire = handle_arrival;
    loop_post(loop, &a->event);
}

static void arrival_dropped(struct event *e) {
    arrival_free(e->ptr);
}

static struct arrival *arrival_new(struct stream *st, int side, enum arrival_type type) {
    struct arrival *a = xcalloc(1, sizeof *a);
    a->type = type;
    a->stream = stream_keep(st);
    a->side = side;
    return a;
}

static void schedule_arrival(struct arrival *a, usec_t at) {
    struct sim *s = a->stream->sim;
    int process = a->stream->process[a->side];
    if (process == NOBODY) {
        arrival_free(a);
        return;
    }
    struct event *e = process == CLIENT ? sim_at(s, at, on_arrival)
                                        : sim_at_process(&s->processes[process], at, on_arrival);
    e->ptr = a;
    e->drop = arrival_dropped;
}

/* After all frames that were sent before. */
static void schedule_in_order(struct arrival *a, usec_t at) {
    usec_t *last = &a->stream->last[a->side];
    *last = at > *last ? at : *last;
    schedule_arrival(a, *last);
}

/* This end is notified later that the connection is closed. */
static void notify_closed(struct stream *st, int side, usec_t after, enum link_cause cause) {
    struct arrival *a = arrival_new(st, side, ARRIVAL_CLOSED);
    a->cause = cause;
    schedule_in_order(a, st->sim->now + after);
}

static void stream_reset(struct stream *st) {
    if (st->broken)
        return;
    st->broken = true;
    waiting_free(st);
    for (int side = 0; side < 2; side++)
        notify_closed(st, side, (usec_t)rng_below(&st->sim->rng, DOWN_US_MAX), LINK_END_PEER);
}

/* ---- links ---- */

static void on_deferred(struct loop_deferred *d);

static struct link *link_make(struct sim_loop *l, const struct link_options *options, struct stream *st,
                              int side) {
    struct link *link = xcalloc(1, sizeof *link);
    link->loop = l;
    link->options = *options;
    if (!link->options.handlers)
        link->options.handlers = &no_handlers;
    if (!link->options.frame_bytes)
        link->options.frame_bytes = LINK_FRAME_BYTES_DEFAULT;
    if (!link->options.dial_timeout)
        link->options.dial_timeout = LINK_DIAL_USEC_DEFAULT;
    link->send_bytes = LINK_FRAME_BYTES_DEFAULT;
    link->since = link->heard = l->loop.now;
    link->deferred.fire = on_deferred;
    link->stream = stream_keep(st);
    link->side = side;
    st->end[side] = link;
    DL_APPEND(l->links, link);
    return link;
}

/* Without notifying the other end. */
static void link_unbind(struct link *link) {
    if (!link->stream)
        return;
    link->stream->end[link->side] = NULL;
    stream_drop(link->stream);
    link->stream = NULL;
}

static void link_free(struct link *link) {
    loop_defer_cancel(&link->loop->loop, &link->deferred);
    link_unbind(link);
    packets_free(link->out);
    DL_DELETE(link->loop->links, link);
    free(link);
}

static void close_stream(struct link *link, usec_t after) {
    struct stream *st = link->stream;
    if (st && !st->broken)
        notify_closed(st, !link->side, is_cut(st, !link->side) ? CUT_TIMEOUT_US : after, LINK_END_PEER);
}

void wire_vanish(struct link *link, usec_t after) {
    close_stream(link, after);
    link_free(link);
}

void link_kill(struct link *link) {
    wire_vanish(link, (usec_t)rng_below(&link->loop->sim->rng, DOWN_US_MAX));
}

static void link_end(struct link *link, enum link_cause cause, enum err code, const char *text) {
    if (link->state == LINK_CLOSING)
        return;
    link->state = LINK_CLOSING;
    link->cause = cause;
    err_set(&link->end, code, "%s", text);
    loop_defer(&link->loop->loop, &link->deferred);
}

void link_close(struct link *link, enum err code, const char *text) {
    link_end(link, LINK_END_LOCAL, code, text);
}

void link_refuse(struct link *link, enum err code, const char *format, ...) {
    struct link_end end = {.cause = LINK_END_PROTOCOL, .code = code};
    char text[ERR_DETAIL_BYTES];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    sim_trace(link->loop->sim, "refused the connection with %s: %s", link->peer, text);
    end.text = text;
    if (link->state == LINK_OPEN && link->options.handlers->refusing)
        link->options.handlers->refusing(link->options.ctx, link, &end);
    link_end(link, LINK_END_PROTOCOL, code, text);
}

void link_attach(struct link *link, const struct link_handlers *handlers, void *ctx) {
    link->options.handlers = handlers ? handlers : &no_handlers;
    link->options.ctx = ctx;
}

struct loop *link_loop(const struct link *link) {
    return &link->loop->loop;
}
const char *link_peer(const struct link *link) {
    return link->peer;
}
bool link_is_open(const struct link *link) {
    return link->state == LINK_OPEN;
}
const struct identity *link_identity(const struct link *link) {
    (void)link;
    return NULL;
}
bool link_binding(const struct link *link, uint8_t out[32]) {
    (void)link, (void)out;
    return false;
}
void link_limit(struct link *link, size_t receive_bytes, size_t send_bytes) {
    link->options.frame_bytes = receive_bytes ? receive_bytes : link->options.frame_bytes;
    link->send_bytes = send_bytes ? send_bytes : link->send_bytes;
}
void link_set_level(struct link *link, uint32_t level) {
    link->level = level;
}
uint32_t link_level(const struct link *link) {
    return link->level;
}
size_t link_queued_bytes(const struct link *link) {
    return link->queued;
}
size_t link_partial_bytes(const struct link *link) {
    return link->partial;
}
/* Simulated clients send no frames that are large enough to be held. */
usec_t link_partial_since(const struct link *link) {
    return USEC_NEVER;
}
void link_hold(struct link *link, bool held) {
    CHECK(!held);
}
usec_t link_since(const struct link *link) {
    return link->since;
}
usec_t link_heard(const struct link *link) {
    return link->heard;
}

/* ---- sending ---- */

static struct packet *packet_new(uint16_t type, size_t header_size, struct body *const *bodies,
                                 size_t count) {
    struct packet *p = xcalloc(1, sizeof *p + header_size);
    size_t size = 0, at = 0;
    p->type = type;
    p->header_size = header_size;
    for (size_t i = 0; i < count; i++)
        size += bodies[i] ? bodies[i]->size : 0;
    if (!size)
        return p;
    p->body = body_new(size); /* a copy, because processes share no memory */
    for (size_t i = 0; i < count; i++) {
        if (!bodies[i])
            continue;
        memcpy(p->body->data + at, bodies[i]->data, bodies[i]->size);
        at += bodies[i]->size;
    }
    return p;
}

static struct packet *packet_copy(const struct packet *from) {
    struct packet *p = packet_new(from->type, from->header_size, &from->body, 1);
    memcpy(p->header, from->header, from->header_size);
    return p;
}

static enum err queue(struct link *link, struct packet *p) {
    size_t size = p->header_size + (p->body ? p->body->size : 0);
    if (link->state == LINK_CLOSING || link->loop->dead || size > link->send_bytes) {
        packets_free(p);
        return size > link->send_bytes ? ERR_TOO_LARGE : ERR_CLOSED;
    }
    if (link->out)
        link->out_last->next = p;
    else
        link->out = p;
    link->out_last = p;
    link->queued += size;
    if (link->state == LINK_OPEN)
        loop_defer(&link->loop->loop, &link->deferred);
    return ERR_OK;
}

static int other_process(const struct link *link) {
    return link->stream ? link->stream->process[!link->side] : NOBODY;
}

enum err link_send(struct link *link, uint16_t type, const ProtobufCMessage *header,
                   struct body *const *bodies, size_t count) {
    /* before packing: a script may change the message */
    bool watched = link->loop->process && other_process(link) >= 0 && !link->loop->dead;
    bool lost = watched && watch_sent(link->loop->process, other_process(link), type, header);
    size_t size = header ? protobuf_c_message_get_packed_size(header) : 0;
    struct packet *p = packet_new(type, size, bodies, count);
    if (header)
        protobuf_c_message_pack(header, p->header);
    p->lost = lost;
    return queue(link, p);
}

enum err link_send_raw(struct link *link, uint16_t type, const void *header, size_t header_size,
                       struct body *const *bodies, size_t count) {
    ProtobufCMessage *m = protobuf_c_message_unpack(frame_descriptor(type), NULL, header_size, header);
    enum err err = link_send(link, type, m, bodies, count);
    protobuf_c_message_free_unpacked(m, NULL);
    return err;
}

/* Frames between replicas may be lost, except fences: a fence must arrive before the next lease confirmation
 * on the same connection. */
static bool may_be_lost(const struct stream *st, uint16_t type) {
    const struct sim *s = st->sim;
    if (s->faults_over || st->process[0] < 0 || st->process[1] < 0)
        return false;
    switch (type) {
    case FRAME_APPENDS:
    case FRAME_APPEND_REPLIES:
    case FRAME_CHUNK:
    case FRAME_CHUNK_REPLY:
    case FRAME_CONFIRM:
    case FRAME_CONFIRM_REPLY:
    case FRAME_PRE_VOTE:
    case FRAME_PRE_VOTE_REPLY:
    case FRAME_VOTE:
    case FRAME_VOTE_REPLY:
    case FRAME_TIMEOUT_NOW:
    case FRAME_SEALS:
    case FRAME_SEAL_REPLIES:
    case FRAME_REPORTS:
        return true;
    default:
        return false;
    }
}

static void send_separately(struct stream *st, int to, struct packet *p, usec_t at) {
    struct arrival *a = arrival_new(st, to, ARRIVAL_FRAMES);
    p->next = NULL;
    a->packets = p;
    schedule_arrival(a, at);
}

/* Drops, duplicates and delays packets. Returns those that stay in order. */
static struct packet *apply_faults(struct stream *st, int to, struct packet *p, usec_t at) {
    struct sim *s = st->sim;
    struct packet *first = NULL, **last = &first;
    for (struct packet *next; p; p = next) {
        next = p->next;
        bool may_lose = may_be_lost(st, p->type);
        if (may_lose && (p->lost || sim_chance(&s->rng, s->swarm.lost))) {
            sim_count(s, FAULT_message_lost);
            p->next = NULL;
            packets_free(p);
            continue;
        }
        if (may_lose && sim_chance(&s->rng, s->swarm.duplicated)) {
            sim_count(s, FAULT_message_twice);
            send_separately(st, to, packet_copy(p), at + sim_between(&s->rng, 0, TWICE_US_MAX));
        }
        if (may_lose && sim_chance(&s->rng, s->swarm.delayed)) {
            sim_count(s, FAULT_message_late);
            send_separately(st, to, p, at + sim_between(&s->rng, 0, LATE_US_MAX));
            continue;
        }
        p->next = NULL;
        *last = p;
        last = &p->next;
    }
    return first;
}

static size_t packet_bytes(const struct packet *p) {
    return FRAME_PREFIX_BYTES + p->header_size + (p->body ? p->body->size : 0);
}

static const struct sim_path *path_to(const struct stream *st, int to) {
    static const struct sim_path perfect;
    int a = node_of(st->sim, st->process[!to]), b = node_of(st->sim, st->process[to]);
    return a < 0 || b < 0 || a == b ? &perfect : &st->sim->paths[a][b];
}

/* Frames take turns on the path, but a single packet passes those of other connections. Meanwhile the
 * receiver sees bytes arrive. */
static void transmit_slowly(struct stream *st, int to, struct packet *p, usec_t trip) {
    struct sim *s = st->sim;
    usec_t *free_at = &s->path_free_at[node_of(s, st->process[!to])][node_of(s, st->process[to])];
    if (st->last[to] < s->now + trip)
        st->progress[to] = s->now + trip;
    for (struct packet *next; p; p = next) {
        usec_t takes = (usec_t)(packet_bytes(p) * USEC_S / path_to(st, to)->bytes_per_s);
        *free_at = (*free_at > s->now ? *free_at : s->now) + takes;
        usec_t at = trip + (packet_bytes(p) > PACKET_BYTES ? *free_at : s->now + takes);
        while (st->progress[to] + LINK_PROGRESS_USEC < at)
            schedule_in_order(arrival_new(st, to, ARRIVAL_PROGRESS), st->progress[to] += LINK_PROGRESS_USEC);
        struct arrival *a = arrival_new(st, to, ARRIVAL_FRAMES);
        next = p->next;
        p->next = NULL;
        a->packets = p;
        schedule_in_order(a, at);
    }
}

static void note_late(struct stream *st, int to) {
    if (st->last[to] > st->late_until)
        st->late_until = st->last[to];
}

static void transmit(struct stream *st, int to, struct packet *packets) {
    struct sim *s = st->sim;
    if (st->broken) {
        packets_free(packets);
        return;
    }
    const struct sim_path *path = path_to(st, to);
    for (const struct packet *p = packets; p && path->frame_bytes_max; p = p->next)
        st->blocked[to] |= packet_bytes(p) > path->frame_bytes_max;
    if (is_cut(st, to)) {
        struct arrival *a = arrival_new(st, to, ARRIVAL_FRAMES);
        a->packets = packets;
        DL_APPEND(st->waiting[to], a);
        return;
    }
    usec_t at = s->now + trip_time(st, to);
    packets = apply_faults(st, to, packets, at);
    if (!packets)
        return;
    if (path->bytes_per_s) {
        transmit_slowly(st, to, packets, at - s->now);
    } else {
        struct arrival *a = arrival_new(st, to, ARRIVAL_FRAMES);
        a->packets = packets;
        schedule_in_order(a, at);
    }
    if (path->bytes_per_s || path->latency)
        note_late(st, to);
}

/* At the end of a turn: send queued frames, and report a closed connection to its owner. */
static void on_deferred(struct loop_deferred *d) {
    struct link *link = container_of(d, struct link, deferred);
    struct sim_loop *l = link->loop;
    struct packet *out = link->out;
    link->out = link->out_last = NULL;
    link->queued = 0;
    for (struct packet *p = out; p; p = p->next)
        l->sim->frames[p->type]++;
    if (out && link->stream)
        transmit(link->stream, !link->side, out);
    else
        packets_free(out);
    if (link->state != LINK_CLOSING) {
        if (out && link->options.handlers->drained)
            link->options.handlers->drained(link->options.ctx, link);
        return;
    }
    struct link_end end = {.cause = link->cause, .code = link->end.code, .text = link->end.text};
    close_stream(link, link->stream ? trip_time(link->stream, !link->side) : 0);
    link_unbind(link);
    if (link->options.handlers->closed)
        link->options.handlers->closed(link->options.ctx, link, &end);
    link_free(link);
}

/* ---- receiving ---- */

static void handle_frames(struct arrival *a, struct link *link) {
    struct stream *st = a->stream;
    while (a->packets && st->end[a->side] == link && link->state == LINK_OPEN) {
        struct packet *p = a->packets;
        struct frame frame = {
            .type = p->type, .header = p->header, .header_size = p->header_size, .body = p->body};
        struct process *at = link->loop->process;
        struct loop *loop = &link->loop->loop;
        a->packets = p->next;
        link->heard = loop->now;
        link->partial = 0;
        if (p->header_size + (p->body ? p->body->size : 0) > link->options.frame_bytes) {
            link_refuse(link, ERR_PROTOCOL, "a frame of %zu bytes, expected at most %zu",
                        p->header_size + (p->body ? p->body->size : 0), link->options.frame_bytes);
        } else if (link->options.handlers->frame) {
            watch_before_receive(at, &frame);
            if (!watch_refuse_publish(at, link, &frame))
                link->options.handlers->frame(link->options.ctx, link, &frame);
            watch_after_receive(at, &frame);
        }
        arena_reset(&loop->arena);
        p->next = NULL;
        packets_free(p);
    }
}

static struct listener *find_listener(const struct sim *s, const char *url) {
    struct listener *found;
    DL_FOREACH(s->listeners, found) {
        if (strcmp(found->url, url) == 0)
            return found;
    }
    return NULL;
}

static void accept_link(struct arrival *a) {
    struct stream *st = a->stream;
    struct listener *listener = find_listener(st->sim, st->url);
    if (!listener || listener->loop->dead) {
        stream_reset(st);
        return;
    }
    struct link *link = link_make(listener->loop, &listener->options.link, st, 1);
    link->state = LINK_OPEN;
    int from = st->process[0];
    snprintf(link->peer, sizeof link->peer, SIM_HOST ":%u", from >= 0 ? node_of(st->sim, from) + 1 : 200,
             40000 + (unsigned)(st->id % 20000));
    listener->options.handlers->accepted(listener->options.ctx, listener, link);
}

static void handle_arrival(struct loop_event *event) {
    struct arrival *a = container_of(event, struct arrival, event);
    struct link *link = a->stream->end[a->side];
    if (a->type == ARRIVAL_ACCEPTED) {
        accept_link(a);
    } else if (link && a->type == ARRIVAL_FRAMES) {
        handle_frames(a, link);
    } else if (link && a->type == ARRIVAL_PROGRESS) {
        link->heard = link->loop->loop.now;
        link->partial += PACKET_BYTES;
        if (link->options.shows_progress && link->level)
            link_send_raw(link, FRAME_PONG, "", 0, NULL, 0);
    } else if (link && a->type == ARRIVAL_OPENED && link->state == LINK_DIALING) {
        const char *named = strstr(link->peer, "://");
        link->state = LINK_OPEN;
        link->heard = link->loop->loop.now;
        memmove(link->peer, named + 3, strlen(named + 3) + 1);
        if (link->out)
            loop_defer(&link->loop->loop, &link->deferred);
        if (link->options.handlers->opened)
            link->options.handlers->opened(link->options.ctx, link);
    } else if (link && a->type == ARRIVAL_CLOSED) {
        static const char *const texts[] = {[LINK_END_PEER] = "connection reset by peer",
                                            [LINK_END_REFUSED] = "connection refused",
                                            [LINK_END_TIMEOUT] = "the connection attempt timed out"};
        link_end(link, a->cause, a->cause == LINK_END_TIMEOUT ? ERR_TIMEOUT : ERR_CLOSED, texts[a->cause]);
    }
    arrival_free(a);
}

/* ---- connecting ---- */

enum err link_check_url(const char *url, struct err_detail *detail) {
    (void)url, (void)detail;
    return ERR_OK;
}

/* The process with this address. NULL: nobody listens on this local socket. */
static struct process *process_at_address(const struct stream *st) {
    struct sim *s = st->sim;
    unsigned host, port;
    if (sscanf(st->url, "tcp://" SIM_HOST ":%u", &host, &port) != 2) {
        const struct listener *listener = find_listener(s, st->url);
        return listener ? listener->loop->process : NULL;
    }
    int node = (int)host - 1;
    return port == SIM_PORT_CLIENT    ? sim_gateway(s, node)
           : port == SIM_PORT_CLUSTER ? sim_controller(s, node)
                                      : sim_shard(s, node, (int)port - SIM_PORT_CLUSTER - 1);
}

static void stream_dropped(struct event *e) {
    stream_drop(e->ptr);
}

/* The connection request reaches the other node. */
static void on_dial_arrived(struct sim *s, struct event *e) {
    struct stream *st = e->ptr;
    struct link *link = st->end[0];
    struct process *to = link ? process_at_address(st) : NULL;
    usec_t back = to ? delay(s, to->node, node_of(s, st->process[0])) : 20;
    st->process[1] = to ? to->id : NOBODY;
    if (link && to && (!s->nodes[to->node].on || is_cut(st, 0) || is_cut(st, 1))) {
        notify_closed(st, 0, link->options.dial_timeout, LINK_END_TIMEOUT);
    } else if (link && !find_listener(s, st->url)) {
        notify_closed(st, 0, back, LINK_END_REFUSED);
    } else if (link) {
        schedule_in_order(arrival_new(st, 1, ARRIVAL_ACCEPTED), s->now);
        schedule_in_order(arrival_new(st, 0, ARRIVAL_OPENED), s->now + back);
    }
    stream_drop(st);
}

struct link *link_dial(struct loop *loop, const char *url, const struct link_options *options,
                       struct err_detail *detail) {
    struct sim_loop *l = (struct sim_loop *)loop;
    struct sim *s = l->sim;
    struct stream *st = xcalloc(1, sizeof *st);
    (void)detail;
    *st = (struct stream){.sim = s, .id = ++s->next_stream, .process = {CLIENT, NOBODY}};
    if (l->process)
        st->process[0] = l->process->id;
    snprintf(st->url, sizeof st->url, "%s", url);
    DL_APPEND(s->streams, st);
    struct link *link = link_make(l, options, st, 0);
    snprintf(link->peer, sizeof link->peer, "%s", url);
    const struct process *to = process_at_address(st);
    usec_t latency = to ? delay(s, node_of(s, st->process[0]), to->node) : 20;
    struct event *e = sim_at(s, s->now + latency, on_dial_arrived);
    e->ptr = stream_keep(st);
    e->drop = stream_dropped;
    return link;
}

/* ---- listeners ---- */

struct listener *listener_open(struct loop *loop, const char *url, const struct listener_options *options,
                               struct err_detail *detail) {
    struct sim_loop *l = (struct sim_loop *)loop;
    if (find_listener(l->sim, url)) {
        err_set(detail, ERR_BUSY, "%s: address in use", url);
        return NULL;
    }
    struct listener *listener = xcalloc(1, sizeof *listener);
    listener->loop = l;
    listener->options = *options;
    snprintf(listener->url, sizeof listener->url, "%s", url);
    DL_APPEND(l->sim->listeners, listener);
    return listener;
}

const char *listener_url(const struct listener *listener) {
    return listener->url;
}

void listener_close(struct listener *listener) {
    struct listener_options o = listener->options;
    DL_DELETE(listener->loop->sim->listeners, listener);
    if (o.handlers->closed)
        o.handlers->closed(o.ctx, listener);
    free(listener);
}

/* ---- processes that end ---- */

/* If the host still runs, its kernel resets the connections. After a power failure, the peers wait for a
 * timeout. */
void wire_down(struct loop *loop, bool host_gone) {
    struct sim_loop *l = (struct sim_loop *)loop;
    struct sim *s = l->sim;
    struct link *link;
    l->dead = true;
    DL_FOREACH(l->links, link) {
        struct stream *st = link->stream;
        usec_t notices_after = host_gone || is_cut(st, !link->side)
                                   ? sim_between(&s->rng, CUT_TIMEOUT_US / 3, CUT_TIMEOUT_US)
                                   : sim_between(&s->rng, 50, DOWN_US_MAX);
        close_stream(link, notices_after);
        st->broken = true;
        waiting_free(st);
        link_unbind(link);
    }
    struct stream *st;
    DL_FOREACH(s->streams, st) { /* connections that the process has not accepted yet */
        if (st->process[1] == l->process->id && !st->end[1])
            stream_reset(st);
    }
}

void wire_free(struct loop *loop) {
    struct sim_loop *l = (struct sim_loop *)loop;
    struct link *link, *next;
    l->dead = true;
    loop_drain(loop, 0);
    DL_FOREACH_SAFE(l->links, link, next) {
        link_free(link);
    }
    while (loop->first) {
        struct loop_event *event = loop->first;
        loop->first = event->next;
        if (event->fire == handle_arrival)
            arrival_free(container_of(event, struct arrival, event));
    }
    arena_free(&loop->arena);
    free(loop->heap);
    free(l);
}

static const struct stream *stream_between(const struct process *a, const struct process *b) {
    const struct link *link;
    if (!a->up || !b->up)
        return NULL;
    DL_FOREACH(((struct sim_loop *)a->loop)->links, link) {
        const struct stream *st = link->stream;
        if (st && !st->broken && st->process[!link->side] == b->id && st->end[0] && st->end[1] &&
            st->end[0]->state == LINK_OPEN && st->end[1]->state == LINK_OPEN)
            return st;
    }
    return NULL;
}

uint64_t wire_between(const struct process *a, const struct process *b) {
    const struct stream *st = stream_between(a, b);
    return st ? st->id : 0;
}

bool wire_is_cut(const struct process *a, const struct process *b) {
    const struct stream *st = stream_between(a, b);
    return !st || is_cut(st, 0) || is_cut(st, 1);
}

usec_t wire_late_until(const struct process *a, const struct process *b) {
    const struct stream *st = stream_between(a, b);
    return st ? st->late_until : 0;
}

/* ---- faults ---- */

void network_reset(struct sim *s, struct process *a, struct process *b) {
    struct stream *st, *next;
    DL_FOREACH_SAFE(s->streams, st, next) {
        int from = st->process[0], to = st->process[1];
        if ((from == a->id && to == b->id) || (from == b->id && to == a->id))
            stream_reset(st);
    }
}

/* The node runs again after a power failure: its kernel resets the earlier connections as soon as their other
 * ends send something. */
void network_back(struct sim *s, int node) {
    struct stream *st;
    DL_FOREACH(s->streams, st) {
        for (int side = 0; side < 2; side++) {
            if (!st->broken || !st->end[side] || node_of(s, st->process[!side]) != node)
                continue;
            struct arrival *a = arrival_new(st, side, ARRIVAL_CLOSED);
            a->cause = LINK_END_PEER;
            schedule_arrival(a, s->now + sim_between(&s->rng, 50, DOWN_US_MAX));
        }
    }
}

static void on_cut_timeout(struct sim *s, struct event *e) {
    struct stream *st = e->ptr;
    (void)s;
    if (is_cut(st, 0) || is_cut(st, 1))
        stream_reset(st);
    stream_drop(st);
}

static void send_waiting(struct stream *st) {
    for (int side = 0; side < 2; side++) {
        struct arrival *all = st->waiting[side], *a, *next;
        if (is_cut(st, side))
            continue;
        st->waiting[side] = NULL;
        DL_FOREACH_SAFE(all, a, next) {
            struct packet *packets = a->packets;
            a->packets = NULL;
            transmit(st, side, packets);
            note_late(st, side);
            arrival_free(a);
        }
    }
}

void network_cut(struct sim *s, enum sim_cut kind, int from, int to, bool cut) {
    struct stream *st, *next;
    if (from == to || s->cut[kind][from][to] == cut)
        return;
    s->cut[kind][from][to] = cut;
    DL_FOREACH_SAFE(s->streams, st, next) {
        if (st->broken || st->process[0] < 0 || st->process[1] < 0)
            continue;
        int a = node_of(s, st->process[0]), b = node_of(s, st->process[1]);
        if (!((a == from && b == to) || (a == to && b == from)))
            continue;
        if (!cut) {
            send_waiting(st);
        } else if (is_cut(st, 0) || is_cut(st, 1)) {
            usec_t at = s->now + sim_between(&s->rng, 10 * USEC_MS, CUT_TIMEOUT_US);
            struct event *e = sim_at(s, at, on_cut_timeout);
            e->ptr = stream_keep(st);
            e->drop = stream_dropped;
        }
    }
}

void network_shape(struct sim *s, int from, int to, struct sim_path path) {
    struct stream *st, *next;
    s->paths[from][to] = path;
    s->path_free_at[from][to] = 0;
    DL_FOREACH_SAFE(s->streams, st, next) {
        int side = path_to(st, 1) == &s->paths[from][to];
        if (!st->blocked[side] || path_to(st, side) != &s->paths[from][to])
            continue;
        st->blocked[side] = false;
        send_waiting(stream_keep(st));
        stream_drop(st);
    }
}

void network_heal(struct sim *s) {
    for (int a = 0; a < s->nodes_count; a++)
        for (int b = 0; b < s->nodes_count; b++) {
            network_shape(s, a, b, (struct sim_path){0});
            for (int kind = 0; kind < CUTS; kind++)
                network_cut(s, (enum sim_cut)kind, a, b, false);
        }
}
