// SPDX-License-Identifier: Apache-2.0
#include "client/definitions/values.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/now.h"
#include "base/units.h"
#include "client/include/mailroom.h"
#include "model/dead_letter_causes.h"
#include "model/setting_notes.h"

bool option_misleads(const struct setting *row, const char *text, char out[VALUE_WARNING_BYTES]) {
    uint64_t number;
    if (!option_is_pair(row) || row->starts_range || !number_parse(text, &number) || !number)
        return false;
    snprintf(out, VALUE_WARNING_BYTES, "%s %" PRIu64 " means bytes; for seconds, write %" PRIu64 "s",
             row->option, number, number);
    return true;
}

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
    char date[32];
    usec_t t;
    snprintf(date, sizeof date, "%" PRIu64 "-%02d-%02d", offset / 10000, (int)(offset / 100 % 100),
             (int)(offset % 100));
    bool is_date = offset < 21000000 && instant_parse(date, &t);
    snprintf(out, VALUE_WARNING_BYTES, "%" PRIu64 " is an offset; write a date like %s", offset,
             is_date ? date : "2026-01-31T12:00:00Z");
    return is_date || offset >= 1000000000; /* seconds since 1970 */
}

const char *settings_drop_warning(const struct mailbox_settings *s, uint32_t fields) {
    static const char *const warnings[] = {
        [DEAD_LETTER_ON_EXPIRED] =
            "expired messages do not become dead letters; add expired to --dead-letter-on",
        [DEAD_LETTER_ON_OVERFLOW] =
            "messages dropped at the limit do not become dead letters; add overflow to --dead-letter-on",
        [CAUSES_OF_QUEUES] = "expired messages and those dropped at the limit do not become dead letters; "
                             "set --dead-letter-on to expired,overflow"};
    const uint32_t relevant = SETTINGS_TTL | SETTINGS_MAX_MESSAGES | SETTINGS_MAX_BYTES | SETTINGS_OVERFLOW |
                              SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_ON;
    return fields & relevant ? warnings[causes_dropped(s)] : NULL;
}

const char *settings_order_warning(const struct mailbox_settings *s) {
    if (!s->ordered_keys || s->max_deliveries)
        return NULL;
    return s->ttl || s->ttl_zero ? "without --max-deliveries, a poison message stops its key until it expires"
                                 : "without --max-deliveries, a poison message stops its key for good";
}

size_t settings_warnings(const struct mailbox_settings *s, uint32_t fields,
                         const char *out[SETTINGS_WARNINGS_MAX]) {
    size_t count = 0;
    const struct declaration d = {.own = *s};
    SETTINGS_FOREACH(row) {
        if (!(row->update & fields) || !setting_note(row, s, &d))
            continue;
        if (row->update == SETTINGS_DEAD_LETTER_ON)
            out[count++] = "--dead-letter-on has no effect without --dead-letter or --dead-letter-exchange";
        else if (row->update == SETTINGS_DEAD_LETTER_KEY)
            out[count++] = "--dead-letter-key has no effect without --dead-letter-exchange";
        else if (row->update == SETTINGS_ISOLATE_RETRIES)
            out[count++] = "--isolate-retries has no effect without a --max-deliveries of 3 or more";
        else if (row->update == SETTINGS_DISPATCH)
            out[count++] =
                "without --route key, messages of one key go to several partitions and lose their order";
    }
    const char *drops = settings_drop_warning(s, fields);
    if (drops)
        out[count++] = drops;
    if (fields & SETTINGS_MAX_DELIVERIES && settings_order_warning(s))
        out[count++] = settings_order_warning(s);
    return count;
}
