// SPDX-License-Identifier: Apache-2.0
/*
 * The settings that a creation or an update asks for. Each way in translates its words into this type, and
 * decides nothing else. Pure.
 *
 * A named value is a choice, even if it equals the default. A setting that is not named has the value that
 * the request began with.
 */
#ifndef MAILROOM_MODEL_SETTINGS_REQUEST_H
#define MAILROOM_MODEL_SETTINGS_REQUEST_H

#include "model/settings/settings.h"

struct settings_request {
    struct mailbox_settings values;
    uint64_t named; /* setting_bit of each row */
    /* enum settings_field: an update sets these too, but names no choice. A default's value leaves the
     * setting to policies. Another value does not count as an operator's change. */
    uint32_t cleared;
};

static inline bool request_names(const struct settings_request *r, const struct setting *row) {
    return r->named & setting_bit(row);
}

/* Begins with the defaults, and names nothing. */
void request_init(struct settings_request *r);
/* For settings that come without names, such as mr_settings. Names the values that differ from the defaults,
 * except the overflow and the ack timeout that an AMQP queue has without asking. */
struct settings_request request_of_values(const struct mailbox_settings *values);
/* Names the settings in `fields` (enum settings_field). */
struct settings_request request_of_fields(const struct mailbox_settings *values, uint32_t fields);

/* Names an option, and reads its value as option_parse does. False: see option_expected. */
bool request_add(struct settings_request *r, const struct setting *option, const char *text);
/* Adds what follows from the values, such as the route of ordered keys. Rounds durations up to whole
 * milliseconds, and clears the derived settings. The library does this to each request that it sends. */
void request_complete(struct settings_request *r);

/* The table has the defaults that libraries send, and that earlier mailboxes have. This gives a creation the
 * defaults of today. A controller calls it before it proposes. */
void request_take_defaults(struct settings_request *r);

/* Returns the settings (enum settings_field) that an update with this request changes. */
uint32_t request_fields(const struct settings_request *r);
/* Returns a named row that no update can change, or NULL. */
const struct setting *request_fixed(const struct settings_request *r);

#endif
