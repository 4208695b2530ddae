// SPDX-License-Identifier: Apache-2.0
#include "client/json/printable.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

static size_t decode(const char *text, size_t size, uint32_t *code) {
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    const uint8_t *p = (const uint8_t *)text;
    *code = p[0];
    if (p[0] < 0x80)
        return 1;
    size_t count = p[0] >= 0xf0 ? 4 : p[0] >= 0xe0 ? 3 : 2;
    if (p[0] < 0xc0 || p[0] > 0xf4 || count > size)
        return 0;
    *code &= 0x7fU >> count;
    for (size_t i = 1; i < count; i++) {
        if ((p[i] & 0xc0) != 0x80)
            return 0;
        *code = *code << 6 | (p[i] & 0x3f);
    }
    bool surrogate = *code >= 0xd800 && *code <= 0xdfff;
    return *code < least[count] || *code > 0x10ffff || surrogate ? 0 : count;
}

size_t utf8_character(const char *text, size_t size) {
    uint32_t code;
    return decode(text, size, &code);
}

/* C0 and C1, Unicode's line separators, and what reverses the direction of text. */
static bool is_control(uint32_t code) {
    return code < 0x20 || (code >= 0x7f && code < 0xa0) || (code >= 0x2028 && code <= 0x202e) ||
           (code >= 0x2066 && code <= 0x2069);
}

bool print_escaped(FILE *to, const char *text, size_t size, const char *kept) {
    for (size_t at = 0; at < size && !ferror(to);) {
        uint32_t code;
        size_t count = decode(text + at, size - at, &code);
        if (count && (!is_control(code) || (code && strchr(kept, text[at])))) {
            fwrite(text + at, 1, count, to);
            at += count;
        } else {
            fprintf(to, "\\x%02x", (uint8_t)text[at++]);
        }
    }
    return !ferror(to);
}

bool print_json_escaped(FILE *to, const char *json) {
    uint32_t code;
    for (size_t size = strlen(json), count; size && (count = decode(json, size, &code)); size -= count) {
        if (is_control(code))
            fprintf(to, "\\u%04x", code);
        else
            fwrite(json, 1, count, to);
        json += count;
    }
    return !ferror(to);
}

void print_line(FILE *to, const char *format, ...) {
    char *text;
    va_list args;
    va_start(args, format);
    int size = vasprintf(&text, format, args);
    va_end(args);
    CHECK(size >= 0);
    print_escaped(to, text, (size_t)size, "");
    fputc('\n', to);
    free(text);
}
