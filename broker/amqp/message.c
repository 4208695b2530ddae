// SPDX-License-Identifier: Apache-2.0
#include "amqp/message.h"

#include <stdio.h>
#include <string.h>

#include "amqp/death_annotations.h"
#include "amqp/sections.h"
#include "client/lib/proxy/proxy.h"
#include "front/stream_start.h"
#include "model/route.h"

#define USER_HEADER     "user-id"
#define ID_HEADER       "x-deduplication-header"
#define EXCHANGE_HEADER "mailroom-exchange"
#define HEAD_TOO_LARGE  "the properties and annotations are too large, expected at most 65535 bytes"

enum { BODY_SECTIONS_MAX = 65536, ID_BYTES_MAX = 255 };

/* The fields of the properties section, in their order. */
enum { MESSAGE_ID = 0, USER_ID = 1, TO = 2, SUBJECT = 3, REPLY_TO = 4, GROUP_ID = 10 };
static const struct {
    const char *name; /* of the header; NULL: none */
    uint8_t kind;
} properties[] = {
    {"message-id", AMQP_STRING8},
    {NULL, 0}, /* user-id */
    {"to", AMQP_STRING8},
    {"subject", AMQP_STRING8},
    {"reply-to", AMQP_STRING8},
    {"correlation-id", AMQP_STRING8},
    {"content-type", AMQP_SYMBOL8},
    {"content-encoding", AMQP_SYMBOL8},
    {NULL, 0}, /* absolute-expiry-time */
    {NULL, 0}, /* creation-time */
    {NULL, 0}, /* group-id: the key */
};
enum { PROPERTIES_COUNT = sizeof properties / sizeof *properties };

struct message_sections message_sections(const uint8_t *head, size_t size) {
    struct amqp_value v = {.code = AMQP_NULL, .data = head};
    struct message_sections found = {v, v, v, v, head};
    enum section section;
    for (struct amqp_cursor c = {head, head + size}; section_read(&c, &section, &v) && section < DATA;
         found.body = c.at)
        if (section == HEADER)
            found.header = v;
        else if (section == MESSAGE_ANNOTATIONS)
            found.annotations = v;
        else if (section == PROPERTIES)
            found.properties = v;
        else if (section == APPLICATION_PROPERTIES)
            found.application = v;
    return found;
}

/* Copy the beginning of a valid section, or all of it, with the short form of its descriptor. */
static void copy_section(struct encoder *e, struct amqp_cursor c) {
    enum section section = DATA;
    section_read_descriptor(&c, &section);
    amqp_write_descriptor(e, (uint8_t)section);
    encode_raw(e, c.at, (size_t)(c.end - c.at));
}

/* ---- from AMQP ---- */

/* Points into in->texts when all are added: see incoming_end. */
static void *text_add(struct incoming *in, const void *data, size_t size) {
    size_t at = in->texts.size;
    encode_raw(&in->texts, data, size);
    encode_u8(&in->texts, 0);
    return (void *)(uintptr_t)at;
}

bool message_is_head(const void *name, size_t size) {
    return amqp_text_equals(name, size, MESSAGE_AMQP_HEADER) ||
           amqp_text_equals(name, size, MESSAGE_091_HEADER) || amqp_text_equals(name, size, ANNOTATIONS_HEADER);
}

void incoming_start(struct incoming *in) {
    in->publication = (mr_publication){.struct_size = sizeof in->publication, .headers = in->headers};
    in->to = NULL;
    in->user.size = in->subject.size = 0;
    in->message_id = (struct amqp_cursor){0};
    in->head.size = in->texts.size = 0;
}

void incoming_header(struct incoming *in, const void *name, size_t name_size, const void *value,
                     size_t size) {
    if (in->publication.headers_count == MR_HEADERS_MAX - 1 || name_size == 0 || memchr(name, 0, name_size) ||
        name_size > UINT16_MAX || size > UINT16_MAX || message_is_head(name, name_size))
        return;
    in->headers[in->publication.headers_count++] = (mr_header){
        .name = text_add(in, name, name_size), .value = text_add(in, value, size), .value_size = size};
}

