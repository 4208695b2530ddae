// SPDX-License-Identifier: Apache-2.0
/* The setting dead_letter_key. An empty setting keeps each message's own key, so the empty key has a marker.
 */
#ifndef MAILROOM_MODEL_DEAD_LETTER_KEY_H
#define MAILROOM_MODEL_DEAD_LETTER_KEY_H

#include <string.h>

#define DEAD_LETTER_KEY_EMPTY "\"\""

/* The routing key that the setting stands for. */
static inline const char *dead_letter_key_read(const char *setting) {
    return strcmp(setting, DEAD_LETTER_KEY_EMPTY) == 0 ? "" : setting;
}

#endif
