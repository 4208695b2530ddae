// SPDX-License-Identifier: Apache-2.0
/* Lists the settings that a program ensures in vain, for the library's notice and the gateway's event. */
#ifndef MAILROOM_MODEL_MISMATCH_H
#define MAILROOM_MODEL_MISMATCH_H

#include "model/settings/settings.h"

enum { MISMATCH_TEXT_BYTES_MIN = 48 };

/* Returns false if `rows` (setting_bit) has nothing to report. Otherwise writes a list such as "ttl 5m,
 * dead-letter failed". If that exceeds `size`, the list has only the names, and may end with
 * "and 3 more". */
bool mismatch_describe(const struct mailbox_settings *wanted, uint64_t rows, char *text, size_t size);

#endif