void incoming_end(struct incoming *in, const char *head_name) {
    for (size_t i = 0; i < in->publication.headers_count; i++) {
        mr_header *h = &in->headers[i];
        h->name = (const char *)in->texts.data + (uintptr_t)h->name;
        h->value = in->texts.data + (uintptr_t)h->value;
    }
    if (head_name)
        in->headers[in->publication.headers_count++] =
            (mr_header){.name = head_name, .value = in->head.data, .value_size = in->head.size};
}

void incoming_fit(struct incoming *in, bool routed) {
    mr_publication *p = &in->publication;
    bool attributes = p->priority || p->ttl_ms || p->delay_ms || p->at_us || p->id;
    size_t most = MR_HEADERS_MAX - (routed ? 3 : attributes); /* an exchange may add a delay */
    for (size_t i = p->headers_count; p->headers_count > most && i-- > 0;)
        if (!message_is_head(in->headers[i].name, strlen(in->headers[i].name)))
            memmove(&in->headers[i], &in->headers[i + 1], (--p->headers_count - i) * sizeof *in->headers);
}

static void header_add(struct incoming *in, const void *name, size_t name_size, const struct amqp_value *v) {
    char text[AMQP_TEXT_BYTES];
    if (amqp_is_text(v)) {
        incoming_header(in, name, name_size, v->data, v->size);
        return;
    }
    size_t size = amqp_text(v, text);
    if (size || v->code == AMQP_NULL)
        incoming_header(in, name, name_size, text, size);
}

static void read_header(struct incoming *in, const struct amqp_value *list) {
    struct amqp_cursor c = amqp_elements(list);
    struct amqp_value v;
    int64_t n;
    for (uint32_t i = 0; i < list->count && i <= TTL && amqp_read(&c, &v); i++) {
        if (i == PRIORITY && v.code == AMQP_UBYTE)
            in->publication.priority = v.data[0];
        else if (i == TTL && amqp_integer(&v, &n))
            in->publication.ttl_ms = n ? n : MR_TTL_ZERO;
    }
}

/* A time wins over a delay: clients that send both mean the same by them. */
static const char *read_annotations(struct incoming *in, const struct amqp_value *map) {
    struct amqp_value v;
    int64_t ms;
    if (amqp_find(map, MESSAGE_DELIVERY_TIME, &v)) {
        if (!amqp_integer(&v, &ms) || ms > INT64_MAX / 1000)
            return MESSAGE_DELIVERY_TIME ": expected milliseconds since 1970";
        in->publication.at_us = ms > 0 ? ms * 1000 : 0;
    } else if (amqp_find(map, MESSAGE_DELIVERY_DELAY, &v)) {
        if (!amqp_integer(&v, &ms) || ms < 0)
            return MESSAGE_DELIVERY_DELAY ": expected 0 or more milliseconds";
        in->publication.delay_ms = ms;
    }
    return NULL;
}

static const char *read_id(struct incoming *in, const struct amqp_value *v) {
    size_t size = amqp_is_text(v) ? v->size : amqp_text(v, in->id);
    if (size == 0 || size >= sizeof in->id || (amqp_is_text(v) && memchr(v->data, 0, size)))
        return "x-deduplication-header: expected a number, or a text of 1 to 255 bytes";
    if (amqp_is_text(v))
        memcpy(in->id, v->data, size);
    in->id[size] = 0;
    in->publication.id = in->id;
    return NULL;
}

/* Responders of other protocols get the queue's own name. */
static void read_reply_to(struct incoming *in, struct amqp_value v) {
    char path[ROUTE_NAME_BYTES], queue[ROUTE_NAME_BYTES];
    snprintf(path, sizeof path, "%.*s", (int)v.size, (const char *)v.data);
    if (route_queue_of_path(path, queue) && route_reply_queue(queue))
        v = (struct amqp_value){.code = AMQP_STRING8, .data = (const uint8_t *)queue, .size = strlen(queue)};
    header_add(in, properties[REPLY_TO].name, strlen(properties[REPLY_TO].name), &v);
}

