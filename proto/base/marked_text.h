// SPDX-License-Identifier: Apache-2.0
/* Text files as editors save them: a byte order mark names their encoding. */
#ifndef MAILROOM_BASE_MARKED_TEXT_H
#define MAILROOM_BASE_MARKED_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#define MARKED_TEXT_MARK "\xef\xbb\xbf" /* in UTF-8 */

/* For a text that arrives in pieces. */
struct text_pieces {
    const char *encoding; /* NULL: not known yet; "": the bytes pass unchanged */
    bool more;            /* set by the caller: another piece may follow */
    size_t left;          /* the piece's last bytes, with which the next piece must begin */
};

/* Returns the text in UTF-8 without its mark, malloc'ed and with a NUL after it, and sets *size. Bytes
 * without a mark pass unchanged. `pieces` is NULL for a whole text. NULL: see MARKED_TEXT_INVALID. */
char *marked_text_decode(const void *bytes, size_t *size, struct text_pieces *pieces);
#define MARKED_TEXT_INVALID "starts as UTF-16 or UTF-32, but cannot be read as that; save it as UTF-8"

#endif
