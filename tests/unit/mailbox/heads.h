// SPDX-License-Identifier: Apache-2.0
/* Builds the header in which the amqp process stores the properties of an AMQP 0-9-1 message. */
#ifndef MAILROOM_TESTS_MAILBOX_HEADS_H
#define MAILROOM_TESTS_MAILBOX_HEADS_H

#include <string.h>

#include "base/codec.h"

static inline void head_text(struct encoder *e, const char *text) {
    encode_u8(e, (uint8_t)strlen(text));
    encode_raw(e, text, strlen(text));
}

static inline void head_size(struct encoder *e, size_t size) {
    for (int shift = 24; shift >= 0; shift -= 8)
        encode_u8(e, (uint8_t)(size >> shift));
}

/* The message has only the header CC. */
static inline void head_with_copy_keys(struct encoder *e, const char *exchange, const char *key,
                                       const char *const *copies, size_t count) {
    size_t list_bytes = 0;
    for (size_t i = 0; i < count; i++)
        list_bytes += 1 + 4 + strlen(copies[i]);
    head_text(e, exchange);
    head_text(e, key);
    encode_raw(e, "\x20\0", 2); /* the flags of the properties */
    head_size(e, 3 + 1 + 4 + list_bytes);
    head_text(e, "CC");
    encode_u8(e, 'A');
    head_size(e, list_bytes);
    for (size_t i = 0; i < count; i++) {
        encode_u8(e, 'S');
        head_size(e, strlen(copies[i]));
        encode_raw(e, copies[i], strlen(copies[i]));
    }
}

#endif
