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

void name_copy(char out[NAME_BYTES_MAX + 1], const char *name) {
    size_t size = strnlen(name, NAME_BYTES_MAX);
    memcpy(out, name, size);
    out[size] = 0;
}
