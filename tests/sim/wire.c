// SPDX-License-Identifier: Apache-2.0
/*
 * The connections of proto/wire (link.h, listener.h) in virtual time. They connect the real gateways, shards
 * and controllers, and the simulated clients. network.c carries their frames.
 */
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/body.h"
#include "base/check.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "loops.h"
#include "moves.h"
#include "network.h"
#include "sim.h"
#include "testing/mutation.h"
#include "watch.h"
#include "wire/frames.h"
#include "wire/listener.h"
#include "wire/local.h"
#include "wire/loop_private.h"
#include "wire/silence.h"
#include "wire/timers.h"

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
    struct silence silence;
    size_t partial;
    struct packet *out, *out_last;
    size_t queued;
    struct body **shared; /* by slot. Appends can arrive twice or late here, so no slot is used again */
    size_t shared_count, shared_capacity;
    size_t unsent_shared_bytes; /* they take their time on the path with the next appends */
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
    silence_init(&link->silence, link, &link->options);
    link->send_bytes = LINK_FRAME_BYTES_DEFAULT;
    link->since = link->heard = l->loop.now;
    link->deferred.fire = on_deferred;
    link->stream = stream_keep(st);
    link->side = side;
    st->end[side] = link;
    st->excused[side] = l->sim->now;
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
    silence_stop(&link->silence);
    loop_defer_cancel(&link->loop->loop, &link->deferred);
    link_unbind(link);
    packets_free(link->out);
    for (size_t i = 0; i < link->shared_count; i++)
        body_drop(link->shared[i]);
    free(link->shared);
    DL_DELETE(link->loop->links, link);
    free(link);
}

static void close_stream(struct link *link, usec_t after) {
    if (link->stream)
        stream_close(link->stream, link->side, after);
}

