// SPDX-License-Identifier: Apache-2.0
/* Values as people type them, in a definitions file or on the command line. */
#ifndef MAILROOM_DEFINITIONS_VALUES_H
#define MAILROOM_DEFINITIONS_VALUES_H

#include "base/now.h"
#include "model/settings/setting_words.h"

/* Microseconds since 1970 for a time, "now", or a duration, which means that long ago. */
bool moment_parse(const char *text, int64_t *us);
/* Where a subscription starts. */
struct from_arg {
    int from; /* MR_FROM_* */
    uint64_t value;
};
bool from_parse(void *from_arg, const char *value);
#define FROM_EXPECTED "new, first, an offset, a duration or " INSTANT_EXPECTED

#endif
