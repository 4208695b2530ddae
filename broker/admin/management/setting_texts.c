// SPDX-License-Identifier: Apache-2.0
#include "admin/management/setting_texts.h"

#include <stdio.h>
#include <string.h>

#include "admin/management/inquiry.h"
#include "client/json/json.h"
#include "client/lib/admin/admin.h"
#include "model/policies.h"
#include "model/queue_arguments.h"
#include "model/settings/setting_notes.h"

enum { HELP_BYTES = 512, WARNINGS_MAX = 20 };

const char *setting_label(const struct setting *row, char out[SETTING_LABEL_BYTES]) {
    snprintf(out, SETTING_LABEL_BYTES, "%s", row->name);
    for (char *at = out; (at = strchr(at, '_'));)
        *at = '-';
    return out;
}

/* The rows without a field follow from the type of a queue, or from its program. */
static bool has_field(const struct setting *row) {
    if (row->role == ROLE_KIND || SETTING_IS(row, no_default) || SETTING_IS(row, auto_delete))
        return false;
    return row->help[0] || row->update;
}

const struct setting *setting_labelled(const char *label) {
    SETTINGS_FOREACH(row) {
        if (has_field(row) && choice_equal(label, setting_label(row, (char[SETTING_LABEL_BYTES]){0})))
            return row;
    }
    return NULL;
}

static json_t *text_of(const struct setting *row, const struct mailbox_settings *s) {
    char text[SETTING_EXPECTED_BYTES];
    if (row->type != SETTING_CHOICE && !setting_is_on(row, s))
        return json_string("");
    return json_name(setting_format(row, s, text));
}

json_t *setting_texts(const struct mailbox_settings *s, uint32_t fields) {
    char label[SETTING_LABEL_BYTES];
    json_t *texts = json_object();
    SETTINGS_FOREACH(row) {
        if (row->update & fields)
            json_object_set_new(texts, setting_label(row, label), text_of(row, s));
    }
    return texts;
}

/* ---- the table ---- */

/* Returns the command line's help in one line. The option is left out. So are the defaults unless the help is
 * `for_mailbox`, because a queue has others. Some fields need other words than their option. */
static json_t *help_of(const struct setting *row, bool for_mailbox) {
    if (row->starts_range && for_mailbox)
        return json_string("the wait after the first failed delivery; needs retry-max (default: one prompt "
                           "retry, then 100ms to 30s)");
    if (row->update == SETTINGS_RETRY_BACKOFF)
        return json_string(row->starts_range ? "the wait after the first failed delivery; needs retry-max"
                                             : "the wait doubles after each further failure, up to this");
    char help[HELP_BYTES];
    size_t size = 0;
    const char *at = strstr(strstr(row->help[0] ? row->help : row[-1].help, "--"), "  ");
    for (at += strspn(at, " "); at[1] && size < sizeof help; at++) {
        bool is_default = strncmp(at, " (default", strlen(" (default")) == 0 ||
                          strncmp(at, " (by\n", strlen(" (by\n")) == 0;
        if (is_default && !for_mailbox)
            at = strchr(at, ')');
        else if (*at != '\n' && strncmp(at, "  ", 2) != 0)
            help[size++] = *at;
    }
    if (row->place.offset == offsetof(struct mailbox_settings, priorities))
        return json_sprintf("%.*s; x-max-priority=4 means 5 here", (int)size, help);
    if (row->update == SETTINGS_DEAD_LETTER_ON && !for_mailbox)
        return json_sprintf("%.*s; a queue's new target gets both if this is empty", (int)size, help);
    return json_stringn(help, size);
}

/* Whether a stream may have another value than the default. */
static bool suits_streams(const struct setting *row) {
    struct mailbox_settings s;
    struct err_detail unused;
    settings_default(&s);
    s.stream = s.no_default = true;
    s.retry_min = s.retry_max = 1; /* each of them needs the other */
    if (setting_is_text(row))
        setting_put_text(&s, row->place, "name");
    else
        setting_put(&s, row->place, row->initial < row->min ? row->min : row->initial + 1);
    return settings_check(&s, &unused) == ERR_OK;
}

static json_t *choices_of(const struct setting *row, bool at_creation) {
    if (row->type == SETTING_FLAG)
        return json_pack("[s, s]", "false", "true");
    if (row->type != SETTING_CHOICE)
        return NULL;
    json_t *words = json_array();
    for (unsigned i = 0; row->words[i]; i++)
        if (at_creation || row->update != SETTINGS_DISPATCH || dispatch_is_switchable(i))
            json_array_append_new(words, json_string(row->words[i]));
    return words;
}

