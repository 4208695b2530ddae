// SPDX-License-Identifier: Apache-2.0
#include "client/json/record.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/base64.h"
#include "base/crc.h"
#include "base/minmax.h"
#include "base/name.h"
#include "base/units.h"
#include "base/xalloc.h"

#define BASE64_SUFFIX "_base64"

/* ---- the checksum covers values, not their JSON text, so a file may be formatted anew ---- */

static uint32_t add_number(uint32_t crc, uint64_t n) {
    uint64_t little = htole64(n);
    return crc32c(crc, &little, sizeof little);
}

static uint32_t add_bytes(uint32_t crc, const void *data, size_t size) {
    return add_number(size ? crc32c(crc, data, size) : crc, size);
}

static uint32_t add_text(uint32_t crc, const char *text) {
    return add_bytes(crc, text, text ? strlen(text) : 0);
}

static uint32_t add_names(uint32_t crc, const char *const *names, size_t count) {
    for (size_t i = 0; i < count; i++)
        crc = add_text(crc, names[i]);
    return crc;
}

static uint32_t checksum(const mr_publication *m, const char *const *settled, size_t settled_count) {
    uint32_t crc = add_text(add_bytes(add_bytes(0, m->payload, m->payload_size), m->key, m->key_size), m->id);
    crc = add_number(add_number(add_number(crc, m->priority), (uint64_t)m->at_us), (uint64_t)m->ttl_ms);
    for (size_t i = 0; i < m->headers_count; i++)
        crc = add_bytes(add_text(crc, m->headers[i].name), m->headers[i].value, m->headers[i].value_size);
    for (size_t i = 0; i < m->deaths_count; i++) {
        const mr_dead *d = &m->deaths[i];
        crc = add_text(add_text(add_text(add_text(crc, d->mailbox), d->reason), d->exchange), d->key);
        crc = add_number(add_number(crc, d->count), (uint64_t)d->time_us);
        crc = add_number(add_text(crc, d->declared), d->ttl_ms > 0 ? (uint64_t)d->ttl_ms : 0);
    }
    return add_names(crc, settled, settled_count);
}

/* Kept in "state", and apart from "crc", because the files of release 0.3 have only the latter. */
static uint32_t place_checksum(json_t *record) {
    json_t *partition = json_object_get(record, "partition"), *offset = json_object_get(record, "offset");
    uint32_t time = add_text(0, json_string_value(json_object_get(record, "time")));
    return add_number(add_number(time, (uint64_t)json_integer_value(partition)),
                      json_is_integer(offset) ? (uint64_t)json_integer_value(offset) : UINT64_MAX);
}

/* ---- writing ---- */

mr_publication record_publication(const mr_peeked *m) {
    return (mr_publication){.payload = m->payload,
                            .payload_size = m->payload_shown,
                            .key = m->key,
                            .key_size = m->key_size,
                            .headers = m->headers,
                            .headers_count = m->headers_count,
                            .at_us = m->due_us,
                            .ttl_ms = MAX(m->ttl_ms, 0),
                            .id = m->id,
                            .priority = m->priority,
                            .deaths = m->deaths,
                            .deaths_count = m->deaths_count};
}

static void write_names(json_t *record, const char *field, const char *const *names, size_t count) {
    if (count)
        json_object_set_new(record, field, json_array());
    for (size_t i = 0; i < count; i++)
        json_array_append_new(json_object_get(record, field), json_name(names[i]));
}

json_t *record_write(const mr_peeked *m, bool checks_place) {
    const mr_publication p = record_publication(m);
    json_t *headers = json_array();
    for (size_t i = 0; i < m->headers_count; i++) {
        json_t *header = json_object();
        json_set_bytes(header, "name", m->headers[i].name, strlen(m->headers[i].name));
        json_set_bytes(header, "value", m->headers[i].value, m->headers[i].value_size);
        json_array_append_new(headers, header);
    }
    json_t *record = json_stored(m, headers);
    if (checks_place)
        json_object_set_new(record, "state", json_integer(place_checksum(record)));
    write_names(record, "settled", m->settled, m->settled_count);
    size_t replays = checks_place ? m->replays_count : 0;
    write_names(record, "replays", m->replays, replays);
    uint32_t crc = add_names(checksum(&p, m->settled, m->settled_count), m->replays, replays);
    json_object_set_new(record, "crc", json_integer(crc));
    return record;
}

/* ---- reading; after an error, the functions return empty values ---- */

static void wrong(struct record *r, const char *field, const char *expected) {
    if (!r->error[0])
        snprintf(r->error, sizeof r->error, "\"%.60s\": expected %s", field, expected);
}