static void read_properties(struct incoming *in, const struct amqp_value *list) {
    struct amqp_cursor c = amqp_elements(list);
    struct amqp_value v;
    for (uint32_t i = 0; i < list->count && i < PROPERTIES_COUNT && amqp_read(&c, &v); i++) {
        if (v.code == AMQP_NULL)
            continue;
        if (i == MESSAGE_ID)
            in->message_id = (struct amqp_cursor){list->data, c.at};
        if (i == USER_ID && v.size)
            incoming_header(in, USER_HEADER, strlen(USER_HEADER), v.data, v.size);
        if (i == TO) {
            in->to = (const char *)v.data;
            in->to_size = v.size;
        }
        if (i == SUBJECT && amqp_is_text(&v))
            in->subject = v;
        if (i == GROUP_ID) {
            in->publication.key = v.data;
            in->publication.key_size = v.size;
        } else if (i == REPLY_TO) {
            read_reply_to(in, v);
        } else if (properties[i].name) {
            header_add(in, properties[i].name, strlen(properties[i].name), &v);
        }
    }
}

/* Consumers trust the header "user-id", so only the checked property may become it. */
static const char *read_application_properties(struct incoming *in, const struct amqp_value *map) {
    struct amqp_cursor c = amqp_elements(map);
    struct amqp_value name, v;
    for (uint32_t i = 0; i + 1 < map->count && amqp_read(&c, &name) && amqp_read(&c, &v); i += 2)
        if (amqp_is_text(&name) && !amqp_text_equals(name.data, name.size, USER_HEADER) &&
            !amqp_text_equals(name.data, name.size, EXCHANGE_HEADER))
            header_add(in, name.data, name.size, &v);
    return amqp_find(map, ID_HEADER, &v) ? read_id(in, &v) : NULL;
}

/* The sections from `body` on: only the body, and a footer. */
static const char *read_body(struct incoming *in, const uint8_t *body, const uint8_t *end) {
    struct amqp_cursor c = {body, end};
    enum section section;
    struct amqp_value v;
    in->publication.payload = body;
    in->publication.payload_size = (size_t)(end - body);
    bool plain = body < end && section_read(&c, &section, &v) && c.at == end &&
                 (section == DATA || section == VALUE) && amqp_is_text(&v) && amqp_kind(&v) != AMQP_SYMBOL8;
    if (plain) {
        in->publication.payload = v.data;
        in->publication.payload_size = v.size;
        copy_section(&in->head, (struct amqp_cursor){body, v.data});
        return NULL;
    }
    c.at = body;
    for (size_t count = 0; c.at < end; count++) {
        if (!section_read(&c, &section, &v) || section < DATA)
            return "malformed message: expected a body";
        if (count == BODY_SECTIONS_MAX)
            return "the body has too many sections, expected at most 65536";
    }
    return NULL;
}

/* Is `head` only the start of a data section, which outgoing_head can create by itself? */
static bool is_bare(const struct incoming *in) {
    const struct encoder *h = &in->head;
    size_t size = in->publication.payload_size;
    return h->size == (size <= UINT8_MAX ? 5u : 8u) && h->data[1] == AMQP_SMALL_ULONG && h->data[2] == DATA;
}

const char *incoming_parse(struct incoming *in, const void *data, size_t size) {
    struct amqp_cursor c = {data, (const uint8_t *)data + size};
    const uint8_t *at = c.at;
    enum section section = 0;
    struct amqp_value v, annotations = {.code = AMQP_NULL, .data = data};
    const char *wrong = NULL;
    unsigned seen = 0;
    incoming_start(in);
    for (; c.at < c.end && !wrong; at = c.at) {
        if (!section_read(&c, &section, &v))
            return "malformed message: expected sections of AMQP 1.0";
        if (section >= DATA)
            break;
        if (seen & 1u << (section - HEADER))
            return "malformed message: a section occurs twice";
        seen |= 1u << (section - HEADER);
        if (section != DELIVERY_ANNOTATIONS && v.size > MESSAGE_HEAD_BYTES_MAX)
            return HEAD_TOO_LARGE;
        if (section == PROPERTIES && !section_read_user(&v, &in->user))
            return "malformed message: expected a list of properties";
        if (section == MESSAGE_ANNOTATIONS)
            annotations = v;
        if (section == HEADER)
            read_header(in, &v);
        else if (section == MESSAGE_ANNOTATIONS)
            wrong = read_annotations(in, &v);
        else if (section == PROPERTIES)
            read_properties(in, &v);
        else if (section == APPLICATION_PROPERTIES)
            wrong = read_application_properties(in, &v);
        if (section != DELIVERY_ANNOTATIONS) /* delivery annotations are not forwarded */
            copy_section(&in->head, (struct amqp_cursor){at, c.at});
    }
    if (!wrong && !in->publication.id && amqp_find(&annotations, ID_HEADER, &v))
        wrong = read_id(in, &v);
    if (!wrong)
        wrong = read_body(in, at, c.end);
    if (!wrong && in->head.size > MESSAGE_HEAD_BYTES_MAX)
        wrong = HEAD_TOO_LARGE;
    if (wrong)
        return wrong;
    incoming_end(in, is_bare(in) ? NULL : MESSAGE_AMQP_HEADER);
    return NULL;
}

