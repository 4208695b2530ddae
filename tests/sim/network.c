// SPDX-License-Identifier: Apache-2.0
/*
 * The network under the links of wire.c, and its faults.
 *
 * Frames arrive complete and in order, as over TCP. Between replicas, frames may also be lost, duplicated or
 * delayed. TCP does not do this, but the replication protocol must tolerate it.
 *
 * Nobody is told of a cut, a power loss or a forgotten connection. Frames wait, and so does the news that an
 * end has closed. The sender tries again at intervals that double. A host that has booted again resets a
 * connection only when something arrives on it. So a connection can stay half-open for ever.
 *
 * The path between two nodes can be slow, long, or lose some or all large packets: struct sim_path.
 */
#include "network.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/shared.h"
#include "base/xalloc.h"
#include "wire/frames.h"

enum { TWICE_US_MAX = 50000, LATE_US_MAX = 100000 };
enum { STALE_OF_10000 = 1000, STALE_US_MAX = 2000000 }; /* chunks that arrive again, often after their copy */
enum { BACKOFF_US_MIN = 200000, BACKOFF_US_MAX = 120000000 }; /* as in Linux */

/* ---- connections ---- */

struct stream *stream_keep(struct stream *st) {
    st->refs++;
    return st;
}

void packets_free(struct packet *p) {
    while (p) {
        struct packet *next = p->next;
        body_drop(p->body);
        free(p);
        p = next;
    }
}

void stream_dropped(struct event *e) {
    stream_drop(e->ptr);
}

void arrival_free(struct arrival *a) {
    packets_free(a->packets);
    stream_drop(a->stream);
    free(a);
}

static void free_waiting(struct stream *st, int to) {
    struct arrival *all = st->waiting[to], *a, *next;
    st->waiting[to] = NULL;
    DL_FOREACH_SAFE(all, a, next) {
        arrival_free(a);
    }
}

void stream_drop(struct stream *st) {
    if (--st->refs)
        return;
    DL_DELETE(st->sim->streams, st);
    free(st);
}

int network_node_of(const struct sim *s, int process) {
    return process >= 0 ? s->processes[process].node : CLIENT;
}

/* The host of a client never returns. */
static bool is_without_power(const struct stream *st, int side) {
    int node = network_node_of(st->sim, st->process[side]);
    return st->unplugged[side] && (node == CLIENT || !st->sim->nodes[node].on);
}

bool stream_is_held_up(const struct stream *st, int to) {
    return st->waiting[to] || stream_is_cut(st, to);
}

bool stream_is_cut(const struct stream *st, int to) {
    const struct sim *s = st->sim;
    if (st->forgotten || is_without_power(st, to))
        return true;
    if (st->unplugged[to])
        to = !to; /* only the reset can have an effect, and it takes the way back */
    if (st->process[0] < 0 || st->process[1] < 0)
        return false;
    const struct process *a = &s->processes[st->process[!to]], *b = &s->processes[st->process[to]];
    bool shards = a->kind == PROCESS_SHARD && b->kind == PROCESS_SHARD;
    bool clients = (a->kind == PROCESS_GATEWAY) != (b->kind == PROCESS_GATEWAY);
    bool orders = a->kind != b->kind && !clients;
    return st->blocked[to] || s->cut[CUT_ALL][a->node][b->node] || s->cut[CUT_LASTING][a->node][b->node] ||
           (shards && s->cut[CUT_SHARDS][a->node][b->node]) ||
           (orders && s->cut[CUT_ORDERS][a->node][b->node]) ||
           (clients && s->cut[CUT_CLIENTS][a->node][b->node]);
}

usec_t network_delay(struct sim *s, int from_node, int to_node) {
    struct swarm *w = &s->swarm;
    if (from_node == to_node)
        return sim_between(&s->rng, 20, 60);
    usec_t d = sim_between(&s->rng, w->delay_min, w->delay_max);
    if (!s->faults_over && w->slow_percent && sim_chance(&s->rng, w->slow_percent * 100))
        d += sim_between(&s->rng, 0, w->slow_max);
    return from_node >= 0 && to_node >= 0 ? d + s->paths[from_node][to_node].latency : d;
}

usec_t stream_trip_time(const struct stream *st, int to) {
    return network_delay(st->sim, network_node_of(st->sim, st->process[!to]),
                         network_node_of(st->sim, st->process[to]));
}

/* ---- arrivals ---- */

