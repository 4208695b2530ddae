// SPDX-License-Identifier: Apache-2.0
/* Tells people where a setting acts otherwise than its value suggests. Pure. */
#ifndef MAILROOM_MODEL_SETTING_NOTES_H
#define MAILROOM_MODEL_SETTING_NOTES_H

#include "model/declaration.h"

/* Returns a static text to show beside the value in force, or NULL if the value says it all. */
const char *setting_note(const struct setting *row, const struct mailbox_settings *in_force,
                         const struct declaration *d);

#endif
