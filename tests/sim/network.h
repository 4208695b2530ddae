// SPDX-License-Identifier: Apache-2.0
/* Between the links (wire.c) and the network that carries their frames (network.c). */
#ifndef MAILROOM_SIM_NETWORK_H
#define MAILROOM_SIM_NETWORK_H

#include "base/body.h"
#include "loops.h"
#include "wire/link.h"

enum {
    DOWN_US_MAX = 4000,       /* until the other end notices a closed connection */
    CUT_TIMEOUT_US = 3000000, /* swarm.prompt_network resets a cut connection within this time */
    PACKET_BYTES = 1500
};

struct packet {
    struct packet *next;
    size_t shared_bytes; /* of the tails that a real link would send before this frame */
    struct body *body;   /* may be NULL */
    size_t header_size;
    uint16_t type;
    bool lost;        /* a script wants to drop it */
    bool ends_repair; /* it reports a repair, which a shard does only once */
    uint8_t header[];
};

/* A connection, with a reference count. */
struct stream {
    struct stream *prev, *next;
    struct sim *sim;
    uint64_t id;
    int refs;
    bool broken;       /* both ends get a reset */
    bool forgotten;    /* by a firewall, so nothing passes any more */
    bool closed[2];    /* by this end's process or kernel */
    bool unplugged[2]; /* this end's host has lost power, and with it the connection */
    char url[LINK_PEER_BYTES];
    int process[2];      /* ids of the connecting and the accepting process, or CLIENT, NOBODY */
    struct link *end[2]; /* NULL: not connected yet, or closed */
    usec_t last[2];      /* arrival time of the last frames at this end */
    struct arrival *waiting[2];
    usec_t backoff[2];  /* between two attempts to send what waits; 0: no attempt is scheduled */
    bool blocked[2];    /* a frame for this end is too large for the path */
    usec_t progress[2]; /* of the last ARRIVAL_PROGRESS */
    usec_t excused[2];  /* when orphans.c last saw a reason for this end to stay open */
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

struct stream *stream_keep(struct stream *st);
void packets_free(struct packet *p);
void stream_dropped(struct event *e);
void arrival_free(struct arrival *a);
void stream_drop(struct stream *st);
int network_node_of(const struct sim *s, int process);
bool stream_is_cut(const struct stream *st, int to);
usec_t network_delay(struct sim *s, int from_node, int to_node);
usec_t stream_trip_time(const struct stream *st, int to);
struct arrival *arrival_new(struct stream *st, int side, enum arrival_type type);
/* After all frames that were sent before. */
void arrival_schedule_in_order(struct arrival *a, usec_t at);
/* This end is notified later that the connection is closed. */
void stream_notify_closed(struct stream *st, int side, usec_t after, enum link_cause cause);
/* Closes this end. The other end learns that after this time, or when the network lets the news pass. */
void stream_close(struct stream *st, int side, usec_t after);
void stream_unplug(struct stream *st, int side);
/* True if nothing that is sent to this end arrives for now, because of a cut or the back-off after it. */
bool stream_is_held_up(const struct stream *st, int to);
void stream_reset(struct stream *st);
struct packet *packet_new(uint16_t type, size_t header_size, struct body *const *bodies, size_t count);
void stream_transmit(struct stream *st, int to, struct packet *packets);

/* In wire.c: the link's end of an arrival. */
void wire_handle_arrival(struct loop_event *event);

#endif
