// SPDX-License-Identifier: Apache-2.0
#include "client/definitions/document.h"

#include <ctype.h>
#include <string.h>

#include "base/text.h"
#include "base/units.h"
#include "client/definitions/guess.h"
#include "client/json/json.h"
#include "model/users.h"

static const char *address_text(const json_t *value, char out[32]) {
    snprintf(out, 32, "%p", (const void *)value);
    return out;
}

json_t *document_keep(struct document *d, json_t *value, size_t line) {
    char address[32];
    json_array_append_new(d->kept, value);
    if (line && !json_is_null(value))
        json_object_set_new(d->lines, address_text(value, address), json_integer((json_int_t)line));
    return value;
}

void document_error(struct document *d, const json_t *value, const char *format, ...) {
    char text[DOCUMENT_TEXT_BYTES], all[3 * DOCUMENT_TEXT_BYTES], address[32], at[32] = "";
    if (d->errors_count++ >= DOCUMENT_ERRORS_MAX)
        return;
    TEXT_FORMAT(text, sizeof text, format);
    json_t *line = json_object_get(d->lines, address_text(value, address));
    if (line)
        snprintf(at, sizeof at, ", line %" JSON_INTEGER_FORMAT, json_integer_value(line));
    snprintf(all, sizeof all, "%.300s%s: %s%s%s", d->file, at, d->place, d->place[0] ? ": " : "", text);
    json_array_append_new(d->errors, json_name(all));
}

void document_place(struct document *d, const char *kind, const char *name) {
    snprintf(d->place, sizeof d->place, "%s %.400s", kind, name);
}

void document_check_total(struct document *d, const char *what, size_t total, size_t most) {
    if (total <= most)
        return;
    d->place[0] = 0;
    document_error(d, NULL, "there would be %zu %s, but a cluster has at most %zu", total, what, most);
}

/* A value takes far more memory than its text, so they are counted first. */
static bool check_values(struct document *d, size_t count) {
    if (count > DOCUMENT_VALUES_MAX)
        document_error(d, NULL, "more than %d keys and values; divide the file", DOCUMENT_VALUES_MAX);
    return count <= DOCUMENT_VALUES_MAX;
}

#ifdef HAVE_YAML
/* It starts with a comment of C, or with { and then a quote, a comment or another {. YAML rarely does. */
static bool looks_like_json(const char *text, size_t size) {
    char first[2] = "";
    for (size_t i = 0, count = 0; i < size && count < sizeof first; i++)
        if (!isspace((unsigned char)text[i]))
            first[count++] = text[i];
    return first[0] == '/' || (first[0] == '{' && first[1] && strchr("\"/{", first[1]));
}

static void parse_yaml(struct document *d, const char *text, size_t size, const json_error_t *as_json) {
    if (size > DOCUMENT_VALUES_MAX / 2 && !check_values(d, yaml_count(text, size, DOCUMENT_VALUES_MAX)))
        return;
    d->root = yaml_read(d, text, size);
    if (!d->errors_count || !looks_like_json(text, size) ||
        json_error_code(as_json) == json_error_duplicate_key)
        return;
    json_array_clear(d->errors);
    d->errors_count = 0;
    document_error(d, NULL, "line %d: not valid JSON: %s", as_json->line, as_json->text);
}
#endif

void document_adopt(struct document *d, json_t *root) {
    d->lines = json_object();
    d->kept = json_array();
    d->errors = json_array();
    d->root = document_keep(d, root, 0);
}

bool document_parse(struct document *d, const char *text, size_t size) {
    json_error_t error;
    document_adopt(d, NULL);
    if (!check_values(d, json_count(text, size)))
        return false;
    d->root = json_loadb(text, size, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    char *quotation = d->root ? NULL : strstr(error.text, " near '"); /* may be a password */
    if (quotation)
        *quotation = 0;
    if (d->root)
        document_keep(d, d->root, 0);
    else
#ifdef HAVE_YAML
        parse_yaml(d, text, size, &error);
#else
        document_error(d, NULL, "line %d: %s; this build has no libyaml and reads only JSON", error.line,
                       error.text);
#endif
    if (!d->errors_count && !json_is_object(d->root))
        document_error(d, d->root, "no definitions, expected the keys mailboxes, exchanges or users");
    return !d->errors_count;
}

void document_free(struct document *d) {
    json_decref(d->lines);
    json_decref(d->kept);
    json_decref(d->errors);
}

json_t *document_get(json_t *object, const char *key) {
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value) {
        if (choice_equal(name, key))
            return json_is_null(value) ? NULL : value;
    }
    return NULL;
}

static void unknown_key(struct document *d, const json_t *at, const char *name, const char *const *keys) {
    struct guess g = {0};
    char all[DOCUMENT_TEXT_BYTES] = "";
    for (size_t i = 0; keys[i]; i++) {
        guess_try(&g, name, keys[i], keys[i]);
        text_append(all, sizeof all, "%s%s", i ? ", " : "", keys[i]);
    }
    if (g.text[0])
        document_error(d, at, "unknown key '%s', did you mean %s?", name, g.text);
    else
        document_error(d, at, "unknown key '%.60s', expected one of %s", name, all);
}

