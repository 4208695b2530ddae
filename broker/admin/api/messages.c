// SPDX-License-Identifier: Apache-2.0
#include "admin/api/messages.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/codec.h"
#include "client/json/json.h"
#include "front/table.h"
#include "model/status/states.h"

enum { FIELD_DEPTH_MAX = 16 };

/* ---- places: "PARTITION-OFFSET-DUE" ---- */

static json_t *place_json(const mr_peeked *m) {
    int64_t due_us = state_is(m->state, STATE_SCHEDULED) ? m->due_us : 0;
    return json_sprintf("%" PRIu32 "-%" PRIu64 "-%" PRId64, m->partition, m->offset, due_us);
}

bool messages_place_parse(const char *text, struct proxy_place *out) {
    uint64_t n[3];
    for (size_t i = 0; i < 3; i++) {
        char digits[24];
        size_t size = strcspn(text, "-");
        snprintf(digits, sizeof digits, "%.*s", (int)size, text);
        if (size >= sizeof digits || !number_parse(digits, &n[i]) || n[i] > INT64_MAX / 2 ||
            (text[size] != 0) != (i < 2))
            return false;
        text += size + 1;
    }
    *out = (struct proxy_place){(uint32_t)n[0], n[1], (int64_t)n[2]};
    return n[0] <= UINT32_MAX;
}

/* ---- what only clients of AMQP 0-9-1 can read (amqp/v091/content.h) ---- */

static json_t *bytes_json(amqp_bytes_t bytes) {
    return json_text(bytes.bytes, bytes.len);
}

/* Numbers become text, because JavaScript rounds large ones. */
static json_t *field_json(const amqp_field_value_t *v, int depth) {
    char buffer[FIELD_TEXT_BYTES];
    amqp_bytes_t text;
    json_t *json;
    if (depth > FIELD_DEPTH_MAX)
        return json_string("(nested too deeply)");
    switch (v->kind) {
    case AMQP_FIELD_KIND_TABLE:
        json = json_object();
        for (int i = 0; i < v->value.table.num_entries; i++) {
            const amqp_table_entry_t *e = &v->value.table.entries[i];
            json_t *name = bytes_json(e->key);
            json_object_set_new(json, json_string_value(name), field_json(&e->value, depth + 1));
            json_decref(name);
        }
        return json;
    case AMQP_FIELD_KIND_ARRAY:
        json = json_array();
        for (int i = 0; i < v->value.array.num_entries; i++)
            json_array_append_new(json, field_json(&v->value.array.entries[i], depth + 1));
        return json;
    case AMQP_FIELD_KIND_DECIMAL:
        return json_sprintf("%" PRId32 "e-%d", (int32_t)v->value.decimal.value, v->value.decimal.decimals);
    default:
        return field_as_text(v, buffer, &text) ? bytes_json(text) : json_null();
    }
}

static amqp_bytes_t short_text(struct decoder *d) {
    size_t size = decode_u8(d);
    return (amqp_bytes_t){size, (void *)(uintptr_t)decode_raw(d, size)};
}

/* Properties that are text are among the message's headers anyway. */
json_t *messages_head_json(const mr_header *head) {
    struct decoder d = decoder_of(head->value, head->value_size);
    amqp_bytes_t exchange = short_text(&d), key = short_text(&d);
    amqp_pool_t pool;
    void *decoded;
    json_t *json = NULL;
    if (d.failed || decoder_left(&d) < 2)
        return NULL;
    amqp_bytes_t encoded = {decoder_left(&d), (uint8_t *)(uintptr_t)head->value + d.position};
    init_amqp_pool(&pool, AMQP_FRAME_MIN_SIZE);
    if (amqp_decode_properties(AMQP_BASIC_CLASS, &pool, encoded, &decoded) >= 0) {
        const amqp_basic_properties_t *p = decoded;
        json = json_pack("{s:o, s:o}", "exchange", bytes_json(exchange), "routing_key", bytes_json(key));
        if (p->_flags & AMQP_BASIC_DELIVERY_MODE_FLAG)
            json_object_set_new(json, "delivery_mode", json_integer(p->delivery_mode));
        if (p->_flags & AMQP_BASIC_TIMESTAMP_FLAG)
            json_object_set_new(json, "timestamp", json_sprintf("%" PRIu64, p->timestamp));
        amqp_field_value_t headers = {.kind = AMQP_FIELD_KIND_TABLE, .value.table = p->headers};
        if (p->_flags & AMQP_BASIC_HEADERS_FLAG)
            json_object_set_new(json, "headers", field_json(&headers, 0));
    }
    empty_amqp_pool(&pool);
    return json;
}

/* ---- replies ---- */

static json_t *message_json(const struct call *c, const mr_peeked *m) {
    json_t *json = json_peeked(c->name, m);
    json_object_set_new(json, "place", place_json(m));
    return json;
}

