// SPDX-License-Identifier: Apache-2.0
#include "model/settings/mismatch.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "model/settings/setting_words.h"

struct ignored {
    const struct setting *options[SETTINGS_COUNT]; /* the first row of each */
    size_t count;
};

static struct ignored find_ignored(uint64_t rows) {
    struct ignored found = {0};
    SETTINGS_FOREACH(row) {
        if (!(rows & setting_bit(row)))
            continue;
        if (SETTING_IS(row, owner) || SETTING_IS(row, declared_name))
            continue; /* a program may have copied another mailbox's settings */
        const struct setting *option = option_of(row);
        if (!found.count || found.options[found.count - 1] != option)
            found.options[found.count++] = option;
    }
    return found;
}

/* Lists the first `shown` options, with their values unless `values` is NULL. False: they do not fit. */
static bool write_list(const struct ignored *found, size_t shown, const struct mailbox_settings *values,
                       char *text, size_t size) {
    size_t used = 0;
    for (size_t i = 0; i < shown && used < size; i++) {
        char value[OPTION_TEXT_BYTES] = "";
        if (values)
            option_format(found->options[i], values, value);
        used += (size_t)snprintf(text + used, size - used, "%s%s%s%s", i ? ", " : "",
                                 found->options[i]->option + strlen("--"), values ? " " : "", value);
    }
    if (shown < found->count && used < size)
        used += (size_t)snprintf(text + used, size - used, " and %zu more", found->count - shown);
    return used < size;
}

bool mismatch_describe(const struct mailbox_settings *wanted, uint64_t rows, char *text, size_t size) {
    CHECK(size >= MISMATCH_TEXT_BYTES_MIN);
    const struct ignored found = find_ignored(rows);
    if (!found.count)
        return false;
    bool fits = write_list(&found, found.count, wanted, text, size);
    for (size_t shown = found.count; shown && !fits; shown--)
        fits = write_list(&found, shown, NULL, text, size);
    return true;
}