void incoming_free(struct incoming *in) {
    encoder_free(&in->head);
    encoder_free(&in->texts);
}

/* ---- to AMQP ---- */

/* The sections that a client of AMQP 1.0 has published. */
struct stored {
    struct amqp_value header, annotations; /* code 0: none */
    const uint8_t *behind_header, *behind_annotations;
};

/* What the wait has left of a ttl. Never 0, which many clients take for none. */
static uint32_t ttl_left(int64_t ttl_ms, const mr_message *m, int64_t wall) {
    int64_t stored = mr_message_time_us(m), due = mr_message_due_us(m);
    int64_t waited_ms = (wall - (due > stored ? due : stored)) / USEC_MS;
    return (uint32_t)(waited_ms <= 0 ? ttl_ms : waited_ms < ttl_ms ? ttl_ms - waited_ms : 1);
}

/* Keeps the first `kept` fields of `old`, whose code may be 0. */
static void write_header(struct encoder *e, const struct amqp_value *old, uint32_t kept, const mr_message *m,
                         int64_t wall) {
    struct amqp_cursor c = old->code ? amqp_elements(old) : (struct amqp_cursor){0};
    struct amqp_value v;
    amqp_write_descriptor(e, HEADER);
    size_t list = amqp_begin(e, AMQP_LIST32);
    for (uint32_t i = 0; i < HEADER_FIELDS; i++) {
        const uint8_t *from = c.at;
        bool given = i < old->count && amqp_read(&c, &v);
        bool counted = given && v.code != AMQP_NULL && mr_message_attempt(m) == 1 && !mr_message_death(m, 0);
        int64_t ttl_ms;
        if (i == TTL && i < kept && given && amqp_integer(&v, &ttl_ms) && ttl_ms > 0 && ttl_ms <= UINT32_MAX)
            amqp_write_uint(e, ttl_left(ttl_ms, m, wall));
        else if (i == DELIVERY_COUNT ? counted : i < kept && given)
            encode_raw(e, from, (size_t)(c.at - from));
        else if (i == DELIVERY_COUNT)
            amqp_write_uint(e, mr_message_attempt(m) - 1);
        else if (i == FIRST_ACQUIRER)
            encode_u8(e, mr_message_redelivered(m) ? AMQP_FALSE : AMQP_TRUE);
        else
            amqp_write_null(e);
    }
    amqp_end(e, list, HEADER_FIELDS);
}

/* Only a client of AMQP 0-9-1 can have asked for less. Its header has exchange, routing key and properties. */
static bool is_durable(const mr_message *m) {
    enum { CONTENT_TYPE = 0x80, CONTENT_ENCODING = 0x40, HEADERS = 0x20, DELIVERY_MODE = 0x10, PERSISTENT = 2 };
    size_t size;
    const void *head = mr_message_header_get(m, MESSAGE_091_HEADER, &size);
    if (!head)
        return true;
    struct decoder d = decoder_of(head, size);
    for (int i = 0; i < 2; i++)
        decode_raw(&d, decode_u8(&d));
    uint8_t flags = decode_u8(&d);
    decode_u8(&d);
    if (flags & CONTENT_TYPE)
        decode_raw(&d, decode_u8(&d));
    if (flags & CONTENT_ENCODING)
        decode_raw(&d, decode_u8(&d));
    if (flags & HEADERS)
        decode_raw(&d, __builtin_bswap32(decode_u32(&d)));
    return (flags & DELIVERY_MODE && decode_u8(&d) == PERSISTENT) || d.failed;
}

/* For a message of another protocol. */
static void write_new_header(const mr_message *m, struct encoder *e) {
    uint8_t fields[] = {is_durable(m) ? AMQP_TRUE : AMQP_FALSE, AMQP_UBYTE,
                        (uint8_t)mr_message_priority(m)};
    write_header(e, &(struct amqp_value){AMQP_LIST8, fields, sizeof fields, 2}, fields[2] ? TTL : PRIORITY,
                 m, 0);
}

