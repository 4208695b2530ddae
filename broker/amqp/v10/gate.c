// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/gate.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "amqp/message.h"
#include "amqp/v10/performative.h"
#include "amqp/v10/pool.h"
#include "base/body.h"
#include "base/xalloc.h"

#define FRAMING_ERROR  "amqp:connection:framing-error"
#define DECODE_ERROR   "amqp:decode-error"
#define ILLEGAL_STATE  "amqp:illegal-state"
#define INVALID_FIELD  "amqp:invalid-field"
#define LIMIT_EXCEEDED "amqp:resource-limit-exceeded"

enum {
    LINKS_MAX = 256,     /* per session */
    IDLE_MS_MIN = 100,   /* the client gets two empty frames in this time */
    TAG_BYTES_MAX = 256, /* the standard allows 32 */
    STATE_FIELDS_MAX = 4,
    /* Memory, measured with libqpid-proton 0.37. A link has its termini twice and its filters three times, in
     * buffers that grow by doubling. */
    SESSION_BYTES = 4608,
    PUBLISHER_BYTES = 4096,
    CONSUMER_BYTES = 5632,
    BYTES_PER_VALUE = 288, /* in a map or an array */
    BYTES_PER_BYTE = 6
};

struct gate_link {
    UT_hash_handle hh;
    uint32_t handle;
    size_t bytes;
    bool sends;    /* the client is the sender */
    bool arriving; /* the last delivery is not complete */
    bool settled;  /* the last delivery is presettled */
    bool refused;
    uint32_t delivery_id, message_format;
};

struct gate_session {
    struct gate_link *links;
    bool numbered; /* a delivery has arrived */
    uint32_t next_delivery_id;
};

static bool refuse(struct gate *g, const char *condition, const char *text) {
    g->condition = condition;
    g->refusal = text;
    return false;
}

/* ---- memory ---- */

/* Returns the memory for a decoded frame. `plain` of the values within its fields need none. */
static size_t decoded_bytes(const struct performative *p, size_t plain) {
    return (p->values - p->list.count - plain) * BYTES_PER_VALUE + p->list.size * BYTES_PER_BYTE;
}

static void keep(struct gate *g, size_t bytes) {
    g->kept += bytes;
    g->owed += bytes;
}

void gate_mark_refused(struct gate *g) {
    g->newest_link->refused = true;
    g->refused_bytes += g->newest_link->bytes;
}

static void remove_link(struct gate *g, struct gate_session *s, struct gate_link *l) {
    g->kept -= l->bytes;
    if (l->refused)
        g->refused_bytes -= l->bytes;
    HASH_DEL(s->links, l);
    free(l);
}

static void remove_session(struct gate *g, unsigned channel) {
    struct gate_session *s = g->sessions[channel];
    struct gate_link *l, *next;
    HASH_ITER(hh, s->links, l, next) {
        remove_link(g, s, l);
    }
    g->kept -= SESSION_BYTES;
    free(s);
    g->sessions[channel] = NULL;
}

void gate_free(struct gate *g) {
    echo_free(&g->echo);
    body_drop(g->annotations);
    for (unsigned channel = 0; channel < GATE_SESSIONS_MAX; channel++)
        if (g->sessions[channel])
            remove_session(g, channel);
}

/* ---- performatives. False: the frame is refused, or waits. ---- */

static bool on_sasl(struct gate *g, const struct performative *p) {
    enum { MECHANISM = 0 };
    if (p->code != PERFORMATIVE_SASL_INIT || amqp_kind(&p->fields[MECHANISM]) != AMQP_SYMBOL8)
        return refuse(g, ILLEGAL_STATE, "expected sasl-init with a mechanism");
    g->phase = GATE_HEADER;
    return true;
}

/* libqpid-proton gives names as C strings, so a zero byte would turn one into another name. */
static bool has_nul(const struct amqp_value *v) {
    return amqp_is_text(v) && memchr(v->data, 0, v->size);
}

