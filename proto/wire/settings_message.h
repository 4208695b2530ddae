// SPDX-License-Identifier: Apache-2.0
/* A mailbox's settings as a protobuf message. */
#ifndef MAILROOM_WIRE_SETTINGS_MESSAGE_H
#define MAILROOM_WIRE_SETTINGS_MESSAGE_H

#include "model/settings.h"
#include "wire/frames.h"

/* False: a value is out of range. */
bool settings_read_message(const Mr__Settings *in, struct mailbox_settings *out);
/* Strings point into `in`. */
void settings_fill_message(const struct mailbox_settings *in, Mr__Settings *out);

#endif