static const char *example_of(const struct setting *row) {
    switch (row->type) {
    case SETTING_DURATION:
        return "90s or 2h";
    case SETTING_SIZE:
        return "64MiB";
    case SETTING_CHOICES:
        return row->words[0];
    default:
        return "";
    }
}

json_t *setting_texts_table(void) {
    char label[SETTING_LABEL_BYTES], expected[SETTING_EXPECTED_BYTES];
    struct mailbox_settings plain;
    queue_settings(&(struct queue_declaration){.prefix = "", .durable = true}, &plain);
    json_t *rows = json_array();
    SETTINGS_FOREACH(row) {
        if (!has_field(row))
            continue;
        json_array_append_new(rows, json_pack("{s:s, s:o, s:o, s:s, s:s, s:o, s:o*, s:o*, s:b, s:b}", "name",
                                              setting_label(row, label), "help", help_of(row, false),
                                              "mailbox_help", help_of(row, true), "expected",
                                              setting_expected(row, expected), "example", example_of(row),
                                              "default", text_of(row, &plain), "choices",
                                              choices_of(row, true), "later_choices", choices_of(row, false),
                                              "fixed", !row->update, "streams", suits_streams(row)));
    }
    return json_pack("{s:o}", "settings", rows);
}

/* ---- one mailbox ---- */

void warn_of_arguments(json_t *warnings, struct arguments all, bool stream) {
    struct arguments rest = all;
    for (struct argument a; json_array_size(warnings) < WARNINGS_MAX && arguments_next(&rest, &a);) {
        if (queue_argument_acts(&a, all, stream))
            continue;
        char name[ROUTE_NAME_BYTES], text[2 * ROUTE_NAME_BYTES];
        snprintf(name, sizeof name, "%.*s", (int)a.name_size, a.name);
        const char *hint = "";
        if (queue_argument_known(&a, false))
            hint = " with this value on this queue";
        else if (setting_labelled(strncmp(name, "x-", 2) == 0 ? name + 2 : name))
            hint = "; use the setting of that name";
        snprintf(text, sizeof text, "the argument '%s' has no effect%s", name, hint);
        json_array_append_new(warnings, json_name(text));
    }
}

static bool is_shown(const struct setting *row, const struct mailbox_settings *s) {
    if (row->place.offset == offsetof(struct mailbox_settings, declared_name))
        return false; /* the page's title */
    return !s->stream || suits_streams(row);
}

json_t *setting_texts_of_mailbox(mr_client *client, const char *name, mr_error *error) {
    const mr_mailbox_info *info;
    if (mr_mailbox_show(client, name, MANAGEMENT_CALL_MS, &info, error) != MR_OK)
        return NULL;
    const struct declaration d = internal_declaration(info->declared);
    struct mailbox_settings s = internal_in_force(info->declared);
    s.overflow = settings_acting_overflow(&d, &s);
    json_t *in_force = json_object(), *origins = json_object(), *warnings = json_array();
    SETTINGS_FOREACH(row) {
        char label[SETTING_LABEL_BYTES];
        if (!is_shown(row, &s))
            continue;
        json_object_set_new(in_force, setting_label(row, label), text_of(row, &s));
        const struct setting_origin origin = setting_origin(row, &d);
        if (!origin.kind)
            continue;
        char text[2 * ROUTE_NAME_BYTES];
        snprintf(text, sizeof text, "%s %.255s", origin.kind, origin.name);
        json_object_set_new(origins, label, json_name(text));
    }
    warn_of_arguments(warnings, d.arguments, s.stream);
    uint64_t idle = queue_idle_promises(d.arguments, &s);
    SETTINGS_FOREACH(row) {
        if (idle & setting_bit(row))
            json_array_append_new(warnings,
                                  json_sprintf("the argument '%s' has no effect: " PROMISE_ONLY_RECORDED,
                                               queue_argument_name(row)));
    }
    mr_info_free(info);
    const struct mailbox_settings own = settings_own_shown(&d);
    return json_pack("{s:o, s:o, s:o, s:o}", "own", setting_texts(&own, POLICY_FIELDS), "in_force", in_force,
                     "origins", origins, "warnings", warnings);
}
