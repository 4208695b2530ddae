// SPDX-License-Identifier: Apache-2.0
/* Settings in the words of the command line, which definitions files and C programs use too. */
#ifndef MAILROOM_MODEL_SETTING_WORDS_H
#define MAILROOM_MODEL_SETTING_WORDS_H

#include "model/settings.h"

/* One setting as people type it, and back. False: invalid, see setting_expected(). */
bool setting_parse(const struct setting *row, const char *text, struct mailbox_settings *s);
/* The same for a whole option, which may stand for two settings: "1s..5m". */
bool option_parse(const struct setting *row, const char *text, struct mailbox_settings *s);
const char *option_expected(const struct setting *row, char out[SETTING_EXPECTED_BYTES]);
/* This row and the next have one option. Unless they are a range, they are a duration and a size. */
bool option_is_pair(const struct setting *row);

#endif
