// SPDX-License-Identifier: Apache-2.0
/* Clients choose names, headers and bodies. These functions keep such text from acting on a terminal. */
#ifndef MAILROOM_JSON_PRINTABLE_H
#define MAILROOM_JSON_PRINTABLE_H

#include <stdbool.h>
#include <stdio.h>

/* Write control characters and bytes that are not UTF-8 as \xNN, except those in `kept`. False: write
 * error. */
bool print_escaped(FILE *to, const char *text, size_t size, const char *kept);
/* The same for JSON text, with \uNNNN. JSON itself escapes only the controls below the space. */
bool print_json_escaped(FILE *to, const char *json);
/* Escaped text that fills `width` columns of a terminal: cut, or padded with spaces. Free it. */
char *printable_cell(const char *text, int width);
/* The columns that the text takes when it is escaped. */
int printable_width(const char *text);
/* Format, escape and end a line. */
void print_line(FILE *to, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