static void header_text(const mr_message *m, const char *name, char out[ROUTE_NAME_BYTES]) {
    size_t size;
    const char *value = mr_message_header_get(m, name, &size);
    snprintf(out, ROUTE_NAME_BYTES, "%.*s", value ? (int)size : 0, value ? value : "");
}

static bool is_replaced(const void *name, size_t size, bool dead) {
    static const char *const keys[] = {"x-exchange", "x-routing-key", "x-opt-deaths", MESSAGE_DELIVERY_TIME,
                                       MESSAGE_DELIVERY_DELAY};
    for (int i = 0; i < (dead ? 5 : 3); i++)
        if (amqp_text_equals(name, size, keys[i]))
            return true;
    return false;
}

static bool is_offset(const void *name, size_t size, bool of_stream) {
    return of_stream && amqp_text_equals(name, size, STREAM_OFFSET);
}

/* An annotation that only a stream's message, or only a dead letter, gets from the broker. */
static bool is_added(const void *name, size_t size, bool of_stream, bool dead) {
    return is_offset(name, size, of_stream) || (dead && death_annotation_is_place(name, size));
}

const char *message_published_id(const mr_message *m, size_t *size) {
    const char *id = mr_message_id(m);
    if (id) {
        *size = strlen(id);
        return id;
    }
    id = mr_message_header_get(m, DEAD_ID_HEADER, size); /* a publisher may have written any such header */
    return id && *size <= ID_BYTES_MAX ? id : NULL;
}

void message_annotations(const mr_message *m, struct annotations *out) {
    size_t size, kept = 0;
    const void *header = mr_message_header_get(m, ANNOTATIONS_HEADER, &size);
    out->count = out->bytes = 0;
    if (header)
        annotations_read(out, header, size);
    for (const struct annotation *a = out->items; a < out->items + out->count; a++) {
        struct amqp_cursor c = {a->value, a->value + a->value_size};
        struct amqp_value v;
        bool valid = amqp_read(&c, &v) && c.at == c.end && amqp_is_utf8(a->name, a->name_size);
        if (valid && !is_replaced(a->name, a->name_size, true))
            out->items[kept++] = *a;
    }
    out->count = kept;
}

/* RabbitMQ counts the returns of a message in the first annotation, and from 4.3 on in the second. */
static const char *const count_names[] = {"x-delivery-count", "x-acquired-count"};
enum { COUNT_NAMES = sizeof count_names / sizeof *count_names };

static bool is_count(const void *name, size_t size) {
    return amqp_text_equals(name, size, count_names[0]) || amqp_text_equals(name, size, count_names[1]);
}

static void write_text_pair(struct encoder *e, const char *name, const void *text, size_t size) {
    amqp_write_symbol(e, name);
    amqp_write_bytes(e, amqp_is_utf8(text, size) ? AMQP_STRING8 : AMQP_BINARY8, text, size);
}

/* False: no client of AMQP 0-9-1 has published the message. */
static bool write_route_of_091(const mr_message *m, struct encoder *e) {
    size_t size;
    const void *head = mr_message_header_get(m, MESSAGE_091_HEADER, &size);
    if (!head)
        return false;
    struct decoder d = decoder_of(head, size);
    size_t exchange_size = decode_u8(&d);
    const void *exchange = decode_raw(&d, exchange_size);
    size_t key_size = decode_u8(&d);
    const void *key = decode_raw(&d, key_size);
    if (d.failed)
        return false;
    write_text_pair(e, "x-exchange", exchange, exchange_size);
    write_text_pair(e, "x-routing-key", key, key_size);
    return true;
}

static void write_route(const mr_message *m, const char *queue, struct encoder *e) {
    char text[ROUTE_NAME_BYTES], exchange[ROUTE_NAME_BYTES];
    const char *key = queue;
    exchange[0] = 0;
    if (mr_message_header_get(m, EXCHANGE_HEADER, NULL)) {
        header_text(m, EXCHANGE_HEADER, text);
        route_exchange_declared(text, exchange);
        header_text(m, "subject", text);
        key = text;
    } else if (write_route_of_091(m, e)) {
        return;
    }
    write_text_pair(e, "x-exchange", exchange, strlen(exchange));
    write_text_pair(e, "x-routing-key", key, strlen(key));
}

