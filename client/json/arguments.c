// SPDX-License-Identifier: Apache-2.0
#include "client/json/arguments.h"

#include <math.h>
#include <sodium.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "base/xalloc.h"

#define TYPED "$typed"

static bool is_text(const char *bytes, size_t size) {
    return utf8_part(bytes, size) == size && !memchr(bytes, 0, size);
}

static bool json_can_hold(const struct argument *a) {
    struct argument item;
    for (struct arguments rest = a->items; arguments_next(&rest, &item);)
        if (!is_text(item.name, item.name_size) || argument_named(&item, TYPED))
            return false;
    return a->type == ARGUMENT_STRING ? is_text(a->string, a->string_size) : isfinite(a->real);
}

static json_t *json_typed(struct argument a) {
    struct encoder e = {0};
    a.name_size = 0;
    arguments_add(&e, &a);
    char *hex = sodium_bin2hex(xmalloc(2 * e.size + 1), 2 * e.size + 1, e.data, e.size);
    json_t *json = json_pack("{s:s}", TYPED, hex);
    free(hex);
    encoder_free(&e);
    return json;
}

static json_t *json_value(const struct argument *a) {
    struct argument item;
    if (!json_can_hold(a))
        return json_typed(*a);
    switch (a->type) {
    case ARGUMENT_NULL:
        return json_null();
    case ARGUMENT_BOOLEAN:
        return json_boolean(a->boolean);
    case ARGUMENT_INTEGER:
        return json_integer(a->integer);
    case ARGUMENT_FLOAT:
        return json_real(a->real);
    case ARGUMENT_STRING:
        return json_stringn(a->string, a->string_size);
    default:
        break;
    }
    json_t *json = a->type == ARGUMENT_ARRAY ? json_array() : json_object();
    for (struct arguments rest = a->items; arguments_next(&rest, &item);) {
        char *name = memcpy(xcalloc(item.name_size + 1, 1), item.name, item.name_size);
        if (a->type == ARGUMENT_ARRAY)
            json_array_append_new(json, json_value(&item));
        else
            json_object_set_new(json, name, json_value(&item));
        free(name);
    }
    return json;
}

json_t *json_arguments(struct arguments table) {
    return json_value(&(struct argument){.type = ARGUMENT_TABLE, .items = table});
}

static bool read_typed(json_t *json, struct encoder *room, struct argument *out) {
    const char *hex = json_string_value(json_object_get(json, TYPED));
    size_t size;
    if (!hex || json_object_size(json) != 1)
        return false;
    encoder_reserve(room, strlen(hex) + 1);
    return sodium_hex2bin(room->data, room->capacity, hex, strlen(hex), NULL, &size, NULL) == 0 &&
           arguments_next(&(struct arguments){room->data, size}, out);
}

static bool add_value(struct encoder *e, const char *name, json_t *json, int depth);

/* *out points into `json` and `room`. */
static bool read_value(json_t *json, int depth, struct encoder *room, struct argument *out) {
    static const enum argument_type types[] = {
        [JSON_OBJECT] = ARGUMENT_TABLE,    [JSON_ARRAY] = ARGUMENT_ARRAY, [JSON_STRING] = ARGUMENT_STRING,
        [JSON_INTEGER] = ARGUMENT_INTEGER, [JSON_REAL] = ARGUMENT_FLOAT,  [JSON_TRUE] = ARGUMENT_BOOLEAN,
        [JSON_FALSE] = ARGUMENT_BOOLEAN,   [JSON_NULL] = ARGUMENT_NULL};
    if (read_typed(json, room, out))
        return true;
    for (size_t i = 0; i < json_array_size(json); i++)
        if (!add_value(room, "", json_array_get(json, i), depth + 1))
            return false;
    for (void *at = json_object_iter(json); at; at = json_object_iter_next(json, at))
        if (!add_value(room, json_object_iter_key(at), json_object_iter_value(at), depth + 1))
            return false;
    *out = (struct argument){.type = types[json_typeof(json)],
                             .boolean = json_is_true(json),
                             .integer = json_integer_value(json),
                             .real = json_real_value(json),
                             .string = json_string_value(json),
                             .string_size = json_string_length(json),
                             .items = json_is_object(json) ? arguments_sort(room) : arguments_in(room)};
    return true;
}

static bool add_value(struct encoder *e, const char *name, json_t *json, int depth) {
    struct encoder room = {0};
    struct argument a;
    bool valid = depth <= ARGUMENTS_DEPTH_MAX && read_value(json, depth, &room, &a);
    if (valid) {
        a.name = name;
        a.name_size = strlen(name);
        arguments_add(e, &a);
    }
    encoder_free(&room);
    return valid && e->size <= ARGUMENTS_BYTES_MAX;
}

bool arguments_from_json(json_t *object, struct encoder *out) {
    struct encoder room = {0};
    struct argument a;
    if (!object)
        return true;
    bool valid = read_value(object, 0, &room, &a) && a.type == ARGUMENT_TABLE && arguments_valid(a.items);
    if (valid)
        encode_raw(out, a.items.data, a.items.size);
    encoder_free(&room);
    return valid;
}
