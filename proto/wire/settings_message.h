// SPDX-License-Identifier: Apache-2.0
/* A mailbox's settings as a protobuf message. */
#ifndef MAILROOM_WIRE_SETTINGS_MESSAGE_H
#define MAILROOM_WIRE_SETTINGS_MESSAGE_H

#include "model/settings/settings_request.h"
#include "wire/frames.h"

/* False: a value is out of range. */
bool settings_read_message(const Mr__Settings *in, struct mailbox_settings *out);
/* Reads the settings of a creation or of a lookup; NULL means the defaults. False: as above, or a setting is
 * one that only the cluster derives. */
bool settings_read_request(const Mr__Settings *in, uint64_t named, struct settings_request *out);
/* Strings point into `in`. */
void settings_fill_message(const struct mailbox_settings *in, Mr__Settings *out);

/* A program that sets the highest bit, as in ~0, means only the members of its mr_settings. */
static inline uint32_t settings_named_fields(const Mr__MailboxUpdate *m) {
    return m->fields > INT32_MAX ? m->fields & SETTINGS_STRUCT_FIELDS : m->fields;
}

#endif