static json_t *field_of(json_t *object, const char *name) {
    json_t *value = json_object_get(object, name);
    return json_is_null(value) ? NULL : value;
}

static json_t *keep(struct record *r, const char *data, size_t size) {
    json_t *copy = json_stringn_nocheck(data, size);
    if (!r->decoded)
        r->decoded = json_array();
    json_array_append_new(r->decoded, copy);
    return copy;
}

static const char *bytes_of(struct record *r, json_t *value, const char *name, bool base64, size_t *size) {
    if (value && !json_is_string(value)) {
        wrong(r, name, "a string");
    } else if (value && base64) {
        size_t length = json_string_length(value);
        unsigned char *bytes = xmalloc(length + 1);
        if (base64_decode(json_string_value(value), length, sodium_base64_VARIANT_ORIGINAL, "\r\n", bytes,
                          length, size))
            value = keep(r, (char *)bytes, *size);
        else
            wrong(r, name, "base64");
        free(bytes);
    }
    *size = json_string_length(value);
    return json_string_value(value);
}

/* The opposite of json_set_bytes. NULL: missing. */
static const char *get_bytes(struct record *r, json_t *object, const char *name, size_t *size) {
    char other[32];
    memcpy(stpcpy(other, name), BASE64_SUFFIX, sizeof BASE64_SUFFIX);
    bool base64 = field_of(object, other);
    return bytes_of(r, field_of(object, base64 ? other : name), base64 ? other : name, base64, size);
}

static const char *get_text(struct record *r, json_t *object, const char *name, const char *missing) {
    size_t size;
    const char *text = get_bytes(r, object, name, &size);
    if (text && strlen(text) != size)
        wrong(r, name, "no NUL character");
    return text ? text : missing;
}

static int64_t get_number(struct record *r, json_t *object, const char *name, int64_t most) {
    json_t *value = field_of(object, name);
    uint64_t n = (uint64_t)json_integer_value(value);
    bool valid = !value || json_is_integer(value) || number_parse(json_string_value(value), &n);
    double real = json_real_value(value);
    if (json_is_real(value) && real >= 0 && real <= (double)most) { /* 3.0, as data frames write it */
        n = (uint64_t)real;
        valid = (double)n == real;
    }
    if (!valid || n > (uint64_t)most)
        wrong(r, name, most == UINT8_MAX ? "a number from 0 to 255" : "a whole number, not negative");
    return (int64_t)n;
}

static int64_t get_time(struct record *r, json_t *object, const char *name) {
    usec_t time = 0;
    if (field_of(object, name) && !instant_parse(get_text(r, object, name, ""), &time))
        wrong(r, name, INSTANT_EXPECTED);
    return time;
}

static void read_headers(struct record *r, json_t *headers) {
    const char *name;
    json_t *item;
    size_t i;
    if ((headers && !json_is_array(headers) && !json_is_object(headers)) ||
        json_array_size(headers) + json_object_size(headers) > MR_HEADERS_MAX) {
        wrong(r, "headers", "a list or an object with at most 64 entries");
        return;
    }
    json_array_foreach(headers, i, item) {
        mr_header *h = &r->headers[r->message.headers_count++];
        h->name = get_text(r, item, "name", "");
        h->value = get_bytes(r, item, "value", &h->value_size);
        if (!h->name[0] || !h->value)
            wrong(r, "headers", "a \"name\" and a \"value\" in each entry");
    }
    json_object_foreach(headers, name, item) {
        mr_header *h = &r->headers[r->message.headers_count++];
        size_t size = strlen(name), suffix = strlen(BASE64_SUFFIX);
        bool base64 = size > suffix && strcmp(name + size - suffix, BASE64_SUFFIX) == 0;
        h->name = base64 ? json_string_value(keep(r, name, size - suffix)) : name;
        h->value = bytes_of(r, item, name, base64, &h->value_size);
    }
}

static void read_deaths(struct record *r, json_t *deaths) {
    json_t *item;
    size_t i;
    if ((deaths && !json_is_array(deaths)) || json_array_size(deaths) > RECORD_DEATHS_MAX) {
        wrong(r, "deaths", "a list with at most 64 entries");
        return;
    }
    json_array_foreach(deaths, i, item) {
        int64_t ttl_ms = get_number(r, item, "ttl_ms", INT64_MAX);
        r->deaths[r->message.deaths_count++] =
            (mr_dead){.mailbox = get_text(r, item, "mailbox", ""),
                      .reason = get_text(r, item, "reason", ""),
                      .count = (uint64_t)get_number(r, item, "count", INT64_MAX),
                      .time_us = get_time(r, item, "time"),
                      .exchange = get_text(r, item, "exchange", ""),
                      .key = get_text(r, item, "key", ""),
                      .declared = get_text(r, item, "declared", ""),
                      .ttl_ms = ttl_ms || !field_of(item, "ttl_ms") ? ttl_ms : MR_TTL_ZERO};
    }
}

