// SPDX-License-Identifier: Apache-2.0
/* Converts between mr_settings and the table's struct. Our tools use admin/admin.h instead. */
#ifndef MAILROOM_CLIENT_SETTINGS_PUBLIC_H
#define MAILROOM_CLIENT_SETTINGS_PUBLIC_H

#include "client/include/mailroom.h"
#include "model/settings/settings.h"

/* Where mr_settings keeps a setting. The size is 0 for a setting without a member. */
static inline struct setting_place setting_public(const struct setting *row) {
    static const struct setting_place places[SETTINGS_COUNT] = {
#define X(type, field, name, ...) SETTING_PLACE(mr_settings, SETTING_MEMBER_##type(name, _ms)),
        SETTINGS_OF_STRUCT(X, X)
#undef X
    };
    return places[row - settings_table];
}

/* Durations are rounded up, so that a short one does not turn its setting off. */
static inline void settings_to_public(const struct mailbox_settings *in, mr_settings *out) {
    *out = (mr_settings){.struct_size = sizeof *out};
    SETTINGS_FOREACH(row) {
        if (!setting_public(row).size)
            continue;
        if (setting_is_text(row)) {
            setting_put_text(out, setting_public(row), setting_text(in, row->place));
        } else {
            uint64_t value = setting_get(in, row->place);
            setting_put(out, setting_public(row),
                        row->type == SETTING_DURATION ? (value + 999) / 1000 : value);
        }
    }
    out->no_default = in->stream ? MR_STREAM : in->no_default;
}

/* `in` may be NULL, or the shorter struct of an earlier release: missing settings get their defaults, and
 * so does an ack timeout of 0. */
static inline enum err settings_from_public(const mr_settings *in, struct mailbox_settings *out,
                                            struct err_detail *detail) {
    settings_default(out);
    if (in && in->struct_size < sizeof in->struct_size)
        return err_set(detail, ERR_INVALID, "settings: struct_size is %zu, call mr_settings_init first",
                       in->struct_size);
    SETTINGS_FOREACH(row) {
        struct setting_place place = setting_public(row);
        if (!in || !place.size || place.offset + place.size > in->struct_size)
            continue;
        if (!setting_is_text(row)) {
            uint64_t value = setting_get(in, place);
            if (row->type == SETTING_DURATION && value > INT64_MAX / 1000)
                return err_set(detail, ERR_INVALID, "%s_ms is negative or too large", row->name);
            if (value || setting_bit(row) != SETTING_BIT(ack_timeout))
                setting_put(out, row->place, row->type == SETTING_DURATION ? value * 1000 : value);
        } else if (!setting_put_text(out, row->place, setting_text(in, place))) {
            return err_set(detail, ERR_INVALID, "%s is longer than %zu bytes", row->name, place.size - 1);
        }
    }
    out->stream = in && out->no_default && in->no_default == MR_STREAM;
    return ERR_OK;
}

#endif
