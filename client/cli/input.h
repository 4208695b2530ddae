// SPDX-License-Identifier: Apache-2.0
/* Reads a file as a whole or line by line, and never holds more than a limit in memory. */
#ifndef MAILROOM_CLI_INPUT_H
#define MAILROOM_CLI_INPUT_H

#include <iconv.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { INPUT_BUFFER_BYTES = 32768 };

enum input_result { INPUT_READ, INPUT_END, INPUT_TOO_LARGE, INPUT_FAILED /* see input_error */ };

struct input {
    /* Set by the caller; the rest starts as 0. */
    int fd;
    bool lines;
    bool text; /* drop a byte order mark and the CR of CR LF; convert UTF-16 to UTF-8 */
    size_t limit;

    /* The latest input: a line without its newline, or the file. NUL-terminated. */
    char *data;
    size_t size, capacity;
    uint64_t line;    /* its number, from 1 */
    const char *mark; /* the encoding that the file's byte order mark names; NULL: there is none */

    bool started, ended, partial;
    int error;
    iconv_t converter; /* NULL: none */
    char raw[INPUT_BUFFER_BYTES / 2];
    size_t raw_size; /* read, but not converted yet */
    char buffer[INPUT_BUFFER_BYTES];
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
