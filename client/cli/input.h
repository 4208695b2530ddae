// SPDX-License-Identifier: Apache-2.0
/* Reads a file as a whole or line by line, and never holds more than a limit in memory. */
#ifndef MAILROOM_CLI_INPUT_H
#define MAILROOM_CLI_INPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/marked_text.h"

enum { INPUT_BUFFER_BYTES = 16384 };

#define INPUT_ONLY_CR "a carriage return alone ends no line; convert the input with: tr '\\r' '\\n'"

enum input_result { INPUT_READ, INPUT_END, INPUT_TOO_LARGE, INPUT_FAILED /* see input_error */ };

struct input {
    /* Set by the caller; the rest starts as 0. */
    int fd;
    bool lines;
    bool text; /* decode it by its byte order mark, and drop the CR of CR LF */
    size_t limit;

    /* The latest input: a line without its newline, or the file. NUL-terminated. */
    char *data;
    size_t size, capacity;
    uint64_t line; /* its number, from 1 */

    bool ended, partial;
    int error;
    struct text_pieces pieces;
    char raw[INPUT_BUFFER_BYTES];
    size_t raw_size; /* read, but not decoded yet */
    char *buffer;
    size_t at, end;
};

/* Open the file; NULL and "-" are standard input. False: see input_error. */
bool input_open(struct input *in, const char *file);
/* After INPUT_TOO_LARGE, raise the limit and call it again, or call input_skip. */
enum input_result input_next(struct input *in);
/* Discard the rest of the line. False: it did not end within `most` bytes. */
bool input_skip(struct input *in, uint64_t most);
const char *input_error(const struct input *in);
void input_close(struct input *in);

#endif
