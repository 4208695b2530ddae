// SPDX-License-Identifier: Apache-2.0
/* The warnings about a request for settings, on every way in: those of settings/setting_notes.h, and one
 * about a missing dead-letter target. Both functions return a new array of texts, and may block. */
#ifndef MAILROOM_DEFINITIONS_CAUTIONS_H
#define MAILROOM_DEFINITIONS_CAUTIONS_H

#include "client/definitions/price.h"

/* For a mailbox that has just been created by a request that set `fields`. */
json_t *cautions_of_created(mr_client *client, const char *mailbox, uint32_t fields);
/* For the creations and updates in a price. With `has_names`, each text begins with its mailbox. */
json_t *cautions_of_price(struct price *price, bool has_names);

#endif
