// SPDX-License-Identifier: Apache-2.0
/* Clients may send any bytes as text. These functions find the characters in them. */
#ifndef MAILROOM_BASE_UTF8_H
#define MAILROOM_BASE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { UTF8_CHARACTER_BYTES_MAX = 4 };

/* The bytes of the first character; 0: it is not valid. size is not 0. Reads nothing after a NUL. */
static inline size_t utf8_decode(const void *text, size_t size, uint32_t *code) {
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    const uint8_t *p = text;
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

/* Characters that could start a line or act on a terminal: C0 and C1, Unicode's line separators, and those
 * that reverse the direction of text. */
static inline bool utf8_is_control(uint32_t code) {
    return code < 0x20 || (code >= 0x7f && code < 0xa0) || (code >= 0x2028 && code <= 0x202e) ||
           (code >= 0x2066 && code <= 0x2069);
}

/* How many bytes at the beginning are UTF-8. */
static inline size_t utf8_part(const void *text, size_t size) {
    size_t at = 0, count;
    uint32_t code;
    while (at < size && (count = utf8_decode((const uint8_t *)text + at, size - at, &code)))
        at += count;
    return at;
}

/* Copy a name. If it is too long, it is cut between characters. */
static inline void utf8_copy(char *out, size_t capacity, const char *text) {
    size_t length = strlen(text), size = length < capacity ? length : capacity - 1;
    for (int i = 1; i < UTF8_CHARACTER_BYTES_MAX && size && (text[size] & 0xc0) == 0x80; i++)
        size--;
    memcpy(out, text, size);
    out[size] = 0;
}

#endif
