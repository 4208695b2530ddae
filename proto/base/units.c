// SPDX-License-Identifier: Apache-2.0
#include "base/units.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

struct unit {
    const char *name;
    uint64_t factor;
};

static const struct unit durations[] = {{"d", 86400000000}, {"h", 3600000000}, {"m", 60000000},
                                        {"s", 1000000},     {"ms", 1000},      {"us", 1},
                                        {NULL, 0}};
static const struct unit sizes[] = {
    {"TiB", 1ull << 40}, {"GiB", 1ull << 30}, {"MiB", 1ull << 20}, {"KiB", 1ull << 10}, {"", 1}, {NULL, 0}};

/* For reading: each row has all spellings of a unit. */
static const struct unit typed_durations[] = {{"w week weeks", 604800000000},
                                              {"d day days", 86400000000},
                                              {"h hr hrs hour hours", 3600000000},
                                              {"m min mins minute minutes", 60000000},
                                              {"s sec secs second seconds", 1000000},
                                              {"ms msec millisecond milliseconds", 1000},
                                              {"us \u00b5s \u03bcs usec microsecond microseconds", 1},
                                              {NULL, 0}};
static const struct unit typed_sizes[] = {{"TiB Ti", 1ull << 40},  {"GiB Gi", 1ull << 30},
                                          {"MiB Mi", 1ull << 20},  {"KiB Ki", 1ull << 10},
                                          {"TB T", 1000000000000}, {"GB G", 1000000000},
                                          {"MB M", 1000000},       {"kB k", 1000},
                                          {"B byte bytes", 1},     {NULL, 0}};

static bool is_digit(char c) {
    return c >= '0' && c <= '9';
}

/* Also skips no-break spaces, which come with text that was copied from a page. */
static const char *skip_spaces(const char *p) {
    for (;;) {
        if (*p && strchr(" \t\r\n", *p))
            p++;
        else if (strncmp(p, "\u00a0", 2) == 0)
            p += 2;
        else
            return p;
    }
}

/* The take_ functions move *p past what they have read. */
static bool take_char(const char **p, const char *any) {
    bool found = **p && strchr(any, **p);
    *p += found;
    return found;
}

static bool take_whole(const char **p, uint64_t *n) {
    if (!is_digit(**p))
        return false;
    for (*n = 0; is_digit(**p); ++*p) {
        if (__builtin_mul_overflow(*n, 10, n) || __builtin_add_overflow(*n, (uint64_t)(**p - '0'), n))
            return false;
        *p += (*p)[1] == '_' && is_digit((*p)[2]);
    }
    return true;
}

/* The digits after a decimal point, times `factor`. Rounded up, because 0 often means "no limit". */
static uint64_t fraction_of(const char *digits, size_t count, uint64_t factor) {
    uint64_t value = 0;
    while (count--)
        value = (value + (uint64_t)(digits[count] - '0') * factor + 9) / 10;
    return value;
}

/* The factor of the longest spelling that the text starts with; 0: none. */
static uint64_t take_unit(const char **p, const struct unit *units) {
    size_t longest = 0, size;
    uint64_t factor = 0;
    for (; units->name; units++)
        for (const char *name = units->name; *name; name += size + (name[size] == ' ')) {
            size = strcspn(name, " ");
            if (size > longest && strncasecmp(*p, name, size) == 0) {
                longest = size;
                factor = units->factor;
            }
        }
    *p += longest;
    return factor;
}

/* "1.5 h". Returns the unit's factor; 0: invalid. The smallest unit has no fractions. */
static uint64_t take_amount(const char **p, const struct unit *units, uint64_t *out) {
    uint64_t whole = 0;
    size_t count = 0;
    if (**p != '.' && !take_whole(p, &whole))
        return 0;
    if (take_char(p, ".") && !(count = strspn(*p, "0123456789")))
        return 0;
    const char *digits = *p;
    *p = skip_spaces(*p + count);
    uint64_t factor = take_unit(p, units);
    *p = skip_spaces(*p);
    if ((count && factor == 1) || __builtin_mul_overflow(whole, factor, &whole) ||
        __builtin_add_overflow(whole, fraction_of(digits, count, factor), out))
        return 0;
    return factor;
}

bool number_parse(const char *text, uint64_t *out) {
    uint64_t n;
    const char *p = skip_spaces(text ? text : "");
    if (!take_whole(&p, &n) || *skip_spaces(p))
        return false;
    *out = n;
    return true;
}

bool duration_parse(const char *text, usec_t *out) {
    uint64_t sum = 0, part, previous = UINT64_MAX;
    const char *p = skip_spaces(text ? text : "");
    const char *unit = skip_spaces(p + strspn(p, "0123456789._"));
    if (number_parse(p, &part) && part == 0)
        p = "0s";
    if (unit[0] == 'M' && !*skip_spaces(unit + 1)) /* minutes, months or megabytes? */
        return false;
    do {
        uint64_t factor = take_amount(&p, typed_durations, &part);
        if (!factor || factor >= previous || __builtin_add_overflow(sum, part, &sum) || sum >= INT64_MAX)
            return false;
        previous = factor;
    } while (*p);
    *out = (usec_t)sum;
    return true;
}

bool size_parse(const char *text, uint64_t *out) {
    uint64_t n;
    const char *p = skip_spaces(text ? text : "");
    if (!number_parse(p, &n) && (!take_amount(&p, typed_sizes, &n) || *p))
        return false;
    *out = n;
    return true;
}