static bool on_open(struct gate *g, const struct performative *p) {
    enum { HOSTNAME = 1, IDLE_TIME_OUT = 4 };
    uint32_t idle_ms;
    if (p->code != PERFORMATIVE_OPEN)
        return refuse(g, ILLEGAL_STATE, "expected open as the first frame");
    if (has_nul(&p->fields[HOSTNAME]))
        return refuse(g, INVALID_FIELD, "the hostname has a zero byte");
    if (performative_uint(p, IDLE_TIME_OUT, &idle_ms) && idle_ms && idle_ms < IDLE_MS_MIN)
        return refuse(g, INVALID_FIELD, "idle-time-out is too short, expected at least 100 milliseconds");
    keep(g, decoded_bytes(p, 0));
    g->phase = GATE_OPENED;
    return true;
}

static bool on_begin(struct gate *g, unsigned channel, const struct performative *p) {
    enum { REMOTE_CHANNEL = 0 };
    if (g->sessions[channel])
        return refuse(g, ILLEGAL_STATE, "begin on a channel that has a session");
    if (p->fields[REMOTE_CHANNEL].code != AMQP_NULL)
        return refuse(g, INVALID_FIELD, "begin has a remote-channel, but the broker begins no sessions");
    keep(g, SESSION_BYTES);
    g->sessions[channel] = xcalloc(1, sizeof(struct gate_session));
    return true;
}

/* Returns the number of values that are the terminus's descriptor and fields. */
static size_t read_terminus(const struct amqp_value *described, struct amqp_value *address) {
    enum { DESCRIPTOR_VALUES = 2 };
    struct performative terminus;
    *address = (struct amqp_value){.code = AMQP_NULL, .data = described->data};
    if (described->code != AMQP_DESCRIBED ||
        performative_read(described->data - 1, described->size + 1, &terminus))
        return 0;
    *address = terminus.fields[0];
    return DESCRIPTOR_VALUES + terminus.list.count;
}

static bool on_attach(struct gate *g, struct gate_session *s, const struct performative *p) {
    enum { NAME = 0, HANDLE = 1, IS_RECEIVER = 2, SOURCE = 5, TARGET = 6 };
    struct amqp_value source, target;
    size_t plain = read_terminus(&p->fields[SOURCE], &source) + read_terminus(&p->fields[TARGET], &target);
    bool sends = !amqp_is_true(&p->fields[IS_RECEIVER]);
    size_t bytes = (sends ? PUBLISHER_BYTES : CONSUMER_BYTES) + decoded_bytes(p, plain);
    struct gate_link *l;
    uint32_t handle;
    if (!performative_uint(p, HANDLE, &handle) || handle > INT32_MAX)
        return refuse(g, INVALID_FIELD, "attach needs a handle below 2147483648");
    if (has_nul(&p->fields[NAME]) || has_nul(&source) || has_nul(&target))
        return refuse(g, INVALID_FIELD, "the name or address of a link has a zero byte");
    HASH_FIND(hh, s->links, &handle, sizeof handle, l);
    if (l)
        return refuse(g, "amqp:session:handle-in-use", "attach with a handle that is in use");
    if (HASH_COUNT(s->links) == LINKS_MAX)
        return refuse(g, LIMIT_EXCEEDED, "too many links, at most 256 per session");
    keep(g, bytes);
    l = xmalloc(sizeof *l);
    *l = (struct gate_link){.handle = handle, .bytes = bytes, .sends = sends};
    g->newest_link = l;
    HASH_ADD(hh, s->links, handle, sizeof handle, l);
    return true;
}

/* The link of a transfer or detach. NULL: refused. */
static struct gate_link *link_of(struct gate *g, const struct gate_session *s, const struct performative *p) {
    enum { HANDLE = 0 };
    struct gate_link *l = NULL;
    uint32_t handle;
    if (performative_uint(p, HANDLE, &handle))
        HASH_FIND(hh, s->links, &handle, sizeof handle, l);
    if (!l)
        refuse(g, "amqp:session:unattached-handle", "no link is attached with this handle");
    return l;
}

static int64_t annotation(const struct amqp_value *map, const char *name) {
    struct amqp_value v;
    int64_t n;
    return amqp_find(map, name, &v) && amqp_integer(&v, &n) ? n : 0;
}

