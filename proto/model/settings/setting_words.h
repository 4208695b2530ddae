// SPDX-License-Identifier: Apache-2.0
/* Settings in the words of the command line, which definitions files and C programs use too. */
#ifndef MAILROOM_MODEL_SETTING_WORDS_H
#define MAILROOM_MODEL_SETTING_WORDS_H

#include "model/settings/settings.h"

/* One setting as people type it, and back. False: invalid, see setting_expected(). */
bool setting_parse(const struct setting *row, const char *text, struct mailbox_settings *s);
/* The same for a whole option, which may stand for two settings: "1s..5m", "1h,1GiB". */
bool option_parse(const struct setting *row, const char *text, struct mailbox_settings *s);
const char *option_expected(const struct setting *row, char out[SETTING_EXPECTED_BYTES]);
/* This row and the next have one option. Unless they are a range, they are a duration and a size. */
bool option_is_pair(const struct setting *row);
/* Returns the first row of this row's option. */
static inline const struct setting *option_of(const struct setting *row) {
    return row > settings_table && option_is_pair(row - 1) ? row - 1 : row;
}

/* Returns the first row of an option such as "max-bytes" or "--max-bytes", or NULL. */
const struct setting *option_named(const char *name);
/* Writes all of an option's value. */
enum { OPTION_TEXT_BYTES = SETTINGS_TEXT_BYTES_MAX + 1 };
void option_format(const struct setting *row, const struct mailbox_settings *s, char out[OPTION_TEXT_BYTES]);

#endif