/* The piece of the body is not shortened to whole characters, so that the pieces add up. */
static json_t *get_one(const struct call *c, const char *subscription, struct proxy_place at,
                       mr_error *error) {
    const char *text = http_argument(c->request, "body_from");
    const mr_peeked_list *list;
    uint64_t body_from = 0;
    if (text && !number_parse(text, &body_from))
        return call_invalid(error, "body_from", "a number of bytes");
    if (proxy_peek_one(c->client, c->name, subscription, at, body_from, API_CALL_MS, &list, error) != MR_OK)
        return NULL;
    mr_peeked m = *list->messages[0];
    size_t size = m.payload_shown;
    m.payload_shown = 0;
    json_t *json = message_json(c, &m), *headers = json_array();
    json_object_del(json, "body");
    json_set_bytes(json, "body", m.payload, size);
    for (size_t i = 0, heads = 0; i < m.headers_count; i++) {
        const mr_header *h = &m.headers[i];
        if (strcmp(h->name, "amqp-0-9-1") == 0 && heads++ == 0)
            json_object_set_new(json, "amqp_0_9_1", messages_head_json(h));
        json_t *header = json_pack("{s:o}", "name", json_name(h->name));
        json_set_bytes(header, "value", h->value, h->value_size);
        json_array_append_new(headers, header);
    }
    json_object_set_new(json, "all_headers", headers);
    mr_info_free(list);
    if (body_from <= m.payload_size)
        return json_pack("{s:[o]}", "messages", json);
    json_decref(json);
    return call_invalid(error, "body_from", "at most the size of the body");
}

bool messages_filter(const char *id, const char *key, mr_filter *out, mr_error *error) {
    *out = (mr_filter){.struct_size = sizeof *out, .id = id, .key = key, .key_size = key ? strlen(key) : 0};
    bool valid = id ? id[0] && !key : out->key_size > 0;
    if (!valid)
        error_of(error, MR_EINVALID,
                 "a search, a removal and its dry-run need either an id or a key, not empty");
    return valid;
}

static bool is_no_filter(void *ctx, const char *name, const char *value) {
    return strcmp(name, "id") != 0 && strcmp(name, "key") != 0;
}

bool messages_is_search(const struct http_request *request) {
    return !http_arguments(request, is_no_filter, NULL);
}

static json_t *search(const struct call *c, uint32_t most, mr_error *error) {
    mr_filter filter;
    const mr_match_list *list;
    if (!messages_filter(http_argument(c->request, "id"), http_argument(c->request, "key"), &filter, error))
        return NULL;
    filter.flags = http_argument(c->request, "scheduled") ? MR_ONLY_SCHEDULED : 0;
    if (mr_mailbox_search(c->client, c->name, &filter, most, API_MESSAGE_BYTES, API_CALL_MS, &list, error) !=
        MR_OK)
        return NULL;
    json_t *messages = json_array();
    for (size_t i = 0; i < list->count; i++) {
        json_t *match = json_match(list->matches[i]);
        json_object_set_new(match, "place", place_json(list->matches[i]->message));
        json_array_append_new(messages, match);
    }
    json_t *reply = json_pack("{s:o, s:b, s:o*}", "messages", messages, "more", list->more, "notes",
                              json_notes(list->notes));
    mr_info_free(list);
    return reply;
}

json_t *messages_get(const struct call *c, mr_error *error) {
    const char *at = http_argument(c->request, "at"), *from = at ? at : http_argument(c->request, "from");
    const char *subscription = http_argument(c->request, "subscription");
    uint32_t most = call_count(c, "count", API_MESSAGES_DEFAULT, API_MESSAGES_MAX);
    struct proxy_place place = {0};
    const mr_peeked_list *list;
    subscription = http_argument(c->request, "scheduled") ? NULL : subscription ? subscription : "default";
    if (!most)
        return call_invalid(error, "count", "1 to 100");
    if (messages_is_search(c->request))
        return search(c, most, error);
    if (from && !messages_place_parse(from, &place))
        return call_invalid(error, at ? "at" : "from", "the place of a message, like 0-42-0");
    if (at)
        return get_one(c, subscription, place, error);
    if (proxy_peek(c->client, c->name, subscription, place, most + 1, API_MESSAGE_BYTES, API_CALL_MS, &list,
                   error) != MR_OK)
        return NULL;
    json_t *messages = json_array(),
           *next = list->count > most ? place_json(list->messages[most]) : json_null();
    for (size_t i = 0; i < list->count && i < most; i++)
        json_array_append_new(messages, message_json(c, list->messages[i]));
    mr_info_free(list);
    return json_pack("{s:o, s:o}", "messages", messages, "next", next);
}
