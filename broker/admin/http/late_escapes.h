// SPDX-License-Identifier: Apache-2.0
/*
 * JSON needs six bytes for most control characters, so a payload of zeros would make a reply of six times its
 * size. Such characters stay raw in the reply's text, and are escaped while it is sent. The rest of the text
 * must have no control characters, not even line breaks. Pure.
 */
#ifndef MAILROOM_ADMIN_LATE_ESCAPES_H
#define MAILROOM_ADMIN_LATE_ESCAPES_H

#include "admin/http/http.h"

/* Zeroed: the start of the text. */
struct late_cursor {
    size_t at;   /* in the text */
    size_t part; /* in the escape of that character */
};

/* Writes the next bytes of the escaped text, and returns their number. */
size_t late_escapes_read(const struct text *t, struct late_cursor *cursor, char *out, size_t capacity);

#endif
