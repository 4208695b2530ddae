// SPDX-License-Identifier: Apache-2.0
#include "model/settings/redeclare.h"

#include "model/policies.h"

enum difference {
    SAME,
    UNNAMED, /* neither side has chosen: the mailbox is older or newer than a change of the default */
    OTHER_KIND,
    MISSING_PROMISE,
    DECIDED_SWITCH, /* an update or a policy has set the switch since the program was written */
    DECIDED,        /* the same for another setting */
    OPEN_TARGET,    /* the request has a dead-letter target, and nobody has chosen one */
    CHANGING,
    FIXED,
    LEFT_OUT, /* the request does not name the setting, or names only some of the mailbox's words */
    DIFFERENCES
};

#define ACCEPT REDECLARE_ACCEPT
#define REPORT REDECLARE_REPORT
#define UPDATE REDECLARE_UPDATE
#define REFUSE REDECLARE_REFUSE

/*
 * The columns differ for these reasons:
 *
 *   create   promises a mailbox with exactly these settings. Only a switch is excused: a running mailbox is
 *            meant to be switched, and its programs must still start.
 *   ensure   promises a mailbox that the program can use. An operator may tune it, and other programs may
 *            know more settings. It adds a target, because the program would otherwise lose its failed jobs.
 *   AMQP     is as lenient as ensure, but compares omitted arguments, as RabbitMQ does. If a declaration has
 *            created the queue, front/compare_queue.c refuses a difference between the two declarations.
 *   apply    is the operator's own word, so it changes whatever can change. A file begins with the settings
 *            of the mailbox, so only a shorter list of words counts as left out.
 */
/* clang-format off */
static const enum redeclare_answer answers[DIFFERENCES][REDECLARERS] = {
    /*                   create  ensure  AMQP    apply */
    [SAME]            = {ACCEPT, ACCEPT, ACCEPT, ACCEPT},
    [UNNAMED]         = {ACCEPT, ACCEPT, ACCEPT, ACCEPT},
    [OTHER_KIND]      = {REFUSE, REFUSE, REFUSE, REFUSE},
    [MISSING_PROMISE] = {REFUSE, REFUSE, REFUSE, REFUSE},
    [DECIDED_SWITCH]  = {ACCEPT, ACCEPT, ACCEPT, UPDATE},
    [DECIDED]         = {REFUSE, ACCEPT, ACCEPT, UPDATE},
    [OPEN_TARGET]     = {REFUSE, UPDATE, REPORT, UPDATE},
    [CHANGING]        = {REFUSE, REPORT, REPORT, UPDATE},
    [FIXED]           = {REFUSE, REPORT, REPORT, REFUSE},
    [LEFT_OUT]        = {REFUSE, ACCEPT, REPORT, UPDATE},
};
/* clang-format on */

/* A program that is older than a switch asks for any of its modes, or leaves the switch off. The value of
 * a promise is switched in the same way. */
static bool is_decided_switch(const struct setting *row, const struct declaration *d,
                              const struct mailbox_settings *wanted) {
    if (!(row->update & (d->chosen | settings_from_policies(d))))
        return false;
    if (row->role != ROLE_SWITCH)
        return row->role == ROLE_PROMISE;
    return row->words || !setting_is_on(row, wanted);
}

/* A mailbox has one target for its dead letters, of either kind. */
static uint32_t decided_fields(const struct declaration *d) {
    uint32_t fields = declaration_updated(d) | settings_from_policies(d);
    return fields & SETTINGS_TARGETS ? fields | SETTINGS_TARGETS : fields;
}

/* A mailbox that names the table's default agrees with every program that names nothing. AMQP's arguments
 * are compared even if they are omitted. */
static bool is_unnamed(const struct setting *row, const struct redeclaration *r) {
    bool is_argument = r->asked->values.limit_ready && row->update;
    if (request_names(r->asked, row) || is_argument)
        return false;
    if (SETTING_IS(row, aside) || !(declaration_named(r->existing) & setting_bit(row)))
        return true;
    return !setting_is_text(row) && setting_get(&r->existing->own, row->place) == row->initial;
}

static bool is_left_out(const struct setting *row, const struct settings_request *asked,
                        const struct mailbox_settings *has) {
    if (!request_names(asked, row))
        return true;
    if (row->type != SETTING_CHOICES)
        return false;
    return !(setting_get(&asked->values, row->place) & ~setting_get(has, row->place));
}

/* The causes and the routing key come with the target. */
static bool is_open_target(const struct setting *row, const struct redeclaration *r) {
    const uint32_t fields = SETTINGS_TARGETS | SETTINGS_DEAD_LETTER_KEY | SETTINGS_DEAD_LETTER_ON;
    const struct declaration *d = r->existing;
    if (!(row->update & fields) || !dead_letters_wanted(&r->asked->values))
        return false;
    uint32_t taken = decided_fields(d) | settings_fields_of(declaration_named(d));
    taken |= settings_changed_fields(&d->own);
    return !(taken & (SETTINGS_TARGETS | row->update));
}

static enum difference classify(const struct redeclaration *r, const struct setting *row) {
    const struct mailbox_settings *wanted = &r->asked->values, *has = &r->existing->own;
    if (!setting_differs(row, wanted, has))
        return SAME;
    if (row->role == ROLE_KIND)
        return OTHER_KIND;
    if (row->role == ROLE_PROMISE && !setting_is_on(row, has))
        return MISSING_PROMISE;
    if (is_unnamed(row, r))
        return UNNAMED;
    bool changes = setting_may_become(row, has, wanted);
    if (changes && is_decided_switch(row, r->existing, wanted))
        return DECIDED_SWITCH;
    if (changes && row->update & decided_fields(r->existing))
        return DECIDED;
    if (is_left_out(row, r->asked, has))
        return LEFT_OUT;
    if (is_open_target(row, r))
        return OPEN_TARGET;
    return changes ? CHANGING : FIXED;
}

enum redeclare_answer redeclare_answer(const struct redeclaration *r, const struct setting *row) {
    return answers[classify(r, row)][r->by];
}

uint64_t redeclare_rows(const struct redeclaration *r, enum redeclare_answer answer) {
    uint64_t rows = 0;
    SETTINGS_FOREACH(row) {
        if (redeclare_answer(r, row) == answer)
            rows |= setting_bit(row);
    }
    return rows;
}

/* A kind or a promise goes first, because other differences may only follow from it. */
const struct setting *redeclare_refusal(const struct redeclaration *r) {
    const struct setting *first = NULL;
    SETTINGS_FOREACH(row) {
        if (redeclare_answer(r, row) != REDECLARE_REFUSE)
            continue;
        if (row->role == ROLE_KIND || row->role == ROLE_PROMISE)
            return row;
        if (!first)
            first = row;
    }
    return first;
}
