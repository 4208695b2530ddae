// SPDX-License-Identifier: Apache-2.0
#include "client/json/json.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/utf8.h"
#include "base/xalloc.h"

enum { DIGITS_MEASURED = 9, DIGITS_EXACT = 17 };

/* Measurements are rounded, but a number that a client has declared must read back as the same. */
static int digits_needed(json_t *value, bool declared, int digits) {
    for (char text[32]; declared && json_is_real(value) && digits < DIGITS_EXACT; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, json_real_value(value));
        if (strtod(text, NULL) == json_real_value(value))
            break;
    }
    for (size_t i = 0; i < json_array_size(value); i++)
        digits = digits_needed(json_array_get(value, i), declared, digits);
    for (void *at = json_object_iter(value); at; at = json_object_iter_next(value, at)) {
        const char *key = json_object_iter_key(at);
        bool is_table = strcmp(key, "arguments") == 0 || strcmp(key, "definition") == 0;
        digits = digits_needed(json_object_iter_value(at), declared || is_table, digits);
    }
    return digits;
}

char *json_line(json_t *value) {
    size_t digits = (size_t)digits_needed(value, false, DIGITS_MEASURED);
    char *line =
        json_dumps(value, JSON_COMPACT | JSON_PRESERVE_ORDER | JSON_ENCODE_ANY | JSON_REAL_PRECISION(digits));
    json_decref(value);
    return line;
}

json_t *json_error(const mr_error *error) {
    return json_pack("{s:s, s:o, s:b}", "code", mr_error_name(error->code), "text", json_name(error->text),
                     "retryable", error->advice == MR_RETRYABLE);
}

const char *time_text(int64_t us, int digits, char out[TIME_TEXT_BYTES]) {
    static _Thread_local struct { /* the messages of a batch have the same time */
        int64_t us;
        int digits;
        char text[TIME_TEXT_BYTES];
    } last;
    if (us == last.us && digits == last.digits)
        return memcpy(out, last.text, TIME_TEXT_BYTES);
    time_t seconds = (time_t)(us / 1000000);
    int fraction = (int)(us % 1000000);
    struct tm utc;
    gmtime_r(&seconds, &utc);
    for (int i = digits; i < 6; i++)
        fraction /= 10;
    size_t n = strftime(last.text, TIME_TEXT_BYTES, "%Y-%m-%dT%H:%M:%S", &utc);
    snprintf(last.text + n, TIME_TEXT_BYTES - n, ".%0*dZ", digits, fraction);
    last.us = us;
    last.digits = digits;
    return memcpy(out, last.text, TIME_TEXT_BYTES);
}

static char *base64(const uint8_t *p, size_t size) {
    size_t room = sodium_base64_encoded_len(size, sodium_base64_VARIANT_ORIGINAL);
    return sodium_bin2base64(xmalloc(room), room, p, size, sodium_base64_VARIANT_ORIGINAL);
}

json_t *json_text(const char *text, size_t size) {
    char *valid = xmalloc(4 * size + 1), *end = valid;
    for (size_t at = 0; at < size;) {
        uint32_t code;
        size_t count = text[at] ? utf8_decode(text + at, size - at, &code) : 0;
        end = count ? mempcpy(end, text + at, count) : end + sprintf(end, "\\x%02x", (uint8_t)text[at]);
        at += count ? count : 1;
    }
    json_t *json = json_stringn(valid, (size_t)(end - valid));
    free(valid);
    return json;
}

json_t *json_name(const char *name) {
    return json_text(name, strlen(name));
}

void json_append_text(void *array, const char *text) {
    json_array_append_new(array, json_name(text));
}

void json_set_bytes(json_t *object, const char *name, const void *data, size_t size) {
    if (utf8_part(data, size) == size) {
        json_object_set_new(object, name, json_stringn_nocheck(size ? data : "", size));
        return;
    }
    char other[300];
    snprintf(other, sizeof other, "%.280s_base64", name);
    char *encoded = base64(data, size);
    json_object_set_new(object, other, json_string_nocheck(encoded));
    free(encoded);
}

json_t *json_time(int64_t us) {
    char text[TIME_TEXT_BYTES];
    return us ? json_string(time_text(us, 3, text)) : json_null();
}

/* In JSON, each key and value but the first follows one of these signs. */
size_t json_count(const char *text, size_t size) {
    size_t count = 1;
    bool quoted = false;
    for (size_t i = 0; i < size; i++) {
        char c = text[i];
        quoted ^= c == '"';
        i += quoted && c == '\\';
        count += !quoted && (c == ',' || c == ':' || c == '[' || c == '{');
    }
    return count;
}
