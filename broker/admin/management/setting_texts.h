// SPDX-License-Identifier: Apache-2.0
/* The settings of mailboxes as the dashboard's forms have them: one text for each row of the model's table,
 * under a name such as "max-bytes". The empty text stands for the default. */
#ifndef MAILROOM_ADMIN_SETTING_TEXTS_H
#define MAILROOM_ADMIN_SETTING_TEXTS_H

#include <jansson.h>

#include "model/arguments.h"
#include "model/settings/settings.h"

enum { SETTING_LABEL_BYTES = 32 };

/* Returns `out`, with the row's name in forms. */
const char *setting_label(const struct setting *row, char out[SETTING_LABEL_BYTES]);
/* Returns the row of a form's field, or NULL if there is no such field. */
const struct setting *setting_labelled(const char *label);
/* Returns the texts of the settings that `fields` (enum settings_field) names. */
json_t *setting_texts(const struct mailbox_settings *s, uint32_t fields);
/* Appends a sentence for each argument without an effect. */
void warn_of_arguments(json_t *warnings, struct arguments all, bool stream);

#endif
