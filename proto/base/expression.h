// SPDX-License-Identifier: Apache-2.0
/*
 * Regular expressions of permissions and policies (PCRE2). As in RabbitMQ, they match bytes, and anywhere in
 * a name. Any thread may call these functions. Recently used expressions stay compiled.
 *
 * PCRE2 counts its limit anew at each start position, so one match can take seconds. An event loop uses
 * base/matcher.h instead.
 */
#ifndef MAILROOM_BASE_EXPRESSION_H
#define MAILROOM_BASE_EXPRESSION_H

#include <stdbool.h>
#include <stddef.h>

#include "base/units.h"

enum expression_result {
    EXPRESSION_NO,
    EXPRESSION_YES,
    EXPRESSION_UNDECIDED, /* the expression is not valid, or the match has reached a limit */
    EXPRESSION_PENDING    /* not known yet; never from expression_match */
};

/* False: it is not valid, and `why` has the cause and its offset. */
bool expression_check(const char *text, char *why, size_t size);
/* Most patterns are like "^orders\.", and most names begin differently. That takes no match to see. */
bool expression_begins_differently(const char *text, const char *subject);
enum expression_result expression_match(const char *text, const char *subject);
/* The result of expression_match, or EXPRESSION_PENDING if finding it takes more than about `allowed`. */
enum expression_result expression_try(const char *text, const char *subject, usec_t allowed);

/* True if `text` contains `wanted`, which is no expression, in any case. PCRE2 knows the cases of all scripts
 * without the files of a locale. */
bool contains_in_any_case(const char *text, const char *wanted);

#endif
