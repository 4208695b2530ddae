// SPDX-License-Identifier: Apache-2.0
/* Decodes base64 with libsodium, whose version 1.0.18 takes bytes above 127 for digits. */
#ifndef MAILROOM_BASE_BASE64_H
#define MAILROOM_BASE_BASE64_H

#include <sodium.h>
#include <stdbool.h>

/* variant: sodium_base64_VARIANT_*. ignored: characters that may stand anywhere, or NULL. False: the text is
 * not valid, or its bytes do not fit. */
static inline bool base64_decode(const char *text, size_t length, int variant, const char *ignored, void *out,
                                 size_t capacity, size_t *size) {
    for (size_t i = 0; i < length; i++)
        if (text[i] == 0 || (unsigned char)text[i] > 127)
            return false;
    return sodium_base642bin(out, capacity, text, length, ignored, size, NULL, variant) == 0;
}

#endif