static void on_arrival(struct sim *s, struct event *e) {
    struct arrival *a = e->ptr;
    struct loop *loop = e->process ? e->process->loop : s->clients_loop;
    a->event.fire = wire_handle_arrival;
    loop_post(loop, &a->event);
}

static void arrival_dropped(struct event *e) {
    arrival_free(e->ptr);
}

struct arrival *arrival_new(struct stream *st, int side, enum arrival_type type) {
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

void arrival_schedule_in_order(struct arrival *a, usec_t at) {
    usec_t *last = &a->stream->last[a->side];
    *last = at > *last ? at : *last;
    schedule_arrival(a, *last);
}

void stream_notify_closed(struct stream *st, int side, usec_t after, enum link_cause cause) {
    struct arrival *a = arrival_new(st, side, ARRIVAL_CLOSED);
    a->cause = cause;
    arrival_schedule_in_order(a, st->sim->now + after);
}

void stream_reset(struct stream *st) {
    if (st->broken)
        return;
    st->broken = true;
    stream_keep(st); /* waiting frames may have the last references */
    for (int side = 0; side < 2; side++) {
        free_waiting(st, side);
        stream_notify_closed(st, side, (usec_t)rng_below(&st->sim->rng, DOWN_US_MAX), LINK_END_PEER);
    }
    stream_drop(st);
}

/* ---- retransmission ---- */

static void note_late(struct stream *st, int to) {
    if (st->last[to] > st->late_until)
        st->late_until = st->last[to];
}

/* The caller needs a reference to the stream. */
static void send_waiting(struct stream *st, int to) {
    struct arrival *all = st->waiting[to], *a, *next;
    if (stream_is_cut(st, to))
        return;
    st->waiting[to] = NULL;
    DL_FOREACH_SAFE(all, a, next) {
        if (a->type == ARRIVAL_CLOSED)
            stream_close(st, !to, stream_trip_time(st, to));
        else
            stream_transmit(st, to, a->packets);
        a->packets = NULL;
        note_late(st, to);
        arrival_free(a);
    }
}

static void schedule_retransmission(struct stream *st, int to, usec_t backoff);

static void on_retransmission(struct sim *s, struct event *e) {
    struct stream *st = e->ptr;
    int to = (int)e->a;
    if (st->closed[0] && st->closed[1])
        free_waiting(st, to);
    send_waiting(st, to);
    if (st->waiting[to])
        schedule_retransmission(st, to, MIN(2 * st->backoff[to], BACKOFF_US_MAX));
    else
        st->backoff[to] = 0;
    stream_drop(st);
}

static void retransmission_dropped(struct event *e) {
    free_waiting(e->ptr, (int)e->a);
    stream_drop(e->ptr);
}

static void schedule_retransmission(struct stream *st, int to, usec_t backoff) {
    struct event *e = sim_at(st->sim, st->sim->now + backoff, on_retransmission);
    st->backoff[to] = backoff;
    e->ptr = stream_keep(st);
    e->a = (uint64_t)to;
    e->drop = retransmission_dropped;
}

static void hold_up(struct stream *st, int to, enum arrival_type type, struct packet *packets) {
    struct arrival *a = arrival_new(st, to, type);
    a->packets = packets;
    DL_APPEND(st->waiting[to], a);
    if (!st->backoff[to])
        schedule_retransmission(st, to, BACKOFF_US_MIN);
}

void stream_close(struct stream *st, int side, usec_t after) {
    st->closed[side] = true;
    if (st->broken || st->unplugged[side])
        return;
    if (stream_is_held_up(st, !side))
        hold_up(st, !side, ARRIVAL_CLOSED, NULL);
    else
        stream_notify_closed(st, !side, after, LINK_END_PEER);
}

void stream_unplug(struct stream *st, int side) {
    st->closed[side] = st->unplugged[side] = true;
    free_waiting(st, !side); /* the scheduled retransmission still has a reference */
}

/* ---- sending ---- */

struct packet *packet_new(uint16_t type, size_t header_size, struct body *const *bodies, size_t count) {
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
        body_read(bodies[i], 0, bodies[i]->size, p->body->data + at);
        at += bodies[i]->size;
    }
    return p;
}

