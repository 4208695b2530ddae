// SPDX-License-Identifier: Apache-2.0
#include "client/json/printable.h"

#include <locale.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <wchar.h>

#include "base/check.h"
#include "base/utf8.h"

bool print_escaped(FILE *to, const char *text, size_t size, const char *kept) {
    for (size_t at = 0; at < size && !ferror(to);) {
        uint32_t code;
        size_t count = utf8_decode(text + at, size - at, &code);
        if (count && (!utf8_is_control(code) || (code && strchr(kept, text[at])))) {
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
    for (size_t size = strlen(json), count; size && (count = utf8_decode(json, size, &code)); size -= count) {
        if (utf8_is_control(code))
            fprintf(to, "\\u%04x", code);
        else
            fwrite(json, 1, count, to);
        json += count;
    }
    return !ferror(to);
}

/* Does not depend on the user's locale, because names are written as UTF-8 in any case. */
static int columns_of(uint32_t code) {
    static _Thread_local locale_t utf8;
    if (code < 0x80 || (!utf8 && !(utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL))))
        return 1;
    locale_t before = uselocale(utf8);
    int columns = wcwidth((wchar_t)code);
    uselocale(before);
    return columns < 0 ? 1 : columns;
}

/* How many bytes fit into `most` columns, and how many columns they take. */
static size_t measure(const char *text, int most, int *width) {
    size_t at = 0, size = strlen(text);
    for (*width = 0; at < size;) {
        uint32_t code;
        size_t count = utf8_decode(text + at, size - at, &code), bytes = count ? count : 1;
        int columns = count && !utf8_is_control(code) ? columns_of(code) : (int)(bytes * strlen("\\xNN"));
        if (columns > most - *width)
            break;
        *width += columns;
        at += bytes;
    }
    return at;
}

int printable_width(const char *text) {
    int width;
    measure(text, INT32_MAX, &width);
    return width;
}

char *printable_cell(const char *text, int width) {
    char *cell;
    size_t size;
    int used;
    FILE *to = open_memstream(&cell, &size);
    CHECK(to);
    print_escaped(to, text, measure(text, width, &used), "");
    fprintf(to, "%*s", width - used, "");
    CHECK(fclose(to) == 0);
    return cell;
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
