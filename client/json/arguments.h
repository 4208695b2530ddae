// SPDX-License-Identifier: Apache-2.0
/* Typed tables as JSON (see arguments_json_text), and back without loss. */
#ifndef MAILROOM_JSON_ARGUMENTS_H
#define MAILROOM_JSON_ARGUMENTS_H

#include <jansson.h>

#include "model/queue_arguments.h"

/* A new object. The table must be valid. */
json_t *json_arguments(struct arguments table);
/* Fills an empty encoder, which the caller frees in any case. NULL counts as {}. False: not an object, or not
 * ARGUMENTS_EXPECTED. */
bool arguments_from_json(json_t *object, struct encoder *out);
bool arguments_from_text(const char *text, struct encoder *out);
/* queue_idle_promises for a record as text, which may be no table. */
uint64_t arguments_text_idle_promises(const char *text, const struct mailbox_settings *own);

#endif
