// SPDX-License-Identifier: Apache-2.0
/*
 * The settings that a program asks for in vain, because its mailbox already exists. The library names them in
 * a notice, and the gateway in an event. Pure.
 *
 * The rule knows only the table of settings, so it covers each new row. A setting is ignored unless
 *   - the program has left it at its default,
 *   - the mailbox has that value, or
 *   - an update or a policy has decided it.
 */
#ifndef MAILROOM_MODEL_MISMATCH_H
#define MAILROOM_MODEL_MISMATCH_H

#include "model/declaration.h"

enum { MISMATCH_TEXT_BYTES_MIN = 48 };

/* Returns false if no setting is ignored. Otherwise writes a list such as "ttl 5m, dead-letter failed". If
 * that exceeds `size`, the list has only the names, and may end with "and 3 more". */
bool mismatch_describe(const struct mailbox_settings *wanted, const struct declaration *d, char *text,
                       size_t size);

#endif
