// SPDX-License-Identifier: Apache-2.0
/* The names of mailboxes, subscriptions and nodes: [A-Za-z0-9._-]{1,128} */
#ifndef MAILROOM_BASE_NAME_H
#define MAILROOM_BASE_NAME_H

#include <stdbool.h>

enum { NAME_BYTES_MAX = 128 };

static inline bool name_allows(int c) {
    bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    return is_letter || (c >= '0' && c <= '9') || c == '.' || c == '_' || c == '-';
}

bool name_valid(const char *name);
/* Copies a name, cut to NAME_BYTES_MAX. */
void name_copy(char out[NAME_BYTES_MAX + 1], const char *name);

/* In a backup, one of these labels precedes the name of a subscription for which a message is part of a
 * replay. */
#define LABEL_REWIND  "rewind:"
#define LABEL_HISTORY "history:"
const char *name_after_label(const char *text); /* NULL: it is not a label and a valid name */

#endif
