// SPDX-License-Identifier: Apache-2.0
/*
 * libqpid-proton follows counts in some places and sizes in others. Here both must agree, so that it cannot
 * see other values than those that were checked.
 */
#include "amqp/v10/performative.h"

#include "amqp/value.h"

enum { VALUES_MAX = 1024, DEPTH_MAX = 32, UINT0 = 0x43, SMALL_UINT = 0x52, UINT = 0x70, ARRAY8 = 0xe0 };

struct walk {
    size_t values;
    int depth;
};

static bool is_type(uint8_t code) {
    /* by the upper half of the code: how many types there are */
    static const uint8_t types[16] = {0, 0, 0, 0, 6, 7, 2, 5, 5, 0, 2, 2, 2, 2, 1, 1};
    enum { DECIMAL128 = 0x94, UUID = 0x98 };
    return (code & 0xf) < types[code >> 4] || code == AMQP_SYMBOL8 || code == AMQP_SYMBOL32 ||
           code == DECIMAL128 || code == UUID;
}

/* A type, perhaps after one descriptor. */
static bool read_constructor(struct walk *w, struct amqp_cursor *c, uint8_t *code) {
    struct amqp_value descriptor;
    if (c->at < c->end && *c->at == AMQP_DESCRIBED) {
        c->at++;
        w->values += 2;
        if (!amqp_read(c, &descriptor) || !is_type(descriptor.code) || descriptor.code >= AMQP_LIST8)
            return false;
    }
    if (c->at == c->end)
        return false;
    *code = *c->at++;
    return is_type(*code);
}

/* Of a list, map or array. The first PERFORMATIVE_FIELDS elements go to `fields`, unless that is NULL. */
static bool walk_elements(struct walk *w, const struct amqp_value *compound, struct amqp_value *fields) {
    struct amqp_cursor c = {compound->data, compound->data + compound->size};
    uint64_t count = compound->count;
    uint8_t code = AMQP_NULL;
    bool array = compound->code >= ARRAY8;
    if (++w->depth > DEPTH_MAX)
        return false;
    if (array) {
        size_t width = compound->code == ARRAY8 ? 1 : 4;
        if (compound->size < width)
            return false;
        count = big_endian(c.at, width);
        c.at += width;
        bool bare = count == 0 && c.at == c.end; /* some clients give an empty array no type */
        if (!bare && !read_constructor(w, &c, &code))
            return false;
    }
    for (uint64_t i = 0; i < count; i++) {
        const uint8_t *start = c.at;
        struct amqp_value v;
        if ((!array && !read_constructor(w, &c, &code)) || ++w->values > VALUES_MAX ||
            !amqp_read_as(&c, code, &v) || (code >= AMQP_LIST8 && !walk_elements(w, &v, NULL)))
            return false;
        if (!fields || i >= PERFORMATIVE_FIELDS)
            continue;
        fields[i] = v;
        if (*start == AMQP_DESCRIBED)
            amqp_read(&(struct amqp_cursor){start, c.at}, &fields[i]);
    }
    w->depth--;
    return c.at == c.end;
}

const char *performative_read(const uint8_t *data, size_t size, struct performative *out) {
    struct amqp_cursor c = {data, data + size};
    struct amqp_value descriptor;
    struct walk w = {0};
    bool described =
        size && *c.at++ == AMQP_DESCRIBED && amqp_read(&c, &descriptor) && amqp_read(&c, &out->list);
    if (!described || (out->list.code != AMQP_LIST0 && amqp_kind(&out->list) != AMQP_LIST8))
        return "malformed frame: expected a described list";
    bool numbered = descriptor.code == AMQP_SMALL_ULONG || descriptor.code == AMQP_ULONG;
    out->code = numbered ? big_endian(descriptor.data, descriptor.size) : 0;
    for (uint32_t i = out->list.count; i < PERFORMATIVE_FIELDS; i++)
        out->fields[i] = (struct amqp_value){.code = AMQP_NULL, .data = c.at};
    bool valid = walk_elements(&w, &out->list, out->fields);
    out->payload_size = (size_t)(c.end - c.at);
    out->values = w.values;
    if (w.values > VALUES_MAX)
        return "too many values in a frame, expected at most 1024";
    if (w.depth > DEPTH_MAX)
        return "the values of a frame are nested too deeply, expected at most 32 levels";
    return valid ? NULL : "malformed frame: a value has an unknown type, or does not match its size";
}

bool performative_uint(const struct performative *p, int field, uint32_t *out) {
    const struct amqp_value *v = &p->fields[field];
    bool is_uint = v->code == UINT0 || v->code == SMALL_UINT || v->code == UINT;
    *out = is_uint ? (uint32_t)big_endian(v->data, v->size) : 0;
    return is_uint;
}
