// SPDX-License-Identifier: Apache-2.0
#include "client/json/arguments.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "model/queue_arguments.h"

json_t *json_arguments(struct arguments table) {
    char *text = arguments_json_text(table);
    json_t *json = json_loads(text, JSON_ALLOW_NUL, NULL);
    free(text);
    return json;
}

static bool read_typed(json_t *json, struct encoder *room, struct argument *out) {
    const char *hex = json_string_value(json_object_get(json, ARGUMENT_TYPED_KEY));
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

bool arguments_from_text(const char *text, struct encoder *out) {
    json_t *json = strlen(text) <= ARGUMENTS_TEXT_BYTES_MAX ? json_loads(text, JSON_ALLOW_NUL, NULL) : NULL;
    bool valid = json && arguments_from_json(json, out);
    json_decref(json);
    return valid;
}

uint64_t arguments_text_idle_promises(const char *text, const struct mailbox_settings *own) {
    struct encoder e = {0};
    uint64_t rows = arguments_from_text(text, &e) ? queue_idle_promises(arguments_in(&e), own) : 0;
    encoder_free(&e);
    return rows;
}
