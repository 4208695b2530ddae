// SPDX-License-Identifier: Apache-2.0
/* The memory of a result that the program frees with mr_info_free. */
#ifndef MAILROOM_CLIENT_INFO_H
#define MAILROOM_CLIENT_INFO_H

#include <string.h>

#include "client/include/mailroom.h"
#include "wire/frames.h"

/* A block of memory that mr_info_free frees: a public struct of `size` bytes, the response that its
 * strings point into (may be NULL), and zeroed pieces. */
struct info;
struct info *info_new(Mr__Response *response, size_t size);
void *info_public(struct info *info);
const Mr__Response *info_response(const void *public);

void *info_piece(struct info *info, size_t size);
static inline const char *info_text(struct info *info, const char *text) {
    size_t size = strlen(text) + 1;
    return memcpy(info_piece(info, size), text, size);
}
enum { INFO_TEXT_BYTES = 2048 };
/* The text belongs to `info`, and is cut at that size. */
const char *info_format(struct info *info, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* An array of pointers to `count` zeroed structs of `each` bytes. */
void *info_list(struct info *info, size_t count, size_t each);

#endif
