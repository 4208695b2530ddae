// SPDX-License-Identifier: Apache-2.0
#include "supervisor/libraries.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The kernel writes a mapping as "ADDRESSES PERMISSIONS OFFSET DEVICE INODE PATH". */
static bool is_deleted_code(const char *mapping) {
    if (strstr(mapping, " /memfd:")) /* never had a file */
        return false;
    return strstr(mapping, " r-xp ") && strstr(mapping, " (deleted)\n");
}

bool libraries_replaced(void) {
    FILE *maps = fopen("/proc/self/maps", "re");
    if (!maps)
        return false;
    char *line = NULL;
    size_t capacity = 0;
    bool found = false;
    while (!found && getline(&line, &capacity, maps) > 0)
        found = is_deleted_code(line);
    free(line);
    fclose(maps);
    return found;
}
