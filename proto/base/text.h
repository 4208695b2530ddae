// SPDX-License-Identifier: Apache-2.0
/* Compares texts, and formats them into buffers of a fixed size. A text that does not fit is cut. */
#ifndef MAILROOM_BASE_TEXT_H
#define MAILROOM_BASE_TEXT_H

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

/* The snprintf of a variadic function whose last named parameter is `format`. */
#define TEXT_FORMAT(out, size, format)                                                                       \
    do {                                                                                                     \
        va_list text_arguments;                                                                              \
        va_start(text_arguments, format);                                                                    \
        vsnprintf(out, size, format, text_arguments);                                                        \
        va_end(text_arguments);                                                                              \
    } while (0)

/* `size` is that of the whole buffer. */
__attribute__((format(printf, 3, 4))) static inline void text_append(char *text, size_t size,
                                                                     const char *format, ...) {
    size_t used = strlen(text);
    TEXT_FORMAT(text + used, size - used, format);
}

static inline bool text_starts_with(const char *text, const char *start) {
    return strncmp(text, start, strlen(start)) == 0;
}

#endif
