// SPDX-License-Identifier: Apache-2.0
#include "client/definitions/values.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/now.h"
#include "base/units.h"
#include "client/include/mailroom.h"

bool moment_parse(const char *text, int64_t *us) {
    usec_t ago = 0, now = wall_us();
    if (!choice_equal(text, "now") && !duration_parse(text, &ago))
        return instant_parse(text, us);
    *us = ago < now ? now - ago : 0;
    return true;
}

bool from_parse(void *from_arg, const char *value) {
    struct from_arg *f = from_arg;
    if (choice_equal(value, "new") || choice_equal(value, "next")) {
        f->from = MR_FROM_NEW;
        return true;
    }
    if (choice_equal(value, "first")) {
        f->from = MR_FROM_FIRST;
        return true;
    }
    if (number_parse(value, &f->value)) {
        f->from = MR_FROM_OFFSET;
        return true;
    }
    int64_t t;
    if (!moment_parse(value, &t))
        return false;
    f->from = MR_FROM_TIME;
    f->value = (uint64_t)t;
    return true;
}

bool from_misleads(const struct from_arg *from, char out[VALUE_WARNING_BYTES]) {
    uint64_t offset = from->from == MR_FROM_OFFSET ? from->value : 0;
    char date[48];
    usec_t t;
    snprintf(date, sizeof date, "%" PRIu64 "-%02d-%02dT00:00Z", offset / 10000, (int)(offset / 100 % 100),
             (int)(offset % 100));
    bool is_date = offset < 21000000 && instant_parse(date, &t);
    snprintf(out, VALUE_WARNING_BYTES, "%" PRIu64 " is an offset; write a date like %s", offset,
             is_date ? date : "2026-01-31T12:00:00Z");
    return is_date || offset >= 1000000000; /* seconds since 1970 */
}
