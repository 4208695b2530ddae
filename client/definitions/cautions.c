// SPDX-License-Identifier: Apache-2.0
#include "client/definitions/cautions.h"

#include <stdio.h>

#include "client/definitions/change_plan.h"
#include "client/json/json.h"
#include "model/settings/setting_notes.h"

/* `answers` remembers each result, unless it is NULL, because many mailboxes of a file share one target. */
static bool lacks_mailbox(const struct change_plan *plan, const char *name, json_t *answers) {
    if (json_object_get(answers, name))
        return json_is_true(json_object_get(answers, name));
    bool lacks =
        !change_plan_find(plan, name) && guard_lacks_mailbox(plan->view.client, name, MR_TIMEOUT_DEFAULT);
    json_object_set_new(answers, name, json_boolean(lacks));
    return lacks;
}

static bool lacks_exchange(const struct change_plan *plan, const char *name) {
    if (plan->planned_exchanges && exchanges_find(plan->planned_exchanges, name))
        return false;
    return guard_lacks_exchange(plan->view.client, name, MR_TIMEOUT_DEFAULT);
}

static void add_cautions(const struct change_plan *plan, uint32_t fields, bool creates,
                         const struct mailbox_settings *in_force, const struct declaration *d,
                         json_t *answers, json_t *out) {
    struct caution all[CAUTIONS_MAX];
    size_t count = settings_cautions(fields, creates, in_force, d, all);
    for (size_t i = 0; i < count; i++)
        json_array_append_new(out, json_name(all[i].text));
    if (fields & SETTINGS_DEAD_LETTER && lacks_mailbox(plan, d->own.dead_letter, answers))
        json_array_append_new(out, json_sprintf(TEXT_MISSING_TARGET, "dead-letter", d->own.dead_letter));
    if (fields & SETTINGS_DEAD_LETTER_EXCHANGE && lacks_exchange(plan, d->own.dead_letter_exchange))
        json_array_append_new(
            out, json_sprintf(TEXT_MISSING_TARGET, "dead-letter-exchange", d->own.dead_letter_exchange));
}

json_t *cautions_of_created(mr_client *client, const char *mailbox, uint32_t fields) {
    json_t *out = json_array();
    const struct warning_sink outer = warnings_direct(json_append_text, out);
    guard_settings(client, mailbox, fields, true, MR_TIMEOUT_DEFAULT);
    warnings_direct(outer.take, outer.ctx);
    return out;
}

json_t *cautions_of_price(struct price *price, bool has_names) {
    json_t *out = json_array(), *answers = json_object();
    const struct change_plan *plan = price_plan(price);
    for (const struct change_plan_mailbox *m = plan->mailboxes; m; m = m->hh.next) {
        struct mailbox_settings in_force;
        if (!m->planned || !(m->info ? m->planned->asked : m->planned->named))
            continue;
        if (!price_settings(price, m->name, &in_force, &(mr_error){0}))
            continue;
        struct declaration d = {.own = m->planned->own};
        declaration_set_named(&d, m->planned->named);
        for (int i = 0; i < POLICY_LAYERS; i++) {
            snprintf(d.policies[i].name, sizeof d.policies[i].name, "%s", m->planned->policies[i]);
            d.policies[i].fields = m->planned->decided[i];
        }
        size_t first = json_array_size(out);
        add_cautions(plan, m->planned->asked, !m->info, &in_force, &d, answers, out);
        for (size_t i = first; has_names && i < json_array_size(out); i++) {
            const char *text = json_string_value(json_array_get(out, i));
            json_array_set_new(out, i, json_sprintf("mailbox %s: %s", m->name, text));
        }
    }
    json_decref(answers);
    return out;
}
