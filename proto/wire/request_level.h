// SPDX-License-Identifier: Apache-2.0
/* The release level that the receiver of a request needs. An earlier release would ignore the parts that it
 * does not know, and carry out the rest. */
#ifndef MAILROOM_WIRE_REQUEST_LEVEL_H
#define MAILROOM_WIRE_REQUEST_LEVEL_H

#include "wire/requests.h"

/* Returns the highest level of the request's optional parts, or 0 if it has none. */
unsigned request_parts_level(const Mr__Request *m);
/* Returns the higher of that level and the level of the request's type. */
unsigned request_level(const Mr__Request *m);

struct setting;
/* Returns the setting of the highest level that a creation or an update of a mailbox asks for, so that a
 * refusal can name it. NULL: every level from LEVEL_OLDEST on has all of the request's settings. */
const struct setting *request_newest_setting(const Mr__Request *m);

#endif
