// SPDX-License-Identifier: Apache-2.0
/* Tells people where a setting acts otherwise than its value suggests. Pure. */
#ifndef MAILROOM_MODEL_SETTING_NOTES_H
#define MAILROOM_MODEL_SETTING_NOTES_H

#include "model/declaration.h"

/* Returns a static text to show beside the value in force, or NULL if the value says it all. */
const char *setting_note(const struct setting *row, const struct mailbox_settings *in_force,
                         const struct declaration *d);

struct setting_origin {
    const char *kind; /* "policy" or "operator policy"; NULL: no policy decides the setting */
    const char *name; /* points into the declaration */
};

struct setting_origin setting_origin(const struct setting *row, const struct declaration *d);

#endif