void wire_vanish(struct link *link, usec_t after) {
    if (after == USEC_NEVER)
        stream_unplug(link->stream, link->side);
    else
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

void link_end_silent(struct link *link) {
    bool accepted = link->side == 1;
    if (accepted && MUTATED(silent_dialler_kept))
        return;
    if (!accepted && MUTATED(silent_listener_kept))
        return;
    sim_count(link->loop->sim, accepted ? RARE_silent_diallers : RARE_silent_listeners);
    packets_free(link->out);
    link->out = link->out_last = NULL;
    link_end(link, LINK_END_TIMEOUT, ERR_TIMEOUT, TEXT_SILENT);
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
struct silence *link_silence(struct link *link) {
    return &link->silence;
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
const char *link_role(const struct link *link) {
    (void)link;
    return NULL;
}
void link_name_peer(struct link *link, const char *text) {
    (void)link, (void)text;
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
    silence_note_sent(&link->silence);
    if (link->state == LINK_OPEN)
        loop_defer(&link->loop->loop, &link->deferred);
    return ERR_OK;
}

static int other_process(const struct link *link) {
    return link->stream ? link->stream->process[!link->side] : NOBODY;
}

uint32_t link_share(struct link *link, struct body *shared) {
    struct link *peer = link->stream ? link->stream->end[!link->side] : NULL;
    if (!peer)
        return 0;
    if (peer->shared_count && peer->shared[peer->shared_count - 1] == shared)
        return (uint32_t)peer->shared_count;
    link->unsent_shared_bytes += shared->size;
    xgrow(&peer->shared, &peer->shared_capacity, peer->shared_count + 1, sizeof *peer->shared);
    peer->shared[peer->shared_count++] = body_keep(shared);
    return (uint32_t)peer->shared_count;
}

struct body *link_shared(struct link *link, uint32_t slot) {
    return slot && slot <= link->shared_count ? link->shared[slot - 1] : NULL;
}

/* A publish stays joined, as on a real link. */
static void keep_form(const struct link *link, struct packet *p, const struct body *sent) {
    bool is_publish = p->type == FRAME_PUBLISH || p->type == FRAME_SHARD_PUBLISH;
    if (!is_publish || !body_tail(sent))
        return;
    body_drop(p->body);
    p->body = body_join(body_head(sent), body_tail(sent));
}

static bool has_mended(const Mr__Reports *m) {
    for (size_t i = 0; i < m->n_reports; i++)
        if (m->reports[i]->kind == MR__REPORT_KIND__REPORT_MENDED)
            return true;
    return false;
}

enum err link_send(struct link *link, uint16_t type, const ProtobufCMessage *header,
                   struct body *const *bodies, size_t count) {
    /* before packing: a script may change the message */
    bool watched = link->loop->process && other_process(link) >= 0 && !link->loop->dead;
    if (watched)
        twins_sent(link->loop->process, &link->loop->sim->processes[other_process(link)], type, header);
    watched &= !is_twin(link->loop->process);
    bool lost = watched && watch_sent(link->loop->process, other_process(link), type, header);
    size_t size = header ? protobuf_c_message_get_packed_size(header) : 0;
    struct packet *p = packet_new(type, size, bodies, count);
    if (header)
        protobuf_c_message_pack(header, p->header);
    if (count == 1)
        keep_form(link, p, bodies[0]);
    if (type == FRAME_APPENDS) {
        p->shared_bytes = link->unsent_shared_bytes;
        link->unsent_shared_bytes = 0;
    }
    p->lost = lost;
    p->ends_repair = type == FRAME_REPORTS && has_mended((const Mr__Reports *)header);
    return queue(link, p);
}

enum err link_send_raw(struct link *link, uint16_t type, const void *header, size_t header_size,
                       struct body *const *bodies, size_t count) {
    ProtobufCMessage *m = protobuf_c_message_unpack(frame_descriptor(type), NULL, header_size, header);
    enum err err = link_send(link, type, m, bodies, count);
    protobuf_c_message_free_unpacked(m, NULL);
    return err;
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
        stream_transmit(link->stream, !link->side, out);
    else
        packets_free(out);
    if (link->state != LINK_CLOSING) {
        if (out && link->options.handlers->drained)
            link->options.handlers->drained(link->options.ctx, link);
        return;
    }
    struct link_end end = {.cause = link->cause, .code = link->end.code, .text = link->end.text};
    close_stream(link, link->stream ? stream_trip_time(link->stream, !link->side) : 0);
    link_unbind(link);
    if (link->options.handlers->closed)
        link->options.handlers->closed(link->options.ctx, link, &end);
    link_free(link);
}

/* ---- receiving ---- */

static void pass_frame(struct link *link, const struct frame *frame) {
    struct process *at = link->loop->process;
    if (is_twin(at)) {
        link->options.handlers->frame(link->options.ctx, link, frame);
        return;
    }
    watch_before_receive(at, frame);
    if (!watch_refuse_publish(at, link, frame))
        link->options.handlers->frame(link->options.ctx, link, frame);
    watch_after_receive(at, frame);
}

static void handle_frames(struct arrival *a, struct link *link) {
    struct stream *st = a->stream;
    while (a->packets && st->end[a->side] == link && link->state == LINK_OPEN) {
        struct packet *p = a->packets;
        struct frame frame = {
            .type = p->type, .header = p->header, .header_size = p->header_size, .body = p->body};
        struct loop *loop = &link->loop->loop;
        a->packets = p->next;
        link->heard = loop->now;
        link->partial = 0;
        if (p->header_size + (p->body ? p->body->size : 0) > link->options.frame_bytes) {
            link_refuse(link, ERR_PROTOCOL, "a frame of %zu bytes, expected at most %zu",
                        p->header_size + (p->body ? p->body->size : 0), link->options.frame_bytes);
        } else if (!silence_takes_frame(&link->silence, &frame) && link->options.handlers->frame) {
            pass_frame(link, &frame);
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
    snprintf(link->peer, sizeof link->peer, SIM_HOST ":%u",
             from >= 0 ? node_host(st->sim, network_node_of(st->sim, from)) : 200,
             40000 + (unsigned)(st->id % 20000));
    listener->options.handlers->accepted(listener->options.ctx, listener, link);
}

void wire_handle_arrival(struct loop_event *event) {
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

/* The process with this address. NULL: its node has moved, or nobody listens on this local socket. */
static struct process *process_at_address(const struct stream *st) {
    struct sim *s = st->sim;
    unsigned host, port;
    if (sscanf(st->url, "tcp://" SIM_HOST ":%u", &host, &port) != 2) {
        const struct listener *listener = find_listener(s, st->url);
        return listener ? listener->loop->process : NULL;
    }
    int node = node_at_host(s, host);
    if (node < 0)
        return NULL;
    return port == SIM_PORT_CLIENT    ? sim_gateway(s, node)
           : port == SIM_PORT_CLUSTER ? sim_controller(s, node)
                                      : sim_shard(s, node, (int)port - SIM_PORT_CLUSTER - 1);
}

static void on_dial_arrived(struct sim *s, struct event *e);

/* The kernel repeats a lost connection request after 1 s, 3 s, 7 s and so on. */
static void repeat_dial(struct stream *st, usec_t waited) {
    usec_t pause = waited + USEC_S, left = st->end[0]->options.dial_timeout - waited;
    if (pause >= left) {
        stream_notify_closed(st, 0, left, LINK_END_TIMEOUT);
        return;
    }
    struct event *e = sim_at(st->sim, st->sim->now + pause, on_dial_arrived);
    e->ptr = stream_keep(st);
    e->a = (uint64_t)(waited + pause);
    e->drop = stream_dropped;
}

/* The connection request reaches the other node. */
static void on_dial_arrived(struct sim *s, struct event *e) {
    struct stream *st = e->ptr;
    struct link *link = st->end[0];
    struct process *to = link ? process_at_address(st) : NULL;
    usec_t back = to ? network_delay(s, to->node, network_node_of(s, st->process[0])) : 20;
    st->process[1] = to ? to->id : NOBODY;
    if (link && to && (!s->nodes[to->node].on || stream_is_cut(st, 0) || stream_is_cut(st, 1))) {
        st->process[1] = NOBODY;
        repeat_dial(st, (usec_t)e->a);
    } else if (link && !find_listener(s, st->url)) {
        stream_notify_closed(st, 0, back, LINK_END_REFUSED);
    } else if (link) {
        arrival_schedule_in_order(arrival_new(st, 1, ARRIVAL_ACCEPTED), s->now);
        arrival_schedule_in_order(arrival_new(st, 0, ARRIVAL_OPENED), s->now + back);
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
    usec_t latency = to ? network_delay(s, network_node_of(s, st->process[0]), to->node) : 20;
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

/* The kernel closes the connections, unless network_unplug has come first. */
void wire_down(struct loop *loop) {
    struct sim_loop *l = (struct sim_loop *)loop;
    struct sim *s = l->sim;
    struct link *link;
    l->dead = true;
    DL_FOREACH(l->links, link) {
        close_stream(link, sim_between(&s->rng, 50, DOWN_US_MAX));
        link_unbind(link);
    }
    struct stream *st;
    DL_FOREACH(s->streams, st) { /* connections that the process has not accepted yet */
        if (st->process[1] == l->process->id && !st->closed[1])
            stream_close(st, 1, DOWN_US_MAX);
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
        if (event->fire == wire_handle_arrival)
            arrival_free(container_of(event, struct arrival, event));
    }
    arena_free(&loop->arena);
    heap_free(&loop->timers);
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
    return !st || stream_is_held_up(st, 0) || stream_is_held_up(st, 1);
}

usec_t wire_late_until(const struct process *a, const struct process *b) {
    const struct stream *st = stream_between(a, b);
    return st ? st->late_until : 0;
}
