// SPDX-License-Identifier: Apache-2.0
#include "client/definitions/policy_limits.h"

#include <string.h>

#include "model/removal.h"
#include "model/settings/setting_notes.h"

enum limit { LIMIT_AGE, LIMIT_HISTORY, LIMIT_BYTES, LIMITS };

static uint64_t value_of(const struct mailbox_settings *s, enum limit limit) {
    if (limit == LIMIT_AGE)
        return (uint64_t)s->retain_time;
    return limit == LIMIT_HISTORY || s->stream ? s->retain_bytes : s->max_bytes;
}

/* Returns why the limit has no effect on the mailbox. NULL: it has one, or is not meant for this mailbox. */
static const char *obstacle(const struct policy *p, const struct change_plan_mailbox *m, enum limit limit) {
    const struct planned_mailbox *next = m->planned;
    uint64_t wanted = value_of(&p->settings, limit), in_force = value_of(&next->in_force, limit);
    if (!wanted || wanted == in_force)
        return NULL;
    if (strcmp(next->policies[policy_layer(p)], p->name) != 0) {
        bool covers_streams =
            p->target == POLICY_TO_ALL || p->target == POLICY_TO_QUEUES || p->target == POLICY_TO_STREAMS;
        if (!next->own.stream || !covers_streams || !change_plan_matches(m, p))
            return NULL;
        return policy_is_for_streams(p)
                   ? "another policy goes first"
                   : "a stream needs apply-to streams, and only settings that streams have";
    }
    bool is_operators_size = policy_layer(p) == POLICY_OF_OPERATOR && limit != LIMIT_AGE;
    if (is_operators_size && wanted == next->in_force.stream_cap)
        return NULL;
    if (in_force != value_of(&next->own, limit))
        return "a lower limit of a policy counts";
    if (limit_is_lower(wanted, in_force) && next->own.stream && policy_layer(p) == POLICY_ORDINARY)
        return "its own limit is lower; to lengthen a stream, use max-age or max-length-bytes in the "
               "policy's definition (dashboard or HTTP), or 'mailroom mailbox update'";
    if (limit_is_lower(wanted, in_force))
        return "its own limit is lower; raise that with 'mailroom mailbox update'";
    return "its own setting goes first; change that with 'mailroom mailbox update'";
}

static void warn_of_limit(json_t *warnings, const struct change_plan *plan, const struct policy *p,
                          enum limit limit) {
    static const char *const options[LIMITS] = {"the age of retain", "the size of retain", "max-bytes"};
    const struct change_plan_mailbox *first = NULL;
    size_t others = 0;
    for (const struct change_plan_mailbox *m = plan->mailboxes; m; m = m->hh.next) {
        if (!m->planned || !obstacle(p, m, limit))
            continue;
        if (first)
            others++;
        else
            first = m;
    }
    if (others)
        json_array_append_new(warnings, json_sprintf("%s has no effect on %zu mailboxes, such as %s: %s",
                                                     options[limit], others + 1, first->name,
                                                     obstacle(p, first, limit)));
    else if (first)
        json_array_append_new(warnings, json_sprintf("%s has no effect on mailbox %s: %s", options[limit],
                                                     first->name, obstacle(p, first, limit)));
}

/* Names the first mailbox that the policy leaves with such a limit. */
static void warn_of_drops(json_t *warnings, const struct change_plan *plan, const struct policy *p) {
    for (const struct change_plan_mailbox *m = plan->mailboxes; m; m = m->hh.next) {
        if (!m->planned || strcmp(m->planned->policies[policy_layer(p)], p->name) != 0)
            continue;
        struct caution all[CAUTIONS_MAX];
        const struct declaration d = {.own = m->planned->in_force};
        size_t count = settings_cautions(p->fields, false, &d.own, &d, all),
               before = json_array_size(warnings);
        for (size_t i = 0; i < count; i++)
            if (all[i].row->update & (SETTINGS_TTL | SETTINGS_OVERFLOW))
                json_array_append_new(warnings,
                                      json_sprintf("in mailboxes such as %s, %s", m->name, all[i].text));
        if (json_array_size(warnings) > before)
            return;
    }
}

json_t *policy_limit_warnings(const struct change_plan *plan, const struct policy *given) {
    const struct policy *p = policies_find(&plan->policies, given->prefix, policy_layer(given), given->name);
    json_t *warnings = json_array();
    if (!p)
        return warnings;
    for (enum limit limit = 0; limit < LIMITS; limit++)
        warn_of_limit(warnings, plan, p, limit);
    warn_of_drops(warnings, plan, p);
    return warnings;
}
