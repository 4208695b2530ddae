// SPDX-License-Identifier: Apache-2.0
#include "base/name.h"

#include <string.h>

bool name_valid(const char *name) {
    size_t n = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-");
    return n > 0 && n <= NAME_BYTES_MAX && name[n] == 0;
}

void name_copy(char out[NAME_BYTES_MAX + 1], const char *name) {
    size_t size = strnlen(name, NAME_BYTES_MAX);
    memcpy(out, name, size);
    out[size] = 0;
}