/* Those of the publisher and of consumers, and how the message came here. False: there is nothing to add. */
static bool write_annotations(const mr_message *m, const struct amqp_value *old, bool of_stream,
                              const char *queue, struct encoder *e) {
    struct amqp_value key, v;
    size_t size;
    uint32_t pairs = 0, returns = proxy_returns(m);
    bool dead = mr_message_death(m, 0), routed = mr_message_header_get(m, EXCHANGE_HEADER, &size);
    struct annotations noted;
    message_annotations(m, &noted);
    if (!queue && !dead && !routed && !noted.count && !of_stream)
        return false;
    amqp_write_descriptor(e, MESSAGE_ANNOTATIONS);
    size_t map = amqp_begin(e, AMQP_MAP32);
    struct amqp_cursor c = old->code ? amqp_elements(old) : (struct amqp_cursor){0};
    for (const uint8_t *from = c.at; from && amqp_read(&c, &key) && amqp_read(&c, &v); from = c.at)
        if (!is_replaced(key.data, key.size, dead) && !is_added(key.data, key.size, of_stream, dead) &&
            !annotations_have(&noted, key.data, key.size) && !(returns && is_count(key.data, key.size))) {
            encode_raw(e, from, (size_t)(c.at - from));
            pairs++;
        }
    for (const struct annotation *a = noted.items; a < noted.items + noted.count; a++) {
        if (is_added(a->name, a->name_size, of_stream, dead))
            continue;
        amqp_write_bytes(e, AMQP_SYMBOL8, a->name, a->name_size);
        encode_raw(e, a->value, a->value_size);
        pairs++;
    }
    if (of_stream) {
        amqp_write_symbol(e, STREAM_OFFSET);
        amqp_write_wide(e, AMQP_LONG, mr_message_offset(m));
        pairs++;
    }
    if (routed || queue) {
        write_route(m, queue, e);
        pairs += 2;
    }
    for (size_t i = 0; returns && i < COUNT_NAMES; i++) {
        if (annotations_have(&noted, count_names[i], strlen(count_names[i]))) /* a consumer counts by itself */
            continue;
        amqp_write_symbol(e, count_names[i]);
        amqp_write_wide(e, AMQP_LONG, returns);
        pairs++;
    }
    if (dead)
        pairs += death_annotations_write(m, e);
    amqp_end(e, map, 2 * pairs);
    return true;
}

/* Whether `head` and the payload are a message. A native client may have written any header "amqp". */
static bool is_message(const uint8_t *head, size_t size, const void *body, size_t payload, struct stored *out) {
    struct amqp_cursor c = {head, head + size};
    enum section section;
    struct amqp_value v;
    const uint8_t *at = head;
    *out = (struct stored){.behind_header = head, .behind_annotations = head};
    for (; c.at < c.end && section_read(&c, &section, &v) && section < DATA; at = c.at)
        if (section == HEADER && at == head && (v.code == AMQP_LIST0 || amqp_kind(&v) == AMQP_LIST8)) {
            out->header = v;
            out->behind_header = out->behind_annotations = c.at;
        } else if (section == MESSAGE_ANNOTATIONS && at == out->behind_header) {
            out->annotations = v;
            out->behind_annotations = c.at;
        }
    if (at == c.end) /* the payload has the encoded body */
        return sections_are_body((struct amqp_cursor){body, (const uint8_t *)body + payload});
    /* the beginning of a data section, or of a string or binary value */
    size_t left = (size_t)(c.end - at), wide = left == 8;
    if ((left != 5 && left != 8) || at[0] != AMQP_DESCRIBED || at[1] != AMQP_SMALL_ULONG)
        return false;
    uint8_t kind = (uint8_t)(at[3] - 0x10 * wide);
    size_t stated = wide ? __builtin_bswap32(get_u32(at + 4)) : at[4];
    return stated == payload && ((at[2] == DATA && kind == AMQP_BINARY8) ||
                                 (at[2] == VALUE && (kind == AMQP_BINARY8 || kind == AMQP_STRING8)));
}

/* The field of the properties section for a header; -1: it is an application property. */
static int property_of(const char *name, size_t name_size, const void *value, size_t size) {
    for (int i = 0; i < PROPERTIES_COUNT; i++)
        if (properties[i].name && amqp_text_equals(name, name_size, properties[i].name))
            return amqp_is_utf8(value, size) ? i : -1;
    return -1;
}

