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

static bool word_parse(const struct setting *row, const char *text, size_t size, uint64_t *out) {
    char word[64];
    snprintf(word, sizeof word, "%.*s", (int)size, text);
    int found = choice_parse(word, row->words);
    *out = (uint64_t)found;
    return found >= 0;
}

static bool value_parse(const struct setting *row, const char *text, uint64_t *out) {
    switch (row->type) {
    case SETTING_DURATION:
        return duration_parse(text, (usec_t *)out);
    case SETTING_SIZE:
        return size_parse(text, out);
    case SETTING_FLAG: {
        bool flag = false, valid = flag_parse(text, &flag);
        *out = flag;
        return valid;
    }
    case SETTING_CHOICE:
        return word_parse(row, text, strlen(text), out);
    case SETTING_CHOICES:
        for (uint64_t word; *(text += strspn(text, ", ")); text += strcspn(text, ", ")) {
            if (!word_parse(row, text, strcspn(text, ", "), &word))
                return false;
            *out |= UINT64_C(1) << word;
        }
        return true;
    default:
        return number_parse(text, out);
    }
}

bool setting_parse(const struct setting *row, const char *text, struct mailbox_settings *s) {
    if (setting_is_text(row))
        return setting_put_text(s, row->place, text) && setting_valid(row, s);
    uint64_t value = 0;
    bool off = row->level && !*text;
    if (!off && (!value_parse(row, text, &value) || value > setting_max(row)))
        return false;
    setting_put(s, row->place, value);
    return setting_valid(row, s);
}

/* "MIN..MAX", or one value for both. */
static bool range_parse(const struct setting *row, const char *text, struct mailbox_settings *s) {
    const char *dots = strstr(text, "..");
    char first[64];
    int size =
        snprintf(first, sizeof first, "%.*s", (int)(dots ? (size_t)(dots - text) : strlen(text)), text);
    return size < (int)sizeof first && setting_parse(row, first, s) &&
           setting_parse(row + 1, dots ? dots + 2 : text, s) &&
           setting_get(s, row[0].place) <= setting_get(s, row[1].place) &&
           setting_is_on(row, s) == setting_is_on(row + 1, s);
}

bool option_is_pair(const struct setting *row) {
    return row + 1 < settings_table + SETTINGS_COUNT && strcmp(row[0].option, row[1].option) == 0;
}

bool option_parse(const struct setting *row, const char *text, struct mailbox_settings *s) {
    if (row->starts_range)
        return range_parse(row, text, s);
    if (!option_is_pair(row))
        return setting_parse(row, text, s);
    if (*text && text[strlen(text) - 1] == 'M')
        return false; /* minutes, months or megabytes */
    return setting_parse(row, text, s) || setting_parse(row + 1, text, s);
}

bool option_misleads(const struct setting *row, const char *text, char out[VALUE_WARNING_BYTES]) {
    uint64_t number;
    if (!option_is_pair(row) || row->starts_range || !number_parse(text, &number) || !number)
        return false;
    snprintf(out, VALUE_WARNING_BYTES, "%s %" PRIu64 " means bytes; for seconds, write %" PRIu64 "s",
             row->option, number, number);
    return true;
}

const char *option_expected(const struct setting *row, char out[SETTING_EXPECTED_BYTES]) {
    return row->starts_range     ? "MIN..MAX with 0 < MIN <= MAX <= 10 years, like 1s..5m"
           : option_is_pair(row) ? "a duration (1h) or a size (1GiB)"
                                 : setting_expected(row, out);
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
        else if (row->update == SETTINGS_DISPATCH)
            out[count++] =
                "without --route key, messages of one key go to several partitions and lose their order";
    }
    const char *drops = settings_drop_warning(s, fields);
    if (drops)
        out[count++] = drops;
    return count;
}
