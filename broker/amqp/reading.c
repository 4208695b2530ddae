// SPDX-License-Identifier: Apache-2.0
#include "amqp/reading.h"

#include <string.h>

#include "amqp/conversion.h"

#define FILTER_VALUE    "x-stream-filter-value"
#define VALUES_EXPECTED "a text, or a list of texts with at most 16 KiB"
#define PAIRS_EXPECTED  "a map of at most 16 names and simple values, with at most 16 KiB"
#define FIELDS_EXPECTED PAIRS_EXPECTED "; each name is that of a standard property, such as subject"

enum { FILTER_BYTES_MAX = 16 << 10, PAIRS_MAX = 16 };

/* The position of a field in the properties section; -1: there is no such field. */
static int property_position(const struct amqp_value *name) {
    static const char *const names[] = {"message-id",       "user-id",          "to",
                                        "subject",          "reply-to",         "correlation-id",
                                        "content-type",     "content-encoding", "absolute-expiry-time",
                                        "creation-time",    "group-id",         "group-sequence",
                                        "reply-to-group-id"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (amqp_text_equals(name->data, name->size, names[i]))
            return (int)i;
    return -1;
}

static bool add_value(struct reading *r, const void *text, size_t size) {
    if (r->values.size + size > FILTER_BYTES_MAX)
        return false;
    amqp_write_bytes(&r->values, AMQP_STRING8, text, size);
    return true;
}

/* ---- AMQP 0-9-1 ---- */

static bool read_values_argument(struct reading *r, const amqp_field_value_t *given) {
    bool is_list = given->kind == AMQP_FIELD_KIND_ARRAY;
    for (int i = 0; i < (is_list ? given->value.array.num_entries : 1); i++) {
        const amqp_field_value_t *v = is_list ? &given->value.array.entries[i] : given;
        if (!field_is_text(v) || !add_value(r, v->value.bytes.bytes, v->value.bytes.len))
            return false;
    }
    return true;
}

const char *reading_of_arguments(struct reading *r, const amqp_table_t *arguments, int64_t wall,
                                 bool *given) {
    const amqp_field_value_t *start = table_get(arguments, STREAM_OFFSET);
    const amqp_field_value_t *values = table_get(arguments, "x-stream-filter");
    const amqp_field_value_t *unfiltered = table_get(arguments, "x-stream-match-unfiltered");
    *given = start || values;
    if (!stream_start_read(start, wall, &r->start))
        return "'" STREAM_OFFSET "': expected " STREAM_OFFSET_EXPECTED;
    if (values && !read_values_argument(r, values))
        return "'x-stream-filter': expected " VALUES_EXPECTED;
    if (unfiltered && unfiltered->kind != AMQP_FIELD_KIND_BOOLEAN)
        return "'x-stream-match-unfiltered': expected a boolean";
    r->unfiltered = field_is_true(unfiltered);
    return NULL;
}

/* ---- AMQP 1.0 ---- */

static bool read_start(struct reading *r, const struct amqp_value *v, int64_t wall) {
    int64_t n = 0;
    if (!amqp_is_text(v) && !amqp_integer(v, &n))
        return false;
    if (v->code == AMQP_TIMESTAMP) {
        r->start = stream_start_at(n, USEC_MS);
        return true;
    }
    amqp_field_value_t given =
        amqp_is_text(v) ? field_of_text((amqp_bytes_t){v->size, (void *)v->data}) : field_of_integer(n);
    return stream_start_read(&given, wall, &r->start);
}

static bool read_values(struct reading *r, const struct amqp_value *v, int64_t wall) {
    struct amqp_value item;
    if (amqp_is_text(v))
        return add_value(r, v->data, v->size);
    for (struct amqp_cursor c = amqp_elements(v); c.at < c.end;)
        if (!amqp_read(&c, &item) || !amqp_is_text(&item) || !add_value(r, item.data, item.size))
            return false;
    return amqp_kind(v) == AMQP_LIST8 || v->code == AMQP_LIST0;
}

static bool read_unfiltered(struct reading *r, const struct amqp_value *v, int64_t wall) {
    r->unfiltered = amqp_is_true(v);
    return v->code == AMQP_TRUE || v->code == AMQP_FALSE || v->code == AMQP_BOOLEAN;
}

static bool read_pairs(const struct amqp_value *map, bool of_properties, struct encoder *out) {
    struct amqp_value name, v;
    if (amqp_kind(map) != AMQP_MAP8 || map->count > 2 * PAIRS_MAX || map->size > FILTER_BYTES_MAX)
        return false;
    for (struct amqp_cursor c = amqp_elements(map); c.at < c.end;) {
        const uint8_t *pair = c.at;
        if (!amqp_read(&c, &name) || !amqp_is_text(&name) || !amqp_read(&c, &v))
            return false;
        bool simple = v.code != AMQP_DESCRIBED && v.code != AMQP_LIST0 && v.code < AMQP_LIST8;
        if (!simple || (of_properties && property_position(&name) < 0))
            return false;
        if (v.code != AMQP_NULL || !of_properties) /* null matches a missing standard property too */
            encode_raw(out, pair, (size_t)(c.at - pair));
    }
    return true;
}

static bool read_properties(struct reading *r, const struct amqp_value *v, int64_t wall) {
    return read_pairs(v, true, &r->properties);
}

static bool read_application(struct reading *r, const struct amqp_value *v, int64_t wall) {
    return read_pairs(v, false, &r->application);
}

static const struct filter_kind {
    const char *name;
    int64_t code; /* the descriptor as a number; 0: it has none */
    bool (*read)(struct reading *r, const struct amqp_value *v, int64_t wall);
    const char *wrong;
} kinds[] = {
#define KIND(name, code, read, expected)                                                                     \
    { name, code, read, "invalid filter " name ": expected " expected }
    KIND("rabbitmq:stream-offset-spec", 0, read_start, STREAM_OFFSET_EXPECTED),
    KIND("rabbitmq:stream-filter", 0, read_values, VALUES_EXPECTED),
    KIND("rabbitmq:stream-match-unfiltered", 0, read_unfiltered, "a boolean"),
    KIND("amqp:properties-filter", 0x173, read_properties, FIELDS_EXPECTED),
    KIND("amqp:application-properties-filter", 0x174, read_application, PAIRS_EXPECTED),
#undef KIND
};

static const struct filter_kind *kind_of(const struct amqp_value *descriptor) {
    int64_t code;
    for (const struct filter_kind *k = kinds; k < kinds + sizeof kinds / sizeof *kinds; k++)
        if (amqp_is_text(descriptor) ? amqp_text_equals(descriptor->data, descriptor->size, k->name)
                                     : amqp_integer(descriptor, &code) && code && code == k->code)
            return k;
    return NULL;
}

/* A filter is known by its descriptor. Some clients send none, and mean the filter's name. */
const char *reading_of_filters(struct reading *r, const struct amqp_value *filters, int64_t wall,
                               bool *unknown) {
    struct amqp_value name, v;
    unsigned seen = 0;
    *unknown = false;
    for (struct amqp_cursor c = amqp_elements(filters); amqp_read(&c, &name) && amqp_read(&c, &v);) {
        struct amqp_cursor described = {v.data, v.data + v.size};
        if (v.code == AMQP_NULL)
            continue;
        if (v.code == AMQP_DESCRIBED && !(amqp_read(&described, &name) && amqp_read(&described, &v)))
            return "malformed filter";
        const struct filter_kind *kind = kind_of(&name);
        *unknown = !kind;
        if (!kind)
            return "there are no selectors or SQL filters: bind a mailbox to an exchange, or filter a stream "
                   "by properties";
        if (seen & 1u << (kind - kinds))
            return "a kind of filter occurs twice";
        seen |= 1u << (kind - kinds);
        if (!kind->read(r, &v, wall))
            return kind->wrong;
    }
    return NULL;
}

/* ---- selecting ---- */

static struct amqp_cursor cursor_of(const struct encoder *e) {
    return (struct amqp_cursor){e->data, e->size ? e->data + e->size : e->data};
}

static bool same_bytes(const struct amqp_value *a, const struct amqp_value *b) {
    return a->size == b->size && memcmp(a->data, b->data, a->size) == 0;
}

/* Clients of AMQP 1.0 publish the value as an annotation, and all others as a header. */
static bool filter_value_of(const mr_message *m, struct amqp_value *out) {
    size_t size;
    const void *head = mr_message_header_get(m, MESSAGE_AMQP_HEADER, &size);
    if (head) {
        struct amqp_value annotations = message_sections(head, size).annotations;
        if (amqp_find(&annotations, FILTER_VALUE, out) && amqp_is_text(out))
            return true;
    }
    out->data = mr_message_header_get(m, FILTER_VALUE, &out->size);
    return out->data;
}

static bool has_wanted_value(const struct reading *r, const mr_message *m) {
    struct amqp_value value, wanted;
    if (!filter_value_of(m, &value))
        return r->unfiltered;
    for (struct amqp_cursor c = cursor_of(&r->values); amqp_read(&c, &wanted);)
        if (same_bytes(&wanted, &value))
            return true;
    return false;
}

static bool skip_lead(struct amqp_value *text, const char *lead, size_t skipped) {
    if (amqp_kind(text) != AMQP_STRING8 || text->size < strlen(lead) ||
        memcmp(text->data, lead, strlen(lead)) != 0)
        return false;
    text->data += skipped;
    text->size -= skipped;
    return true;
}

/* "&p:" begins a prefix and "&s:" a suffix. "&&" at the start stands for "&". */
static bool text_matches(struct amqp_value wanted, struct amqp_value has) {
    bool prefix = skip_lead(&wanted, "&p:", 3), suffix = !prefix && skip_lead(&wanted, "&s:", 3);
    if (!prefix && !suffix) {
        skip_lead(&wanted, "&&", 1);
    } else if (has.size > wanted.size) {
        has.data += suffix ? has.size - wanted.size : 0;
        has.size = wanted.size;
    }
    return same_bytes(&wanted, &has);
}

/* Numbers are equal whatever their width. untyped: the message is of another protocol, so that its numbers
 * have become text. */
static bool matches(const struct amqp_value *wanted, const struct amqp_value *has, bool untyped) {
    char wanted_text[AMQP_TEXT_BYTES], text[AMQP_TEXT_BYTES];
    if (wanted->code == AMQP_NULL)
        return true;
    if (amqp_is_text(wanted))
        return amqp_is_text(has) && text_matches(*wanted, *has);
    if (!amqp_text(wanted, wanted_text))
        return wanted->code == has->code && same_bytes(wanted, has);
    if (amqp_is_text(has))
        return untyped && amqp_text_equals(has->data, has->size, wanted_text);
    return amqp_text(has, text) && strcmp(wanted_text, text) == 0;
}

/* section: the list of properties, or the map of application properties. */
static bool field_of(const struct amqp_value *section, const struct amqp_value *name,
                     struct amqp_value *out) {
    struct amqp_cursor c = amqp_elements(section);
    if (amqp_kind(section) == AMQP_MAP8) {
        for (struct amqp_value key; amqp_read(&c, &key) && amqp_read(&c, out);)
            if (same_bytes(&key, name))
                return true;
        return false;
    }
    for (int before = property_position(name); amqp_read(&c, out); before--)
        if (before == 0)
            return true;
    return false;
}

static bool has_all(const struct amqp_value *section, const struct encoder *pairs, bool untyped) {
    struct amqp_value name, wanted, has;
    for (struct amqp_cursor c = cursor_of(pairs); amqp_read(&c, &name) && amqp_read(&c, &wanted);)
        if (!field_of(section, &name, &has) || !matches(&wanted, &has, untyped))
            return false;
    return true;
}

bool reading_selects(const struct reading *r, const mr_message *m, struct encoder *scratch) {
    if (r->values.size && !has_wanted_value(r, m))
        return false;
    if (!r->properties.size && !r->application.size)
        return true;
    bool is_of_091 = conversion_head(m, 0, false, NULL, scratch);
    bool untyped = !is_of_091 && !mr_message_header_get(m, MESSAGE_AMQP_HEADER, NULL);
    struct message_sections s = message_sections(scratch->data, scratch->size);
    return has_all(&s.properties, &r->properties, untyped) &&
           has_all(&s.application, &r->application, untyped);
}

void reading_options(const struct reading *r, mr_consumer_options *options) {
    options->flags = MR_CONSUMER_READER;
    options->priority = 0;
    options->from = r->start.from;
    options->from_value = r->start.value;
}

void reading_free(struct reading *r) {
    encoder_free(&r->values);
    encoder_free(&r->properties);
    encoder_free(&r->application);
}
