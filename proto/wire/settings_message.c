// SPDX-License-Identifier: Apache-2.0
#include "wire/settings_message.h"

#include <string.h>

/* A setting that frames do not carry has the size 0. */
static const struct setting_place places[SETTINGS_STORED] = {
#define X(type, field, name, ...) SETTING_PLACE(Mr__Settings, SETTING_MEMBER_##type(name, _us)),
#define UNSENT(...) {0, 0},
    SETTINGS_TABLE(X, X) SETTINGS_DERIVED(X, UNSENT)
#undef UNSENT
#undef X
};

bool settings_read_message(const Mr__Settings *in, struct mailbox_settings *out) {
    bool valid = true;
    memset(out, 0, sizeof *out);
    SETTINGS_FOREACH_STORED(row) {
        struct setting_place place = places[row - settings_table];
        if (!place.size)
            continue;
        if (setting_is_text(row)) {
            const char *text;
            memcpy(&text, (const char *)in + place.offset, sizeof text);
            valid &= setting_put_text(out, row->place, text);
        } else {
            uint64_t value = setting_get(in, place);
            setting_put(out, row->place, value);
            valid &= row->type == SETTING_U32 || value <= setting_max(row);
        }
        valid &= !row->level || setting_valid(row, out); /* as settings_decode demands */
    }
    return valid;
}

bool settings_read_request(const Mr__Settings *in, uint64_t named, struct settings_request *out) {
    struct mailbox_settings values;
    settings_default(&values);
    bool valid = !in || settings_read_message(in, &values);
    *out = request_of_values(&values);
    out->named |= named & SETTINGS_ALL_ROWS;
    return valid && !settings_have_derived(&values);
}

void settings_fill_message(const struct mailbox_settings *in, Mr__Settings *out) {
    mr__settings__init(out);
    SETTINGS_FOREACH_STORED(row) {
        struct setting_place place = places[row - settings_table];
        if (!place.size)
            continue;
        const char *text = setting_text(in, row->place);
        if (setting_is_text(row))
            memcpy((char *)out + place.offset, &text, sizeof text);
        else
            setting_put(out, place, setting_get(in, row->place));
    }
}