static struct packet *packet_copy(const struct packet *from) {
    struct packet *p = packet_new(from->type, from->header_size, &from->body, 1);
    memcpy(p->header, from->header, from->header_size);
    return p;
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

static void maybe_repeat_chunk(struct stream *st, int to, const struct packet *p, usec_t at) {
    struct sim *s = st->sim;
    usec_t after = 0;
    if (s->swarm.copies && sim_chance(&s->rng, STALE_OF_10000))
        after = sim_between(&s->rng, 0, STALE_US_MAX);
    else if (p->body && p->body->size < PACKET_BYTES)
        after = s->swarm.offers_repeat_after;
    if (!after)
        return;
    sim_count(s, RARE_late_chunks);
    send_separately(st, to, packet_copy(p), at + after);
}

/* Drops, duplicates and delays packets. Returns those that stay in order. */
static struct packet *apply_faults(struct stream *st, int to, struct packet *p, usec_t at) {
    struct sim *s = st->sim;
    struct packet *first = NULL, **last = &first;
    for (struct packet *next; p; p = next) {
        next = p->next;
        bool may_lose = may_be_lost(st, p->type);
        bool is_struck = may_lose && (p->lost || sim_chance(&s->rng, s->swarm.lost));
        /* The end of a repair is lost only with its connection. The controller then forgets the damage. */
        if (is_struck && !p->ends_repair) {
            sim_count(s, FAULT_message_lost);
            p->next = NULL;
            packets_free(p);
            continue;
        }
        if (may_lose && sim_chance(&s->rng, s->swarm.duplicated)) {
            sim_count(s, FAULT_message_twice);
            send_separately(st, to, packet_copy(p), at + sim_between(&s->rng, 0, TWICE_US_MAX));
        }
        if (may_lose && p->type == FRAME_CHUNK)
            maybe_repeat_chunk(st, to, p, at);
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
    return FRAME_PREFIX_BYTES + p->header_size + p->shared_bytes + (p->body ? p->body->size : 0);
}

static const struct sim_path *path_to(const struct stream *st, int to) {
    static const struct sim_path perfect;
    int a = network_node_of(st->sim, st->process[!to]), b = network_node_of(st->sim, st->process[to]);
    return a < 0 || b < 0 || a == b ? &perfect : &st->sim->paths[a][b];
}

/* Frames take turns on the path, but a single packet passes those of other connections. Meanwhile the
 * receiver sees bytes arrive. In a shared queue, nothing passes, and no byte of a frame arrives before its
 * turn. */
static void transmit_slowly(struct stream *st, int to, struct packet *p, usec_t trip) {
    struct sim *s = st->sim;
    usec_t *free_at =
        &s->path_free_at[network_node_of(s, st->process[!to])][network_node_of(s, st->process[to])];
    enum sim_queue queue = path_to(st, to)->queue;
    if (queue)
        free_at = &s->queue_free_at[queue];
    if (queue && *free_at + trip > st->last[to])
        st->progress[to] = MAX(*free_at, s->now) + trip;
    else if (st->last[to] < s->now + trip)
        st->progress[to] = s->now + trip;
    for (struct packet *next; p; p = next) {
        usec_t takes = (usec_t)(packet_bytes(p) * USEC_S / path_to(st, to)->bytes_per_s);
        *free_at = (*free_at > s->now ? *free_at : s->now) + takes;
        usec_t at = trip + (queue || packet_bytes(p) > PACKET_BYTES ? *free_at : s->now + takes);
        while (st->progress[to] + LINK_PROGRESS_USEC < at)
            arrival_schedule_in_order(arrival_new(st, to, ARRIVAL_PROGRESS),
                                      st->progress[to] += LINK_PROGRESS_USEC);
        struct arrival *a = arrival_new(st, to, ARRIVAL_FRAMES);
        next = p->next;
        p->next = NULL;
        a->packets = p;
        arrival_schedule_in_order(a, at);
    }
}

static void count_relayed(const struct stream *st, int to, const struct packet *packets) {
    struct sim *s = st->sim;
    int sender = network_node_of(s, st->process[!to]), receiver = network_node_of(s, st->process[to]);
    if (sender < 0 || receiver < 0 || sender == receiver)
        return;
    if (s->processes[st->process[0]].kind != PROCESS_GATEWAY)
        return;
    for (const struct packet *p = packets; p; p = p->next)
        s->nodes[sender].relayed_bytes += packet_bytes(p);
}

static usec_t retransmission_time(struct sim *s, const struct sim_path *path) {
    usec_t time = 0;
    while (path->packets_lost && time < BACKOFF_US_MAX && sim_chance(&s->rng, path->packets_lost))
        time = 2 * time + BACKOFF_US_MIN;
    return time;
}

void stream_transmit(struct stream *st, int to, struct packet *packets) {
    struct sim *s = st->sim;
    if (st->broken) {
        packets_free(packets);
        return;
    }
    const struct sim_path *path = path_to(st, to);
    for (const struct packet *p = packets; p && path->frame_bytes_max; p = p->next)
        st->blocked[to] |= packet_bytes(p) > path->frame_bytes_max;
    if (stream_is_held_up(st, to)) {
        hold_up(st, to, ARRIVAL_FRAMES, packets);
        return;
    }
    if (st->unplugged[to]) {
        sim_count(s, RARE_reset_after_boot);
        packets_free(packets);
        stream_reset(st);
        return;
    }
    for (const struct packet *p = packets; p; p = p->next)
        s->append_bytes += p->type == FRAME_APPENDS ? packet_bytes(p) : 0;
    count_relayed(st, to, packets);
    usec_t at = s->now + stream_trip_time(st, to) + retransmission_time(s, path);
    packets = apply_faults(st, to, packets, at);
    if (!packets)
        return;
    if (path->bytes_per_s) {
        transmit_slowly(st, to, packets, at - s->now);
    } else {
        struct arrival *a = arrival_new(st, to, ARRIVAL_FRAMES);
        a->packets = packets;
        arrival_schedule_in_order(a, at);
    }
    if (path->bytes_per_s || path->latency || path->packets_lost)
        note_late(st, to);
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

void network_unplug(struct sim *s, int node) {
    struct stream *st;
    DL_FOREACH(s->streams, st) {
        for (int side = 0; side < 2; side++)
            if (network_node_of(s, st->process[side]) == node)
                stream_unplug(st, side);
    }
}

void network_forget(struct sim *s, int node) {
    struct stream *st;
    s->network_changes++;
    sim_trace(s, "the connections of %s to other nodes are forgotten", s->nodes[node].name);
    DL_FOREACH(s->streams, st) {
        int a = network_node_of(s, st->process[0]), b = network_node_of(s, st->process[1]);
        if (a != CLIENT && b != CLIENT && (a == node) != (b == node))
            st->forgotten = true;
    }
}

static bool has_publish(const struct arrival *waiting) {
    for (const struct arrival *a = waiting; a; a = a->next)
        for (const struct packet *p = a->packets; p; p = p->next)
            if (p->type == FRAME_SHARD_PUBLISH)
                return true;
    return false;
}

void network_reset_held_publishes(struct sim *s) {
    struct stream *st, *next;
    DL_FOREACH_SAFE(s->streams, st, next) {
        if (!has_publish(st->waiting[1]))
            continue;
        sim_trace(s, "a publish of %s is lost with its connection", s->processes[st->process[0]].name);
        stream_reset(st);
    }
}

static void on_cut_timeout(struct sim *s, struct event *e) {
    struct stream *st = e->ptr;
    (void)s;
    if (stream_is_cut(st, 0) || stream_is_cut(st, 1))
        stream_reset(st);
    stream_drop(st);
}

static void send_promptly(struct stream *st) {
    stream_keep(st); /* waiting frames may have the last references */
    send_waiting(st, 0);
    send_waiting(st, 1);
    stream_drop(st);
}

void network_cut(struct sim *s, enum sim_cut kind, int from, int to, bool cut) {
    struct stream *st, *next;
    if (from == to || s->cut[kind][from][to] == cut)
        return;
    s->cut[kind][from][to] = cut;
    s->network_changes++;
    if (!s->swarm.prompt_network)
        return;
    DL_FOREACH_SAFE(s->streams, st, next) {
        if (st->broken || st->process[0] < 0 || st->process[1] < 0)
            continue;
        int a = network_node_of(s, st->process[0]), b = network_node_of(s, st->process[1]);
        if (!((a == from && b == to) || (a == to && b == from)))
            continue;
        if (!cut) {
            send_promptly(st);
        } else if (stream_is_cut(st, 0) || stream_is_cut(st, 1)) {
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
    s->network_changes++;
    s->path_free_at[from][to] = 0;
    s->queue_free_at[path.queue] = 0;
    DL_FOREACH_SAFE(s->streams, st, next) {
        int side = path_to(st, 1) == &s->paths[from][to];
        if (!st->blocked[side] || path_to(st, side) != &s->paths[from][to])
            continue;
        st->blocked[side] = false;
        if (s->swarm.prompt_network)
            send_promptly(st);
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
