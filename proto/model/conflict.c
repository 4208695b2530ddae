// SPDX-License-Identifier: Apache-2.0
#include "model/conflict.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "base/utf8.h"

static void add_value(char text[ERR_DETAIL_BYTES], const char *before, const char *value, size_t room,
                      const char *after) {
    const char *shown = value[0] ? value : "none";
    bool fits = strlen(shown) <= room;
    size_t size = fits ? strlen(shown) : utf8_part(shown, room - strlen("..."));
    text_append(text, ERR_DETAIL_BYTES, "%s%.*s%s%s", before, (int)size, shown, fits ? "" : "...", after);
}

void conflict_add_values(char text[ERR_DETAIL_BYTES], const char *current, const char *requested) {
    size_t used = strlen(text) + sizeof " (current: , requested: )";
    if (used + 2 * strlen("none") > ERR_DETAIL_BYTES)
        return;
    size_t room = (ERR_DETAIL_BYTES - used) / 2;
    add_value(text, " (current: ", current, room, "");
    add_value(text, ", requested: ", requested, room, ")");
}