static void keep_annotations(struct gate *g, const struct amqp_value *map) {
    struct annotations all = {0};
    struct encoder e = {0};
    struct amqp_value name, v;
    for (struct amqp_cursor c = amqp_elements(map); amqp_read(&c, &name);) {
        const uint8_t *value = c.at;
        bool is_delay = amqp_text_equals(name.data, name.size, MESSAGE_DELIVERY_TIME) ||
                        amqp_text_equals(name.data, name.size, MESSAGE_DELIVERY_DELAY);
        if (amqp_read(&c, &v) && amqp_is_text(&name) && !is_delay)
            annotations_add(&all, (struct annotation){name.data, value, name.size, (size_t)(c.at - value)});
    }
    annotations_write(&all, &e);
    g->annotations = all.count ? encoder_body(&e) : NULL;
    g->annotations_cut = all.incomplete;
}

/* libqpid-proton would copy a state's error or annotations into every delivery of a range, and keep that
 * memory. So all but the leading flags are overwritten with nulls. */
static bool on_state(struct gate *g, const struct amqp_value *described) {
    enum { ANNOTATIONS = 2 };
    struct performative state;
    g->delivery_time = g->delivery_delay = 0;
    body_drop(g->annotations);
    g->annotations = NULL;
    g->annotations_cut = false;
    if (described->code != AMQP_DESCRIBED)
        return true;
    if (performative_read(described->data - 1, described->size + 1, &state) ||
        state.list.count > STATE_FIELDS_MAX)
        return refuse(g, INVALID_FIELD, "the state of a delivery is no list of at most 4 fields");
    g->delivery_time = annotation(&state.fields[ANNOTATIONS], MESSAGE_DELIVERY_TIME);
    g->delivery_delay = annotation(&state.fields[ANNOTATIONS], MESSAGE_DELIVERY_DELAY);
    if (amqp_kind(&state.fields[ANNOTATIONS]) == AMQP_MAP8)
        keep_annotations(g, &state.fields[ANNOTATIONS]);
    struct amqp_cursor rest = amqp_elements(&state.list);
    struct amqp_value flag;
    while (rest.at < rest.end && *rest.at != AMQP_DESCRIBED && *rest.at <= AMQP_BOOLEAN)
        amqp_read(&rest, &flag);
    memset((void *)(uintptr_t)rest.at, AMQP_NULL, (size_t)(rest.end - rest.at));
    return true;
}

static bool on_transfer(struct gate *g, struct gate_session *s, const struct performative *p) {
    enum { DELIVERY_ID = 1, TAG = 2, MESSAGE_FORMAT = 3, SETTLED = 4, MORE = 5, STATE = 7, ABORTED = 9 };
    struct gate_link *l = link_of(g, s, p);
    uint32_t id;
    bool has_id = performative_uint(p, DELIVERY_ID, &id);
    if (!l)
        return false;
    if (!l->sends)
        return refuse(g, ILLEGAL_STATE, "transfer on a link on which the client receives");
    if (p->fields[TAG].size > TAG_BYTES_MAX)
        return refuse(g, INVALID_FIELD, "delivery-tag is too long, expected at most 256 bytes");
    if (l->arriving && has_id && id != l->delivery_id)
        return refuse(g, INVALID_FIELD, "another delivery-id before the end of the link's last message");
    bool was_settled = l->arriving && l->settled, settled = amqp_is_true(&p->fields[SETTLED]);
    struct gate_transfer transfer = {p->payload_size, !l->arriving, settled && !was_settled};
    g->waits = !g->admits(g->context, &transfer);
    if (g->waits)
        return false;
    l->settled = was_settled || settled;
    if (!l->arriving) {
        if (!has_id || (s->numbered && id != s->next_delivery_id))
            return refuse(g, INVALID_FIELD,
                          "the first transfer of a message needs the session's next delivery-id");
        s->numbered = true;
        s->next_delivery_id = id + 1;
        l->delivery_id = id;
        performative_uint(p, MESSAGE_FORMAT, &l->message_format);
        g->owed += POOL_DELIVERY_BYTES;
    }
    l->arriving = amqp_is_true(&p->fields[MORE]) && !amqp_is_true(&p->fields[ABORTED]);
    g->message_format = l->message_format;
    return on_state(g, &p->fields[STATE]);
}

static bool on_detach(struct gate *g, struct gate_session *s, const struct performative *p) {
    struct gate_link *l = link_of(g, s, p);
    if (!l)
        return false;
    remove_link(g, s, l);
    return true;
}