void document_keys(struct document *d, json_t *object, const char *const *keys) {
    const char *name;
    json_t *value, *seen = json_object();
    if (object && !json_is_null(object) && !json_is_object(object))
        document_error(d, object, "expected keys with values, like '%s: ...'", keys[0]);
    json_object_foreach(object, name, value) {
        int found = choice_parse(name, keys);
        if (found < 0 && json_is_null(value) && choice_parse("password", keys) >= 0)
            document_error(d, object, "a key has no value; put a space after : and a password in quotes");
        else if (found < 0)
            unknown_key(d, json_is_null(value) ? object : value, name, keys);
        else if (json_object_get(seen, keys[found]))
            document_error(d, value, "'%s' is given twice", keys[found]);
        else
            json_object_set(seen, keys[found], value);
    }
    json_decref(seen);
}

const char *document_scalar(struct document *d, json_t *value, const char *key, const char *missing) {
    if (json_is_boolean(value))
        return json_is_true(value) ? "true" : "false";
    if (json_is_integer(value))
        value = document_keep(d, json_sprintf("%" JSON_INTEGER_FORMAT, json_integer_value(value)), 0);
    else if (json_is_real(value))
        value = document_keep(d, json_sprintf("%.17g", json_real_value(value)), 0);
    if (json_is_string(value) && strlen(json_string_value(value)) == json_string_length(value))
        return json_string_value(value);
    if (value && !json_is_null(value))
        document_error(d, value, "%s: expected %s", key,
                       json_is_string(value) ? "no NUL character" : "a single value");
    return missing;
}

const char *document_text(struct document *d, json_t *object, const char *key, const char *missing) {
    return document_scalar(d, document_get(object, key), key, missing);
}

void document_invalid(struct document *d, json_t *object, const char *key, const char *expected) {
    json_t *value = document_get(object, key);
    if (!value)
        document_error(d, object, "%s is missing, expected %s", key, expected);
    else if (json_is_array(value) || json_is_object(value))
        document_error(d, value, "%s is not valid, expected %s", key, expected);
    else if (json_is_real(value) && !strpbrk(document_scalar(d, value, key, ""), ".e"))
        document_error(d, value, "%s: '%.1f' is not valid, expected %s", key, json_real_value(value),
                       expected);
    else
        document_error(d, value, "%s: '%.200s' is not valid, expected %s", key,
                       document_scalar(d, value, key, ""), expected);
}

bool document_flag(struct document *d, json_t *object, const char *key, bool missing) {
    const char *text = document_text(d, object, key, NULL);
    bool flag = missing;
    if (text && !flag_parse(text, &flag))
        document_invalid(d, object, key, "true or false");
    return flag;
}

json_t *document_list(struct document *d, json_t *object, const char *key) {
    json_t *value = document_get(object, key);
    return !value || json_is_array(value) ? value : document_keep(d, json_pack("[O]", value), 0);
}

json_t *document_named(struct document *d, json_t *object, const char *key) {
    json_t *named = document_keep(d, json_object(), 0), *given = document_get(object, key), *item;
    json_t *list = json_is_object(given) ? NULL : document_list(d, object, key);
    const char *name;
    void *next;
    size_t i;
    json_object_update(named, given);
    json_array_foreach(list, i, item) {
        name =
            json_is_object(item) ? document_text(d, item, "name", NULL) : document_scalar(d, item, key, NULL);
        if (!name)
            document_error(d, item, "%s: an entry has no name", key);
        else if (json_object_get(named, name))
            document_error(d, item, "%s: '%s' is given twice", key, name);
        else
            json_object_set_nocheck(named, name, json_is_object(item) ? item : json_null());
    }
    json_object_foreach_safe(named, next, name, item) {
        if (strcmp(document_text(d, item, "name", name), name) != 0)
            document_invalid(d, item, "name", name);
        if (strcmp(key, "users") == 0 ? user_name_valid(name) : name_valid(name))
            continue;
        document_error(d, json_is_null(item) ? given : item,
                       "%s: '%.200s' is not a valid name, expected 1 to %d characters from A-Z a-z 0-9 . _ -",
                       key, name, NAME_BYTES_MAX);
        json_object_del(named, name);
    }
    return named;
}

bool integer_parse(const char *text, int64_t *out) {
    uint64_t n;
    if (!text || !number_parse(text + (*text == '-'), &n) || n > INT64_MAX)
        return false;
    *out = *text == '-' ? -(int64_t)n : (int64_t)n;
    return true;
}

int64_t document_integer(struct document *d, json_t *object, const char *key, int64_t missing) {
    const char *text = document_text(d, object, key, NULL);
    int64_t n = missing;
    if (text && !integer_parse(text, &n))
        document_invalid(d, object, key, "a whole number");
    return n;
}

// NOLINTNEXTLINE(misc-no-recursion): the parsers limit the depth
bool document_equals(struct document *d, json_t *read, json_t *written) {
    const char *key;
    json_t *item;
    if (json_is_string(read) && (json_is_number(written) || json_is_boolean(written)))
        return strcmp(json_string_value(read), document_scalar(d, written, "", "")) == 0;
    if (!read || json_typeof(read) != json_typeof(written))
        return false;
    if (!json_is_array(read) && !json_is_object(read))
        return json_equal(read, written);
    for (size_t i = 0; i < json_array_size(written); i++)
        if (!document_equals(d, json_array_get(read, i), json_array_get(written, i)))
            return false;
    json_object_foreach(written, key, item) {
        if (!document_equals(d, json_object_get(read, key), item))
            return false;
    }
    return json_array_size(read) == json_array_size(written) &&
           json_object_size(read) == json_object_size(written);
}