/* One to `width` digits, with a value of at most `most`. */
static bool take_field(const char **p, int width, int most, int *out) {
    if (!is_digit(**p))
        return false;
    for (*out = 0; width-- && is_digit(**p); ++*p)
        *out = *out * 10 + (**p - '0');
    return *out <= most;
}

static int leap_years_until(int year) {
    return year / 4 - year / 100 + year / 400;
}

static bool take_date(const char **p, usec_t *out) {
    int year, month, day;
    if (!take_field(p, 4, 9999, &year) || !take_char(p, "-/") || !take_field(p, 2, 12, &month) ||
        !take_char(p, "-/") || !take_field(p, 2, 31, &day) || year < 1970 || !month || !day)
        return false;
    int february = 28 + leap_years_until(year) - leap_years_until(year - 1);
    const int lengths[] = {31, february, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    int64_t days = (year - 1970) * 365 + leap_years_until(year - 1) - leap_years_until(1969) + day - 1;
    for (int i = 0; i < month - 1; i++)
        days += lengths[i];
    *out = days * 86400 * USEC_S;
    return day <= lengths[month - 1];
}

static bool take_time_of_day(const char **p, usec_t *out, bool *has_offset) {
    int hour, minute, second = 0;
    size_t count = 0;
    if (!take_field(p, 2, 23, &hour) || !take_char(p, ":") || !take_field(p, 2, 59, &minute))
        return false;
    if (take_char(p, ":") &&
        (!take_field(p, 2, 60, &second) || (take_char(p, ".,") && !(count = strspn(*p, "0123456789")))))
        return false;
    *out = (hour * 3600 + minute * 60 + second) * USEC_S + (usec_t)fraction_of(*p, count, USEC_S);
    *p = skip_spaces(*p + count);
    int sign = **p == '-' ? -1 : 1;
    if (!take_char(p, "+-")) {
        *has_offset = take_unit(p, (const struct unit[]){{"Z UTC GMT", 1}, {NULL, 0}});
        return true;
    }
    *has_offset = true;
    minute = 0;
    if (strspn(*p, "0123456789") == 3 || !take_field(p, 2, 23, &hour) ||
        ((take_char(p, ":") || is_digit(**p)) && !take_field(p, 2, 59, &minute)))
        return false;
    *out -= sign * (hour * 3600 + minute * 60) * USEC_S;
    return true;
}

/* Also half a year later, so that a script in London does not work in winter only. */
static bool local_time_is_utc(time_t at) {
    struct tm then, later;
    tzset();
    return localtime_r(&at, &then) && localtime_r(&(time_t){at + 182L * 86400}, &later) && !then.tm_gmtoff &&
           !later.tm_gmtoff;
}

bool instant_parse(const char *text, usec_t *out) {
    bool has_offset = false;
    usec_t date, in_day = 0;
    const char *p = skip_spaces(text ? text : "");
    if (!take_date(&p, &date) || is_digit(*p))
        return false;
    p = skip_spaces(p);
    if (((take_char(&p, "Tt") || *p) && !take_time_of_day(&p, &in_day, &has_offset)) || *skip_spaces(p) ||
        date + in_day < 0 || (!has_offset && !local_time_is_utc(date / USEC_S)))
        return false;
    *out = date + in_day;
    return true;
}

static int choice_letter(char c) {
    return c == '_' || c == ' ' ? '-' : tolower((unsigned char)c);
}

bool choice_equal(const char *typed, const char *word) {
    for (typed = skip_spaces(typed ? typed : ""); *word; typed++, word++)
        if (choice_letter(*typed) != choice_letter(*word))
            return false;
    return !*skip_spaces(typed);
}

int choice_parse(const char *text, const char *const *words) {
    for (int i = 0; words[i]; i++)
        if (choice_equal(text, words[i]))
            return i;
    return -1;
}

bool flag_parse(const char *text, bool *out) {
    static const char *const words[] = {"false", "true", "no", "yes", "off", "on", "0", "1", NULL};
    int found = choice_parse(text, words);
    if (found >= 0)
        *out = found % 2;
    return found >= 0;
}

static char *format_with_unit(uint64_t n, const struct unit *units, char *out) {
    while (units[1].name && (n % units->factor != 0 || n == 0))
        units++;
    snprintf(out, 32, "%llu%s", (unsigned long long)(n / units->factor), units->name);
    return out;
}

char *duration_format(usec_t t, char out[32]) {
    if (t == 0)
        return strcpy(out, "0s");
    return format_with_unit((uint64_t)t, durations, out);
}

char *size_format(uint64_t bytes, char out[32]) {
    return format_with_unit(bytes, sizes, out);
}

char *duration_about(usec_t t, char out[32]) {
    static const usec_t units[] = {24 * 3600 * USEC_S, 3600 * USEC_S, 60 * USEC_S, USEC_S, USEC_MS};
    size_t i = 0;
    while (i < 4 && t < 2 * units[i])
        i++;
    return duration_format(t / units[i] * units[i], out);
}

char *instant_format(usec_t at, char out[32]) {
    struct tm utc = {0};
    gmtime_r(&(time_t){at / USEC_S}, &utc);
    strftime(out, 32, "%Y-%m-%dT%H:%M:%SZ", &utc);
    return out;
}

const char *size_about(uint64_t bytes, char out[32]) {
    uint64_t unit = KIB;
    while (bytes / unit >= 10 * KIB)
        unit *= KIB;
    return size_format((bytes + unit - 1) / unit * unit, out);
}
