// SPDX-License-Identifier: Apache-2.0
/* Typed tables as JSON (see arguments_json_text), and back without loss. */
#ifndef MAILROOM_JSON_ARGUMENTS_H
#define MAILROOM_JSON_ARGUMENTS_H

#include <jansson.h>

#include "model/arguments.h"

/* A new object. The table must be valid. */
json_t *json_arguments(struct arguments table);
/* Fills an empty encoder, which the caller frees in any case. NULL counts as {}. False: not an object, or not
 * ARGUMENTS_EXPECTED. */
bool arguments_from_json(json_t *object, struct encoder *out);
bool arguments_from_text(const char *text, struct encoder *out);
/* queue_asks_for_order for the record of a queue. False also if the text is no table. */
bool arguments_text_asks_for_order(const char *text);

#endif