/* Reads a list of names into `settled`, from this position on. Returns their number. */
static size_t read_names(struct record *r, json_t *object, const char *field, size_t at, bool are_labelled) {
    json_t *names = field_of(object, field);
    size_t count = json_array_size(names);
    bool valid = !names || (json_is_array(names) && at + count <= RECORD_SETTLED_MAX);
    for (size_t i = 0; valid && i < count; i++) {
        const char *name = r->settled[at + i] = json_string_value(json_array_get(names, i));
        valid = name && strlen(name) == json_string_length(json_array_get(names, i)) &&
                (!are_labelled || name_after_label(name));
    }
    if (!valid)
        wrong(r, field, "a list with at most 256 names");
    return valid ? count : 0;
}

static void read_place(struct record *r, json_t *object) {
    const char *time = json_string_value(json_object_get(object, "time"));
    json_t *crc = json_object_get(object, "state");
    r->partition = (uint32_t)json_integer_value(json_object_get(object, "partition"));
    r->has_offset = field_of(object, "offset");
    r->offset = (uint64_t)json_integer_value(json_object_get(object, "offset"));
    r->misplaced = json_is_integer(crc) && json_integer_value(crc) != place_checksum(object);
    if (!time || !instant_parse(time, &r->time_us))
        r->time_us = 0;
}

static const char *unknown_field(json_t *object) {
    static const char *const fields[] = {"body",
                                         "body_base64",
                                         "key",
                                         "key_base64",
                                         "id",
                                         "id_base64",
                                         "priority",
                                         "ttl_ms",
                                         "due",
                                         "headers",
                                         "deaths",
                                         "mailbox",
                                         "partition",
                                         "offset",
                                         "time",
                                         "attempt",
                                         "state",
                                         "body_size",
                                         "n",
                                         "last",
                                         "crc",
                                         "settled",
                                         "redelivered",
                                         "replays",
                                         "mailbox_ttl_ms",
                                         "expiry_is_death",
                                         NULL};
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value) {
        const char *const *known = fields;
        while (*known && (**known != *name || strcmp(*known, name) != 0))
            known++;
        if (!*known)
            return name;
    }
    return NULL;
}

bool record_read(json_t *object, struct record *out) {
    mr_publication *m = &out->message;
    *m = (mr_publication){.struct_size = sizeof *m, .headers = out->headers, .deaths = out->deaths};
    out->decoded = NULL;
    out->error[0] = 0;
    out->unknown = unknown_field(object);
    m->payload = get_bytes(out, object, "body", &m->payload_size);
    if (!m->payload)
        wrong(out, "body", "an object with \"body\" or \"body_base64\"");
    if ((uint64_t)get_number(out, object, "body_size", INT64_MAX) > m->payload_size)
        wrong(out, "body", "the whole body, but peek has cut it");
    m->key = get_bytes(out, object, "key", &m->key_size);
    m->id = get_text(out, object, "id", NULL);
    m->priority = (uint32_t)get_number(out, object, "priority", UINT8_MAX);
    m->ttl_ms = get_number(out, object, "ttl_ms", INT64_MAX);
    out->mailbox_ttl_ms = get_number(out, object, "mailbox_ttl_ms", INT64_MAX);
    out->passes_on = json_is_true(field_of(object, "expiry_is_death"));
    m->at_us = get_time(out, object, "due");
    read_headers(out, field_of(object, "headers"));
    read_deaths(out, field_of(object, "deaths"));
    out->settled_count = read_names(out, object, "settled", 0, false);
    out->replays_count = read_names(out, object, "replays", out->settled_count, true);
    read_place(out, object);
    out->changed =
        field_of(object, "crc") && get_number(out, object, "crc", INT64_MAX) !=
                                       checksum(m, out->settled, out->settled_count + out->replays_count);
    /* A message with an offset has left the schedule. Scheduling it again would change the order. */
    if (out->has_offset && m->at_us / USEC_S <= time(NULL))
        m->at_us = 0;
    return !out->error[0];
}

void record_free(struct record *r) {
    json_decref(r->decoded);
}
