// SPDX-License-Identifier: Apache-2.0
#include "model/mismatch.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "model/policies.h"
#include "model/setting_words.h"

struct ignored {
    const struct setting *options[SETTINGS_COUNT]; /* the first row of each */
    size_t count;
};

/* A mailbox has one target for its dead letters, of either kind. */
static uint32_t decided_fields(const struct declaration *d) {
    const uint32_t targets = SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_EXCHANGE;
    uint32_t fields = declaration_updated(d) | settings_from_policies(d);
    return fields & targets ? fields | targets : fields;
}

static bool has_value(const struct setting *row, const struct mailbox_settings *wanted,
                      const struct mailbox_settings *own) {
    if (row->type == SETTING_CHOICES)
        return !(setting_get(wanted, row->place) & ~setting_get(own, row->place));
    return !setting_differs(row, wanted, own);
}

static struct ignored find_ignored(const struct mailbox_settings *wanted, const struct declaration *d) {
    struct ignored found = {0};
    struct mailbox_settings defaults, asked = *wanted;
    uint32_t decided = decided_fields(d);
    settings_default(&defaults);
    asked.owner[0] = asked.declared_name[0] = 0; /* a program may have copied another mailbox's settings */
    SETTINGS_FOREACH(row) {
        if (!setting_differs(row, &asked, &defaults))
            continue;
        if (row->update & decided || has_value(row, &asked, &d->own))
            continue;
        const struct setting *option = row > settings_table && option_is_pair(row - 1) ? row - 1 : row;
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

bool mismatch_describe(const struct mailbox_settings *wanted, const struct declaration *d, char *text,
                       size_t size) {
    CHECK(size >= MISMATCH_TEXT_BYTES_MIN);
    if (wanted->ordered_keys && !d->own.ordered_keys)
        return false; /* nothing is ignored, because the program gets an error */
    const struct ignored found = find_ignored(wanted, d);
    if (!found.count)
        return false;
    bool fits = write_list(&found, found.count, wanted, text, size);
    for (size_t shown = found.count; shown && !fits; shown--)
        fits = write_list(&found, shown, NULL, text, size);
    return true;
}
