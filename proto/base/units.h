// SPDX-License-Identifier: Apache-2.0
/*
 * Units. Time is an int64_t in microseconds, usec_t. Pure code receives it as an argument: `now` is
 * CLOCK_BOOTTIME, `wall` counts from 1970. Texts have the format of the command line and the
 * configuration.
 */
#ifndef MAILROOM_BASE_UNITS_H
#define MAILROOM_BASE_UNITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

typedef int64_t usec_t;

#define USEC_MS    ((usec_t)1000)
#define USEC_S     ((usec_t)1000000)
#define USEC_NEVER INT64_MAX

#define KIB ((size_t)1024)
#define MIB ((size_t)1024 * 1024)
#define GIB ((size_t)1024 * 1024 * 1024)

/* The parsers ignore case, and spaces around a value and before its unit. False: invalid or too large; *out
 * is unchanged. */

/* "17", "1_000_000": no sign, no unit. */
bool number_parse(const char *text, uint64_t *out);
/* "100ms", "5min", "1.5h", "1h30m", "7 days". Only "0" needs no unit. */
bool duration_parse(const char *text, usec_t *out);
#define DURATION_EXPECTED "a number with ms, s, m, h or d, like 30s or 1h30m"
/* "64KiB", "1.5GiB", "10Mi" (powers of 1,024), "10MB", "10M" (of 1,000), or bytes without a unit. */
bool size_parse(const char *text, uint64_t *out);
#define SIZE_EXPECTED "a number of bytes or one with KiB, MiB or GiB, like 64MiB"
/* Microseconds since 1970 for "2026-01-31", "2026-01-31 12:00", "2026-01-31T12:00:00.5+01:00". Z or an
 * offset is needed unless the local time is UTC. */
bool instant_parse(const char *text, usec_t *out);
#define INSTANT_EXPECTED "a date that exists, with Z or an offset, like 2026-01-31T12:00Z or ...T07:00-05:00"
/* "Drop_Oldest" equals "drop-oldest". */
bool choice_equal(const char *typed, const char *word);
/* The index in `words`, which ends with NULL; -1: none of them. */
int choice_parse(const char *text, const char *const *words);
/* true, yes, on, 1, and their opposites. */
bool flag_parse(const char *text, bool *out);

/* Rounded up, because 0 often means "never". */
static inline int64_t duration_ms(usec_t t) {
    return t / USEC_MS + (t % USEC_MS > 0);
}

/* The shortest exact text. Returns out. */
char *duration_format(usec_t t, char out[32]);
/* Rounded for people: "25s", "3m". */
char *duration_about(usec_t t, char out[32]);
char *instant_format(usec_t at, char out[32]); /* "2026-01-31T12:00:00Z" */
char *size_format(uint64_t bytes, char out[32]);
const char *size_about(uint64_t bytes, char out[32]); /* rounded up to a few digits */

#endif
