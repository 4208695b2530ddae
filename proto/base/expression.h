// SPDX-License-Identifier: Apache-2.0
/*
 * Regular expressions of permissions and policies (PCRE2). As in RabbitMQ, they match bytes, and anywhere in
 * a name. Any thread may call these functions. Recently used expressions stay compiled.
 */
#ifndef MAILROOM_BASE_EXPRESSION_H
#define MAILROOM_BASE_EXPRESSION_H

#include <stdbool.h>
#include <stddef.h>

enum expression_result {
    EXPRESSION_NO,
    EXPRESSION_YES,
    EXPRESSION_UNDECIDED /* the expression is not valid, or the match has reached a limit */
};

/* False: it is not valid, and `why` has the cause and its offset. */
bool expression_check(const char *text, char *why, size_t size);
enum expression_result expression_match(const char *text, const char *subject);

#endif
