// SPDX-License-Identifier: Apache-2.0
/* Writes typed tables as JSON. The client library needs that, and links no JSON library. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "model/arguments.h"

enum { NUMBER_BYTES = 40 };

static bool is_utf8(const char *bytes, size_t size) {
    return utf8_part(bytes, size) == size;
}

bool argument_has_json_name(const struct argument *a) {
    return is_utf8(a->name, a->name_size) && !memchr(a->name, 0, a->name_size) &&
           !argument_named(a, ARGUMENT_TYPED_KEY);
}

static bool json_can_hold(const struct argument *a) {
    struct argument item;
    for (struct arguments rest = a->items; arguments_next(&rest, &item);)
        if (!argument_has_json_name(&item))
            return false;
    return a->type == ARGUMENT_STRING ? is_utf8(a->string, a->string_size) : isfinite(a->real);
}

static void write_hex(struct encoder *e, uint8_t byte) {
    static const uint8_t digits[] = "0123456789abcdef";
    encode_u8(e, digits[byte >> 4]);
    encode_u8(e, digits[byte & 15]);
}

static void write_string(struct encoder *e, const char *text, size_t size) {
    encode_u8(e, '"');
    for (size_t i = 0; i < size; i++) {
        uint8_t byte = (uint8_t)text[i];
        if (byte < ' ') {
            encode_text(e, "\\u00");
            write_hex(e, byte);
            continue;
        }
        if (byte == '"' || byte == '\\')
            encode_u8(e, '\\');
        encode_u8(e, byte);
    }
    encode_u8(e, '"');
}

/* The program's locale may have another decimal point. */
static void write_real(struct encoder *e, double real) {
    char text[NUMBER_BYTES];
    snprintf(text, sizeof text, "%.15g", real);
    if (strtod(text, NULL) != real)
        snprintf(text, sizeof text, "%.17g", real);
    size_t whole = strspn(text, "-0123456789"), point = strcspn(text + whole, "0123456789e");
    encode_raw(e, text, whole);
    encode_text(e, point ? "." : ".0");
    encode_text(e, text + whole + point);
}

static void write_typed(struct encoder *e, struct argument a) {
    struct encoder bytes = {0};
    a.name_size = 0;
    arguments_add(&bytes, &a);
    encode_text(e, "{\"" ARGUMENT_TYPED_KEY "\":\"");
    for (size_t i = 0; i < bytes.size; i++)
        write_hex(e, bytes.data[i]);
    encode_text(e, "\"}");
    encoder_free(&bytes);
}

static void write_value(struct encoder *e, const struct argument *a);

static void write_items(struct encoder *e, struct arguments rest, bool named) {
    encode_u8(e, named ? '{' : '[');
    for (struct argument item; arguments_next(&rest, &item);) {
        if (named) {
            write_string(e, item.name, item.name_size);
            encode_u8(e, ':');
        }
        write_value(e, &item);
        if (rest.size)
            encode_u8(e, ',');
    }
    encode_u8(e, named ? '}' : ']');
}

static void write_value(struct encoder *e, const struct argument *a) {
    char number[NUMBER_BYTES];
    if (!json_can_hold(a))
        write_typed(e, *a);
    else if (a->type == ARGUMENT_NULL)
        encode_text(e, "null");
    else if (a->type == ARGUMENT_BOOLEAN)
        encode_text(e, a->boolean ? "true" : "false");
    else if (a->type == ARGUMENT_INTEGER)
        encode_raw(e, number, (size_t)snprintf(number, sizeof number, "%" PRId64, a->integer));
    else if (a->type == ARGUMENT_FLOAT)
        write_real(e, a->real);
    else if (a->type == ARGUMENT_STRING)
        write_string(e, a->string, a->string_size);
    else
        write_items(e, a->items, a->type == ARGUMENT_TABLE);
}

char *arguments_json_text(struct arguments table) {
    struct encoder e = {0};
    write_value(&e, &(struct argument){.type = ARGUMENT_TABLE, .items = table});
    encode_u8(&e, 0);
    return (char *)e.data;
}
