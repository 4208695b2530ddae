// SPDX-License-Identifier: Apache-2.0
#include "client/definitions/values.h"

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
