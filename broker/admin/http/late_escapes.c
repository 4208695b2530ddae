// SPDX-License-Identifier: Apache-2.0
#include "admin/http/late_escapes.h"

#include <limits.h>

enum { ESCAPE_BYTES = 6 };

size_t late_escapes_add(struct text *t, const char *utf8, size_t size) {
    static const char letters[UCHAR_MAX + 1] = {
        ['"'] = '"', ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r', ['\t'] = 't'};
    size_t copied = 0, further = 0;
    for (size_t i = 0; i < size; i++) {
        unsigned char c = (unsigned char)utf8[i];
        if (letters[c]) {
            text_add_bytes(t, utf8 + copied, i - copied);
            text_add_bytes(t, (char[]){'\\', letters[c]}, 2);
            copied = i + 1;
        } else if (c < ' ') {
            further += ESCAPE_BYTES - 1;
        }
    }
    if (copied < size)
        text_add_bytes(t, utf8 + copied, size - copied);
    return further;
}

size_t late_escapes_read(const struct text *t, struct late_cursor *cursor, char *out, size_t capacity) {
    static const char digits[] = "0123456789ABCDEF";
    size_t size = 0;
    while (size < capacity && cursor->at < t->size) {
        unsigned char c = (unsigned char)t->data[cursor->at];
        if (c < ' ') {
            const char escape[ESCAPE_BYTES] = {'\\', 'u', '0', '0', digits[c / 16], digits[c % 16]};
            while (size < capacity && cursor->part < ESCAPE_BYTES)
                out[size++] = escape[cursor->part++];
            if (cursor->part < ESCAPE_BYTES)
                break;
        } else {
            out[size++] = (char)c;
        }
        *cursor = (struct late_cursor){.at = cursor->at + 1};
    }
    return size;
}
