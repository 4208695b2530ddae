// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/echo.h"

#include <stdlib.h>

#include <uthash.h>
#include <xxhash.h>

#include "base/xalloc.h"

enum { HEADER_BYTES = 8 };

struct window { /* the receiver allows `size` transfers or deliveries, from number `from` on */
    uint32_t from, size;
};

struct echo_link {
    UT_hash_handle hh, hh_broker;
    uint32_t handle[ECHO_SIDES];
    uint64_t name; /* a hash */
    enum echo_side sender;
    bool attached; /* by the broker too */
    bool asked, drain, midway;
    uint32_t deliveries;
    struct window credit;
};

struct echo_session {
    struct echo_link *links[ECHO_SIDES];
    unsigned channel[ECHO_SIDES];
    bool asked;
    uint32_t next_transfer[ECHO_SIDES], outgoing_window;
    struct window incoming;
};

static uint32_t number(const struct performative *p, int field) {
    uint32_t n;
    performative_uint(p, field, &n);
    return n;
}

static struct echo_link *link_of(const struct echo_session *s, enum echo_side side,
                                 const struct performative *p, int field) {
    struct echo_link *l;
    uint32_t handle;
    if (!performative_uint(p, field, &handle))
        return NULL;
    if (side == ECHO_CLIENT)
        HASH_FIND(hh, s->links[side], &handle, sizeof handle, l);
    else
        HASH_FIND(hh_broker, s->links[side], &handle, sizeof handle, l);
    return l;
}

static bool has_begun(const struct echo *e, const struct echo_session *s) {
    return s && e->sessions[ECHO_BROKER][s->channel[ECHO_BROKER]] == s;
}

/* ---- frames of both sides. Those of the client create and free. ---- */

static void on_detach(struct echo_session *s, enum echo_side side, struct echo_link *l) {
    if (l->attached)
        HASH_DELETE(hh_broker, s->links[ECHO_BROKER], l);
    l->attached = false;
    if (side == ECHO_BROKER)
        return;
    HASH_DEL(s->links[ECHO_CLIENT], l);
    free(l);
}

static void on_end(struct echo *e, enum echo_side side, struct echo_session *s) {
    struct echo_link *l, *next;
    HASH_ITER(hh, s->links[ECHO_CLIENT], l, next) {
        on_detach(s, side, l);
    }
    if (has_begun(e, s))
        e->sessions[ECHO_BROKER][s->channel[ECHO_BROKER]] = NULL;
    if (side == ECHO_BROKER)
        return;
    e->sessions[side][s->channel[side]] = NULL;
    free(s);
}

static void on_begin(struct echo *e, enum echo_side side, unsigned channel, const struct performative *p) {
    enum { REMOTE_CHANNEL, NEXT_OUTGOING_ID, INCOMING_WINDOW, OUTGOING_WINDOW };
    struct echo_session *s = NULL;
    int64_t remote;
    if (side == ECHO_CLIENT) {
        s = xcalloc(1, sizeof *s);
        s->incoming.from = number(p, NEXT_OUTGOING_ID);
    } else {
        if (amqp_integer(&p->fields[REMOTE_CHANNEL], &remote) && remote < ECHO_CHANNELS)
            s = e->sessions[ECHO_CLIENT][remote];
        if (!s)
            return;
        on_end(e, side, s); /* an earlier begin has answered a session that the client has replaced */
        s->incoming.size = number(p, INCOMING_WINDOW);
        s->outgoing_window = number(p, OUTGOING_WINDOW);
        e->due |= (uint64_t)s->asked << remote;
    }
    e->sessions[side][channel] = s;
    s->channel[side] = channel;
    s->next_transfer[side] = number(p, NEXT_OUTGOING_ID);
}

/* True: an answer is due. */
static bool on_attach(struct echo_session *s, enum echo_side side, const struct performative *p) {
    enum { NAME, HANDLE, IS_RECEIVER, INITIAL_DELIVERY_COUNT = 9 };
    uint64_t name = XXH64(p->fields[NAME].data, p->fields[NAME].size, 0);
    bool sends = !amqp_is_true(&p->fields[IS_RECEIVER]);
    enum echo_side sender = sends == (side == ECHO_CLIENT) ? ECHO_CLIENT : ECHO_BROKER;
    struct echo_link *l = s->links[ECHO_CLIENT];
    if (side == ECHO_CLIENT) {
        l = xmalloc(sizeof *l);
        *l = (struct echo_link){.handle = {number(p, HANDLE)}, .name = name, .sender = sender};
        HASH_ADD(hh, s->links[side], handle[side], sizeof *l->handle, l);
    } else {
        while (l && (l->name != name || l->sender != sender))
            l = l->hh.next;
        if (!l)
            return false;
        on_detach(s, side, l);
        l->attached = true;
        l->handle[side] = number(p, HANDLE);
        HASH_ADD(hh_broker, s->links[side], handle[side], sizeof *l->handle, l);
    }
    if (sends)
        l->deliveries = number(p, INITIAL_DELIVERY_COUNT);
    return l->asked;
}

