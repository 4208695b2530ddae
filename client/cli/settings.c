// SPDX-License-Identifier: Apache-2.0
/* The settings of a mailbox as options and as text. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "client/cli/cli.h"
#include "model/settings/setting_notes.h"

static bool on_option(void *out, const char *text) {
    const struct settings_option *o = out;
    return request_add(&o->all->request, o->row, text);
}

void settings_args_init(struct settings_args *s) {
    memset(s, 0, sizeof *s);
    request_init(&s->request);
}

void settings_args_table(struct settings_args *a, struct arg *out) {
    SETTINGS_FOREACH(row) {
        if (!*row->help)
            continue;
        struct settings_option *o = &a->options[row - settings_table];
        *o = (struct settings_option){a, row};
        const char *expected = option_expected(row, o->expected);
        if (row->type == SETTING_FLAG)
            *out++ = (struct arg){row->option, ARG_FLAG, (char *)&a->request.values + row->place.offset,
                                  &o->given};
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
    SETTINGS_FOREACH(row) { /* the parser itself stores flags and targets */
        if (a->options[row - settings_table].given && !option_is_pair(row))
            a->request.named |= setting_bit(row);
    }
    request_complete(&a->request);
}

/* Two settings that share an option have one line, in the form that the option takes. */
static bool shares_line(const struct setting *row, const struct mailbox_settings *s) {
    return row->starts_range || (option_is_pair(row) && setting_is_on(row + 1, s));
}

bool print_setting(const struct setting *row, const struct mailbox_settings *s, const char *note) {
    char text[OPTION_TEXT_BYTES];
    option_format(row, s, text);
    print_line(stdout, "  %-15s %s%s", row->option + 2, text, note);
    return shares_line(row, s);
}

enum { NOTE_BYTES = 4 * ROUTE_NAME_BYTES };

/* Names the policy that decides a setting, and the value that it replaces. Leaves `out` if there is none. */
static void note_policy(const struct setting *row, const struct declaration *d, char out[NOTE_BYTES]) {
    char text[OPTION_TEXT_BYTES];
    bool has_own = row->type == SETTING_CHOICE || setting_is_on(row, &d->own) || shares_line(row, &d->own);
    struct declaration alone = *d;
    memset(alone.policies, 0, sizeof alone.policies);
    alone.own = settings_own_shown(d);
    alone.own.overflow = settings_acting_overflow(&alone, &d->own);
    const struct setting_origin origin = setting_origin(row, d);
    option_format(row, &alone.own, text);
    if (origin.kind)
        snprintf(out, NOTE_BYTES, " (from %s '%s'%s%s)", origin.kind, origin.name,
                 has_own ? "; its own: " : "", has_own ? text : "");
}

void print_settings(const mr_declared *declared) {
    const struct declaration d = internal_declaration(declared);
    const struct mailbox_settings in_force = internal_in_force(declared);
    struct mailbox_settings shown = in_force;
    shown.dedup_window = settings_id_window(&in_force);
    shown.partitions = 0; /* they are listed one by one */
    shown.overflow = settings_acting_overflow(&d, &in_force);
    if (declared->policy[0])
        print_line(stdout, "  %-15s %s", "policy", declared->policy);
    if (declared->operator_policy[0])
        print_line(stdout, "  %-15s %s", "operator-policy", declared->operator_policy);
    SETTINGS_FOREACH(row) {
        if (row->type != SETTING_CHOICE && !setting_is_on(row, &shown))
            continue;
        char note[NOTE_BYTES] = "";
        const char *effect = setting_note(row, &in_force, &d);
        note_policy(row, &d, note);
        if (effect)
            snprintf(note + strlen(note), sizeof note - strlen(note), " (%s)", effect);
        row += print_setting(row, &shown, note);
    }
    if (in_force.no_backoff)
        puts("  retry-backoff   off");
    if (in_force.no_isolation)
        puts("  isolate-retries off");
    if (in_force.keeps_unrouted)
        puts("  " POLICY_KEY_STRATEGY " at-least-once");
}
