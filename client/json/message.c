// SPDX-License-Identifier: Apache-2.0
#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
#include "client/json/json.h"
#include "model/status/states.h"

/* The headers "amqp" and "amqp-0-9-1" repeat the others as AMQP clients sent them (broker/amqp/message.h). */
static void add_header(json_t *all, const char *name, size_t name_size, const void *value, size_t size) {
    json_t *valid = json_text(name, name_size);
    name = json_string_value(valid);
    if (strcmp(name, "amqp") != 0 && strcmp(name, "amqp-0-9-1") != 0)
        json_set_bytes(all, name, value, size);
    json_decref(valid);
}

static void set_text(json_t *object, const char *name, const char *text) {
    if (text)
        json_set_bytes(object, name, text, strlen(text));
    else
        json_object_set_new(object, name, json_null());
}

static void set_time(json_t *object, const char *name, int64_t us) {
    char time[TIME_TEXT_BYTES];
    set_text(object, name, us ? time_text(us, 6, time) : NULL);
}

static void set_attributes(json_t *all, uint32_t priority, const char *id, int64_t due_us) {
    json_object_set_new(all, "priority", json_integer(priority));
    set_text(all, "id", id);
    set_time(all, "due", due_us);
    json_object_set_new(all, "deaths", json_array());
}

static void add_death(json_t *all, const mr_dead *d) {
    json_t *death = json_object();
    set_text(death, "mailbox", d->mailbox);
    set_text(death, "reason", d->reason);
    json_object_set_new(death, "count", json_integer((json_int_t)d->count));
    set_time(death, "time", d->time_us);
    set_text(death, "exchange", d->exchange);
    set_text(death, "key", d->key);
    if (d->declared && d->declared[0])
        set_text(death, "declared", d->declared);
    if (d->ttl_ms) /* 0 stands for MR_TTL_ZERO */
        json_object_set_new(death, "ttl_ms", json_integer(d->ttl_ms > 0 ? d->ttl_ms : 0));
    json_array_append_new(json_object_get(all, "deaths"), death);
}

/* A scheduled message has no offset yet. */
static json_t *message_json(const char *mailbox, uint32_t partition, uint64_t offset, const void *key,
                            size_t key_size, json_t *headers) {
    json_t *all = json_object();
    if (mailbox)
        json_object_set_new(all, "mailbox", json_string(mailbox));
    json_object_set_new(all, "partition", json_integer(partition));
    json_object_set_new(all, "offset", offset == UINT64_MAX ? json_null() : json_integer((json_int_t)offset));
    if (key_size)
        json_set_bytes(all, "key", key, key_size);
    else
        json_object_set_new(all, "key", json_null());
    json_object_set_new(all, "headers", headers);
    return all;
}

json_t *json_message(const mr_message *m) {
    json_t *headers = json_object();
    const char *name;
    const void *value;
    size_t name_size, size;
    for (size_t i = 0; mr_message_header(m, i, &name, &name_size, &value, &size) == 0; i++)
        add_header(headers, name, name_size, value, size);
    const void *key = mr_message_key(m, &size);
    json_t *all = message_json(mr_message_mailbox(m), mr_message_partition(m), mr_message_offset(m), key,
                               size, headers);
    const void *body = mr_message_payload(m, &size);
    json_set_bytes(all, "body", body, size);
    json_object_set_new(all, "attempt", json_integer((json_int_t)mr_message_attempt(m)));
    json_object_set_new(all, "redelivered", json_boolean(mr_message_redelivered(m)));
    char time[TIME_TEXT_BYTES];
    json_object_set_new(all, "time", json_string(time_text(mr_message_time_us(m), 6, time)));
    set_attributes(all, mr_message_priority(m), mr_message_id(m), mr_message_due_us(m));
    const mr_dead *death;
    for (size_t i = 0; (death = mr_message_death(m, i)); i++)
        add_death(all, death);
    return all;
}

