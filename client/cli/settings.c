// SPDX-License-Identifier: Apache-2.0
/* The settings of a mailbox as options and as text. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "client/cli/cli.h"

static bool on_option(void *out, const char *text) {
    const struct settings_option *o = out;
    char warning[VALUE_WARNING_BYTES];
    if (option_misleads(o->row, text, warning))
        print_line(stderr, "mailroom: warning: %s", warning);
    return option_parse(o->row, text, &o->all->settings);
}

void settings_args_init(struct settings_args *s) {
    memset(s, 0, sizeof *s);
    settings_default(&s->settings);
}

void settings_args_table(struct settings_args *a, struct arg *out) {
    SETTINGS_FOREACH(row) {
        if (!*row->help)
            continue;
        struct settings_option *o = &a->options[row - settings_table];
        *o = (struct settings_option){a, row};
        const char *expected = option_expected(row, o->expected);
        if (row->type == SETTING_FLAG)
            *out++ = (struct arg){row->option, ARG_FLAG, (char *)&a->settings + row->place.offset, &o->given};
        else
            *out++ = (struct arg){row->option, ARG_CUSTOM, o, &o->given, expected, .parse_custom = on_option};
        row += option_is_pair(row);
    }
}

void settings_targets_table(struct settings_targets *t, struct arg *args) {
    for (struct arg *a = args; a->kind != ARG_END; a++)
        if (strcmp(a->name, "--dead-letter") == 0)
            *a = (struct arg){a->name, ARG_MAILBOX, &t->mailbox, a->given, .may_be_missing = true};
        else if (strcmp(a->name, "--dead-letter-exchange") == 0)
            *a = (struct arg){a->name, ARG_EXCHANGE, &t->exchange, a->given, .may_be_missing = true};
}

int settings_connect(struct cli *cli, const struct settings_targets *t, struct mailbox_settings *s) {
    int code = cli_client(cli, 0);
    name_copy(s->dead_letter, t->mailbox ? t->mailbox : "");
    name_copy(s->dead_letter_exchange, t->exchange ? t->exchange : "");
    return code;
}

void settings_args_apply(struct settings_args *a) {
    a->settings = settings_to_send(&a->settings);
    SETTINGS_FOREACH(row) {
        if (!a->options[row - settings_table].given)
            continue;
        a->fields |= row->update;
        if (!row->update && !a->fixed)
            a->fixed = row->option;
    }
}

bool settings_args_any(const struct settings_args *a) {
    return a->fields || a->fixed;
}

bool print_setting(const struct setting *row, const struct mailbox_settings *s, const char *note) {
    char text[SETTING_EXPECTED_BYTES];
    printf("  %-15s ", row->option + 2);
    if (row->starts_range)
        printf("%s..", setting_format(row, s, text));
    print_line(stdout, "%s%s", setting_format(row + row->starts_range, s, text), note);
    return row->starts_range;
}

void print_settings(const mr_declared *d) {
    struct mailbox_settings s = internal_in_force(d), own = internal_declaration(d).own;
    s.partitions = 0; /* they are listed one by one */
    if (d->policy[0])
        print_line(stdout, "  %-15s %s", "policy", d->policy);
    if (d->operator_policy[0])
        print_line(stdout, "  %-15s %s", "operator-policy", d->operator_policy);
    SETTINGS_FOREACH(row) {
        char text[SETTING_EXPECTED_BYTES], note[3 * ROUTE_NAME_BYTES] = "";
        bool has_own = row->type == SETTING_CHOICE || setting_is_on(row, &own);
        if (row->type != SETTING_CHOICE && !setting_is_on(row, &s))
            continue;
        if (row->update & (d->policy_fields | d->operator_fields))
            snprintf(note, sizeof note, " (from %spolicy '%s'%s%s)", row->update & d->policy_fields ? "" : "operator ",
                     row->update & d->policy_fields ? d->policy : d->operator_policy, has_own ? "; its own: " : "",
                     has_own ? setting_format(row, &own, text) : "");
        else if (row->update == SETTINGS_OVERFLOW && s.overflow != own.overflow)
            snprintf(note, sizeof note, " (as for any AMQP queue with a limit)");
        row += print_setting(row, &s, note);
    }
}
