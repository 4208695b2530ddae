// SPDX-License-Identifier: Apache-2.0
#include "wire/settings_message.h"

#include <string.h>

static const struct setting_place places[SETTINGS_COUNT] = {
#define X(type, field, name, ...) SETTING_PLACE(Mr__Settings, SETTING_MEMBER_##type(name, _us)),
    SETTINGS_TABLE(X, X)
#undef X
};

bool settings_read_message(const Mr__Settings *in, struct mailbox_settings *out) {
    bool valid = true;
    memset(out, 0, sizeof *out);
    SETTINGS_FOREACH(row) {
        struct setting_place place = places[row - settings_table];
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
    out->keeps_unrouted = in->keeps_unrouted;
    return valid;
}

void settings_fill_message(const struct mailbox_settings *in, Mr__Settings *out) {
    mr__settings__init(out);
    out->keeps_unrouted = in->keeps_unrouted;
    SETTINGS_FOREACH(row) {
        struct setting_place place = places[row - settings_table];
        const char *text = setting_text(in, row->place);
        if (setting_is_text(row))
            memcpy((char *)out + place.offset, &text, sizeof text);
        else
            setting_put(out, place, setting_get(in, row->place));
    }
}
