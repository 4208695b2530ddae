// SPDX-License-Identifier: Apache-2.0
/* Tells people where a setting acts otherwise than its value suggests. Pure. */
#ifndef MAILROOM_MODEL_SETTING_NOTES_H
#define MAILROOM_MODEL_SETTING_NOTES_H

#include "model/settings/declaration.h"

/* Returns a static text to show beside the value in force, or NULL if the value says it all. */
const char *setting_note(const struct setting *row, const struct mailbox_settings *in_force,
                         const struct declaration *d);

/* A note that a request is warned of. The text begins with the name of the row's option. */
struct caution {
    const struct setting *row;
    char text[SETTINGS_TEXT_BYTES_MAX + POLICY_NAME_BYTES_MAX + 96];
};

enum { CAUTIONS_MAX = 2 * SETTINGS_COUNT };

/* Gives the cautions for a request that sets `fields` (enum settings_field), and returns their number. A
 * request that `creates` the mailbox sets the fixed settings too. The other parameters are the result. */
size_t settings_cautions(uint32_t fields, bool creates, const struct mailbox_settings *in_force,
                         const struct declaration *d, struct caution out[CAUTIONS_MAX]);

struct setting_origin {
    const char *kind; /* "policy" or "operator policy"; NULL: no policy decides the setting */
    const char *name; /* points into the declaration */
};

struct setting_origin setting_origin(const struct setting *row, const struct declaration *d);

#endif