/* True: an answer is due. */
static bool on_flow(struct echo_session *s, enum echo_side side, const struct performative *p) {
    enum {
        NEXT_INCOMING_ID,
        INCOMING_WINDOW,
        HANDLE = 4,
        DELIVERY_COUNT,
        LINK_CREDIT,
        DRAIN = 8,
        WANTS_ECHO
    };
    struct echo_link *l = link_of(s, side, p, HANDLE);
    bool asks = amqp_is_true(&p->fields[WANTS_ECHO]);
    if (side == ECHO_BROKER)
        s->incoming = (struct window){number(p, NEXT_INCOMING_ID), number(p, INCOMING_WINDOW)};
    if (l && l->sender == side) {
        l->deliveries = number(p, DELIVERY_COUNT);
    } else if (l) {
        l->credit = (struct window){number(p, DELIVERY_COUNT), number(p, LINK_CREDIT)};
        l->drain = amqp_is_true(&p->fields[DRAIN]);
    }
    *(l ? &l->asked : &s->asked) |= asks;
    return asks;
}

static void on_transfer(struct echo_session *s, enum echo_side side, const struct performative *p) {
    enum { HANDLE, MORE = 5, ABORTED = 9 };
    struct echo_link *l = link_of(s, side, p, HANDLE);
    s->next_transfer[side]++;
    if (!l)
        return;
    l->deliveries += !l->midway;
    l->midway = amqp_is_true(&p->fields[MORE]) && !amqp_is_true(&p->fields[ABORTED]);
}

static void on_frame(struct echo *e, enum echo_side side, unsigned channel, const struct performative *p) {
    struct echo_session *s = e->sessions[side][channel];
    struct echo_link *l;
    if (p->code == PERFORMATIVE_BEGIN)
        on_begin(e, side, channel, p);
    else if (!s)
        return;
    else if (p->code == PERFORMATIVE_TRANSFER)
        on_transfer(s, side, p);
    else if (p->code == PERFORMATIVE_FLOW)
        e->due |= (uint64_t)on_flow(s, side, p) << s->channel[ECHO_CLIENT];
    else if (p->code == PERFORMATIVE_ATTACH)
        e->due |= (uint64_t)on_attach(s, side, p) << s->channel[ECHO_CLIENT];
    else if (p->code == PERFORMATIVE_DETACH && (l = link_of(s, side, p, 0)))
        on_detach(s, side, l);
    else if (p->code == PERFORMATIVE_END)
        on_end(e, side, s);
}

void echo_received(struct echo *e, unsigned channel, const struct performative *p) {
    on_frame(e, ECHO_CLIENT, channel, p);
}

void echo_sent(struct echo *e, unsigned channel, const struct performative *p) {
    if (channel < ECHO_CHANNELS)
        on_frame(e, ECHO_BROKER, channel, p);
}

/* ---- answers ---- */

static uint32_t left_of(struct window w, uint32_t next) {
    uint32_t used = next - w.from;
    return used < w.size ? w.size - used : 0;
}

static void write_available(bool sends, struct encoder *out) {
    if (sends)
        amqp_write_uint(out, 0);
    else
        amqp_write_null(out);
}

bool echo_is_senders_flow(const struct echo *e, unsigned channel, const struct performative *p) {
    enum { HANDLE = 4 };
    if (p->code != PERFORMATIVE_FLOW || channel >= ECHO_CHANNELS || !e->sessions[ECHO_BROKER][channel])
        return false;
    const struct echo_link *l = link_of(e->sessions[ECHO_BROKER][channel], ECHO_BROKER, p, HANDLE);
    return l && l->sender == ECHO_BROKER;
}

/* l NULL: only the state of the session. */
static void write_flow(const struct echo_session *s, const struct echo_link *l, struct encoder *out) {
    enum { SESSION_FIELDS = 4, LINK_FIELDS = 9 };
    const uint8_t header[HEADER_BYTES] = {[4] = HEADER_BYTES / 4, [7] = (uint8_t)s->channel[ECHO_BROKER]};
    size_t start = out->size;
    encode_raw(out, header, sizeof header);
    amqp_write_descriptor(out, PERFORMATIVE_FLOW);
    size_t list = amqp_begin(out, AMQP_LIST32);
    amqp_write_uint(out, s->next_transfer[ECHO_CLIENT]);
    amqp_write_uint(out, left_of(s->incoming, s->next_transfer[ECHO_CLIENT]));
    amqp_write_uint(out, s->next_transfer[ECHO_BROKER]);
    amqp_write_uint(out, s->outgoing_window);
    if (l) {
        amqp_write_uint(out, l->handle[ECHO_BROKER]);
        amqp_write_uint(out, l->deliveries);
        amqp_write_uint(out, left_of(l->credit, l->deliveries));
        write_available(l->sender == ECHO_BROKER, out);
        amqp_write_bool(out, l->drain);
    }
    amqp_end(out, list, l ? LINK_FIELDS : SESSION_FIELDS);
    out->data[start + 3] = (uint8_t)(out->size - start);
}

void echo_answer(struct echo *e, struct encoder *out) {
    for (; e->due; e->due &= e->due - 1) {
        struct echo_session *s = e->sessions[ECHO_CLIENT][__builtin_ctzll(e->due)];
        if (!has_begun(e, s))
            continue;
        if (s->asked)
            write_flow(s, NULL, out);
        s->asked = false;
        for (struct echo_link *l = s->links[ECHO_BROKER]; l; l = l->hh_broker.next) {
            if (l->asked)
                write_flow(s, l, out);
            l->asked = false;
        }
    }
}

void echo_free(struct echo *e) {
    for (unsigned channel = 0; channel < ECHO_CHANNELS; channel++)
        if (e->sessions[ECHO_CLIENT][channel])
            on_end(e, ECHO_CLIENT, e->sessions[ECHO_CLIENT][channel]);
}