static bool on_channel(struct gate *g, unsigned channel, const struct performative *p) {
    enum { DISPOSITION_STATE = 4 };
    if (channel >= GATE_SESSIONS_MAX)
        return refuse(g, FRAMING_ERROR, "the channel is above channel-max, which is 63");
    struct gate_session *s = g->sessions[channel];
    if (p->code == PERFORMATIVE_BEGIN)
        return on_begin(g, channel, p);
    if (!s)
        return refuse(g, ILLEGAL_STATE, "expected begin on a channel without a session");
    if (p->code == PERFORMATIVE_DETACH || p->code == PERFORMATIVE_END) /* their errors are decoded */
        g->owed += decoded_bytes(p, 0);
    switch (p->code) {
    case PERFORMATIVE_ATTACH:
        return on_attach(g, s, p);
    case PERFORMATIVE_FLOW:
        g->owed += p->list.size;
        return true;
    case PERFORMATIVE_TRANSFER:
        return on_transfer(g, s, p);
    case PERFORMATIVE_DISPOSITION:
        return on_state(g, &p->fields[DISPOSITION_STATE]);
    case PERFORMATIVE_DETACH:
        return on_detach(g, s, p);
    case PERFORMATIVE_END:
        remove_session(g, channel);
        return true;
    default:
        return refuse(g, ILLEGAL_STATE, "a second open, or an unknown performative");
    }
}

/* ---- frames ---- */

/* libqpid-proton would keep a buffer of the payload's size until the connection ends. */
static void split_payload(struct gate *g, uint8_t *frame, size_t size, const struct performative *p) {
    g->payload = frame + size - p->payload_size;
    g->payload_size = p->payload_size;
    put_u32(frame, __builtin_bswap32((uint32_t)(size - g->payload_size)));
}

static bool on_frame(struct gate *g, uint8_t *frame, size_t size) {
    enum { TYPE_AMQP, TYPE_SASL };
    size_t offset = 4 * (size_t)frame[4];
    struct performative p;
    if (offset < GATE_HEADER_BYTES || offset > size)
        return refuse(g, FRAMING_ERROR, "malformed frame: wrong size or data offset");
    if (offset == size)
        return true;
    if (frame[5] != (g->phase == GATE_SASL ? TYPE_SASL : TYPE_AMQP))
        return refuse(g, FRAMING_ERROR, "unexpected type of frame");
    const char *wrong = performative_read(frame + offset, size - offset, &p);
    if (wrong)
        return refuse(g, DECODE_ERROR, wrong);
    if (g->phase == GATE_SASL)
        return on_sasl(g, &p);
    if (g->phase == GATE_OPEN)
        return on_open(g, &p);
    unsigned channel = (unsigned)frame[6] << 8 | frame[7];
    if (p.code == PERFORMATIVE_CLOSE)
        g->phase = GATE_CLOSED;
    else if (on_channel(g, channel, &p))
        echo_received(&g->echo, channel, &p);
    if (g->refusal || g->waits)
        return false;
    if (p.code == PERFORMATIVE_TRANSFER)
        split_payload(g, frame, size, &p);
    return true;
}

static bool on_header(struct gate *g, const uint8_t *header) {
    if (memcmp(header, "AMQP\0\1\0\0", GATE_HEADER_BYTES) != 0)
        return refuse(g, FRAMING_ERROR, "expected the header of AMQP 1.0 after the login");
    g->phase = GATE_OPEN;
    return true;
}

size_t gate_pass(struct gate *g, uint8_t *data, size_t size) {
    g->waits = false;
    if (size < GATE_HEADER_BYTES)
        return 0;
    if (g->phase == GATE_HEADER)
        return on_header(g, data) ? GATE_HEADER_BYTES : 0;
    size_t frame_size = __builtin_bswap32(get_u32(data));
    if (frame_size > (g->phase == GATE_OPENED ? g->frame_bytes_max : GATE_FRAME_BYTES_AT_FIRST)) {
        refuse(g, FRAMING_ERROR, "the frame is larger than max-frame-size, or than 4096 bytes before open");
        return 0;
    }
    return frame_size <= size && on_frame(g, data, frame_size) ? frame_size : 0;
}
