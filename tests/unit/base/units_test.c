// SPDX-License-Identifier: Apache-2.0
#include "base/units.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

Test(units, durations_are_parsed) {
    static const struct {
        const char *text;
        usec_t value; /* -1: an error */
    } rows[] = {
        {"100ms", 100000},
        {"2s", 2000000},
        {"5m", 300000000},
        {"1h", 3600000000},
        {"7d", 604800000000},
        {"7us", 7},
        {"0s", 0},
        {"", -1},
        {"5", -1},
        {"s", -1},
        {"-1s", -1},
        {"+1s", -1},
        {" 1s", 1000000},
        {"1s ", 1000000},
        {"1 s", 1000000},
        {"1.5s", 1500000},
        {"1S", 1000000},
        {"0", 0},
        {"1h30m", 5400000000},
        {"1H 30M", 5400000000},
        {"5min", 300000000},
        {"2 days", 172800000000},
        {"0.0000001s", 1},
        {"10M", -1},
        {"1h30", -1},
        {"30m1h", -1},
        {"1,5h", -1},
        {"1 month", -1},
        {"1ks", -1},
        {"1sm", -1},
        {"18446744073709551616s", -1},
        {"9223372036854775807us", -1},
        {"106751992d", -1},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        usec_t t = -7;
        cr_assert_eq(duration_parse(rows[i].text, &t), rows[i].value >= 0, "%s", rows[i].text);
        cr_assert_eq(t, rows[i].value >= 0 ? rows[i].value : -7, "%s", rows[i].text);
    }
    usec_t t;
    cr_assert(!duration_parse(NULL, &t));
}

Test(units, sizes_are_parsed) {
    static const struct {
        const char *text;
        bool good;
        uint64_t value;
    } rows[] = {
        {"0", true, 0},
        {"17", true, 17},
        {"64KiB", true, 65536},
        {"8MiB", true, 8388608},
        {"1GiB", true, 1 << 30},
        {"18446744073709551615", true, UINT64_MAX},
        {"17179869184GiB", false, 0},
        {"8MB", true, 8000000},
        {"8mib", true, 8388608},
        {"MiB", false, 0},
        {"1.5MiB", true, 1572864},
        {"10 Mi", true, 10485760},
        {"1_000", true, 1000},
        {"1.000", false, 0},
        {"1,000kB", false, 0},
        {"8Mbit", false, 0},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t n = 99;
        cr_assert_eq(size_parse(rows[i].text, &n), rows[i].good, "%s", rows[i].text);
        cr_assert_eq(n, rows[i].good ? rows[i].value : 99, "%s", rows[i].text);
    }
}

Test(units, values_are_written_in_the_shortest_exact_form) {
    char out[32];
    cr_assert_str_eq(duration_format(90 * USEC_S, out), "90s");
    cr_assert_str_eq(duration_format(120 * USEC_S, out), "2m");
    cr_assert_str_eq(duration_format(1500, out), "1500us");
    cr_assert_str_eq(duration_format(0, out), "0s");
    cr_assert_str_eq(size_format(8 * MIB, out), "8MiB");
    cr_assert_str_eq(size_format(1025, out), "1025");
    cr_assert_str_eq(size_format(0, out), "0");
}

Test(units, values_are_rounded_for_display) {
    char out[32];
    cr_assert_str_eq(duration_about(0, out), "0s");
    cr_assert_str_eq(duration_about(1999 * USEC_MS, out), "1999ms");
    cr_assert_str_eq(duration_about(25900 * USEC_MS, out), "25s");
    cr_assert_str_eq(duration_about(3599 * USEC_S, out), "59m");
    cr_assert_str_eq(duration_about(47 * 3600 * USEC_S, out), "47h");
    cr_assert_str_eq(duration_about(49 * 3600 * USEC_S, out), "2d");
}

Test(units, what_is_written_is_read_back) {
    unsigned seed = 1;
    for (int i = 0; i < 20000; i++) {
        char text[32];
        uint64_t n = (uint64_t)rand_r(&seed) << rand_r(&seed) % 32, bytes;
        usec_t span = (usec_t)rand_r(&seed) * (i % 2 ? USEC_S : 1), t;
        cr_assert(size_parse(size_format(n, text), &bytes) && bytes == n, "%s", text);
        cr_assert(duration_parse(duration_format(span, text), &t) && t == span, "%s", text);
    }
}

Test(units, parts_and_fractions_add_up) {
    unsigned seed = 2;
    for (int i = 0; i < 20000; i++) {
        char text[64];
        int h = rand_r(&seed) % 1000, m = rand_r(&seed) % 100, ms = rand_r(&seed) % 100000;
        usec_t t;
        uint64_t bytes;
        snprintf(text, sizeof text, i % 2 ? "%dh%dm%d.%03ds" : " %d Hours %d MIN %d.%03d sec\r", h, m,
                 ms / 1000, ms % 1000);
        cr_assert(duration_parse(text, &t) && t == (h * 3600 + m * 60) * USEC_S + ms * USEC_MS, "%s", text);
        snprintf(text, sizeof text, "%d.%03d gib", ms / 1000, ms % 1000);
        cr_assert(size_parse(text, &bytes) && bytes == (((uint64_t)ms << 30) + 999) / 1000, "%s", text);
    }
}

Test(units, times_agree_with_the_c_library) {
    static const char *const forms[] = {"%FT%T%z", "%F %T %z", "%Y/%-m/%-d %-H:%M%z", "%Ft%T.000%z"};
    unsigned seed = 3;
    for (int i = 0; i < 20000; i++) {
        char text[64];
        long offset = (rand_r(&seed) % 97 - 48) * 900;
        time_t at = 86400 + (time_t)rand_r(&seed) * 60, local = at + offset;
        struct tm tm;
        usec_t t;
        gmtime_r(&local, &tm);
        tm.tm_gmtoff = offset;
        strftime(text, sizeof text, forms[i % 4], &tm);
        cr_assert(instant_parse(text, &t) && t == at * USEC_S, "%s", text);
    }
}

Test(units, impossible_times_are_refused) {
    static const char *const texts[] = {"2026-02-31",  "2100-02-29",       "2026-13-01",          "2026-00-10",
                                        "01/02/2026",  "2026-01-01T24:00", "1969-12-31",          "20261224",
                                        "2026-01-01T", "2026-01-011:00",   "2026-01-01 10:00 CET"};
    usec_t t;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        cr_assert_not(instant_parse(texts[i], &t), "%s", texts[i]);
    cr_assert(instant_parse("1970-01-01T01:00:17.581668+01:00", &t) && t == 17581668);
}

Test(units, choices_ignore_case_and_the_kind_of_dash) {
    static const char *const words[] = {"reject", "drop-oldest", NULL};
    bool flag = false;
    cr_assert_eq(choice_parse(" Drop_Oldest ", words), 1);
    cr_assert_eq(choice_parse("drop", words), -1);
    cr_assert_eq(choice_parse("rejected", words), -1);
    cr_assert(flag_parse("TRUE", &flag) && flag);
    cr_assert(flag_parse("Off", &flag) && !flag);
    cr_assert_not(flag_parse("maybe", &flag));
}