static void write_properties(const mr_message *m, struct encoder *e) {
    const void *values[PROPERTIES_COUNT] = {0};
    size_t sizes[PROPERTIES_COUNT], size, name_size;
    uint32_t count = 0;
    const char *name;
    const void *value;
    for (size_t i = 0; mr_message_header(m, i, &name, &name_size, &value, &size) == 0; i++) {
        int field = property_of(name, name_size, value, size);
        if (field >= 0 && !values[field])
            values[field] = value, sizes[field] = size;
    }
    if (!values[MESSAGE_ID])
        values[MESSAGE_ID] = message_published_id(m, &sizes[MESSAGE_ID]);
    value = mr_message_key(m, &size);
    if (size && amqp_is_utf8(value, size))
        values[GROUP_ID] = value, sizes[GROUP_ID] = size;
    for (uint32_t i = 0; i < PROPERTIES_COUNT; i++)
        if (values[i])
            count = i + 1;
    if (count == 0)
        return;
    amqp_write_descriptor(e, PROPERTIES);
    size_t list = amqp_begin(e, AMQP_LIST32);
    for (uint32_t i = 0; i < count; i++)
        if (values[i] && i == MESSAGE_ID && !amqp_is_utf8(values[i], sizes[i]))
            amqp_write_bytes(e, AMQP_BINARY8, values[i], sizes[i]);
        else if (values[i])
            amqp_write_bytes(e, properties[i].name ? properties[i].kind : AMQP_STRING8, values[i], sizes[i]);
        else
            amqp_write_null(e);
    amqp_end(e, list, count);
}

static void write_application_properties(const mr_message *m, bool of_stream, struct encoder *e) {
    const char *name;
    const void *value;
    size_t name_size, size, before = e->size, map = 0;
    uint32_t count = 0;
    for (size_t i = 0; mr_message_header(m, i, &name, &name_size, &value, &size) == 0; i++) {
        if (property_of(name, name_size, value, size) >= 0 || !amqp_is_utf8(name, name_size) ||
            amqp_text_equals(name, name_size, MESSAGE_091_HEADER) ||
            amqp_text_equals(name, name_size, ANNOTATIONS_HEADER) ||
            amqp_text_equals(name, name_size, EXCHANGE_HEADER) || is_offset(name, name_size, of_stream))
            continue;
        if (count == 0) {
            amqp_write_descriptor(e, APPLICATION_PROPERTIES);
            map = amqp_begin(e, AMQP_MAP32);
        }
        amqp_write_bytes(e, AMQP_STRING8, name, name_size);
        amqp_write_bytes(e, amqp_is_utf8(value, size) ? AMQP_STRING8 : AMQP_BINARY8, value, size);
        count += 2;
    }
    if (count)
        amqp_end(e, map, count);
    else
        e->size = before;
}

const uint8_t *message_stored_head(const mr_message *m, size_t *size) {
    size_t payload_size;
    struct stored unused;
    const uint8_t *head = mr_message_header_get(m, MESSAGE_AMQP_HEADER, size);
    const void *payload = mr_message_payload(m, &payload_size);
    return head && is_message(head, *size, payload, payload_size, &unused) ? head : NULL;
}

void outgoing_head(const uint8_t *head, size_t size, const mr_message *m, int64_t wall, bool of_stream,
                   const char *queue, struct encoder *e) {
    size_t payload_size;
    struct stored s;
    const void *payload = mr_message_payload(m, &payload_size);
    e->size = 0;
    if (head && is_message(head, size, payload, payload_size, &s)) {
        bool dead = mr_message_death(m, 0); /* a dead letter has lost its ttl */
        write_header(e, &s.header, dead ? TTL : FIRST_ACQUIRER, m, of_stream ? 0 : wall);
        const uint8_t *rest =
            write_annotations(m, &s.annotations, of_stream, queue, e) ? s.behind_annotations : s.behind_header;
        encode_raw(e, rest, size - (size_t)(rest - head));
        return;
    }
    write_new_header(m, e);
    write_annotations(m, &(struct amqp_value){0}, of_stream, queue, e);
    write_properties(m, e);
    write_application_properties(m, of_stream, e);
    amqp_write_descriptor(e, DATA);
    amqp_write_size(e, AMQP_BINARY8, payload_size);
}