/* A body that was cut inside a character is shown without that character, so that it stays text. */
static size_t shown_size(const mr_peeked *m) {
    size_t text = m->payload_shown < m->payload_size ? utf8_part(m->payload, m->payload_shown) : 0;
    return text && m->payload_shown - text < UTF8_CHARACTER_BYTES_MAX ? text : m->payload_shown;
}

static uint64_t offset_of(const mr_peeked *m) {
    return state_is(m->state, STATE_SCHEDULED) ? UINT64_MAX : m->offset;
}

static json_t *with_history(json_t *all, const mr_peeked *m) {
    char time[TIME_TEXT_BYTES];
    json_object_set_new(all, "time", json_string(time_text(m->time_us, 6, time)));
    set_attributes(all, m->priority, m->id, m->due_us);
    for (size_t i = 0; i < m->deaths_count; i++)
        add_death(all, &m->deaths[i]);
    if (m->ttl_ms > 0)
        json_object_set_new(all, "ttl_ms", json_integer(m->ttl_ms));
    return all;
}

json_t *json_peeked(const char *mailbox, const mr_peeked *m) {
    json_t *headers = json_object();
    for (size_t i = 0; i < m->headers_count; i++)
        add_header(headers, m->headers[i].name, strlen(m->headers[i].name), m->headers[i].value,
                   m->headers[i].value_size);
    json_t *all = message_json(mailbox, m->partition, offset_of(m), m->key, m->key_size, headers);
    json_set_bytes(all, "body", m->payload, shown_size(m));
    json_object_set_new(all, "body_size", json_integer((json_int_t)m->payload_size));
    json_object_set_new(all, "attempt", json_integer((json_int_t)m->attempts + 1));
    json_object_set_new(all, "state", json_string(m->state));
    return with_history(all, m);
}

json_t *json_stored(const mr_peeked *m, json_t *headers) {
    json_t *all = message_json(NULL, m->partition, offset_of(m), m->key, m->key_size, headers);
    json_set_bytes(all, "body", m->payload, shown_size(m));
    return with_history(all, m);
}

json_t *json_match(const mr_match *match) {
    json_t *all = json_peeked(match->mailbox, match->message), *states = json_object();
    for (size_t i = 0; i < match->states_count; i++) {
        const mr_match_state *s = match->states[i];
        json_object_set_new(states, s->subscription,
                            json_pack("{s:s, s:I, s:o?}", "state", s->state, "attempts", (json_int_t)s->attempts,
                                      "holder", s->holder[0] ? json_name(s->holder) : NULL));
    }
    json_object_set_new(all, "subscriptions", states);
    return all;
}

json_t *json_notes(const mr_notes *notes) {
    json_t *all = notes->count ? json_array() : NULL;
    for (size_t i = 0; i < notes->count; i++)
        json_array_append_new(all, json_name(notes->texts[i]));
    return all;
}

static json_t *unless_zero(uint64_t count) {
    return count ? json_integer((json_int_t)count) : NULL;
}

json_t *json_removed(const mr_removed *r) {
    return json_pack("{s:I, s:I, s:I, s:o*, s:o*, s:o*, s:o*, s:o*}", "scheduled", (json_int_t)r->scheduled, "stored",
                     (json_int_t)r->stored, "running", (json_int_t)r->running, "dying", unless_zero(r->dying),
                     "aside", unless_zero(r->aside), "dead_letters", unless_zero(r->dead_letters), "uncertain",
                     r->uncertain ? json_true() : NULL, "notes", json_notes(r->notes));
}

json_t *json_rewound(const mr_rewound *r) {
    return json_pack("{s:I, s:I, s:b, s:o*, s:o*}", "messages", (json_int_t)r->messages, "starts_us",
                     (json_int_t)r->starts_us, "complete", r->complete, "ended", unless_zero(r->ended), "notes",
                     json_notes(r->notes));
}
