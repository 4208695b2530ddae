// SPDX-License-Identifier: Apache-2.0
/* Ensures, updates and reads settings by name. These calls know each row of settings/settings_table.h. */
#include <string.h>

#include "client/lib/admin/admin_private.h"
#include "model/settings/setting_words.h"

_Static_assert(MR_SETTING_BYTES >= (int)OPTION_TEXT_BYTES, "programs rely on this size");

static int unknown_name(const char *name, mr_error *error) {
    return error_set(error, MR_EINVALID,
                     "unknown setting '%.80s', expected an option of 'mailroom mailbox create'",
                     name ? name : "");
}

static int add_setting(struct settings_request *all, const mr_setting *given, mr_error *error) {
    char expected[SETTING_EXPECTED_BYTES];
    const struct setting *row = option_named(given->name);
    if (!row)
        return unknown_name(given->name, error);
    const char *name = row->option + strlen("--");
    if (!given->value)
        return error_set(error, MR_EINVALID, "%s has no value, expected %s", name,
                         option_expected(row, expected));
    if (!request_add(all, row, given->value))
        return error_set(error, MR_EINVALID, "%s '%.80s' is not valid, expected %s", name, given->value,
                         option_expected(row, expected));
    return MR_OK;
}

static int parse_all(const mr_setting *given, size_t count, struct settings_request *out, mr_error *error) {
    request_init(out);
    int code = count ? argument_check(given, "settings", error) : MR_OK;
    for (size_t i = 0; i < count && code == MR_OK; i++)
        code = add_setting(out, &given[i], error);
    return code;
}

int mr_mailbox_ensure_with(mr_client *c, const char *mailbox, const mr_setting *settings, size_t count,
                           int64_t timeout_ms, mr_error *error) {
    struct settings_request all;
    int code = parse_all(settings, count, &all, error);
    if (code != MR_OK)
        return code;
    return mailbox_ensure(c, mailbox, count ? &all : NULL, timeout_ms, error);
}

int mr_mailbox_update_with(mr_client *c, const char *mailbox, const mr_setting *settings, size_t count,
                           int64_t timeout_ms, mr_error *error) {
    struct settings_request all;
    int code = parse_all(settings, count, &all, error);
    return code == MR_OK ? mailbox_update_guarded(c, mailbox, &all, timeout_ms, error) : code;
}

static int write_value(const struct setting *row, const mr_declared *mailbox, char *value, size_t size,
                       mr_error *error) {
    char text[OPTION_TEXT_BYTES];
    const struct declaration declaration = internal_declaration(mailbox);
    struct mailbox_settings in_force = internal_in_force(mailbox);
    in_force.overflow = settings_acting_overflow(&declaration, &in_force);
    option_format(row, &in_force, text);
    size_t needed = strlen(text) + 1;
    if (needed > size)
        return error_set(error, MR_ETOOLARGE, "the value needs %zu bytes, but size is %zu", needed, size);
    memcpy(value, text, needed);
    return MR_OK;
}

int mr_mailbox_setting(mr_client *c, const char *mailbox, const char *name, char *value, size_t size,
                       int64_t timeout_ms, mr_error *error) {
    int code = argument_check(value, "value", error);
    if (code != MR_OK)
        return code;
    if (size)
        value[0] = 0;
    const struct setting *row = option_named(name);
    if (!row)
        return unknown_name(name, error);
    const mr_resolved *found;
    code = mr_mailbox_resolve(c, mailbox, timeout_ms, &found, error);
    if (code != MR_OK)
        return code;
    if (found->declared)
        code = write_value(row, found->declared, value, size, error);
    else
        code = error_set(error, MR_ENOTFOUND, "mailbox '%.200s' not found", mailbox);
    mr_info_free(found);
    return code;
}
