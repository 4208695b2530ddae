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

#endif
