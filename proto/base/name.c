// SPDX-License-Identifier: Apache-2.0
#include "base/name.h"

#include <string.h>

/* Not by strspn, which builds a table in each call. */
bool name_valid(const char *name) {
    size_t n = 0;
    while (name_allows(name[n]))
        n++;
    return n > 0 && n <= NAME_BYTES_MAX && name[n] == 0;
}

const char *name_after_label(const char *text) {
    bool has_label = strncmp(text, LABEL_REWIND, strlen(LABEL_REWIND)) == 0 ||
                     strncmp(text, LABEL_HISTORY, strlen(LABEL_HISTORY)) == 0;
    const char *name = has_label ? strchr(text, ':') + 1 : "";
    return name_valid(name) ? name : NULL;
}

void name_copy(char out[NAME_BYTES_MAX + 1], const char *name) {
    size_t size = strnlen(name, NAME_BYTES_MAX);
    memcpy(out, name, size);
    out[size] = 0;
}
